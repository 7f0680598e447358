import type { Clock } from "../base/clock.ts";
import type { Announcement } from "../commands/server/cluster_view.ts";
import type { Logger } from "../base/log.ts";
import type { Prng } from "../base/prng.ts";
import type { ScriptSurroundings } from "../commands/scripting/surroundings.ts";
import type { NodeId, RaftCore } from "../raft/types.ts";
import type { UnwrittenData } from "../storage/flush/unwritten_data.ts";
import type { Identity } from "../storage/log/types.ts";
import type { RedisOperations } from "../storage/redis_operations.ts";
import type { Metadata } from "./metadata.ts";
import { WaiterDrops } from "./blocked_clients/drops.ts";
import { Waiters } from "./blocked_clients/waiters.ts";
import type { RunStep } from "./clients/inner_session.ts";
import { Touches } from "./clients/touches.ts";
import { ClusterSpace } from "./cluster/cluster_space.ts";
import type { PeerLink } from "./cluster/peer_link.ts";
import type { PeerRun } from "./cluster/peer_run.ts";
import { StateVersions } from "./cluster/state_versions.ts";
import { DataLimits } from "./eviction/data_limits.ts";
import { Evictor } from "./eviction/evictor.ts";
import { UseReports } from "./eviction/use_reports.ts";
import { Backlog } from "./replication/backlog.ts";
import { Effects } from "./replication/effects.ts";
import { Replicas } from "./replication/replicas.ts";
import { SourceLink } from "./replication/source_link.ts";
import type { DiskSpace, DiskState } from "./cluster/disk_guard.ts";
import { LateKeys } from "./writes/late_keys.ts";
import { MemoryBudget } from "./writes/memory_budget.ts";
import { ReplicaLimit } from "./admission/replica_limit.ts";
import type { Writes } from "./writes/writes.ts";

export interface RaftGroupOptions {
  readonly raft: RaftCore;
  readonly identity: Identity;
  readonly link: PeerLink;
  readonly ops: RedisOperations;
  readonly metadata: Metadata;
  readonly writes: Writes;
  readonly clock: Clock;
  readonly prng: Prng;
  readonly logger: Logger;
  /** The newest version of the state machine that this node knows; by default, its release's. */
  readonly stateVersion: number | undefined;
  /** The memory that this node can give a command, in bytes; undefined: unlimited. */
  readonly commandMemoryBytes: number | undefined;
  /** The data that is not written to state.db yet. */
  readonly unwritten: () => UnwrittenData;
  /** The free space on the data directory's file system. */
  readonly diskState: () => DiskState;
  readonly diskSpace: DiskSpace;
  /** Requests another turn of the loop. */
  readonly schedule: () => void;
  readonly runStep: RunStep;
  /** Whether a client's command waits for an eviction. */
  readonly isEvictionAwaited: () => boolean;
  /** Counts bytes received from the Redis server that the cluster follows. */
  readonly countSourceBytes: (bytes: number) => void;
}

/** The ports on which a node accepts RESP clients. */
export interface ClientPorts {
  readonly port: number;
  readonly tlsPort: number;
  readonly announcement?: Announcement;
}

/**
 * The state and the background work that belong to a Raft group, and to no connection: what the
 * members report to each other, what the leader proposes by itself, and Redis replication.
 */
export class RaftGroup {
  readonly versions: StateVersions;
  /** The replicated scripts and function libraries. */
  readonly scripting: ScriptSurroundings;
  readonly memoryBudget: MemoryBudget;
  readonly clusterSpace: ClusterSpace;
  readonly replicaLimit: ReplicaLimit;
  readonly dataLimits: DataLimits;
  readonly evictor: Evictor;
  readonly useReports: UseReports;
  /** Reports each change of a key to its listeners. */
  readonly touches: Touches;
  /** The blocked commands of all nodes. */
  readonly waiters: Waiters;
  /** The Redis server that the cluster follows. */
  readonly source: SourceLink;
  /** The Redis servers that follow this node. */
  readonly replicas: Replicas;
  readonly effects: Effects;
  /** The ports of the other nodes. Nodes of the first release do not report theirs. */
  clientPorts: ReadonlyMap<NodeId, ClientPorts> = new Map();
  /** DEBUG SET-ACTIVE-EXPIRE: whether the leader deletes expired keys that no client reads. */
  expiresActively = true;
  readonly #drops: WaiterDrops;
  readonly #lateKeys: LateKeys;

  constructor(options: RaftGroupOptions) {
    const { raft, identity, link, ops, metadata, writes, clock, prng, logger } = options;
    const { stateVersion, unwritten, diskState, diskSpace, schedule, runStep } = options;
    const versions = new StateVersions({ raft, ops, writes, identity, logger, stateVersion });
    this.versions = versions;
    this.scripting = metadata.scripting;
    this.memoryBudget = new MemoryBudget({
      raft,
      settings: metadata.settings,
      versions,
      writes,
      self: identity.nodeId,
      ownBytes: options.commandMemoryBytes,
      schedule,
    });
    this.clusterSpace = new ClusterSpace({ raft, link, diskState, diskSpace });
    this.replicaLimit = new ReplicaLimit(metadata.scripting);
    this.#lateKeys = new LateKeys({ ops, writes, clock, schedule });

    this.dataLimits = new DataLimits(ops);
    this.useReports = new UseReports({ ops, link });
    this.evictor = new Evictor({
      raft,
      ops,
      writes,
      clock,
      prng,
      schedule,
      isAwaited: options.isEvictionAwaited,
      isFollowing: () => metadata.source.isFollowing,
    }, this.dataLimits);

    this.touches = new Touches(metadata.changes.recorder);
    this.waiters = new Waiters(() => this.touches.update(), metadata.waiters);
    this.touches.add(this.waiters);
    this.#drops = new WaiterDrops({ raft, writes, identity }, this.waiters);

    this.source = new SourceLink({
      clock,
      logger,
      table: metadata.source,
      versions,
      runStep,
      received: options.countSourceBytes,
      limitBytes: () => this.memoryBudget.bytes,
      mustWait: () => unwritten().isMuch && this.clusterSpace.takesData,
    });
    const backlog = new Backlog();
    this.effects = new Effects(metadata.stream, backlog, {
      idleChanged: () => this.touches.update(),
      failed: (error) => this.replicas.failed(error),
    });
    this.touches.add(this.effects);
    this.replicas = new Replicas({
      clock,
      logger,
      identity,
      metadata,
      backlog,
      versions,
      runStep,
      logTimeMs: () => ops.applied.logTimeMs,
    });
  }

  /** Runs the periodic work. `nowMs` is monotonic time. */
  tick(nowMs: number): void {
    this.versions.tick(nowMs);
    this.source.tick(nowMs);
    this.replicas.tick(nowMs);
    this.useReports.tick(nowMs);
    this.dataLimits.peak(nowMs);
  }

  /**
   * Proposes the leader's own commands. Returns false while clients' commands must wait for one.
   */
  proposeOwn(): boolean {
    if (!this.#drops.propose() || !this.versions.propose()) return false;
    if (!this.memoryBudget.propose()) return false;
    this.#lateKeys.propose();
    this.evictor.propose();
    return true;
  }

  roleChanged(isLeader: boolean): void {
    this.#drops.roleChanged(isLeader);
    this.versions.roleChanged(isLeader);
    this.memoryBudget.roleChanged(isLeader);
    this.source.roleChanged(isLeader);
    this.replicas.roleChanged(isLeader);
    this.#lateKeys.roleChanged(isLeader);
    this.evictor.roleChanged(isLeader);
  }

  peerConnected(peer: PeerRun): void {
    const { nodeId, incarnation, knows } = peer;
    this.versions.connected(nodeId, knows);
    this.clusterSpace.connected(peer);
    this.replicaLimit.connected(nodeId);
    this.useReports.connected(peer);
    this.#drops.connected(nodeId, incarnation);
  }

  peerDisconnected(node: NodeId, isLeader: boolean): void {
    this.#drops.disconnected(node, isLeader);
    this.versions.disconnected(node);
    this.clusterSpace.disconnected(node);
    this.replicaLimit.disconnected(node);
    this.useReports.disconnected(node);
  }
}
