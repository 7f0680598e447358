import type { Clock } from "../../base/clock.ts";
import type { DataCommand } from "../../commands/command.ts";
import type { ErrorReply } from "../../resp/reply.ts";
import { Attempt, STOPS_MAX } from "../../storage/misses/cache_misses.ts";
import type { RedisOperations } from "../../storage/redis_operations.ts";
import type { Pending, Session } from "../clients/session.ts";
import { DISK_READ_TIMEOUT } from "../errors.ts";

/**
 * After its retries have taken this long in total, a read blocks on the disk instead, because more
 * retries would delay other clients longer.
 */
const REPEATED_MS_MAX = 1500;

/** The reads of one session, of which the first waits for the disk. */
interface SessionReads {
  reads: Pending[];
  /** Tracks the loads from the disk that the first read waits for. */
  attempt: Attempt;
  /** The read that waits for the disk. The others wait behind it. */
  first: Pending;
  /** How often a cache miss has interrupted the first read. */
  stops: number;
  /** The total duration of the first read's repeated runs. */
  spentMs: number;
  /** When the current loads began, on the monotonic clock. */
  sinceMs: number;
}

export interface ColdReadsOptions {
  readonly ops: RedisOperations;
  readonly clock: Pick<Clock, "monotonicMs">;
  /** Requests a turn (iteration) of the event loop, in which `runLoaded` is called. */
  readonly schedule: () => void;
  /** Starts loading the keys and elements that a read's arguments name. */
  readonly loadData: (attempt: Attempt, pending: Pending) => void;
  readonly giveUpRead: (pending: Pending, reply: ErrorReply) => void;
}

/**
 * Reads that have reached their read index, and wait for data from a slow disk. A cache miss
 * interrupts a read, which restarts when the data are loaded. Later reads of the same session queue
 * behind it, so that replies stay in order.
 */
export class ColdReads {
  readonly #options: ColdReadsOptions;
  readonly #waiting = new Map<Session, SessionReads>();
  /** The sessions whose loads have ended. */
  readonly #loadedSessions = new Set<Session>();
  /** The reads that `runLoaded` is running again. */
  #retrying: SessionReads | undefined;

  constructor(options: ColdReadsOptions) {
    this.#options = options;
  }

  get isEmpty(): boolean {
    return this.#waiting.size === 0;
  }

  /** The number of a session's reads that wait here. */
  countOf(session: Session): number {
    return this.isEmpty ? 0 : this.#waiting.get(session)?.reads.length ?? 0;
  }

  /**
   * Queues a read if an earlier read of its session waits, and starts loading its data. Returns
   * whether the read was queued.
   */
  queueIfBehind(pending: Pending): boolean {
    const waiting = this.isEmpty ? undefined : this.#waiting.get(pending.session);
    if (waiting === undefined) return false;
    waiting.reads.push(pending);
    // Limit the prefetching: it is repeated at each wait, so it must not visit a whole long
    // pipeline.
    if (waiting.attempt.isReusable) this.#options.loadData(waiting.attempt, pending);
    return true;
  }

  /**
   * Runs a read by calling `answer`, after starting to load the data that its arguments name.
   * Returns false if the read must wait for the disk, either for those data or after a cache miss
   * in `answer`. The read is then queued, and `runLoaded` retries it.
   *
   * A read that must not be interrupted, or was interrupted too often or for too long, blocks on
   * the disk at a cache miss instead.
   */
  run(pending: Pending, answer: () => void): boolean {
    const { session, command } = pending;
    // `retrying` is set for all reads that `runLoaded` runs, `isRetry` only for the first of them.
    const retrying = this.#retrying?.first.session === session ? this.#retrying : undefined;
    const isRetry = retrying?.first === pending;
    const reusesAttempt = retrying !== undefined && (isRetry || retrying.attempt.isReusable);
    const attempt = reusesAttempt ? retrying.attempt : this.#newAttempt(session);
    let stops = isRetry ? retrying.stops : 0;
    const earlierMs = isRetry ? retrying.spentMs : 0;
    const startMs = isRetry ? this.#options.clock.monotonicMs() : undefined;
    this.#options.loadData(attempt, pending);
    if (!attempt.isWaiting) {
      if (stops >= STOPS_MAX || earlierMs >= REPEATED_MS_MAX || !isInterruptible(command)) {
        answer();
        return true;
      }
      if (attempt.run(answer)) return true;
      stops++;
    }
    const sinceMs = this.#options.clock.monotonicMs();
    const spentMs = earlierMs + sinceMs - (startMs ?? sinceMs);
    const reads = [pending];
    this.#waiting.set(session, { reads, attempt, first: pending, stops, spentMs, sinceMs });
    return false;
  }

  /** Passes the reads of each session whose loads have ended to `run`. */
  runLoaded(run: (reads: readonly Pending[]) => void): void {
    if (this.#loadedSessions.size === 0) return;
    for (const session of this.#loadedSessions) {
      this.#loadedSessions.delete(session);
      const waiting = this.#waiting.get(session);
      if (waiting === undefined || waiting.attempt.isWaiting) continue;
      this.#end(session, waiting);
      this.#retrying = waiting;
      run(waiting.reads);
      this.#retrying = undefined;
    }
  }

  /** Drops the reads of disconnected clients, and fails those whose loads take too long. */
  abandonOverdue(nowMs: number): void {
    for (const [session, waiting] of this.#waiting) {
      const { reads, first: { startMs, deadlineMs }, sinceMs } = waiting;
      // A write that is tried as a read must run even if its client has disconnected.
      const isGone = session.closed && reads.every(({ command }) => command.tries === undefined);
      // Each wait for the disk gets the read's whole timeout.
      if (!isGone && nowMs < sinceMs + deadlineMs - startMs) continue;
      this.#end(session, waiting);
      for (const pending of reads) {
        session.readEnds();
        if (!isGone) this.#options.giveUpRead(pending, DISK_READ_TIMEOUT);
      }
    }
  }

  #end(session: Session, { sinceMs }: SessionReads): void {
    this.#waiting.delete(session);
    this.#options.ops.misses.waitMs.observe(this.#options.clock.monotonicMs() - sinceMs);
  }

  #newAttempt(session: Session): Attempt {
    return new Attempt(this.#options.ops.misses, /* isUrgent */ true, () => {
      this.#loadedSessions.add(session);
      this.#options.schedule();
    });
  }
}

/**
 * Whether a cache miss may interrupt a read. Scripts and transactions must not restart, because
 * they report their commands as they run. A read of all keys would repeat too much work.
 */
function isInterruptible({ name, keys, findKeys, runsScript, waiting }: DataCommand): boolean {
  if (runsScript || waiting !== undefined) return false;
  return keys !== undefined || findKeys !== undefined || name === "scan";
}
