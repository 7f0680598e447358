import type { AcceptanceOptions } from "./acceptance.ts";
import { SimClient } from "./clients/client.ts";
import type { SimNode } from "./nodes/node.ts";

/** The time limit until there is another leader, or all nodes accept writes again. */
const LIMIT_MS = 10_000;
/** How long leadership is watched, and how many terms may begin then: an election or two. */
const SETTLE_MS = 8000;
const TERMS_MAX = 2;
const PROBE_MS = 250;
/** Limit for the answer to a read at a node whose disk is full. */
const READ_MS = 1500;

/**
 * The disk of the leader fills, then the disks of all voters. A voter with space must take over,
 * and if none has space, the leader must stay. All nodes must accept writes soon after there is
 * space. Returns false if this fails.
 */
export async function fillDisks(
  { world, workload, within, reportStuck }: AcceptanceOptions,
  voters: readonly SimNode[],
): Promise<boolean> {
  const { scheduler } = world;
  const leader = () => voters.find(({ group }) => group?.leadership.isLeader);
  const term = () => Math.max(...voters.map(({ group }) => group?.leadership.term ?? 0));
  const firstLeader = leader();
  if (firstLeader === undefined || voters.length < 3) return true;
  if (voters.some(({ machine }) => machine.isReal)) return true;
  const keepsLeader = async (when: string): Promise<boolean> => {
    const termBefore = term();
    const endMs = scheduler.nowMs + SETTLE_MS;
    await within(SETTLE_MS, () => scheduler.nowMs >= endMs);
    const terms = term() - termBefore;
    if (terms <= TERMS_MAX) return true;
    return reportStuck("the leader stays while all disks are full", `${when}: ${terms} terms`);
  };
  const answersRead = async (node: SimNode): Promise<boolean> => {
    let isWritten = false;
    let isAnswered = false;
    SimClient.probe(world, workload, leader() ?? node, () => isWritten = true);
    // Unless a majority commits a write, the node is not behind, and there is nothing to test.
    if (!await within(LIMIT_MS, () => isWritten)) return true;
    const read = workload.targeted("read", "linearizable");
    SimClient.sendOnce(world, workload, node, read, () => isAnswered = true);
    if (await within(READ_MS, () => isAnswered)) return true;
    return reportStuck("a node with a full disk answers or refuses reads at once", node.name);
  };

  world.note(`${firstLeader.name} leads, and its disk fills`);
  world.count("disks full one by one");
  firstLeader.machine.rules.fullShare = 1;
  const hasHandedOver = () => leader() !== undefined && !firstLeader.group?.leadership.isLeader;
  if (!await within(LIMIT_MS, hasHandedOver)) {
    return reportStuck("a leader with a full disk hands over", firstLeader.name);
  }
  if (!await keepsLeader("one is full")) return false;
  if (!await answersRead(firstLeader)) return false;
  world.note("all disks fill");
  for (const { machine } of voters) machine.rules.fullShare = 1;
  if (!await keepsLeader("all are full")) return false;

  world.note("all disks have free space");
  for (const { machine } of voters) machine.rules.fullShare = 0;
  const waiting = new Set(voters);
  const probe = (node: SimNode): void => {
    if (!waiting.has(node)) return;
    SimClient.probe(world, workload, node, () => waiting.delete(node));
    scheduler.after(PROBE_MS, () => probe(node));
  };
  for (const node of voters) probe(node);
  if (await within(LIMIT_MS, () => waiting.size === 0)) return true;
  return reportStuck(
    "all nodes accept writes once there is free space",
    [...waiting].map(({ name }) => name).join(),
  );
}
