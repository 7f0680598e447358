import { SESSION_LOG_BYTES_MAX } from "../../constants.ts";
import type { Session } from "../clients/session.ts";

/** One connection has work of about this duration in the log at a time … */
const SHARE_MS = 5;
/** … but at least this many bytes. */
const SHARE_BYTES_MIN = 16 * 1024;
/** A client that is idle this long does not count as active. */
const ACTIVE_MS = 1000;

/**
 * What one connection may have in the log while others are active. All commands of an entry are
 * applied at once, so all clients would wait for the long pipeline of one client for as long as a
 * full entry takes. The limit adapts to the time that the latest entries took.
 */
export class LogShare {
  #bytesMax = SESSION_LOG_BYTES_MAX;
  #latest: Session | undefined;
  #sharedUntilMs = -Infinity;

  /** A command of a client has come. */
  seen(session: Session, nowMs: number): void {
    if (session === this.#latest) return;
    if (this.#latest !== undefined) this.#sharedUntilMs = nowMs + ACTIVE_MS;
    this.#latest = session;
  }

  /** Whether the next command of the session must wait until more of the others are answered. */
  isTakenBy(session: Session, nowMs: number): boolean {
    const isTaken = session.unansweredBytes >= this.#bytesMax && nowMs < this.#sharedUntilMs;
    // Half is enough to continue with: the next entry is written while the last one is applied.
    session.waitForLess(isTaken ? this.#bytesMax / 2 : 0);
    return isTaken;
  }

  /** Entries of this size were applied in this time. */
  applied(bytes: number, durationMs: number): void {
    if (durationMs < SHARE_MS && bytes < this.#bytesMax / 2) return;
    const fitting = durationMs > 0 ? bytes * SHARE_MS / durationMs : Infinity;
    const bytesMax = Math.min(fitting, 2 * this.#bytesMax, SESSION_LOG_BYTES_MAX);
    this.#bytesMax = Math.max(bytesMax, SHARE_BYTES_MIN);
  }
}
