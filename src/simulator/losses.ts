import { memberIds } from "../raft/membership.ts";
import type { AcceptanceOptions } from "./acceptance.ts";
import { SimClient } from "./clients/client.ts";
import { copyFiles, restoreFiles } from "./nodes/file_copies.ts";
import { MemoryMachine } from "./nodes/machine.ts";
import type { SimNode } from "./nodes/node.ts";

type Options = Pick<AcceptanceOptions, "world" | "workload" | "random" | "within">;

const LIMIT_MS = 120_000;
const WRITES_MAX = 12;
/** After this long, all nodes have stored that the writes before it are committed. */
const SETTLE_MS = 1000;

/**
 * Once writes may have been lost, a cluster without faults must return by itself, with one history
 * on all nodes. If that lacks an applied entry, the cluster must say so.
 */
export async function recoverFromLoss(options: Options): Promise<void> {
  const { world, within } = options;
  const { oracle } = world;
  const missing = () => oracle.histories.missingFrom(leaderOf(options)!.group!.ops.applied);
  const isReported = () => leaderOf(options)!.group!.lostWrites.all.length > 0;
  if (!await write(options) || !await within(LIMIT_MS, () => isEqual(options))) {
    return oracle.violateAfterLoss("liveness: a cluster returns after a loss", standing(options));
  }
  const { applied, durable } = missing();
  if (oracle.histories.areDisksIntact && durable.length > 0) {
    return oracle.violateAfterLoss("a disk write is never lost", `entries ${durable}`);
  }
  if (applied.length === 0) return world.count("nothing lost after all");
  if (await within(LIMIT_MS, () => isEqual(options) && isReported())) world.count("loss reported");
  else oracle.violateAfterLoss("health is not ok while a write is missing", `entries ${applied}`);
}

/**
 * A majority starts from older copies of its directories, and goes on without the others. Returns
 * false if the cluster is not suited for that.
 */
export async function turnMajorityBack(options: Options): Promise<boolean> {
  const { world, random, within } = options;
  const { voters } = world.oracle.configuration!;
  const nodes = world.nodes.filter(({ id, isUp }) => isUp && voters.includes(id));
  if (nodes.length < Math.max(3, voters.length) || nodes[0].machine.isReal) return false;
  const back = nodes.slice(0, Math.floor(nodes.length / 2) + 1);
  const others = world.nodes.filter((node) => !back.includes(node));
  const copies = back.map((node) => {
    node.crash(false, "to be copied");
    return copyFiles(node.machine as MemoryMachine);
  });
  for (let left = 1 + random.below(WRITES_MAX); left > 0; left--) await write(options);
  await within(LIMIT_MS, () => isEqual(options));
  await within(SETTLE_MS, () => false);
  if (world.oracle.hasLost || !isEqual(options)) return false;
  world.oracle.hasLost = true;
  world.oracle.histories.areDisksIntact = false;
  world.count("a majority went back");
  for (const [at, node] of back.entries()) {
    node.crash(false, "its directory goes back");
    restoreFiles(node.machine as MemoryMachine, copies[at]);
    for (const { name } of others) {
      world.network.cut(node.name, name);
      world.network.cut(name, node.name);
    }
  }
  for (let left = 1 + random.below(2 * WRITES_MAX); left > 0; left--) await write(options, back);
  world.network.heal();
  return true;
}

/** Writes through one of the nodes until that succeeds. */
async function write(
  { world, workload, random, within }: Options,
  nodes: readonly SimNode[] = world.nodes,
): Promise<boolean> {
  const endMs = world.scheduler.nowMs + LIMIT_MS;
  let isDone = false;
  for (let left = LIMIT_MS / SETTLE_MS; left > 0 && world.scheduler.nowMs < endMs; left--) {
    SimClient.probe(world, workload, nodes[random.below(nodes.length)], () => isDone = true);
    if (await within(SETTLE_MS, () => isDone)) return true;
  }
  return false;
}

function leaderOf({ world }: Options): SimNode | undefined {
  const term = ({ group }: SimNode): number => group!.leadership.term;
  return world.nodes.filter(({ group }) => group?.leadership.isLeader)
    .sort((a, b) => term(b) - term(a))[0];
}

/** Whether all members that exist run, and have applied the leader's whole log. */
function isEqual(options: Options): boolean {
  const leader = leaderOf(options)?.group;
  if (leader === undefined) return false;
  const { configuration, lastIndex, term } = leader.raft.status();
  return options.world.nodes.every(({ ids, group }) =>
    !memberIds(configuration).includes(ids.at(-1)!) ||
    (group?.durableIndex === lastIndex && group.ops.applied.term === term &&
      group.ops.applied.digest === leader.ops.applied.digest)
  );
}

function standing({ world }: Options): string {
  return world.nodes.map(({ name, id, group }) => {
    const { role = "stopped", term, applied, lastIndex } = group?.raft.status() ?? {};
    return `${name}/${id}: ${role} ${term}, ${applied} of ${lastIndex}`;
  }).join("; ");
}
