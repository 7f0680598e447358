import type { RaftGroup } from "../server/group.ts";
import type { PeerLink } from "../server/peer_link.ts";
import type { Loop } from "../server/loop.ts";
import type { MemoryMeter } from "../storage/meters/memory_meter.ts";
import type { NodeCore } from "../node/core.ts";
import type { NodeView } from "../commands/local_context.ts";
import type { NodeStorage } from "../server/node_storage.ts";
import { waitForDisks, waitForReplicas } from "../server/features/blocked_clients/replica_wait.ts";
import { ConfigStore } from "../commands/config/store.ts";
import { Settings } from "../server/settings.ts";
import type { NamedTable } from "../storage/metadata/named_table.ts";
import type { AppendOutcome } from "../storage/log/types.ts";
import type { Session } from "../server/clients/session.ts";
import { DurableInvariants } from "./invariants/durable.ts";
import { watchFiles } from "./file_checks.ts";
import { around, before } from "./hooks.ts";
import { FollowerInvariants } from "./invariants/followers.ts";
import { findWrongChange } from "./oracle/keys.ts";
import { LeaderInvariants } from "./invariants/leaders.ts";
import { ProposalInvariants } from "./invariants/proposals.ts";
import { configurationText } from "./invariants/raft_invariants.ts";
import { ReadInvariants } from "./invariants/reads.ts";
import type { Oracle } from "./oracle/oracle.ts";
import type { UnloggedWaits } from "../server/features/blocked_clients/unlogged_waits.ts";
import {
  findUnservedUnlogged,
  findUnservedWaiter,
  findUnservedXread,
  recordBlockedXread,
} from "./oracle/waiting.ts";
import type { SimNode } from "./nodes/node.ts";
import type { World } from "./world.ts";
import { justifiesRollback } from "./invariants/rollbacks.ts";
import { MemoryInvariants } from "./memory_checks.ts";
import { sessionView } from "./nodes/session_view.ts";

/** What commands on users need of a node. */
const ACL = { nodePassword: "", newUserChannels: "resetchannels" } as NodeView["acl"];

export const NO_LOG = { debug() {}, info() {}, warn() {}, error() {} };

/**
 * Connects a node's parts to the oracle and the invariants. Returns the view for local commands.
 */
export function watchNode(
  id: number,
  loop: Loop,
  { cluster }: NodeCore,
  storage: NodeStorage,
  config: ConfigStore,
  world: World,
): NodeView {
  const { group, connections } = loop;
  const { oracle } = world;
  watchLog(id, storage, oracle);
  const { raft } = group;
  const node = world.nodes.find((each) => each.storage === storage)!;
  watchState(id, node, storage, connections.blocking.unloggedWaits, world);
  watchFiles(node, storage, oracle);
  const { clock } = node.process!;
  before(raft, "step", ({ from }) => node.heardMs.set(from, world.scheduler.nowMs));
  const waitSources = { group, cluster: cluster.view(group), clock };
  // Of the parameters that clients set, only the default levels take effect.
  const clientConfig = new ConfigStore();
  const settings = new Settings({ config: clientConfig, storage, logger: NO_LOG });
  for (const name of ["durability", "consistency"]) {
    clientConfig.follow(name, (value) => config.adopt(name, value));
  }
  const { unsyncedMsMax = Infinity, recoveryWaitMs = 0 } = node.rules.raft;
  new MemoryInvariants({ id, group, storage, oracle, unsyncedMsMax, recoveryWaitMs });
  node.mayRollBack = false;
  before(raft, "step", (message) => node.mayRollBack ||= justifiesRollback(raft, message));
  before(raft, "learn", (message) => node.mayRollBack ||= justifiesRollback(raft, message));
  watchTimeline(node, group, oracle);
  before(cluster.link, "forward", (to, term) => checkForward(node, to, term, world));
  watchRaft(group, cluster.link, world);
  const common = {
    id,
    raft,
    termAt: (index: number) => oracle.shadow(id).termAt(index),
    violate: (invariant: string, detail: string) => {
      if (!oracle.hasLost) oracle.violate(invariant, detail);
    },
  };
  new ReadInvariants({
    ...common,
    group,
    link: cluster.link,
    commit: () => oracle.commit,
    areClocksFair: world.areClocksFair,
    statusOf: (other) => world.nodes.find((node) => node.id === other)?.group?.raft.status(),
  });
  new FollowerInvariants(common);
  new ProposalInvariants({
    ...common,
    group,
    // The node's present work may have taken long already, on a slow disk.
    onTimestamp: (logTimeMs) => {
      noteGuessedTime();
      const isHeld = logTimeMs === group.ops.applied.logTimeMs;
      world.time.checkTimestamp(group.leadership.term, logTimeMs, node.process!.sendMs, isHeld);
    },
    timestamps: world.time.timestamps,
    newestVersionOf: (other) => world.newestVersions.get(other) ?? 0,
  });
  /** Reports whose guess this leader's log time rests on, after a restart of all machines. */
  function noteGuessedTime(): void {
    const { time: { timeForPeers: time }, leadership: { isLeader, term } } = group;
    if (isLeader && time !== undefined) world.time.onGuessInherited(term, time.guessedIn);
  }
  before(group.time, "onApplied", ({ term }) => {
    if (storage.ops.applied.term === term) noteGuessedTime();
  });
  around(connections.blocking, "read", (read, context, pending, command) => {
    const reply = read(context, pending, command);
    recordBlockedXread(storage, pending);
    return reply;
  });

  new LeaderInvariants({ ...common, electionTimeoutMs: world.electionTimeoutMs });
  new DurableInvariants(common);
  watchMembers(group, world);
  return {
    ...sessionView(loop),
    acl: { ...ACL, randomHex: (digits) => String(world.nextSessionId()).padStart(digits, "0") },
    configSet: (pairs) => settings.set(group, pairs),
    waitForReplicas: (client, wanted, timeoutMs) =>
      waitForReplicas(waitSources, client as Session, wanted, timeoutMs),
    waitForDisks: (client, wanted) => waitForDisks(waitSources, client as Session, wanted),
    configGet: (name) => settings.get(name),
  } as NodeView;
}

/** Makes the oracle check the core's status wherever the status may have changed unobserved. */
function watchRaft({ raft }: RaftGroup, link: PeerLink, world: World): void {
  const check = () => world.oracle.checkStatus(raft.status());
  // Check before and after each call. The check of a commit needs the members at that time, which
  // the next call may change, and the committing node, which may crash in its next write.
  around(raft, "ready", (ready) => {
    check();
    const result = ready();
    if (result !== undefined) check();
    return result;
  });
  // Called when the node has become the leader and applies what it had.
  before(raft, "signsOfLife", check);
  before(link, "send", (messages) => {
    // Check first, because heartbeats may be sent between two checks, even by a node that has just
    // won alone.
    check();
    world.oracle.checkMessages(messages);
    if (world.trace.keepsAllLines) { for (const message of messages) world.noteMessage(message); }
  });
}

/** After a loss of writes, extends the oracle's timelines by the entries that this node applies. */
function watchTimeline(node: SimNode, { raft, ops }: RaftGroup, oracle: Oracle): void {
  around(raft, "ready", (ready) => {
    const result = ready();
    if (!oracle.hasLost) return result;
    const entries = result?.committed ?? [];
    const timeline = oracle.timelines.follow(ops.applied, entries);
    if (entries.length > 0) node.applyingTimeline = timeline;
    const durable = Math.min(raft.status().durableCommit, ops.applied.index + entries.length);
    timeline.recordDurable(ops.applied, durable);
    return result;
  });
}

/** A node sends commands to the leader of `term`, which must have all that the node has applied. */
function checkForward(node: SimNode, to: number, term: number, { nodes, oracle }: World): void {
  const leader = nodes.find(({ id }) => id === to);
  if (leader?.group?.ops.applied.term !== term || !oracle.timelines.areDisksIntact) return;
  const { index } = node.storage!.ops.applied;
  if (index <= node.timeline.lastSharedIndex(leader.timeline)) return;
  const what = `${node.name} has applied entry ${index}, which ${leader.name} lacks`;
  oracle.violateAfterLoss("a node with lost writes forwards nothing", what);
}

/** Prevents the removal of nodes that the simulation still needs, and reports promotions. */
function watchMembers(group: RaftGroup, world: World): void {
  const { oracle } = world;
  around(group, "changeMembership", (change, wanted) => {
    const status = group.raft.status();
    oracle.checkStatus(status);
    if (wanted.kind === "remove" && !world.mayRemove(wanted.id)) {
      // This refusal says nothing about who is a member, and the request is not repeated.
      return { ok: false, reason: "window_full" } as const;
    }
    const wasReplica = status.configuration.replicas?.includes(wanted.id);
    const changed = change(wanted);
    if (wanted.kind === "promote" && changed.ok) {
      if (wasReplica) oracle.violate("a replica is never promoted", `node ${wanted.id}`);
      oracle.onPromoted(wanted.id, changed.index);
    }
    return changed;
  });
}

/** Keeps the oracle's copy of the node's log up to date. */
function watchLog(id: number, { log, ops }: NodeStorage, oracle: Oracle): void {
  // The entries that the log's thread is appending, until the oracle knows that the write ended.
  let inProgress: { readonly recordAppended: () => void; readonly lastIndex: number } | undefined;
  around(log, "append", (append, entries, hardState, written, inBackground) => {
    oracle.beforeAppend(id, entries, hardState);
    const recordAppended = () => oracle.afterAppend(id, entries, hardState);
    const onEnded = (outcome: AppendOutcome) => {
      if (outcome === "durable") inProgress?.recordAppended();
      inProgress = undefined;
      written?.(outcome);
    };
    if (append(entries, hardState, written && onEnded, inBackground)) {
      recordAppended();
      return true;
    }
    inProgress = { recordAppended, lastIndex: entries[entries.length - 1].index };
    return false;
  });
  const settle = (): void => {
    log.settle();
    if (inProgress && log.lastIndex >= inProgress.lastIndex) inProgress.recordAppended();
    inProgress = undefined;
  };
  around(log, "compact", (compact, meta) => {
    settle();
    oracle.onPurged(id, meta.index, ops.durable.index, ops.applied.index);
    const members = oracle.shadow(id).configurationAt(meta.index);
    if (members !== undefined && members !== configurationText(meta.configuration)) {
      oracle.violate("a purge records the members of its index", `node ${id} at ${meta.index}`);
    }
    oracle.beforeLogStartChange(id, (shadow) => shadow.compact(meta));
    compact(meta);
    oracle.afterLogStartChange(id, (shadow) => shadow.compact(meta));
  });
  around(log, "reset", (reset, meta) => {
    oracle.counts.snapshots++;
    settle();
    oracle.beforeLogStartChange(id, (shadow) => shadow.reset(meta));
    reset(meta);
    oracle.afterLogStartChange(id, (shadow) => shadow.reset(meta));
  });
}

/** Returns a function that gives the total memory that the last entry's writes have counted. */
function watchMemory(memory: MemoryMeter): () => number {
  let bytes = 0;
  before(memory, "beginEntry", () => bytes = 0);
  before(memory, "end", () => {
    if (memory.isWriting) bytes += memory.peak + memory.kept;
  });
  return () => bytes;
}

/** Checks the node's state after each applied entry. */
function watchState(
  id: number,
  node: SimNode,
  storage: NodeStorage,
  unloggedWaits: UnloggedWaits,
  world: World,
): void {
  const { oracle } = world;
  const { ops } = storage;
  const countedBytes = watchMemory(ops.work.memory);
  around(ops.work.pressure, "reportCopy", (reportCopy, bytes) => {
    try {
      reportCopy(bytes);
    } catch (error) {
      world.count("reads stopped for memory");
      throw error;
    }
  });
  let newestIndex = 0;
  let { changeCount } = ops;
  before(ops.work.memory, "beginEntry", () => changeCount = ops.changeCount);
  // Describes a change of users or tenants in the running entry, which must then be durable.
  let accessChange = "";
  for (const name of ["users", "tenants"] as const) {
    const table: Pick<NamedTable<never>, "set" | "delete"> = storage.metadata[name];
    const recordChange = () => void (accessChange = `a change of ${name} on node ${id}`);
    before(table, "set", recordChange);
    before(table, "delete", recordChange);
  }
  around(ops, "setApplied", (setApplied, state) => {
    const last = ops.applied;
    setApplied(state);
    const applying = node.applyingTimeline;
    const timeline = applying?.has(last) ? applying : oracle.timelines.timelineOf(state);
    world.positions.onApplied(node, timeline, ops.changeCount > changeCount);
    if (accessChange) {
      oracle.withTimeline(timeline, () => oracle.checkLastingEffect(accessChange, state.index));
    }
    accessChange = "";
    if (oracle.hasLost) {
      return oracle.withTimeline(timeline, () => {
        oracle.checkDigest(id, state.index, state.digest);
        checkChanges(state.index);
      });
    }
    if (state.index === last.index + 1 && state.logTimeMs < last.logTimeMs) {
      const detail = `entry ${state.index}: ${state.logTimeMs} after ${last.logTimeMs}`;
      oracle.violate("log time never goes back", detail);
    }
    checkCountedMemory(state.index);
    oracle.checkDigest(id, state.index, state.digest);
    oracle.metadata.checkApplied(id, state.index, storage);
    oracle.free.checkApplied(id, state.index, storage);
    const [entry] = storage.metadata.changes.read(state.index - 1);
    if (entry?.index === state.index) {
      world.notifyTrackers(node, entry.index, entry.changes);
      if (entry.changes.some(({ command }) => command === "evict")) world.count("keys evicted");
    }
    checkBlockedCommands(state.index);
    checkChanges(state.index);
  });

  function checkCountedMemory(index: number): void {
    const bytes = countedBytes();
    oracle.countedBytes[index] ??= bytes;
    if (oracle.countedBytes[index] === bytes) return;
    const detail = `entry ${index}: ${bytes} bytes, not ${oracle.countedBytes[index]}`;
    oracle.violate("nodes count the same memory", `${node.name}, ${detail}`);
  }

  function checkBlockedCommands(index: number): void {
    const sessions = [...world.unanswered].filter((each) => each.node === node);
    // Skip replayed entries. After an undo, older entries are applied again, but clients have moved
    // on.
    const isNew = index > newestIndex;
    newestIndex = Math.max(newestIndex, index);
    const waiting = findUnservedWaiter(storage) ??
      (isNew ? findUnservedXread(storage, sessions) : undefined) ??
      (isNew ? findUnservedUnlogged(storage, unloggedWaits.all()) : undefined);
    if (waiting === undefined) return;
    const detail = `node ${id} at ${index}: ${waiting}`;
    oracle.violate("a command that can be served is not blocked", detail);
  }

  function checkChanges(index: number): void {
    const key = findWrongChange(oracle.reference, storage);
    if (key === undefined) return;
    oracle.violate(
      "a key is as the log says",
      `node ${id}: ${key} is not as entry ${index} leaves it`,
    );
  }
}
