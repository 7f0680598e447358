import { WHOLE_ELEMENTS_MAX } from "../collections/collection.ts";
import { COMMAND_UNITS_MAX } from "../../constants.ts";
import type { ChangeRecorder } from "../beside_keys/change_recorder.ts";
import type { Checkpointer } from "../flush/checkpointer.ts";
import type { SideTable } from "../beside_keys/side_table.ts";

/** Limits of work at once: reading this many elements takes 10 ms, writing this many rows 1 ms. */
export const WORK_LIMITS: Required<WorkLimits> = {
  wholeElementsMax: WHOLE_ELEMENTS_MAX,
  rowsPerLook: 64,
  commandUnitsMax: COMMAND_UNITS_MAX,
};

/** The limits that start a flush; see CachedRedisOperationsOptions. */
export const FLUSH_LIMITS = { flushIdleMs: 50, flushAgeMs: 4000, flushKeys: 100_000 };

export interface WorkLimits {
  /** Hashes, sets and sorted sets with more elements are not loaded completely when used. */
  readonly wholeElementsMax?: number;
  /** The number of rows that a flush writes between two checks of the clock. */
  readonly rowsPerLook?: number;
  /** The work that a command of the log may do, see WorkMeter. The same on all nodes. */
  readonly commandUnitsMax?: number;
}

export interface CachedRedisOperationsOptions extends WorkLimits {
  /** The memory for keys and values in bytes. Unflushed changes may exceed it for a while. */
  readonly cacheBytes: number;
  /** A monotonic clock in milliseconds. */
  readonly now: () => number;
  /** A flush starts when no entry was applied for this long … */
  readonly flushIdleMs?: number;
  /** … or when the first unflushed change is this old … */
  readonly flushAgeMs?: number;
  /** … or at this many changed keys (fewer if commits are slow), or 55% of the cache. */
  readonly flushKeys?: number;
  /** The seed for the hash tables of names: 32 bits that clients do not know. */
  readonly hashSeed?: number;
  /** Limits the -wal file. The default is an InlineCheckpointer. */
  readonly checkpointer?: Checkpointer;
  /** Other parts of the state, which the same transactions write. */
  readonly sideTables?: readonly SideTable[];
  /** Records each change of a key or database. */
  readonly changes?: ChangeRecorder;
}
