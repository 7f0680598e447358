import { COMMAND_UNITS_MAX } from "../../constants.ts";
import type { ChangeRecorder } from "../metadata/change_recorder.ts";
import type { ShardTable } from "../metadata/shards.ts";
import type { SideTable } from "../metadata/side_table.ts";
import type { PageLoader } from "../misses/types.ts";
import type { SpillFile } from "../cache/spill_file.ts";
import type { Checkpointer } from "../flush/checkpointer.ts";
import type { FlushLimits } from "../flush/schedule.ts";

export const WORK_LIMITS: Required<WorkLimits> = {
  stepsPerCheck: 1024,
  commandUnitsMax: COMMAND_UNITS_MAX,
};

export interface WorkLimits {
  /** The steps of a long command between two calls of WorkMeter.listener. */
  readonly stepsPerCheck?: number;
  /** The work limit of a logged command: see WorkMeter. It must be the same on all nodes. */
  readonly commandUnitsMax?: number;
}

export interface SqlRedisOperationsOptions extends WorkLimits, Partial<FlushLimits> {
  /** The memory for keys and pages in bytes. Unflushed changes may exceed it for a while. */
  readonly cacheBytes: number;
  /** The memory that parsed documents in use may take beyond the cache. Default: unlimited. */
  readonly documentBytes?: number;
  readonly hasTenants?: () => boolean;
  /** A monotonic clock in milliseconds. */
  readonly now: () => number;
  /** The seed for the hashes of the cache: 32 bits that clients do not know. */
  readonly hashSeed?: number;
  /** Limits the -wal file. The default is an InlineCheckpointer. */
  readonly checkpointer?: Checkpointer;
  /** Loads pages without blocking the event loop. Without a loader, each cache miss blocks. */
  readonly loader?: PageLoader;
  /** Holds changed pages that do not fit in the cache. Without it they stay in memory. */
  readonly spill?: SpillFile;
  /** Other parts of the state, which the same transactions write. */
  readonly sideTables?: readonly SideTable[];
  /** Decides which keys are visible. Its settings must be among `sideTables`. */
  readonly shards?: ShardTable;
  /** Called when an entry has raised the state machine version, before it can be flushed. */
  readonly onVersion?: (version: number) => void;
  /** Records each change of a key or database. */
  readonly changes?: ChangeRecorder;
}
