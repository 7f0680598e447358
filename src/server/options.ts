import type { DiskSpace, DiskState } from "./cluster/disk_guard.ts";
import type { NodeView } from "../commands/local_context.ts";
import type { SnapshotService } from "./cluster/snapshot_service.ts";
import type { Server } from "./server.ts";
import type { Logger } from "../base/log.ts";
import type { RaftCore } from "../raft/types.ts";
import type { LogStore } from "../storage/log/types.ts";
import type { RedisOperations } from "../storage/redis_operations.ts";
import type { UnwrittenData } from "../storage/flush/unwritten_data.ts";
import type { Clock } from "../base/clock.ts";
import type { PeerLink } from "./cluster/peer_link.ts";
import type { LogClock } from "./cluster/log_clock.ts";
import type { Metadata } from "./metadata.ts";

/** The parts and settings of a server. */
export interface ServerOptions {
  readonly raft: RaftCore;
  readonly log: LogStore;
  readonly ops: RedisOperations;
  /** Belongs to the same state as `ops`. */
  readonly metadata: Metadata;
  readonly clock: Clock;
  readonly time: LogClock;
  readonly logger: Logger;
  /** Seeds the random numbers of the log entries; unsigned 32 bits. */
  readonly seed: number;
  /** Calls `turn` once all sockets that are ready now have been read: see `nextTurn`. */
  schedule(turn: () => void, sliceMs?: number): void;
  readonly link: PeerLink;
  /** Sends and receives snapshots, in a cluster. */
  readonly snapshots?: SnapshotService;
  /** Makes the view of this node for local commands, once the server is complete. */
  view(server: Server): NodeView;
  /** A defect or an I/O failure: the node must stop. */
  fatal(error: unknown): void;
  /** How long a command may wait for a leader or for its commit. */
  readonly requestTimeoutMs: number;
  /** The newest version of the state machine that this node knows; by default, its release's. */
  readonly stateVersion?: number;
  /** The memory that this node can give a command, in bytes; absent: any amount. */
  readonly commandMemoryBytes?: number;
  /** Larger commands go into the log in pieces of this size; has a default. */
  readonly pieceBytes?: number;
  /** The data not written to state.db yet: clients that write too much of it must wait. */
  unwritten(): UnwrittenData;
  /** The free space on the data directory's file system. */
  diskState(): DiskState;
  readonly diskSpace: DiskSpace;
}
