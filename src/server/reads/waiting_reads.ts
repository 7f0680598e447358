import type { ErrorReply, Reply } from "../../resp/reply.ts";
import { memoryBytes } from "../../resp/reply_slices.ts";
import type { Pending, Session } from "../clients/session.ts";
import { NO_SPACE_NOW, type UnreadReplies } from "../clients/unread_replies.ts";

/** A read that resumes as its time ends may still run for this long. */
const GRACE_MS = 1000;

interface Waiter {
  readonly pending: Pending;
  /** Size of the reply. */
  readonly bytes: number;
  /** On the monotonic clock. */
  readonly deadlineMs: number;
}

export interface WaitingReadsOptions {
  readonly unread: UnreadReplies;
  /** Retries a session's deferred reads. None fails before `deadlineMs`. */
  readonly proceed: (session: Session, deadlineMs: number) => void;
  readonly giveUp: (pending: Pending, reply: ErrorReply) => void;
}

/** Reads whose reply waits until other clients have taken theirs. */
export class WaitingReads {
  readonly #options: WaitingReadsOptions;
  /** One read per session, whose other reads wait after it; in the order in which they came. */
  readonly #waiting = new Map<Session, Waiter>();

  /** A read may be retried several times, but that does not extend its time. */
  readonly #deadlines = new WeakMap<Pending, number>();

  constructor(options: WaitingReadsOptions) {
    this.#options = options;
  }

  /** Whether no read waits. */
  get isEmpty(): boolean {
    return this.#waiting.size === 0;
  }

  /** Defers a read whose reply did not fit, and with it all later reads of its session. */
  add(pending: Pending, reply: Reply): void {
    const { session } = pending;
    const { freeBytes } = this.#options.unread;
    session.readBegins();
    session.defer(pending);
    // The size is unknown if the read was stopped while it ran.
    const bytes = reply === NO_SPACE_NOW ? freeBytes + 1 : memoryBytes(reply);
    const deadlineMs = this.#deadlines.get(pending) ??
      Math.max(pending.deadlineMs, session.readsKeptUntilMs);
    this.#deadlines.set(pending, deadlineMs);
    this.#waiting.set(session, { pending, bytes, deadlineMs });
  }

  /** Resumes the reads that have space now, and refuses those whose time is up. */
  tick(nowMs: number): void {
    let { freeBytes } = this.#options.unread;
    for (const [session, { pending, bytes, deadlineMs }] of this.#waiting) {
      const isWaiting = session.deferredReads[0] === pending;
      const hasSpace = bytes <= freeBytes;
      if (isWaiting && !hasSpace && nowMs < deadlineMs) continue;
      this.#waiting.delete(session);
      // The read is gone, or waits for its own client.
      if (!isWaiting) continue;
      if (hasSpace) freeBytes -= bytes;
      else this.#refuse(session, pending);
      this.#options.proceed(session, Math.max(deadlineMs, nowMs + GRACE_MS));
    }
  }

  #refuse(session: Session, pending: Pending): void {
    session.dropFirstDeferred();
    this.#options.giveUp(pending, NO_SPACE_NOW);
  }
}
