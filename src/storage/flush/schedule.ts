/** While a large command arrives in pieces, changes may be this many times as old. */
const UNFINISHED_AGES = 4;

/**
 * The share of the cache at which a flush starts. A larger one means fewer flushes, but leaves less
 * space for changes during a flush.
 */
const DIRTY_SHARE = 0.55;
/**
 * The same for the bytes of new data, which are limited in absolute terms too. A larger flush may
 * not fit on the disk at once, and the log cannot be purged before the flush is complete.
 */
const WRITTEN_SHARE = 0.25;
const WRITTEN_BYTES_MAX = 16 * 1024 * 1024;

/** Rows of the change feed are written when they take this much memory, or WRITTEN_SHARE. */
const FEED_BYTES_MAX = 6 * 1024 * 1024;

/** The changes since the last flush began. */
export interface PendingChanges {
  /** The size and number of the changed keys and pages. */
  readonly dirtyBytes: number;
  readonly dirtyCount: number;
  /** The size of the added strings and elements, and of the rows of the change feed. */
  readonly addedBytes: number;
  readonly feedBytes: number;
  /** A command has arrived in part. Its pieces need no rows if the rest comes first. */
  readonly isUnfinished: boolean;
}

export interface FlushScheduleOptions {
  readonly cacheBytes: number;
  /** A flush starts when no entry was applied for this long … */
  readonly flushIdleMs: number;
  /** … or when the first unflushed change is this old … */
  readonly flushAgeMs: number;
  /** … or at this many changed keys and pages, or 55% of the cache. */
  readonly flushKeys: number;
  /** A monotonic clock in milliseconds. */
  readonly now: () => number;
}

/** Decides when the working set writes its changes. */
export class FlushSchedule {
  /** Whether the log is too long, so that a flush must start at once to let the log be purged. */
  isUrgent = false;
  readonly #options: FlushScheduleOptions;
  /** The applied index at the last check, and when checks last and first found a change. */
  #seenIndex: number;
  #lastChangeMs = 0;
  #firstChangeMs: number | undefined;

  constructor(options: FlushScheduleOptions, appliedIndex: number) {
    this.#options = options;
    this.#seenIndex = appliedIndex;
  }

  /** Milliseconds until the next flush must start. Call this only if there are changes. */
  waitMs(pending: PendingChanges, appliedIndex: number): number {
    const { cacheBytes, flushIdleMs, flushAgeMs, flushKeys, now } = this.#options;
    const { dirtyBytes, dirtyCount, addedBytes, feedBytes, isUnfinished } = pending;
    if (this.isUrgent) return 0;
    if (dirtyBytes >= cacheBytes * DIRTY_SHARE || dirtyCount >= flushKeys) return 0;
    const writtenBytes = Math.min(addedBytes, dirtyBytes);
    if (writtenBytes >= Math.min(cacheBytes * WRITTEN_SHARE, WRITTEN_BYTES_MAX)) return 0;
    if (feedBytes > Math.min(cacheBytes * WRITTEN_SHARE, FEED_BYTES_MAX)) return 0;
    const nowMs = now();
    this.#firstChangeMs ??= nowMs;
    if (appliedIndex !== this.#seenIndex) {
      this.#seenIndex = appliedIndex;
      this.#lastChangeMs = nowMs;
    }
    const dueMs = isUnfinished
      ? this.#firstChangeMs + UNFINISHED_AGES * flushAgeMs
      : Math.min(this.#lastChangeMs + flushIdleMs, this.#firstChangeMs + flushAgeMs);
    return Math.max(0, dueMs - nowMs);
  }

  /** Notes that a flush with all present changes has started. */
  started(): void {
    this.isUrgent = false;
    this.#firstChangeMs = undefined;
  }
}
