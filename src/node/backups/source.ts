import type { Entry, LogReader } from "../../raft/types.ts";
import { batchTime } from "../../server/entries/batch.ts";
import type { AppliedState } from "../../storage/redis_operations.ts";
import type { SnapshotReader } from "../../storage/snapshots/reader.ts";
import type { CopyInfo } from "./copy_file.ts";
import { wholeMs } from "./layout.ts";
import type { Finding } from "./location_check.ts";
import type { StoredRoster } from "./objects.ts";

/** What a backup reads of its node. */
export interface BackupSource {
  cluster(): string;
  /** Undefined unless the cluster is a shard. */
  roster?(): StoredRoster | undefined;
  /** What the other voters with the same `--backup-to` have recently reported. */
  findings?(): readonly Finding[];
  /** Called before the leader begins a chain at a `place` without a snapshot of this cluster. */
  onBackupMissing?(place: string): void;
  readonly log: LogReader;
  applied(): Pick<AppliedState, "index" | "term" | "version" | "digest" | "logTimeMs" | "wall">;
  /** The last applied entry that may have changed data. Later ones only block clients, or read. */
  lastChangeIndex(): number;
  /** Log time now, in milliseconds. */
  logTimeMs(): number;
  /**
   * The latest time at which this node is known to have been the leader, because a majority
   * answered its heartbeat. On the monotonic clock; -Infinity if there is none.
   */
  confirmedMs(): number;
  /** Opens a snapshot with all that is applied by now. */
  snapshot(): Promise<SourceSnapshot>;
}

/** An open snapshot of the node. */
export interface SourceSnapshot {
  readonly copy: CopyInfo;
  readonly reader: Pick<SnapshotReader, "fill" | "verify" | "close">;
}

/** The time of day of an entry, in whole Unix milliseconds. Only entries with commands have one. */
export function entryTimeMs({ kind, data }: Entry): number | undefined {
  if (kind !== "normal") return undefined;
  const { timeMs, wallAheadMs = 0 } = batchTime(data);
  return wholeMs(timeMs + wallAheadMs);
}
