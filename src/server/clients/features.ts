import type { PeerRun } from "../cluster/peer_run.ts";
import type { Logger } from "../../base/log.ts";
import type { Bytes } from "../../base/bytes.ts";
import type { Clock } from "../../base/clock.ts";
import type { Prng } from "../../base/prng.ts";
import type { DataCommand, RunnableCommand } from "../../commands/command.ts";
import type { ScriptSurroundings } from "../../commands/scripting/surroundings.ts";
import { type ErrorReply, type Reply, Status } from "../../resp/reply.ts";
import type { Notifier } from "../../commands/data_context.ts";
import type { NodeView } from "../../commands/local_context.ts";
import type { NodeId, RaftCore } from "../../raft/types.ts";
import type { UnwrittenData } from "../../storage/flush/unwritten_data.ts";
import type { Identity } from "../../storage/log/types.ts";
import type { RedisOperations } from "../../storage/redis_operations.ts";
import type { Writes } from "../writes/writes.ts";
import type { Answers } from "./answers.ts";
import { AccessControl } from "./access_control.ts";
import { Audience } from "./audience.ts";
import type { BesideKeys } from "../beside_keys.ts";
import { Blocking } from "../blocked_clients/blocking.ts";
import { InnerSession, type Submit } from "./inner_session.ts";
import { KeyspaceEvents } from "./keyspace_events.ts";
import type { DiskRoom, Room } from "../writes/disk_guard.ts";
import { ClientMemory } from "./client_memory.ts";
import { ReplicaLimit } from "../writes/replica_limit.ts";
import { ClusterRoom } from "../cluster/cluster_room.ts";
import { DiskLimit } from "../writes/disk_limit.ts";
import { DataLimits } from "../eviction/data_limits.ts";
import { Evictor } from "../eviction/evictor.ts";
import { MemoryLimit } from "../eviction/memory_limit.ts";
import { UseReports } from "../eviction/use_reports.ts";
import { Migrations } from "../migrate/migrations.ts";
import { Monitors } from "../monitoring/monitors.ts";
import { ObservedCalls } from "../monitoring/observed_calls.ts";
import { ClientPause } from "./pause.ts";
import type { PeerLink } from "../cluster/peer_link.ts";
import { MOVED_NAME } from "../writes/moved_key.ts";
import { withUser } from "../writes/run_as.ts";
import { PubSub, type Subscription } from "./pubsub.ts";
import { PubSubPeers } from "./pubsub_peers.ts";
import { RestTokens } from "./rest_tokens.ts";
import { Outlets } from "./script_outlets.ts";
import type { Pending, Session } from "./session.ts";
import { Backlog } from "../replication/backlog.ts";
import { Effects } from "../replication/effects.ts";
import { Replicas } from "../replication/replicas.ts";
import { SourceLink } from "../replication/source_link.ts";
import { MemoryBudget } from "../writes/memory_budget.ts";
import { StateVersions } from "../cluster/state_versions.ts";
import { EXEC_NAME } from "../writes/transaction_entry.ts";
import { Touches } from "./touches.ts";
import { Tracking } from "./tracking.ts";
import { Transactions } from "./transactions.ts";
import { WaiterDrops } from "../blocked_clients/drops.ts";
import { LateKeys } from "../writes/late_keys.ts";
import { Waiters } from "../blocked_clients/waiters.ts";
import { LongWrites } from "./long_writes.ts";
import { WriteThrottle } from "../writes/throttle.ts";

export interface ClientFeaturesOptions {
  /** The memory that this node can give a command, in bytes; absent: any amount. */
  readonly commandMemoryBytes?: number;
  readonly raft: RaftCore;
  readonly prng: Prng;
  readonly ops: RedisOperations;
  readonly beside: BesideKeys;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly link: PeerLink;
  readonly identity: Identity;
  readonly answers: Answers;
  readonly writes: Writes;
  readonly sessions: Map<number, Session>;
  /** How long a command may wait for a leader or for its commit. */
  readonly requestTimeoutMs: number;
  /** The newest version of the state machine that this node knows; that of its release if absent. */
  readonly stateVersion?: number;
  /** The data that is not written to state.db yet. */
  readonly unwritten: () => UnwrittenData;
  /** The free space on the data directory's file system. */
  readonly room: () => Room;
  readonly diskRoom: DiskRoom;
  /** The view of this node for local commands. */
  readonly node: () => NodeView;
  /** Asks for another turn of the loop. */
  readonly schedule: () => void;
  /** Submits a data command of a session. Returns false if its commands in progress come first. */
  readonly submit: Submit;
  /** Tells commands where to send keyspace events; undefined: nowhere. */
  readonly setNotifier: (notifier: Notifier | undefined) => void;
  readonly fatal: (error: unknown) => void;
}

/** What a node offers clients beyond single commands: transactions, pub/sub, blocking. */
export class ClientFeatures {
  readonly pubsub = new PubSub();
  readonly dataLimits: DataLimits;
  readonly memoryLimit: MemoryLimit;
  readonly evictor: Evictor;
  readonly useReports: UseReports;
  readonly diskLimit: DiskLimit;
  readonly replicaLimit: ReplicaLimit;
  readonly clientMemory: ClientMemory;
  readonly clusterRoom: ClusterRoom;
  /** DEBUG SET-ACTIVE-EXPIRE: whether the leader deletes expired keys that nobody reads. */
  expiresActively = true;
  readonly scripting: ScriptSurroundings;
  readonly pubsubPeers: PubSubPeers;
  readonly touches: Touches;
  readonly audience: Audience;
  readonly transactions: Transactions;
  /** The blocked commands of all nodes. */
  readonly waiters: Waiters;
  readonly blocking: Blocking;
  readonly drops: WaiterDrops;
  /** Other nodes' ports for RESP clients. Nodes of the first release do not report theirs. */
  clientPorts: ReadonlyMap<NodeId, { readonly port: number; readonly tlsPort: number }> = new Map();
  readonly versions: StateVersions;
  readonly memoryBudget: MemoryBudget;
  readonly lateKeys: LateKeys;
  readonly events: KeyspaceEvents;
  readonly monitors: Monitors;
  readonly tracking: Tracking;
  readonly access: AccessControl;
  readonly restTokens: RestTokens;
  readonly migrations: Migrations;
  /** The server that the cluster follows. */
  readonly source: SourceLink;
  /** Servers that follow this node. */
  readonly replicas: Replicas;
  readonly effects: Effects;
  readonly throttle: WriteThrottle;
  readonly longWrites: LongWrites;
  /** CLIENT PAUSE. Clients resume at the end of the turn, after the reply to CLIENT UNPAUSE. */
  readonly pause: ClientPause;
  readonly #answers: Answers;
  readonly #submit: Submit;

  constructor(options: ClientFeaturesOptions) {
    const { answers, clock, link, beside } = options;
    this.#answers = answers;
    this.#submit = options.submit;
    this.clientMemory = new ClientMemory(options.sessions);
    this.pubsubPeers = new PubSubPeers(this.pubsub, link, clock);
    this.pubsub.relay = this.pubsubPeers;
    this.scripting = beside.scripting;
    const letGo = (session: Session) => answers.touch(session);
    const { scripting } = this;
    const limits = this.dataLimits = new DataLimits(options.ops);
    this.memoryLimit = new MemoryLimit({ ...options, limits, scripting, letGo });
    this.evictor = new Evictor(
      {
        ...options,
        isAwaited: () => this.memoryLimit.heldCount > 0,
        isFollowing: () => beside.source.isFollowing,
      },
      limits,
    );
    this.useReports = new UseReports(options);
    this.replicaLimit = new ReplicaLimit(this.scripting);
    this.clusterRoom = new ClusterRoom(options);
    this.diskLimit = new DiskLimit({ ...options, cluster: this.clusterRoom, letGo });
    this.touches = new Touches(beside.changes.recorder);
    this.access = new AccessControl({
      ...options,
      users: beside.users,
      keysRevoked: (session) => this.tracking.invalidateAll(session),
    });
    answers.revoked = (pending) => this.access.revoked(pending);
    this.transactions = new Transactions({
      memoryBytes: () => this.memoryBudget.bytes,
      ...options,
      refusal: (...request) => this.access.refusalAtExec(...request),
      asUser: (...request) => this.access.asUser(...request),
      touches: this.touches,
      monitor: (...command) => this.monitors.feed(...command),
      noting: (...read) => this.tracking.noting(...read),
    });
    this.migrations = new Migrations(options);
    const takesData = () => this.clusterRoom.takesData;
    this.throttle = new WriteThrottle({ ...options, takesData }, letGo);
    this.longWrites = new LongWrites(options, letGo);
    this.pause = new ClientPause(this.scripting, letGo);
    this.waiters = new Waiters(() => this.touches.update(), beside.waiters);
    this.touches.add(this.waiters);
    this.blocking = new Blocking({
      ...options,
      touches: this.touches,
      waiters: () => this.waiters,
      revoked: (pending) => this.access.revoked(pending),
      enqueue: (pending) => options.writes.enqueue(pending),
    });
    this.drops = new WaiterDrops(options, this.waiters);
    this.versions = new StateVersions(options);
    this.memoryBudget = new MemoryBudget({
      raft: options.raft,
      settings: beside.settings,
      versions: this.versions,
      writes: options.writes,
      self: options.identity.nodeId,
      ownBytes: options.commandMemoryBytes,
      schedule: options.schedule,
    });
    const runStep = this.runStep.bind(this);
    const { settings } = beside;
    this.restTokens = new RestTokens({
      access: this.access,
      settings,
      versions: this.versions,
      runStep,
    });
    this.source = new SourceLink({
      ...options,
      versions: this.versions,
      runStep,
      limitBytes: () => this.memoryBudget.bytes,
      mustWait: () => options.unwritten().isMuch && takesData(),
    });
    const backlog = new Backlog();
    this.effects = new Effects(beside.stream, backlog, {
      idleChanged: () => this.touches.update(),
      failed: (error) => this.replicas.failed(error),
    });
    this.touches.add(this.effects);
    this.replicas = new Replicas({
      ...options,
      backlog,
      versions: this.versions,
      runStep,
      logTimeMs: () => options.ops.applied.logTimeMs,
    });
    this.lateKeys = new LateKeys(options);
    this.tracking = new Tracking({ ...options, touches: this.touches });
    const { watchers } = this.transactions;
    const { pubsub, touches, tracking, access } = this;
    const audience = new Audience({ pubsub, touches, tracking, watchers, access });
    this.audience = audience;
    this.monitors = new Monitors(() => clock.wallUs(), (isUsed) => {
      answers.onBegin = !isUsed ? undefined : (session, command, argv) => {
        // EXEC reports its commands and then itself, and so does MIGRATE.
        if (argv[0] !== EXEC_NAME && argv[0] !== MOVED_NAME) {
          this.monitors.feed(session, command, argv);
        }
      };
    });
    const calls = new ObservedCalls(answers, this.monitors);
    this.scripting.outlets = new Outlets(audience, options.logger, calls);
    this.events = new KeyspaceEvents({ ...options, pubsub, audience, touches });
  }

  /** Why no client may send this request now. */
  refusal(
    session: Session,
    command: RunnableCommand,
    argv: readonly Bytes[],
  ): ErrorReply | undefined {
    return this.versions.refusal(command, argv) ??
      this.replicaLimit.refusal(session, command, argv) ??
      this.source.refusal(session, command, argv) ??
      this.diskLimit.refusal(session, command, argv, this.#answers.nowMs) ??
      this.memoryLimit.refusal(session, command, argv, this.#answers.nowMs);
  }

  /**
   * A script marked as one that may not write, or not more data; undefined if it needs no mark.
   */
  marked(
    session: Session,
    command: RunnableCommand,
    argv: readonly Bytes[],
  ): readonly [DataCommand, readonly Bytes[]] | undefined {
    const read = this.replicaLimit.asReadOfScript(command, argv);
    if (read !== undefined) return read;
    // Earlier releases do not know the mark.
    return this.versions.current < 2 ? undefined : this.memoryLimit.marked(session, command, argv);
  }

  /** Returns a write that may block with its user, so that all nodes can check it when it wakes. */
  withUser(pending: Pending): Pending {
    const { session, command, argv } = pending;
    const isNamed = this.versions.current >= 5 && command.path === "write" &&
      command.waiting?.mayWait(argv);
    return isNamed ? { ...pending, argv: withUser(session.user, argv) } : pending;
  }

  /** Whether a request must wait. Its session tries again when it may no longer have to. */
  holdsBack(session: Session, command: RunnableCommand, argv: readonly Bytes[]): boolean {
    return this.pause.holdsBack(session, command, argv) ||
      (this.longWrites.isPausing(session) && command.path === "write") ||
      this.throttle.holdsBack(session, command, argv) ||
      this.diskLimit.holdsBack(session, command, argv, this.#answers.nowMs) ||
      this.memoryLimit.holdsBack(session, command, argv, this.#answers.nowMs);
  }

  /** A command was applied. `session`: its session, if that is on this node. */
  applied(session: Session | undefined): void {
    this.throttle.applied(session);
    this.longWrites.applied(session);
  }

  /** Resumes sessions that need not wait any more. `nowMs` is monotonic time. */
  tick(nowMs: number): void {
    this.pause.tick(nowMs);
    this.throttle.tick();
    this.longWrites.tick(nowMs);
    this.diskLimit.tick();
    this.versions.tick(nowMs);
    this.source.tick(nowMs);
    this.replicas.tick(nowMs);
    this.useReports.tick(nowMs);
    this.clientMemory.tick(nowMs);
    this.dataLimits.peakBytes();
    this.dataChanged();
  }

  /** The size of the data may have changed: evicts keys, or lets writes go on. */
  dataChanged(): void {
    if (this.dataLimits.all.length === 0 && this.memoryLimit.heldCount === 0) return;
    this.evictor.look();
    this.memoryLimit.look();
  }

  /** Runs what a local command does to the data. Resolves to the reply. */
  async runStep(command: DataCommand, argv: readonly Bytes[]): Promise<Reply> {
    const session = new InnerSession(this.#submit, 0, this.#answers.nowMs);
    const [reply] = await session.run([[command, argv]]);
    return reply;
  }

  /** This node's role has changed. */
  roleChanged(isLeader: boolean): void {
    this.drops.roleChanged(isLeader);
    this.versions.roleChanged(isLeader);
    this.memoryBudget.roleChanged(isLeader);
    this.source.roleChanged(isLeader);
    this.replicas.roleChanged(isLeader);
    this.lateKeys.roleChanged(isLeader);
    this.evictor.roleChanged(isLeader);
  }

  /** Proposes the leader's own commands. Returns false while one of them must come first. */
  proposeOwn(): boolean {
    if (!this.drops.propose() || !this.versions.propose()) return false;
    if (!this.memoryBudget.propose()) return false;
    this.lateKeys.propose();
    this.evictor.propose();
    return true;
  }

  peerConnected(peer: PeerRun): void {
    const { nodeId, incarnation, knows } = peer;
    this.versions.connected(nodeId, knows);
    this.clusterRoom.connected(peer);
    this.replicaLimit.connected(nodeId);
    this.useReports.connected(peer);
    this.pubsubPeers.connected(nodeId);
    this.drops.connected(nodeId, incarnation);
  }

  peerDisconnected(node: NodeId, isLeader: boolean): void {
    this.pubsubPeers.disconnected(node);
    this.drops.disconnected(node, isLeader);
    this.versions.disconnected(node);
    this.clusterRoom.disconnected(node);
    this.replicaLimit.disconnected(node);
    this.useReports.disconnected(node);
  }

  /** The state is now a snapshot's: any key may have changed unseen. */
  snapshotInstalled(): void {
    this.blocking.snapshotInstalled();
    this.transactions.watchers.allTouched();
    this.tracking.flushed();
  }

  /** Reports all commands to a session from now on, until it is released. */
  monitor(session: Session): void {
    if (session.monitor !== undefined) return;
    const close = this.monitors.watch((line) => {
      this.#answers.touch(session);
      session.deliver(new Status(line));
    });
    session.monitor = { close };
  }

  /** The subscriptions of a session, created at the first one. */
  subscriptionOf(session: Session): Subscription {
    session.subscription ??= this.pubsub.open({
      isSecure: session.isSecure,
      receive: (message) => {
        this.#answers.touch(session);
        session.deliver(message);
      },
    }, (total) => session.type = total > 0 ? "pubsub" : "normal");
    return session.subscription;
  }
}
