import type { Names } from "../transport/names.ts";
import { NO_NAMES } from "./nodes/names.ts";
import type { ClusterAnswer, ClusterRequest } from "../commands/server/cluster_view.ts";
import type { Configuration, Message } from "../raft/types.ts";
import type { NodeStorage } from "../server/node_storage.ts";
import type { Session } from "../server/clients/session.ts";
import type { Change } from "../storage/metadata/changes.ts";
import type { SimBackups } from "./backups.ts";
import { findInconsistency } from "./state_db_checks.ts";
import { findWrongKey } from "./oracle/keys.ts";
import { isFree } from "./oracle/free_databases.ts";
import { MemoryMachine } from "./nodes/machine.ts";
import type { SimulationOptions } from "./options.ts";
import type { Scheduler } from "./scheduler.ts";
import type { SimNetwork } from "./nodes/net.ts";
import type { SimNode } from "./nodes/node.ts";
import type { Trace } from "./trace.ts";
import type { Oracle } from "./oracle/oracle.ts";
import { PositionClients } from "./clients/positions.ts";
import { Subscribers } from "./clients/subscribers.ts";
import type { Operation } from "./clients/workload.ts";
import { TimeInvariants } from "./invariants/time.ts";
import type { Process } from "./process.ts";

const CLUSTER_ID = "5".repeat(32);

/** A client's connection, as far as the checks of its unanswered requests need it. */
export interface OpenSession extends Pick<Session, "id" | "db" | "blocked"> {
  readonly isLive: boolean;
  readonly node: SimNode;
  readonly process: Process;
  /** The unanswered requests, oldest first. */
  readonly operations: readonly Operation[];
  /** The name of the blocked command, if there is one. */
  readonly waitName: string | undefined;
}

/** The connection of a client that is notified of changes. */
interface Tracker {
  readonly isLive: boolean;
  readonly node: SimNode;
  onKeysChanged(index: number, changes: readonly Change[]): void;
}

/** One whole simulated cluster: the state that the simulator's parts share. */
export class World {
  readonly nodes: SimNode[] = [];
  readonly scheduler: Scheduler;
  readonly network: SimNetwork;
  readonly oracle: Oracle;
  readonly trace: Trace;
  /** How often each kind of fault and event has happened. */
  readonly coverage = new Map<string, number>();
  selection: SimulationOptions["selection"];
  /** The kinds of faults and steps that `selects` was asked about, in that order. */
  readonly kinds = new Set<string>();
  /** The founders that are given their identity; empty: they found the cluster themselves. */
  founders: readonly SimNode[] = [];
  /** The simulated DNS. */
  names: Names = NO_NAMES;
  /** Clients send nothing before this time, so that every candidate has all entries. */
  quietUntilMs = 0;
  electionTimeoutMs = 0;
  /** The share of the connections with `memory` durability. */
  memoryShare = 0;
  /** The `--pop-delivery` of all nodes. */
  popDelivery = "at-most-once";
  /** The processes that clients have connected to, by `runOf`. */
  readonly runs: Map<string, Process> = new Map();
  /** The delay from a proxy to a node, by the node's name; none if absent. */
  readonly proxyDistancesMs: Map<string, number> = new Map();
  /** Whether the free databases have limits, beyond which their keys are evicted. */
  evicts = false;
  /** Whether the random faults have ended. */
  isHealed = false;
  hasSlowReads = false;
  hasScarceMemory = false;
  /** Whether all clocks run evenly enough for leases to hold. */
  areClocksFair = true;
  /** By node ID: the newest state machine version that the node has ever supported. */
  readonly newestVersions = new Map<number, number>();
  readonly time: TimeInvariants;
  /** Connections with unanswered requests. */
  readonly unanswered = new Set<OpenSession>();
  readonly trackers = new Set<Tracker>();
  readonly positions: PositionClients = new PositionClients(this);
  readonly subscribers: Subscribers = new Subscribers(this);
  onCrash: (node: SimNode) => void = () => {};
  /** Whether an operator would still remove a member: the request was made a while ago. */
  mayRemove: (id: number) => boolean = () => true;
  onEvent: (node: SimNode, event: string) => void = () => {};
  /** Whether to check the data of a running node now; most often during a flush. */
  isInspected: (isFlushing: boolean) => boolean = () => false;
  /** Whether to compare a state found at a start with what it must be: a share of them is. */
  isStateChecked: () => boolean = () => true;
  /** Where the cluster is backed up to; undefined: it is not. */
  backups: SimBackups | undefined;
  readonly #touchedNodes = new Set<SimNode>();
  #queuedChecks: (() => void)[] = [];
  #lastSessionId = 0;

  constructor(scheduler: Scheduler, network: SimNetwork, oracle: Oracle, trace: Trace) {
    this.scheduler = scheduler;
    this.network = network;
    this.oracle = oracle;
    this.trace = trace;
    this.time = new TimeInvariants((...broken) => oracle.violate(...broken));
  }

  /** A node that believes that it leads. It may have been deposed. */
  get leader(): SimNode | undefined {
    return this.nodes.find(({ group }) => group?.leadership.isLeader);
  }

  /** Of the nodes that believe that they lead, the one with the highest term. */
  get latestLeader(): SimNode | undefined {
    const term = ({ group }: SimNode) => group!.leadership.term;
    return this.nodes.filter(({ group }) => group?.leadership.isLeader)
      .sort((a, b) => term(b) - term(a))[0];
  }

  nodesExcept(node: SimNode): SimNode[] {
    return this.nodes.filter((each) => each !== node);
  }

  /** Cuts a node off from all others, until the network heals. */
  isolate(node: SimNode): void {
    this.network.partition([node], this.nodesExcept(node));
  }

  /** The longest of the nodes' base election timeouts, which adapt to their recent delays. */
  get baseTimeoutMs(): number {
    const timeoutsMs = this.nodes.map(({ group }) => group?.raft.status().baseTimeoutMs ?? 0);
    return Math.max(this.electionTimeoutMs, ...timeoutsMs);
  }

  note(text: string): void {
    this.trace.note(this.scheduler.nowMs, text);
  }

  noteMessage(message: Message): void {
    const text = JSON.stringify(message, (key, value) => key === "entries" ? value.length : value);
    this.note(`message ${text}`);
  }

  /** Whether the run's fixed selection has a kind; undefined if the seed decides. */
  selects(kind: string): boolean | undefined {
    if (this.selection === undefined) return undefined;
    if (typeof this.selection === "string") return kind === this.selection;
    this.kinds.add(kind);
    return [...this.kinds].indexOf(kind) % this.selection.of === this.selection.part;
  }

  count(kind: string): void {
    this.coverage.set(kind, (this.coverage.get(kind) ?? 0) + 1);
  }

  /** Sends a request through a running node. `onEnd` gets no answer if the request throws. */
  request(node: SimNode, request: ClusterRequest, onEnd?: (answer?: ClusterAnswer) => void): void {
    const { group, core, process, name } = node;
    this.note(`${name} is asked: ${JSON.stringify(request)}`);
    process!.enter(() => {
      core!.cluster.view(group!).request(request).then((answer) => {
        this.note(`${name} answers ${JSON.stringify(answer)}`);
        if (answer.ok) this.#checkConfirmed(request, answer.id);
        onEnd?.(answer);
      }, () => onEnd?.());
    });
  }

  /** The cluster has confirmed a request: its effect must be committed, permanently. */
  #checkConfirmed(request: ClusterRequest, id: number): void {
    this.count(`${request.kind} done`);
    if (request.kind === "transfer" && !this.oracle.hasLed(id)) {
      this.oracle.violate("the reported leader is a leader", `node ${id}`);
    }
    if (this.oracle.hasLost) return;
    this.checkLater(() => {
      const isMember = "id" in request && this.oracle.configuration?.addresses[request.id];
      if (request.kind !== "remove" || isMember === undefined) return;
      this.oracle.violate("a removed node is not a member", `node ${request.id}`);
    });
  }

  /** A line of a node's log. Some lines count as coverage. */
  onLogLine(node: SimNode, message: string): void {
    if (!COUNTED_LOG_LINES.has(message)) return;
    this.count(message);
    if (message === TIME_UNKNOWN) this.time.onTimeGuessed(node.group!.leadership.term);
    this.onEvent(node, message);
  }

  /** A process has ended, and with it the connections of its clients. */
  dropSessionsOf(process: Process): void {
    for (const session of this.unanswered) {
      if (session.process === process) this.unanswered.delete(session);
    }
  }

  nextSessionId(): number {
    return ++this.#lastSessionId;
  }

  /** Something happens on a node: the node is checked when that is over. */
  touch(node: SimNode): void {
    this.#touchedNodes.add(node);
  }

  /** A node has applied an entry that has changed something. */
  notifyTrackers(node: SimNode, index: number, changes: readonly Change[]): void {
    for (const tracker of this.trackers) {
      if (!tracker.isLive) this.trackers.delete(tracker);
      else if (tracker.node === node) tracker.onKeysChanged(index, changes);
    }
  }

  /** Queues the check of a reply until the oracle has seen everything else from the same event. */
  checkLater(check: () => void): void {
    const { timeline } = this.oracle;
    this.#queuedChecks.push(() => this.oracle.withTimeline(timeline, check));
  }

  /** Checks all nodes on which something has happened. */
  check(): void {
    for (const node of this.#touchedNodes) {
      const { group, process } = node;
      if (group !== undefined) {
        const status = group.raft.status();
        this.oracle.checkStatus(status);
        // A node may answer WAITAOF as soon as it knows of a commit, before its next `ready`.
        if (this.oracle.hasLost) {
          const { applied } = group.ops;
          node.timeline.recordDurable(applied, Math.min(status.durableCommit, applied.index));
        }
        const { version } = group.ops.applied;
        if (version > node.newestVersion) {
          this.oracle.violate("nodes know the version of the log", `${node.name}: ${version}`);
        }
        this.trace.mix(status.commit * 31 + status.term);
        if (this.isInspected(node.storage?.ops.flusher.isActive === true)) {
          process?.enter(() => this.checkState(node, "while it runs"));
        }
      }
      process?.settle();
    }
    this.#touchedNodes.clear();
    const checks = this.#queuedChecks;
    if (checks.length === 0) return;
    this.#queuedChecks = [];
    for (const check of checks) check();
  }

  /** The number of commands on the reference's lists that are blocked outside the log. */
  get unloggedWaits(): number {
    return this.nodes
      .flatMap(({ core }) => [...core?.connections?.blocking.unloggedWaits.all() ?? []])
      .filter(({ db }) => !isFree(db)).length;
  }

  /** Gives a founder its identity, as Founding would. */
  giveIdentity(node: SimNode, { log }: NodeStorage): void {
    const at = this.founders.indexOf(node);
    if (log.identity !== undefined || at < 0 || node.ids.length > 0) return;
    const ids = this.founders.map((_, i) => i + 1);
    const configuration: Configuration = {
      voters: ids,
      votersOutgoing: [],
      learners: [],
      learnersNext: [],
      addresses: Object.fromEntries(this.founders.map(({ address }, i) => [i + 1, address])),
    };
    log.reset({ index: 0, term: 0, configuration });
    log.setIdentity({ clusterId: CLUSTER_ID, nodeId: at + 1, incarnation: 1, runs: [at + 1] });
  }

  /** Compares the data of a node with what the log says they are. */
  checkState(node: SimNode, when: string): void {
    const { storage } = node;
    if (storage === undefined || node.hasLostWrite || !this.isStateChecked()) return;
    if (!this.oracle.hasLost) {
      this.oracle.metadata.checkAll(node.id, storage);
      this.oracle.free.checkAllKeys(node.id, storage);
    }
    this.oracle.withTimeline(node.timeline, () => this.#checkKeys(node, storage, when));
  }

  #checkKeys(node: SimNode, storage: NodeStorage, when: string): void {
    const { ops } = storage;
    const state = node.machine instanceof MemoryMachine ? node.machine.state : undefined;
    const isSound = state !== undefined && !ops.flusher.isActive && !node.isDamaged;
    const inconsistency = isSound ? findInconsistency(state) : undefined;
    if (inconsistency !== undefined) {
      this.oracle.violate("state.db is in order", `${node.name}, ${when}: ${inconsistency}`);
    }
    const { index, digest } = ops.applied;
    this.oracle.checkDigest(node.id, index, digest);
    const key = findWrongKey(this.oracle.reference, storage);
    if (key === undefined) return;
    const detail = `${node.name} (node ${node.id}), ${when}: ${key} differs at index ${index}`;
    this.oracle.violate("state machine safety", detail);
  }
}

const TIME_UNKNOWN = "all machines were restarted: log time advances by the wall clock";

/** Lines of a node's log that are counted. */
const COUNTED_LOG_LINES: ReadonlySet<string> = new Set([
  "snapshot sent",
  "snapshot installed",
  "snapshot received",
  "snapshot made",
  "too little free disk space: open snapshots are abandoned",
  "log purged",
  "verification ended",
  "repair: state.db is replaced",
  "repair: joining as a new member",
  TIME_UNKNOWN,
  "time of day follows the wall clock",
  "raising the state machine version",
  "a command threw as it was applied: it was undone",
  "a command exceeded the work limit: it was undone",
  "joined as a learner",
  "joined as a replica",
  "fed by another node",
  "fed by the leader",
  "cluster founded",
  "learner has caught up and becomes a voter",
  "replaced by a new node at its address",
  "disk full: state.db cannot be written",
  "disk full: another node is asked to lead",
  "received snapshot is damaged: its transfer starts again",
]);
