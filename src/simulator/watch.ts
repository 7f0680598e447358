import type { MemoryMeter } from "../../src/storage/meters/memory_meter.ts";
import type { NodeCore } from "../../src/node/core.ts";
import type { NodeView } from "../../src/commands/local_context.ts";
import type { NodeStorage } from "../../src/server/node_storage.ts";
import { waitForReplicas } from "../../src/server/blocked_clients/replica_wait.ts";
import { ConfigStore } from "../../src/commands/config/store.ts";
import { Settings } from "../../src/server/settings.ts";
import type { AppendOutcome } from "../../src/storage/log/types.ts";
import type { Server } from "../../src/server/server.ts";
import type { Session } from "../../src/server/clients/session.ts";
import { DurableClaims } from "./claims/durable.ts";
import { FollowerClaims } from "./claims/followers.ts";
import { wrongChange } from "./truth/keys.ts";
import { LeaderClaims } from "./claims/leaders.ts";
import { ProposalClaims } from "./claims/proposals.ts";
import { ReadClaims } from "./claims/reads.ts";
import type { Truth } from "./truth/truth.ts";
import { noteBlocked, unread, unserved } from "./truth/waiting.ts";
import type { SimNode } from "./nodes/node.ts";
import type { World } from "./world.ts";

/** What commands on users need of a node. */
const ACL = { nodePassword: "", newUserChannels: "resetchannels" } as NodeView["acl"];

const NO_LOG = { debug() {}, info() {}, warn() {}, error() {} };

/**
 * Reports to `Truth` what passes between the parts of a node. Returns the view for local commands.
 */
export function watch(
  id: number,
  server: Server,
  { cluster }: NodeCore,
  storage: NodeStorage,
  truth: Truth,
  world: World,
): NodeView {
  watchLog(id, storage, truth);
  const { raft } = server.driver;
  const node = world.nodes.find((each) => each.storage === storage)!;
  watchState(id, node, storage, world);
  const { clock } = node.process!;
  const step = raft.step.bind(raft);
  raft.step = (message) => {
    node.heardMs.set(message.from, world.scheduler.nowMs);
    step(message);
  };
  const waiting = { server, cluster: cluster.view(server), clock };
  const settings = new Settings({ config: new ConfigStore(), storage, logger: NO_LOG });
  // Commits are judged by the members at the time, which the next call may change, and by the node
  // that commits, which may die in its next write.
  const ready = raft.ready.bind(raft);
  raft.ready = () => {
    truth.look(raft.status());
    const made = ready();
    if (made !== undefined) truth.look(raft.status());
    return made;
  };
  const core = {
    id,
    raft,
    violate: (invariant: string, detail: string) => truth.violate(invariant, detail),
  };
  new ReadClaims({
    ...core,
    server,
    link: cluster.link,
    commit: () => truth.commit,
    areClocksFair: world.areClocksFair,
    statusOf: (other) =>
      world.nodes.find((node) => node.id === other)?.server?.driver.raft.status(),
  });
  new FollowerClaims(core);
  new ProposalClaims({
    ...core,
    server,
    nowMs: () => clock.wallMs(),
    logTimeMs: () => storage.ops.applied.logTimeMs,
    // The node's present work may have taken long already, on a slow disk.
    dated: (logTimeMs) => {
      inherited();
      world.time.dated(server.leadership.term, logTimeMs, node.process!.sendMs);
    },
    knownBy: (other) => world.knows.get(other) ?? 0,
  });
  function inherited(): void {
    const { time: { reported }, leadership: { isLeader, term } } = server;
    if (isLeader && reported !== undefined) world.time.inherited(term, reported.guessedIn);
  }
  const applied = server.time.applied.bind(server.time);
  server.time.applied = (leadership, exactMs) => {
    if (storage.ops.applied.term === leadership.term) inherited();
    return applied(leadership, exactMs);
  };
  const { blocking } = server.connections;
  const read = blocking.read.bind(blocking);
  blocking.read = (context, pending, command) => {
    const reply = read(context, pending, command);
    noteBlocked(storage, pending);
    return reply;
  };
  const termAt = (index: number) => truth.shadow(id).termAt(index);
  new LeaderClaims({ ...core, electionTimeoutMs: world.electionTimeoutMs, termAt });
  new DurableClaims({ ...core, termAt });
  const change = server.changeMembership.bind(server);
  server.changeMembership = (wanted) => {
    truth.look(raft.status());
    if (wanted.kind === "remove" && !world.mayRemove(wanted.id)) {
      // This refusal says nothing about who is a member, and the request is not repeated.
      return { ok: false, reason: "window_full" };
    }
    const changed = change(wanted);
    if (wanted.kind === "promote" && changed.ok) truth.promoted(wanted.id, changed.index);
    return changed;
  };
  // Called in a turn in which the node has become the leader and applies what it had.
  const signsOfLife = raft.signsOfLife.bind(raft);
  raft.signsOfLife = () => {
    truth.look(raft.status());
    return signsOfLife();
  };
  const { link } = cluster;
  const send = link.send.bind(link);
  link.send = (messages) => {
    // Heartbeats are sent between two checks, even from a node that has just won alone.
    truth.look(raft.status());
    truth.sending(messages);
    if (world.trace.isFull) { for (const message of messages) world.noteMessage(message); }
    send(messages);
  };
  return {
    acl: ACL,
    configSet: (pairs) => settings.set(server, pairs),
    waitForReplicas: (client, wanted, timeoutMs) =>
      waitForReplicas(waiting, client as Session, wanted, timeoutMs),
  } as NodeView;
}

function watchLog(id: number, { log, ops }: NodeStorage, truth: Truth): void {
  // Entries that a thread writes at the end of the log, until the oracle knows that it has ended.
  let underWay: { readonly appended: () => void; readonly lastIndex: number } | undefined;
  const append = log.append.bind(log);
  log.append = (entries, hardState, written) => {
    truth.appending(id, entries, hardState);
    const appended = () => truth.appended(id, entries, hardState);
    const ended = (outcome: AppendOutcome) => {
      if (outcome === "durable") underWay?.appended();
      underWay = undefined;
      written?.(outcome);
    };
    if (append(entries, hardState, written && ended)) {
      appended();
      return true;
    }
    underWay = { appended, lastIndex: entries[entries.length - 1].index };
    return false;
  };
  const settle = (): void => {
    log.settle();
    if (underWay !== undefined && log.lastIndex >= underWay.lastIndex) underWay.appended();
    underWay = undefined;
  };
  const compact = log.compact.bind(log);
  log.compact = (meta) => {
    settle();
    truth.purged(id, meta.index, ops.durable.index, ops.applied.index);
    truth.moving(id, (shadow) => shadow.compact(meta));
    compact(meta);
    truth.moved(id, (shadow) => shadow.compact(meta));
  };
  const reset = log.reset.bind(log);
  log.reset = (meta) => {
    truth.counts.snapshots++;
    settle();
    truth.moving(id, (shadow) => shadow.reset(meta));
    reset(meta);
    truth.moved(id, (shadow) => shadow.reset(meta));
  };
}

/** Returns a function with the sum of the memory that the writes of the last entry have counted. */
function watchMemory(memory: MemoryMeter): () => number {
  const [beginEntry, end] = [memory.beginEntry.bind(memory), memory.end.bind(memory)];
  let bytes = 0;
  memory.beginEntry = () => {
    bytes = 0;
    beginEntry();
  };
  memory.end = () => {
    if (memory.isWriting) bytes += memory.peak + memory.kept;
    end();
  };
  return () => bytes;
}

function watchState(
  id: number,
  node: SimNode,
  storage: NodeStorage,
  world: World,
): void {
  const { truth } = world;
  const { ops } = storage;
  const setApplied = ops.setApplied.bind(ops);
  const counted = watchMemory(ops.work.memory);
  let newest = 0;
  ops.setApplied = (state) => {
    setApplied(state);
    const bytes = counted();
    if ((truth.countedBytes[state.index] ??= bytes) !== bytes) {
      const detail = `entry ${state.index}: ${bytes} bytes, not ${truth.countedBytes[state.index]}`;
      truth.violate("nodes count the same memory", `${node.name}, ${detail}`);
    }
    truth.applied(id, state.index, state.digest);
    truth.metadata.applied(id, state.index, storage);
    truth.free.applied(id, state.index, storage);
    const [entry] = storage.metadata.changes.read(state.index - 1);
    if (entry?.index === state.index) world.changed(node, entry.index, entry.changes);
    const sessions = [...world.unanswered].filter((each) => each.node === node);
    // After a command that was undone, older entries are applied once more: clients have continued.
    const isNew = state.index > newest;
    newest = Math.max(newest, state.index);
    const waiting = unserved(storage) ?? (isNew ? unread(storage, sessions) : undefined);
    if (waiting !== undefined) {
      truth.violate("who can be served does not wait", `node ${id} at ${state.index}: ${waiting}`);
    }
    const key = wrongChange(truth.reference, storage);
    if (key === undefined) return;
    const what = `node ${id}: ${key} is not as entry ${state.index} leaves it`;
    truth.violate("a key is as the log says", what);
  };
}
