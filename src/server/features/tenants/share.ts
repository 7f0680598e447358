import type { Session } from "../../clients/session.ts";
import { Wait, type WaitQueue } from "../../clients/wait_queue.ts";

/** A tenant has commands of about this duration in progress at a time, and at least one. */
const SHARE_MS = 5;
/** The estimated overhead of a request and of each of its bytes, besides the command itself. */
const REQUEST_MS = 0.004;
const BYTE_MS = 1 / 100_000;
const INDEXED_BYTE_MS = 1 / 4000;
/** After a command longer than this, the tenant pauses for as long as the command took. */
const LONG_MS = 50;
const PAUSE_MS_MAX = 2000;
/** The weight of a command in the average duration. */
const AVERAGE_WEIGHT = 1 / 16;

/**
 * A tenant's share of the event loop, whatever the number of its connections. Commands cannot be
 * interrupted, so the share limits the work that is admitted, estimated from the duration of the
 * tenant's latest commands.
 */
export class TenantShare {
  #pausedUntilMs = 0;
  /** The moving average of the duration of the tenant's commands. */
  #averageMs = 0.05;
  /** The expected duration of the commands in progress at the end of the last loop iteration. */
  #inProgressMs = 0;
  /** The expected duration of the commands admitted since then. */
  #admittedMs = 0;
  /** The sessions that may have commands in progress. */
  readonly #activeSessions = new Set<Session>();
  readonly #waiting: WaitQueue;
  readonly #wait = new Wait("the tenant has its share of the event loop");

  constructor(waiting: WaitQueue) {
    this.#waiting = waiting;
  }

  /** Whether `endTurn` has nothing to do. */
  get isIdle(): boolean {
    return this.#activeSessions.size + this.#waiting.count(this.#wait) === 0;
  }

  /**
   * Makes a request wait for the share; undefined if it need not wait. Local commands do not wait
   * for the commands of earlier iterations, because PING and SENTINEL must answer without a leader.
   */
  delay(session: Session, isLocal: boolean, nowMs: number): Wait | undefined {
    const takenMs = this.#admittedMs + (isLocal ? 0 : this.#inProgressMs);
    const isPaused = nowMs < this.#pausedUntilMs;
    if (takenMs < SHARE_MS && !isPaused) return undefined;
    return this.#waiting.add(this.#wait, session, isPaused ? this.#pausedUntilMs : Infinity);
  }

  /** `isIndexed`: the command writes a key of a search index. */
  recordAdmission(session: Session, bytes: number, isIndexed = false): void {
    const byteMs = isIndexed ? INDEXED_BYTE_MS : BYTE_MS;
    this.#admittedMs += this.#averageMs + REQUEST_MS + bytes * byteMs;
    this.#activeSessions.add(session);
  }

  /** A command has taken this long. */
  recordDuration(durationMs: number): void {
    this.#averageMs += (Math.min(durationMs, LONG_MS * 2) - this.#averageMs) * AVERAGE_WEIGHT;
  }

  /** Pauses the tenant if its work has blocked the other tenants for long. */
  pauseAfter(durationMs: number, now: () => number): void {
    if (durationMs < LONG_MS) return;
    this.#pausedUntilMs = Math.max(this.#pausedUntilMs, now() + Math.min(durationMs, PAUSE_MS_MAX));
  }

  /**
   * Resumes waiting sessions, before the sessions that were just answered can take the share again.
   * Returns whether another iteration of the event loop is needed.
   */
  endTurn(nowMs: number): boolean {
    this.#inProgressMs = this.#admittedMs = 0;
    for (const session of this.#activeSessions) {
      // Do not count deferred reads, so a client that does not read its replies delays only itself.
      const count = session.pendingLog + session.pendingReads - session.deferredReads.length;
      if (count === 0) this.#activeSessions.delete(session);
      this.#inProgressMs += count * (this.#averageMs + REQUEST_MS) +
        Math.min(session.unansweredBytes * BYTE_MS, SHARE_MS / 2);
    }
    if (nowMs < this.#pausedUntilMs) {
      this.#waiting.retryAt(this.#wait, this.#pausedUntilMs);
      return false;
    }
    // A resumed session adds to `#admittedMs` immediately, through `recordAdmission`.
    for (const session of this.#waiting.sessions(this.#wait)) {
      if (this.#inProgressMs + this.#admittedMs >= SHARE_MS && this.#admittedMs > 0) break;
      this.#waiting.resumeNow(this.#wait, session);
    }
    return this.#admittedMs > 0;
  }
}
