import { Histogram, TIME_BOUNDS_MS } from "../../base/histogram.ts";
import { damageOf, LogCorruptError } from "../errors.ts";
import { isDiskFull } from "../files.ts";
import type { DiskReserve, ReserveUse } from "../reserve.ts";
import { SqliteError } from "../sqlite/types.ts";

/** The weight of one commit in the mean duration. */
const MEAN_SHARE = 0.05;
/** Longer commits count as this many milliseconds, so that a single slow one has little effect. */
const COMMIT_MS_MAX = 10;
/** The disk is slow if the mean is above SLOW_MS, and fast again below FAST_MS. In milliseconds. */
const SLOW_MS = 1.5;
const FAST_MS = 1;
/** A large commit takes long on a fast disk too. This much time for its bytes does not count. */
const BYTES_PER_MS = 256 * 1024;

/**
 * The commits of a log. Each is an fsync, whose duration is measured. After a fatal error there are
 * no more commits.
 */
export class LogCommits {
  readonly metrics = {
    fsyncs: 0,
    fsyncMsTotal: 0,
    fsyncMsMax: 0,
    fsyncMs: new Histogram(TIME_BOUNDS_MS),
    /** How long this thread has worked on the files, or waited for them. */
    blockedMs: 0,
  };
  /** Whether the last few dozen commits were slow enough to be left to another thread. */
  isSlow = false;
  /** Whether the last commit found the disk full. */
  isFull = false;
  /** The error after which this log cannot be used. */
  failure: Error | undefined;
  readonly #reserve: DiskReserve | undefined;
  #meanMs = 0;
  #isGuarding = false;

  constructor(reserve?: DiskReserve) {
    this.#reserve = reserve;
  }

  /**
   * Runs `write`, which ends in one commit. On a full disk it runs again if the reserve has space
   * for this `use` and about `bytes`. SQLITE_FULL changes nothing. Any other error is fatal.
   * `rowBytes`: the size of an append.
   */
  run(write: () => void, use: ReserveUse = "node", bytes = 0, rowBytes = 0): void {
    const startMs = performance.now();
    try {
      this.guard(write);
    } catch (error) {
      if (!isDiskFull(error) || !this.#reserve?.give(use, bytes)) throw error;
      return this.run(write, use, bytes, rowBytes);
    }
    this.observe(performance.now() - startMs, rowBytes);
  }

  /** Runs any access to the log's files. Any error except a full disk is fatal. */
  guard<T>(access: () => T): T {
    this.check();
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
  check(): void {
    const cause = this.failure;
    if (cause === undefined) return;
    throw new Error(`The log cannot be used any more: ${cause.message}`, { cause });
  }

  /** Notes that a commit of `rowBytes` took `ms`. */
  observe(ms: number, rowBytes = 0): void {
    this.metrics.fsyncs++;
    this.metrics.fsyncMs.observe(ms);
    this.metrics.fsyncMsTotal += ms;
    if (ms > this.metrics.fsyncMsMax) this.metrics.fsyncMsMax = ms;
    this.isFull = false;
    const waitMs = Math.max(0, Math.min(ms - rowBytes / BYTES_PER_MS, COMMIT_MS_MAX));
    this.#meanMs += MEAN_SHARE * (waitMs - this.#meanMs);
    this.isSlow = this.#meanMs > (this.isSlow ? FAST_MS : SLOW_MS);
  }

  /** Counts the disk as fast until commits show that it is not. */
  forgetPace(): void {
    this.#meanMs = 0;
    this.isSlow = false;
  }
}
