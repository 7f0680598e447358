/** A flush starts when replaying the unflushed entries would take about this long. */
const REPLAY_MS_MAX = 4000;
/**
 * Replaces REPLAY_MS_MAX in a cluster with tenants. It is lower because undoing one tenant's
 * command needs a replay, which delays all tenants.
 */
const TENANTS_REPLAY_MS_MAX = 400;
/** The time that a replay needs to read an entry from the log. */
const ENTRY_READ_MS = 0.02;

/** Replaces `flushIdleMs` on a nearly full disk, where deletions must free space soon. */
const DISK_LOW_IDLE_MS = 50;
/** Replaces `flushAgeMs` on a nearly full disk. */
const DISK_LOW_AGE_MS = 4000;
/** Entries that change no data are flushed when they are this many times `flushAgeMs` old. */
const NO_CHANGE_AGES = 20;
/** The maximum age of changes while the chunks of a large command are arriving. */
const UNFINISHED_AGE_MS = 16_000;

/**
 * A flush starts when changes take this fraction of the cache. A larger fraction means fewer
 * flushes, but leaves less space for changes during a flush.
 */
const DIRTY_SHARE = 0.55;
/**
 * A flush starts when new data take this fraction of the cache, or `NEW_BYTES_MAX`. A larger
 * flush may not fit on the disk, and the log cannot be compacted until the flush is complete.
 */
const NEW_DATA_SHARE = 0.25;
const NEW_BYTES_MAX = 16 * 1024 * 1024;
/**
 * The limit on new data applies only if they make up this fraction of the flush. New fields change
 * all pages of a hash, so flushing at fixed sizes would write a quadratic number of pages.
 */
const NEW_IN_FLUSH_MIN = 0.5;

/** A flush starts when change feed rows take this much memory, or NEW_DATA_SHARE of the cache. */
const FEED_BYTES_MAX = 6 * 1024 * 1024;

/** The changes since the last flush began. */
export interface PendingChanges {
  /** The size of the changed keys and pages. */
  readonly dirtyBytes: number;
  /** The number of the changed keys and pages. */
  readonly dirtyCount: number;
  /** The size of the added strings and elements. */
  readonly addedBytes: number;
  /** The size of the new rows of the change feed. */
  readonly feedBytes: number;
  /** Whether a command has partly arrived. Its chunks need no rows if the flush can wait. */
  readonly isUnfinished: boolean;
  /** Whether the disk has little free space. */
  readonly isDiskLow: boolean;
}

/** The limits that start a flush. */
export interface FlushLimits {
  /** A flush starts when no entry was applied for this long. */
  readonly flushIdleMs: number;
  /** A flush starts when the first unflushed change is this old. */
  readonly flushAgeMs: number;
  /** A flush starts at this many changed keys and pages, or when they take 55% of the cache. */
  readonly flushKeys: number;
}

export const FLUSH_LIMITS: FlushLimits = {
  flushIdleMs: 2000,
  flushAgeMs: 30_000,
  flushKeys: 200_000,
};

export interface FlushScheduleOptions extends FlushLimits {
  readonly cacheBytes: number;
  readonly hasTenants?: () => boolean;
  /** A monotonic clock in milliseconds. */
  readonly now: () => number;
}

/**
 * Decides when the next flush starts: when the unflushed changes are too large or too old, when
 * replaying them would take too long, or when writes pause. Until then, repeated changes of a key
 * cost only one write.
 */
export class FlushSchedule {
  /** Whether the log is too long, so that a flush must start immediately to allow compaction. */
  isUrgent = false;
  readonly #options: FlushScheduleOptions;
  /** The index of the last change of data that `waitMs` has seen. */
  #seenIndex: number;
  /** When `waitMs` last saw a new change of data. */
  #lastChangeAtMs = 0;
  /** When `waitMs` first saw a change of data after the last flush began. */
  #firstChangeAtMs: number | undefined;
  /** When `waitMs` was first called after the last flush began. */
  #firstEntryAtMs: number | undefined;
  /** The estimated time to replay the entries since the last flush began. */
  #replayMs = 0;

  constructor(options: FlushScheduleOptions, appliedIndex: number) {
    this.#options = options;
    this.#seenIndex = appliedIndex;
  }

  /** Notes that applying this many entries took `ms`. */
  recordApplied(entries: number, ms: number): void {
    this.#replayMs += ms + entries * ENTRY_READ_MS;
  }

  /**
   * Milliseconds until the next flush must start. Call this only if there is something to flush.
   * `lastChangeIndex`: the last entry that may have changed data.
   */
  waitMs(pending: PendingChanges, lastChangeIndex: number): number {
    const { cacheBytes, flushIdleMs, flushAgeMs, flushKeys, now } = this.#options;
    const { dirtyBytes, dirtyCount, addedBytes, feedBytes, isUnfinished, isDiskLow } = pending;
    if (this.isUrgent) return 0;
    if (dirtyBytes >= cacheBytes * DIRTY_SHARE || dirtyCount >= flushKeys) return 0;
    const newBytes = Math.min(addedBytes, dirtyBytes);
    const hasMuchNewData = newBytes >= Math.min(cacheBytes * NEW_DATA_SHARE, NEW_BYTES_MAX);
    if (hasMuchNewData && (isDiskLow || newBytes >= dirtyBytes * NEW_IN_FLUSH_MIN)) return 0;
    if (feedBytes > Math.min(cacheBytes * NEW_DATA_SHARE, FEED_BYTES_MAX)) return 0;
    const nowMs = now();
    this.#firstEntryAtMs ??= nowMs;
    if (lastChangeIndex !== this.#seenIndex) {
      this.#seenIndex = lastChangeIndex;
      this.#lastChangeAtMs = nowMs;
      this.#firstChangeAtMs ??= nowMs;
    }
    if (isUnfinished) return Math.max(0, this.#firstEntryAtMs + UNFINISHED_AGE_MS - nowMs);
    if (this.#replayMs >= (this.#options.hasTenants?.() ? TENANTS_REPLAY_MS_MAX : REPLAY_MS_MAX)) {
      return 0;
    }
    // On a nearly full disk, a flush also lets the log shrink.
    if (isDiskLow || dirtyCount > 0) this.#firstChangeAtMs ??= nowMs;
    if (this.#firstChangeAtMs === undefined) {
      return Math.max(0, this.#firstEntryAtMs + NO_CHANGE_AGES * flushAgeMs - nowMs);
    }
    const dueMs = Math.min(
      this.#lastChangeAtMs + (isDiskLow ? DISK_LOW_IDLE_MS : flushIdleMs),
      this.#firstChangeAtMs + (isDiskLow ? DISK_LOW_AGE_MS : flushAgeMs),
    );
    return Math.max(0, dueMs - nowMs);
  }

  /** Notes that a flush with all present changes has started. */
  onFlushStarted(lastChangeIndex: number): void {
    this.#seenIndex = lastChangeIndex;
    this.isUrgent = false;
    this.#firstChangeAtMs = this.#firstEntryAtMs = undefined;
    this.#replayMs = 0;
  }
}
