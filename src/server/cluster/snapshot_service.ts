import type { NodeId, SnapshotMeta } from "../../raft/types.ts";

/** The free disk space, and the larger amount that something needs. */
export interface MissingSpace {
  readonly freeBytes: number;
  readonly neededBytes: number;
}

/** Makes, sends, receives and installs snapshots for a Raft group. */
export interface SnapshotService {
  /** Set while this node cannot catch up, because a snapshot does not fit on its disk. */
  readonly missingSpace: MissingSpace | undefined;
  /** Whether a snapshot is being received or installed. */
  readonly isReceiving: boolean;
  /** These peers of this leader need a snapshot. `RaftGroup.snapshotSent` is called for each. */
  needed(peers: readonly NodeId[]): void;
  /** Whether a received snapshot at this position is ready. */
  holds(snapshot: SnapshotMeta): boolean;
  /** Installs the snapshot, then calls `RaftGroup.snapshotInstalled`. */
  install(snapshot: SnapshotMeta): void;
}
