import type { Deadlines, Task } from "../../base/deadlines.ts";
import type { Session } from "./session.ts";

/** Why a request cannot run yet. */
export class Wait {
  readonly reason: string;

  constructor(reason: string) {
    this.reason = reason;
  }
}

/** The sessions that wait for one reason. */
interface WaitingSessions {
  /** Since when each one waits, longest first. */
  readonly sinceMs: Map<Session, number>;
  /** When all of these sessions retry. */
  retryMs: number;
}

/**
 * The sessions whose next request must wait. The request stays in its session, which sends it
 * through admission again when it is resumed. All times are on the monotonic clock.
 */
export class WaitQueue {
  readonly #byReason = new Map<Wait, WaitingSessions>();
  readonly #deadlines: Deadlines;
  readonly #resume: (session: Session) => void;
  readonly #task: Task;

  /** `resume` resumes a session at the end of the turn. */
  constructor(deadlines: Deadlines, resume: (session: Session) => void) {
    this.#deadlines = deadlines;
    this.#resume = resume;
    this.#task = deadlines.add((nowMs) => this.#tick(nowMs));
  }

  get isEmpty(): boolean {
    return this.#byReason.size === 0;
  }

  /**
   * Makes a session wait, until `retryMs` at the latest, and returns `wait`. A session that already
   * waits keeps its place.
   */
  add(wait: Wait, session: Session, retryMs: number = Infinity): Wait {
    let waiting = this.#byReason.get(wait);
    if (waiting === undefined) {
      waiting = { sinceMs: new Map(), retryMs: Infinity };
      this.#byReason.set(wait, waiting);
    }
    if (!waiting.sinceMs.has(session)) waiting.sinceMs.set(session, this.#deadlines.nowMs);
    this.retryAt(wait, retryMs);
    return wait;
  }

  remove(wait: Wait, session: Session): void {
    const sinceMs = this.#find(wait)?.sinceMs;
    if (sinceMs?.delete(session) && sinceMs.size === 0) this.#byReason.delete(wait);
  }

  has(wait: Wait, session: Session): boolean {
    return this.#find(wait)?.sinceMs.has(session) ?? false;
  }

  count(wait: Wait): number {
    return this.#find(wait)?.sinceMs.size ?? 0;
  }

  /** The sessions that wait now, longest first. */
  sessions(wait: Wait): Session[] {
    return [...this.#find(wait)?.sinceMs.keys() ?? []];
  }

  /** How long a session has waited; 0 if it does not wait. */
  waitedMs(wait: Wait, session: Session): number {
    const sinceMs = this.#find(wait)?.sinceMs.get(session);
    return sinceMs === undefined ? 0 : this.#deadlines.nowMs - sinceMs;
  }

  /** Makes the sessions try again at the end of the turn. They keep their places. */
  retry(wait: Wait): void {
    this.#find(wait)?.sinceMs.forEach((_, session) => this.#resume(session));
  }

  /** As `retry`, at the given time or earlier. */
  retryAt(wait: Wait, retryMs: number): void {
    const waiting = this.#find(wait);
    if (waiting === undefined || retryMs >= waiting.retryMs) return;
    waiting.retryMs = retryMs;
    if (retryMs < this.#task.dueMs) this.#deadlines.reschedule(this.#task, retryMs);
  }

  /** Ends the wait of all sessions. They try again at the end of the turn. */
  release(wait: Wait): void {
    this.retry(wait);
    this.#byReason.delete(wait);
  }

  /** Ends the wait of one session, which tries again before this call returns. */
  resumeNow(wait: Wait, session: Session): void {
    this.remove(wait, session);
    if (!session.closed) session.resume();
  }

  /** Usually no session waits, and a request then pays for no lookup. */
  #find(wait: Wait): WaitingSessions | undefined {
    return this.#byReason.size === 0 ? undefined : this.#byReason.get(wait);
  }

  /** Drops closed sessions, and resumes those that are due. Returns the next deadline. */
  #tick(nowMs: number): number {
    let dueMs = Infinity;
    for (const [wait, waiting] of this.#byReason) {
      for (const session of waiting.sinceMs.keys()) {
        if (session.closed) this.remove(wait, session);
      }
      if (waiting.retryMs <= nowMs) {
        waiting.retryMs = Infinity;
        this.retry(wait);
      }
      dueMs = Math.min(dueMs, waiting.retryMs);
    }
    return dueMs;
  }
}
