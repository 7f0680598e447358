import { Histogram, TIME_BOUNDS_MS } from "../../base/histogram.ts";
import { LOGGED_STALL_MS } from "../../constants.ts";
import { damageOf, LogCorruptError } from "../errors.ts";
import { isDiskFull } from "../files.ts";
import type { DiskReserve, ReserveUse } from "../reserve.ts";
import { SqliteError } from "../sqlite/types.ts";

/** The weight of the latest commit in the moving average of commit durations. */
const MEAN_WEIGHT = 0.05;
/** Durations are capped at this many milliseconds, so that one slow commit has little effect. */
const COMMIT_MS_MAX = 10;
/** The disk counts as slow once the mean commit takes longer than this. */
const SLOW_MS = 1.5;
/** A slow disk counts as fast again once the mean commit takes no longer than this. */
const FAST_MS = 1;
/**
 * The assumed write throughput. The time that a commit needs for its bytes at this rate is not
 * counted, because a large commit takes long even on a fast disk.
 */
const BYTES_PER_MS = 256 * 1024;

/**
 * Runs and times the SQLite commits of a log, each of which is an fsync. After a fatal error it
 * refuses all further commits.
 */
export class LogCommits {
  readonly metrics = {
    fsyncs: 0,
    fsyncMsTotal: 0,
    fsyncMsMax: 0,
    fsyncMs: new Histogram(TIME_BOUNDS_MS),
    /** How long this thread has worked on the files, or waited for them. */
    blockedMs: 0,
    /** The latest commit that took LOGGED_STALL_MS. `endMs` is on the monotonic clock. */
    longCommit: undefined as { readonly ms: number; readonly endMs: number } | undefined,
  };
  /** Whether the last few dozen commits were slow enough to move appends to the worker. */
  isSlow = false;
  /** Whether the last commit found the disk full. */
  isDiskFull = false;
  /** The error after which this log cannot be used. */
  failure: Error | undefined;
  readonly #reserve: DiskReserve | undefined;
  #meanMs = 0;
  /** Whether a `guard` call is running, so that nested calls do not count their time twice. */
  #isGuarding = false;

  constructor(reserve?: DiskReserve) {
    this.#reserve = reserve;
  }

  /**
   * Runs `write`, which must end in one commit. On a full disk, retries if the reserve can release
   * about `bytes` for this `use`. SQLITE_FULL leaves the log unchanged. Any other error is fatal.
   * `rowBytes` is the size of the rows if the write is an append.
   */
  run(write: () => void, use: ReserveUse = "node", bytes = 0, rowBytes = 0): void {
    const startMs = performance.now();
    try {
      this.guard(write);
    } catch (error) {
      if (!isDiskFull(error) || !this.#reserve?.release(use, bytes)) throw error;
      return this.run(write, use, bytes, rowBytes);
    }
    this.recordCommit(performance.now() - startMs, rowBytes);
  }

  /** Runs any access to the log's files. Any error except a full disk is fatal. */
  guard<T>(access: () => T): T {
    this.throwIfFailed();
    const wasGuarding = this.#isGuarding;
    const startMs = performance.now();
    this.#isGuarding = true;
    try {
      return access();
    } catch (cause) {
      const error = cause instanceof SqliteError && damageOf(cause) !== undefined
        ? new LogCorruptError("the log", "a database", cause.message, { cause })
        : cause;
      if (!isDiskFull(error)) {
        this.failure ??= error instanceof Error ? error : new Error(String(error));
      }
      throw error;
    } finally {
      this.#isGuarding = wasGuarding;
      if (!wasGuarding) this.metrics.blockedMs += performance.now() - startMs;
    }
  }

  /** Throws after a fatal error. */
  throwIfFailed(): void {
    const cause = this.failure;
    if (cause === undefined) return;
    throw new Error(`The log cannot be used any more: ${cause.message}`, { cause });
  }

  /** Notes that a commit of `rowBytes` took `ms`. */
  recordCommit(ms: number, rowBytes = 0): void {
    this.metrics.fsyncs++;
    this.metrics.fsyncMs.observe(ms);
    this.metrics.fsyncMsTotal += ms;
    if (ms > this.metrics.fsyncMsMax) this.metrics.fsyncMsMax = ms;
    if (ms >= LOGGED_STALL_MS) this.metrics.longCommit = { ms, endMs: performance.now() };
    this.isDiskFull = false;
    const waitMs = Math.max(0, Math.min(ms - rowBytes / BYTES_PER_MS, COMMIT_MS_MAX));
    this.#meanMs += MEAN_WEIGHT * (waitMs - this.#meanMs);
    this.isSlow = this.#meanMs > (this.isSlow ? FAST_MS : SLOW_MS);
  }

  /** Resets the average, so that the disk counts as fast until new commits show otherwise. */
  resetAverage(): void {
    this.#meanMs = 0;
    this.isSlow = false;
  }
}
