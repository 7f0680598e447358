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
  const nodes = votersOf(options);
  if (nodes.length === 0) return false;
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
  }
  separate(options, back, others);
  for (let left = 1 + random.below(2 * WRITES_MAX); left > 0; left--) await write(options, back);
  world.network.heal();
  return true;
}

/**
 * All voters, or all but the leader, crash right after a write of `memory` durability, and go on
 * without the others. Returns whether a majority has forgotten it.
 */
export async function crashMajority(options: Options): Promise<boolean> {
  const { world, random } = options;
  const survivor = random.next() < 0.5 ? leaderOf(options) : undefined;
  const victims = votersOf(options).filter((node) => node !== survivor);
  world.memoryShare = 1;
  // The first such write also waits for the marks in the witnesses.
  for (let left = 2; left > 0; left--) await write(options, [leaderOf(options) ?? world.nodes[0]]);
  world.memoryShare = 0;
  for (const node of victims) node.crash(true, "with a majority");
  if (!world.oracle.hasLost) return false;
  separate(options, victims, world.nodes.filter((node) => !victims.includes(node)));
  await write(options, victims);
  world.network.heal();
  return true;
}

/** The log of one voter goes back, and its other files stay. It must not run with that log. */
export async function turnLogBack(options: Options): Promise<void> {
  const { world, within } = options;
  const [node] = votersOf(options);
  if (node === undefined) return;
  const machine = node.machine as MemoryMachine;
  const settle = async (): Promise<boolean> =>
    await write(options) &&
    await within(LIMIT_MS, () => node.group !== undefined && isEqual(options));
  node.crash(false, "to be copied");
  const copies = copyFiles(machine);
  if (!await settle()) return;
  node.crash(false, "its log goes back");
  restoreFiles(machine, copies, /\/log[^/]*\.db$/);
  node.isDamaged = true;
  world.count("older log");
  if (await settle()) return;
  world.oracle.violate("liveness: a node with an older log is repaired", standing(options));
}

/** The voters, if there are three or more, and all run on simulated disks; otherwise none. */
function votersOf({ world }: Options): SimNode[] {
  const { voters } = world.oracle.configuration!;
  const nodes = world.nodes.filter(({ id, isUp }) => isUp && voters.includes(id));
  return nodes.length < Math.max(3, voters.length) || nodes[0].machine.isReal ? [] : nodes;
}

function separate({ world }: Options, some: readonly SimNode[], others: readonly SimNode[]): void {
  for (const a of some) {
    for (const b of others) {
      world.network.cut(a.name, b.name);
      world.network.cut(b.name, a.name);
    }
  }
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
