// The faults that end a seed, and go beyond what Raft tolerates: rollBackMajority, crashMajority and
// rollBackLog. After a fault that may have lost writes, recoverFromLoss checks the cluster.
import { memberIds } from "../raft/membership.ts";
import { isMajority } from "../raft/quorum.ts";
import { STREAM, STREAM_NAME } from "../server/features/replication/stream_command.ts";
import type { AcceptanceOptions } from "./acceptance.ts";
import { SimClient } from "./clients/client.ts";
import { copyFiles, restoreFiles } from "./nodes/file_copies.ts";
import { MemoryMachine } from "./nodes/machine.ts";
import { FREE_DBS } from "./oracle/free_databases.ts";
import type { SimNode } from "./nodes/node.ts";

export interface LossOptions extends AcceptanceOptions {
  /** Starts clients, and returns the function that stops them. */
  readonly addClients: () => () => void;
}

/** The longest wait for a cluster without faults. */
const LIMIT_MS = 120_000;
const WRITES_MAX = 12;
/** After this long, all nodes have stored that the writes before it are committed. */
const SETTLE_MS = 1000;
/** How long clients go on before a loss, and after the survivors have returned. */
const CLIENTS_MS = 500;
/** The duration of a stalled fsync. */
const STALL_MS = 400;
const LEADER_SURVIVES_SHARE = 0.7;

/**
 * After a possible loss of writes, a cluster without faults must recover by itself, with one
 * history on all nodes. If that history is missing an applied entry, the cluster must report it.
 */
export async function recoverFromLoss(options: LossOptions): Promise<void> {
  const { world, within } = options;
  const { oracle } = world;
  const missing = () => oracle.timelines.missingFrom(world.latestLeader!.timeline);
  const isReported = () => world.latestLeader!.group!.lostWrites.all.length > 0;
  if (!await writeUntilDone(options) || !await within(LIMIT_MS, () => isConverged(options))) {
    return oracle.violateAfterLoss(
      "liveness: a cluster returns after a loss",
      describeNodes(options),
    );
  }
  const { applied, durable } = missing();
  if (oracle.timelines.areDisksIntact && durable.length > 0) {
    return oracle.violateAfterLoss("a disk write is never lost", `entries ${durable}`);
  }
  if (applied.length === 0) return world.count("nothing lost after all");
  if (!await within(LIMIT_MS, () => isConverged(options) && isReported())) {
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
  await options.pass(SETTLE_MS);
}

/**
 * A majority restarts from older copies of its directories, and accepts writes without the other
 * nodes. Returns false if the cluster is not suited for that.
 */
export async function rollBackMajority(options: LossOptions): Promise<boolean> {
  const { world, within } = options;
  const voters = runningVoters(options);
  if (voters.length === 0) return false;
  const majority = voters.slice(0, Math.floor(voters.length / 2) + 1);
  const others = world.nodes.filter((node) => !majority.includes(node));
  // A node restarts by itself after a crash.
  const copies = majority.map((node) => {
    node.crash(/* isPowerLost */ false, "to be copied");
    return copyFiles(node.machine as MemoryMachine);
  });

  // All nodes commit writes that the copies do not have.
  await writeSome(options, WRITES_MAX);
  await within(LIMIT_MS, () => isConverged(options));
  await options.pass(SETTLE_MS);
  if (world.oracle.hasLost || !isConverged(options)) return false;
  // A promotion since the copies may have made these nodes a minority.
  if (!isMajority(world.oracle.configuration!, majority.map(({ id }) => id))) return false;

  // The majority loses those writes. The oracle must not report that as a violation.
  world.oracle.hasLost = true;
  world.oracle.timelines.areDisksIntact = false;
  world.count("a majority went back");
  for (const [at, node] of majority.entries()) {
    node.crash(/* isPowerLost */ false, "its directory goes back");
    restoreFiles(node.machine as MemoryMachine, copies[at]);
  }

  // The majority writes another history, shorter or longer, and is then reconnected to the nodes
  // that have the first history.
  const stopClients = options.addClients();
  world.network.partition(majority, others);
  await writeSome(options, 2 * WRITES_MAX, majority);
  world.network.heal();
  await options.pass(CLIENTS_MS);
  stopClients();
  return true;
}

/**
 * All voters, or all but the leader, lose power before they have synced acknowledged writes of
 * `memory` durability. Returns false if the cluster is not suited for that.
 */
export async function crashMajority(options: LossOptions): Promise<boolean> {
  const { world, random } = options;
  const survivor = random.next() < LEADER_SURVIVES_SHARE ? world.latestLeader : undefined;
  const victims = runningVoters(options).filter((node) => node !== survivor);
  if (victims.length === 0) return false;

  // All new clients use `memory` durability.
  world.memoryShare = 1;
  await endReplicaStream(options);
  await requestDiskDurability(options);
  const stopClients = options.addClients();
  await options.pass(CLIENTS_MS);

  await writeAheadOfDisks(options, victims);
  world.memoryShare = 0.5;
  for (const node of victims) {
    node.crash(/* isPowerLost */ true, "with a majority");
    node.machine.rules.stallMs = 0;
  }
  world.count("a majority crashed");

  // The victims continue alone, and then meet the nodes that still have those writes.
  world.network.partition(victims, world.nodes.filter((node) => !victims.includes(node)));
  await writeUntilDone(options, victims);
  await options.pass(CLIENTS_MS);
  for (const node of world.nodes) world.positions.visitAfterLosses(node);
  world.network.heal();
  await options.pass(CLIENTS_MS);
  stopClients();
  world.memoryShare = 0;
  return true;
}

/** Stalls the disks of these nodes, and writes until each has several unsynced applied entries. */
async function writeAheadOfDisks(options: LossOptions, nodes: readonly SimNode[]): Promise<void> {
  const { world, random } = options;
  for (const { machine } of nodes) machine.rules.stallMs = STALL_MS;
  // An fsync that has begun may still end, so the loss is certain only for the entries after it.
  const unsyncedMin = 3 + random.below(WRITES_MAX);
  const isAhead = () => {
    const applied = world.latestLeader?.group?.ops.applied.index ?? 0;
    return nodes.every(({ group }) =>
      applied - (group?.raft.status().persistedIndex ?? 0) >= unsyncedMin
    );
  };
  // Pause other clients, because a write that needs disks would delay these writes.
  world.quietUntilMs = Infinity;
  for (let left = 4 * WRITES_MAX; left > 0 && !isAhead(); left--) {
    await writeUntilDone(options, [world.latestLeader ?? world.nodes[0]]);
  }
  world.quietUntilMs = 0;
}

/** While there is a stream for Redis replicas, no write is committed in memory. */
async function endReplicaStream(options: LossOptions): Promise<void> {
  const { group, process, storage } = options.world.latestLeader ?? {};
  if (!storage?.metadata.streams.active.size) return;
  process!.enter(() => void group!.runStep(STREAM, [STREAM_NAME, "off"]));
  await writeUntilDone(options);
}

/**
 * Clients of `memory` durability request a durable write in each possible way. The cluster is idle,
 * so that the fsync for another write cannot hide a missing one.
 */
async function requestDiskDurability(options: LossOptions): Promise<void> {
  const { world, workload, within } = options;
  for (const operations of workload.requestsRequiringDisks(FREE_DBS[0], "linearizable").reverse()) {
    await writeUntilDone(options);
    await within(SETTLE_MS, () => isConverged(options));
    const leader = world.latestLeader;
    if (leader === undefined) return;
    const replies = SimClient.open(world, workload, leader, FREE_DBS[0])(operations);
    await within(SETTLE_MS, () => replies.length >= operations.length);
  }
}

/** One voter's log is replaced by an older copy. The node must notice that, and be repaired. */
export async function rollBackLog(options: LossOptions): Promise<void> {
  const { world, within } = options;
  const [node] = runningVoters(options);
  if (node === undefined) return;
  const machine = node.machine as MemoryMachine;
  const settle = async (): Promise<boolean> =>
    await writeUntilDone(options) &&
    await within(LIMIT_MS, () => node.group !== undefined && isConverged(options));
  node.crash(/* isPowerLost */ false, "to be copied");
  const copies = copyFiles(machine);
  if (!await settle()) return;
  node.crash(/* isPowerLost */ false, "its log goes back");
  restoreFiles(machine, copies, /\/log[^/]*\.db$/);
  node.isDamaged = true;
  world.count("older log");
  if (await settle()) return;
  world.oracle.violate("liveness: a node with an older log is repaired", describeNodes(options));
}

/** The voters, if there are three or more, and all run on simulated disks; otherwise none. */
function runningVoters({ world }: LossOptions): SimNode[] {
  const { voters } = world.oracle.configuration!;
  const nodes = world.nodes.filter(({ id, isUp }) => isUp && voters.includes(id));
  return nodes.length < Math.max(3, voters.length) || nodes[0].machine.isReal ? [] : nodes;
}

/** Makes 1 to `countMax` writes. */
async function writeSome(
  options: LossOptions,
  countMax: number,
  nodes?: readonly SimNode[],
): Promise<void> {
  const count = 1 + options.random.below(countMax);
  for (let i = 0; i < count; i++) await writeUntilDone(options, nodes);
}

/** Writes through one of the nodes until that succeeds. */
async function writeUntilDone(
  { world, workload, random, within }: LossOptions,
  nodes: readonly SimNode[] = world.nodes,
): Promise<boolean> {
  const endMs = world.scheduler.nowMs + LIMIT_MS;
  let isDone = false;
  for (let left = LIMIT_MS / SETTLE_MS; left > 0 && world.scheduler.nowMs < endMs; left--) {
    SimClient.probe(world, workload, random.pick(nodes), () => isDone = true);
    if (await within(SETTLE_MS, () => isDone)) return true;
  }
  return false;
}

/** Whether all members that exist run, and have applied the leader's whole log. */
function isConverged(options: LossOptions): boolean {
  const leader = options.world.latestLeader?.group;
  if (leader === undefined) return false;
  const { configuration, lastIndex, term } = leader.raft.status();
  return options.world.nodes.every(({ lastId, group }) =>
    !memberIds(configuration).includes(lastId) ||
    (group?.durableIndex === lastIndex && group.ops.applied.term === term &&
      group.ops.applied.digest === leader.ops.applied.digest)
  );
}

function describeNodes({ world }: LossOptions): string {
  return world.nodes.map(({ name, id, group }) => {
    const { role = "stopped", term, applied, lastIndex } = group?.raft.status() ?? {};
    return `${name}/${id}: ${role} ${term}, ${applied} of ${lastIndex}`;
  }).join("; ");
}
