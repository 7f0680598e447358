import { memberIds } from "../raft/membership.ts";
import { STREAM, STREAM_NAME } from "../server/replication/stream_command.ts";
import type { AcceptanceOptions } from "./acceptance.ts";
import { SimClient } from "./clients/client.ts";
import { copyFiles, restoreFiles } from "./nodes/file_copies.ts";
import { MemoryMachine } from "./nodes/machine.ts";
import { FREE_DBS } from "./oracle/free_databases.ts";
import type { SimNode } from "./nodes/node.ts";

export type LossOptions = Pick<AcceptanceOptions, "world" | "workload" | "random" | "within"> & {
  /** Starts clients, and returns the function that stops them. */
  readonly addClients: () => () => void;
};

const LIMIT_MS = 120_000;
const WRITES_MAX = 12;
/** After this long, all nodes have stored that the writes before it are committed. */
const SETTLE_MS = 1000;
/** How long clients go on before a loss, and after the survivors have returned. */
const CLIENTS_MS = 500;
const STALL_MS = 400;

/**
 * Once writes may have been lost, a cluster without faults must return by itself, with one history
 * on all nodes. If that lacks an applied entry, the cluster must say so.
 */
export async function recoverFromLoss(options: LossOptions): Promise<void> {
  const { world, within } = options;
  const { oracle } = world;
  const missing = () => oracle.timelines.missingFrom(leaderOf(options)!.timeline);
  const isReported = () => leaderOf(options)!.group!.lostWrites.all.length > 0;
  if (!await write(options) || !await within(LIMIT_MS, () => isEqual(options))) {
    return oracle.violateAfterLoss("liveness: a cluster returns after a loss", standing(options));
  }
  const { applied, durable } = missing();
  if (oracle.timelines.areDisksIntact && durable.length > 0) {
    return oracle.violateAfterLoss("a disk write is never lost", `entries ${durable}`);
  }
  if (applied.length === 0) return world.count("nothing lost after all");
  if (!await within(LIMIT_MS, () => isEqual(options) && isReported())) {
    return oracle.violateAfterLoss(
      "health is not ok while a write is missing",
      `entries ${applied}`,
    );
  }
  world.count("loss reported");
  for (const node of world.nodes) {
    if (node.group !== undefined) world.checkState(node, "after a loss");
    world.positions.visitAfterLosses(node);
  }
  await within(SETTLE_MS, () => false);
}

/**
 * A majority starts from older copies of its directories, and goes on without the others. Returns
 * false if the cluster is not suited for that.
 */
export async function turnMajorityBack(options: LossOptions): Promise<boolean> {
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
  world.oracle.timelines.areDisksIntact = false;
  world.count("a majority went back");
  for (const [at, node] of back.entries()) {
    node.crash(false, "its directory goes back");
    restoreFiles(node.machine as MemoryMachine, copies[at]);
  }
  const stopClients = options.addClients();
  separate(options, back, others);
  for (let left = 1 + random.below(2 * WRITES_MAX); left > 0; left--) await write(options, back);
  world.network.heal();
  await within(CLIENTS_MS, () => false);
  stopClients();
  return true;
}

/**
 * All voters, or all but the leader, crash right after a write of `memory` durability, and go on
 * without the others.
 */
export async function crashMajority(options: LossOptions): Promise<boolean> {
  const { world, random, within } = options;
  const survivor = random.next() < 0.7 ? leaderOf(options) : undefined;
  const victims = votersOf(options).filter((node) => node !== survivor);
  if (victims.length === 0) return false;
  world.memoryShare = 1;
  await endStream(options);
  await askForDisks(options);
  const stopClients = options.addClients();
  await within(CLIENTS_MS, () => false);
  for (const { machine } of victims) machine.rules.stallMs = STALL_MS;
  // An fsync that has begun may still end, so the loss is certain only for the entries after it.
  const count = 3 + random.below(WRITES_MAX);
  const isAhead = () => {
    const applied = leaderOf(options)?.group?.ops.applied.index ?? 0;
    return victims.every(({ group }) =>
      (group?.raft.status().persistedIndex ?? 0) <= applied - count
    );
  };
  // A write that needs disks would hold back the others.
  world.quietUntilMs = Infinity;
  for (let left = 4 * WRITES_MAX; left > 0 && !isAhead(); left--) {
    await write(options, [leaderOf(options) ?? world.nodes[0]]);
  }
  world.quietUntilMs = 0;
  world.memoryShare = 0.5;
  for (const node of victims) {
    node.crash(true, "with a majority");
    node.machine.rules.stallMs = 0;
  }
  world.count("a majority crashed");
  separate(options, victims, world.nodes.filter((node) => !victims.includes(node)));
  await write(options, victims);
  await within(CLIENTS_MS, () => false);
  for (const node of world.nodes) world.positions.visitAfterLosses(node);
  world.network.heal();
  await within(CLIENTS_MS, () => false);
  stopClients();
  world.memoryShare = 0;
  return true;
}

/** While there is a stream for Redis replicas, no write is committed in memory. */
async function endStream(options: LossOptions): Promise<void> {
  const { group, process, storage } = leaderOf(options) ?? {};
  if (!storage?.metadata.stream.state.isOn) return;
  process!.enter(() => void group!.runStep(STREAM, [STREAM_NAME, "off"]));
  await write(options);
}

/** Connections of `memory` durability ask for disks in each way, with no other write to wait for. */
async function askForDisks(options: LossOptions): Promise<void> {
  const { world, workload, within } = options;
  for (const operations of workload.askingForDisks(FREE_DBS[0], "linearizable").reverse()) {
    await write(options);
    await within(SETTLE_MS, () => isEqual(options));
    const leader = leaderOf(options);
    if (leader === undefined) return;
    const replies = SimClient.open(world, workload, leader, FREE_DBS[0])(operations);
    await within(SETTLE_MS, () => replies.length >= operations.length);
  }
}

/** The log of one voter goes back, and its other files stay. It must not run with that log. */
export async function turnLogBack(options: LossOptions): Promise<void> {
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
function votersOf({ world }: LossOptions): SimNode[] {
  const { voters } = world.oracle.configuration!;
  const nodes = world.nodes.filter(({ id, isUp }) => isUp && voters.includes(id));
  return nodes.length < Math.max(3, voters.length) || nodes[0].machine.isReal ? [] : nodes;
}

function separate(
  { world }: LossOptions,
  some: readonly SimNode[],
  others: readonly SimNode[],
): void {
  for (const a of some) {
    for (const b of others) {
      world.network.cut(a.name, b.name);
      world.network.cut(b.name, a.name);
    }
  }
}

/** Writes through one of the nodes until that succeeds. */
async function write(
  { world, workload, random, within }: LossOptions,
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

function leaderOf({ world }: LossOptions): SimNode | undefined {
  const term = ({ group }: SimNode): number => group!.leadership.term;
  return world.nodes.filter(({ group }) => group?.leadership.isLeader)
    .sort((a, b) => term(b) - term(a))[0];
}

/** Whether all members that exist run, and have applied the leader's whole log. */
function isEqual(options: LossOptions): boolean {
  const leader = leaderOf(options)?.group;
  if (leader === undefined) return false;
  const { configuration, lastIndex, term } = leader.raft.status();
  return options.world.nodes.every(({ ids, group }) =>
    !memberIds(configuration).includes(ids.at(-1)!) ||
    (group?.durableIndex === lastIndex && group.ops.applied.term === term &&
      group.ops.applied.digest === leader.ops.applied.digest)
  );
}

function standing({ world }: LossOptions): string {
  return world.nodes.map(({ name, id, group }) => {
    const { role = "stopped", term, applied, lastIndex } = group?.raft.status() ?? {};
    return `${name}/${id}: ${role} ${term}, ${applied} of ${lastIndex}`;
  }).join("; ");
}
