import type { Deadlines } from "../base/deadlines.ts";
import type { DeliveredFile } from "../storage/delivered_file.ts";
import type { RaftLog } from "../storage/log/raft_log.ts";
import type { PasswordAlias } from "./features/access_control/access_control.ts";
import type { RenamedCommands } from "../commands/renamed.ts";
import type { ConfigStore } from "../commands/config/store.ts";
import type { Announcement, ClusterStatus } from "../commands/server/cluster_view.ts";
import type { CommandObserver } from "./clients/answers.ts";
import type { LocalDisk } from "./disk/disk_guard.ts";
import type { NodeView } from "../commands/local_context.ts";
import type { SnapshotService } from "./cluster/snapshot_service.ts";
import type { Limits } from "./limits.ts";
import type { RdbSource } from "./features/replication/replicas.ts";
import type { SourceSetup } from "./features/replication/source_link.ts";
import type { Logger } from "../base/log.ts";
import type { NodeId, RaftCore } from "../raft/types.ts";
import type { StateStorage } from "../storage/redis_operations.ts";
import type { UnwrittenData } from "../storage/flush/unwritten_data.ts";
import type { Clock } from "../base/clock.ts";
import type { PeerLink, PeerMessages } from "./peer_link.ts";
import type { LogClock } from "./cluster/log_clock.ts";
import type { LoopTime } from "./cluster/loop_time.ts";
import type { Metadata } from "./metadata.ts";
import type { ShardLinks } from "./features/shards/calls.ts";
import type { ShardFlags } from "./features/shards/settings.ts";
import type { AuditLog } from "./clients/audit_log.ts";
import type { MemoryBudget } from "./memory/budget.ts";

/** What the node gives its Raft group. */
export interface GroupOptions {
  readonly config: ConfigStore;
  readonly raft: RaftCore;
  readonly log: RaftLog;
  readonly ops: StateStorage;
  /** Belongs to the same state as `ops`. */
  readonly metadata: Metadata;
  readonly clock: Clock;
  readonly deadlines: Deadlines;
  readonly loopTime: LoopTime;
  readonly time: LogClock;
  readonly logger: Logger;
  /** Seeds the random numbers of the log entries; unsigned 32 bits. */
  readonly seed: number;
  readonly link: PeerLink;
  readonly peers: PeerMessages;
  /** Sends and receives snapshots, in a cluster. */
  readonly snapshots?: SnapshotService;
  /** The client ports of the members. */
  readonly clientPorts: ReadonlyMap<NodeId, NodePorts>;
  readonly rdb: RdbSource;
  readonly sourceSetup?: SourceSetup;
  /** Reports a bug or an I/O failure, after which the node must stop. */
  fatal(error: unknown): void;
  /** How long a command may wait for a leader or for its commit. */
  readonly requestTimeoutMs: number;
  readonly renamedCommands?: RenamedCommands;
  /** The newest state machine version that this node supports; by default, its release's. */
  readonly stateVersion?: number;
  /** Whether this node keeps the cluster below that version. */
  readonly holdsUpgrade?: boolean;
  /** The memory that this node can afford for one command, in bytes. Absent: no limit. */
  readonly commandMemoryBytes?: number;
  readonly budget: MemoryBudget;
  /** The size of the chunks in which large commands are logged; has a default. */
  readonly pieceBytes?: number;
  /** The changes that are not yet flushed to state.db, by which clients are throttled. */
  unwritten(): UnwrittenData;
  /** The free space on the data directory's file system. */
  readonly localDisk: LocalDisk;
}

/** What the node gives the loop: the options of the group, and those of the clients' side. */
export interface LoopOptions extends GroupOptions {
  /** The limits in `config` as numbers, which are updated when a parameter changes. */
  readonly limits: Limits;
  readonly deliveredFile: Pick<DeliveredFile, "read" | "write">;
  readonly shardLinks: ShardLinks;
  readonly flags: ShardFlags;
  /** Where other nodes reach this one. After an address change, the Raft configuration lags. */
  readonly peerAddress: string;
  /** The status of this node's Raft group. */
  readonly status: () => ClusterStatus;
  readonly observer?: CommandObserver;
  readonly audit?: AuditLog;
  /** Whether clients beyond loopback may connect without a password. */
  readonly isInsecure?: boolean;
  readonly passwordAlias?: PasswordAlias;
  /** Calls `turn` once all sockets that are ready now have been read: see `nextTurn`. */
  schedule(turn: () => void, sliceMs?: number): void;
  /** Whether the node has stopped. A scheduled turn is then skipped, because the storage is closed. */
  readonly isStopped?: () => boolean;
  /** The view of this node for local commands. */
  node(): NodeView;
}

/** The ports on which a node accepts RESP clients. */
export interface NodePorts {
  readonly port: number;
  /** The port for TLS clients; 0 if there is none. */
  readonly tlsPort: number;
  readonly announcement?: Announcement;
}
