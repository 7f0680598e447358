import { DATABASE_COUNT } from "../constants.ts";
import type { RaftGroup } from "../server/group.ts";
import type { PeerLink } from "../server/peer_link.ts";
import type { Loop } from "../server/loop.ts";
import type { MemoryMeter } from "../storage/meters/memory_meter.ts";
import type { NodeCore } from "../node/core.ts";
import type { NodeView } from "../commands/local_context.ts";
import type { NodeStorage } from "../server/node_storage.ts";
import { waitForReplicas } from "../server/blocked_clients/replica_wait.ts";
import { ConfigStore } from "../commands/config/store.ts";
import { Settings } from "../server/settings.ts";
import type { AppendOutcome } from "../storage/log/types.ts";
import type { Session } from "../server/clients/session.ts";
import { DurableInvariants } from "./invariants/durable.ts";
import { watchFiles } from "./file_checks.ts";
import { around, before } from "./hooks.ts";
import { FollowerInvariants } from "./invariants/followers.ts";
import { wrongChange } from "./oracle/keys.ts";
import { LeaderInvariants } from "./invariants/leaders.ts";
import { ProposalInvariants } from "./invariants/proposals.ts";
import { configurationText } from "./invariants/raft_invariants.ts";
import { ReadInvariants } from "./invariants/reads.ts";
import type { Oracle } from "./oracle/oracle.ts";
import { noteBlocked, unread, unserved } from "./oracle/waiting.ts";
import type { SimNode } from "./nodes/node.ts";
import type { World } from "./world.ts";
import { MemoryInvariants } from "./memory_checks.ts";

/** What commands on users need of a node. */
const ACL = { nodePassword: "", newUserChannels: "resetchannels" } as NodeView["acl"];

const NO_LOG = { debug() {}, info() {}, warn() {}, error() {} };

/**
 * Reports to `Oracle` what passes between the parts of a node. Returns the view for local commands.
 */
export function watch(
  id: number,
  { group, connections, tenants }: Loop,
  { cluster }: NodeCore,
  storage: NodeStorage,
  oracle: Oracle,
  world: World,
): NodeView {
  watchLog(id, storage, oracle);
  const { raft } = group;
  const node = world.nodes.find((each) => each.storage === storage)!;
  watchState(id, node, storage, world);
  watchFiles(node, storage, oracle);
  const { clock } = node.process!;
  before(raft, "step", ({ from }) => node.heardMs.set(from, world.scheduler.nowMs));
  const waiting = { group, cluster: cluster.view(group), clock };
  const settings = new Settings({ config: new ConfigStore(), storage, logger: NO_LOG });
  const { unsyncedMsMax = Infinity } = node.rules.raft;
  new MemoryInvariants({ id, group, storage, oracle, unsyncedMsMax });
  watchRaft(group, cluster.link, world);
  const core = {
    id,
    raft,
    violate: (invariant: string, detail: string) => oracle.violate(invariant, detail),
  };
  new ReadInvariants({
    ...core,
    group,
    link: cluster.link,
    commit: () => oracle.commit,
    areClocksFair: world.areClocksFair,
    statusOf: (other) => world.nodes.find((node) => node.id === other)?.group?.raft.status(),
  });
  new FollowerInvariants(core);
  new ProposalInvariants({
    ...core,
    group,
    nowMs: () => clock.wallMs(),
    logTimeMs: () => storage.ops.applied.logTimeMs,
    // The node's present work may have taken long already, on a slow disk.
    dated: (logTimeMs) => {
      inherited();
      world.time.dated(group.leadership.term, logTimeMs, node.process!.sendMs);
    },
    knownBy: (other) => world.knows.get(other) ?? 0,
  });
  function inherited(): void {
    const { time: { reported }, leadership: { isLeader, term } } = group;
    if (isLeader && reported !== undefined) world.time.inherited(term, reported.guessedIn);
  }
  before(group.time, "applied", ({ term }) => {
    if (storage.ops.applied.term === term) inherited();
  });
  around(connections.blocking, "read", (read, context, pending, command) => {
    const reply = read(context, pending, command);
    noteBlocked(storage, pending);
    return reply;
  });
  const termAt = (index: number) => oracle.shadow(id).termAt(index);
  new LeaderInvariants({ ...core, electionTimeoutMs: world.electionTimeoutMs, termAt });
  new DurableInvariants({ ...core, termAt });
  watchMembers(group, world);
  return {
    acl: { ...ACL, randomHex: (digits) => String(world.nextSession()).padStart(digits, "0") },
    databaseCount: DATABASE_COUNT,
    tenants: tenants as NodeView["tenants"],
    configSet: (pairs) => settings.set(group, pairs),
    waitForReplicas: (client, wanted, timeoutMs) =>
      waitForReplicas(waiting, client as Session, wanted, timeoutMs),
  } as NodeView;
}

/** Has the oracle check the core's status wherever that may have changed unseen. */
function watchRaft({ raft }: RaftGroup, link: PeerLink, world: World): void {
  const check = () => world.oracle.check(raft.status());
  // Commits are judged by the members at the time, which the next call may change, and by the node
  // that commits, which may die in its next write.
  around(raft, "ready", (ready) => {
    check();
    const made = ready();
    if (made !== undefined) check();
    return made;
  });
  // Called in a turn in which the node has become the leader and applies what it had.
  before(raft, "signsOfLife", check);
  before(link, "send", (messages) => {
    // Heartbeats are sent between two checks, even from a node that has just won alone.
    check();
    world.oracle.sending(messages);
    if (world.trace.isFull) { for (const message of messages) world.noteMessage(message); }
  });
}

/** Keeps the nodes that the world needs in the cluster, and reports promotions. */
function watchMembers(group: RaftGroup, world: World): void {
  const { oracle } = world;
  around(group, "changeMembership", (change, wanted) => {
    const status = group.raft.status();
    oracle.check(status);
    if (wanted.kind === "remove" && !world.mayRemove(wanted.id)) {
      // This refusal says nothing about who is a member, and the request is not repeated.
      return { ok: false, reason: "window_full" } as const;
    }
    const wasReplica = status.configuration.replicas?.includes(wanted.id);
    const changed = change(wanted);
    if (wanted.kind === "promote" && changed.ok) {
      if (wasReplica) oracle.violate("a replica is never promoted", `node ${wanted.id}`);
      oracle.promoted(wanted.id, changed.index);
    }
    return changed;
  });
}

/** Keeps the oracle's copy of the node's log up to date. */
function watchLog(id: number, { log, ops }: NodeStorage, oracle: Oracle): void {
  // Entries that a thread writes at the end of the log, until the oracle knows that it has ended.
  let inProgress: { readonly appended: () => void; readonly lastIndex: number } | undefined;
  around(log, "append", (append, entries, hardState, written, inBackground) => {
    oracle.appending(id, entries, hardState);
    const appended = () => oracle.appended(id, entries, hardState);
    const ended = (outcome: AppendOutcome) => {
      if (outcome === "durable") inProgress?.appended();
      inProgress = undefined;
      written?.(outcome);
    };
    if (append(entries, hardState, written && ended, inBackground)) {
      appended();
      return true;
    }
    inProgress = { appended, lastIndex: entries[entries.length - 1].index };
    return false;
  });
  const settle = (): void => {
    log.settle();
    if (inProgress !== undefined && log.lastIndex >= inProgress.lastIndex) inProgress.appended();
    inProgress = undefined;
  };
  around(log, "compact", (compact, meta) => {
    settle();
    oracle.purged(id, meta.index, ops.durable.index, ops.applied.index);
    const members = oracle.shadow(id).configurationAt(meta.index);
    if (members !== undefined && members !== configurationText(meta.configuration)) {
      oracle.violate("a purge records the members of its index", `node ${id} at ${meta.index}`);
    }
    oracle.moving(id, (shadow) => shadow.compact(meta));
    compact(meta);
    oracle.moved(id, (shadow) => shadow.compact(meta));
  });
  around(log, "reset", (reset, meta) => {
    oracle.counts.snapshots++;
    settle();
    oracle.moving(id, (shadow) => shadow.reset(meta));
    reset(meta);
    oracle.moved(id, (shadow) => shadow.reset(meta));
  });
}

/** Returns a function with the sum of the memory that the writes of the last entry have counted. */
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
  world: World,
): void {
  const { oracle } = world;
  const { ops } = storage;
  const counted = watchMemory(ops.work.memory);
  let newest = 0;
  around(ops, "setApplied", (setApplied, state) => {
    const last = ops.applied;
    setApplied(state);
    if (!oracle.histories.applied(last, state)) {
      oracle.violateAfterLoss("nodes never differ", `node ${id} at ${state.index}`);
    }
    if (oracle.hasLost) return;
    if (state.index === last.index + 1 && state.logTimeMs < last.logTimeMs) {
      const detail = `entry ${state.index}: ${state.logTimeMs} after ${last.logTimeMs}`;
      oracle.violate("log time never goes back", detail);
    }
    const bytes = counted();
    if ((oracle.countedBytes[state.index] ??= bytes) !== bytes) {
      const detail = `entry ${state.index}: ${bytes} bytes, not ${
        oracle.countedBytes[state.index]
      }`;
      oracle.violate("nodes count the same memory", `${node.name}, ${detail}`);
    }
    oracle.applied(id, state.index, state.digest);
    oracle.metadata.applied(id, state.index, storage);
    oracle.free.applied(id, state.index, storage);
    const [entry] = storage.metadata.changes.read(state.index - 1);
    if (entry?.index === state.index) world.changed(node, entry.index, entry.changes);
    const sessions = [...world.unanswered].filter((each) => each.node === node);
    // After a command that was undone, older entries are applied once more: clients have continued.
    const isNew = state.index > newest;
    newest = Math.max(newest, state.index);
    const waiting = unserved(storage) ?? (isNew ? unread(storage, sessions) : undefined);
    if (waiting !== undefined) {
      oracle.violate(
        "a command that can be served is not blocked",
        `node ${id} at ${state.index}: ${waiting}`,
      );
    }
    const key = wrongChange(oracle.reference, storage);
    if (key === undefined) return;
    const what = `node ${id}: ${key} is not as entry ${state.index} leaves it`;
    oracle.violate("a key is as the log says", what);
  });
}
