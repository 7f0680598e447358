import { type ErrorReply, type Reply, TransactionReply } from "../../resp/reply.ts";
import type { Pending, Session } from "../clients/session.ts";
import { NO_SPACE_NOW, type UnreadReplies } from "../clients/unread_replies.ts";

/** When a read times out, the session's later reads get this much more time. */
const GRACE_MS = 1000;

interface Waiter {
  /** The memory that the reply needs; 0 if that is unknown. */
  readonly bytes: number;
  /** The size of all clients' unread replies when the read last ran. */
  readonly unreadBytes: number;
  /** When the read times out, on the monotonic clock. */
  deadlineMs: number;
}

export interface WaitingReadsOptions {
  readonly unread: UnreadReplies;
  /** Retries a session's deferred reads. None fails before `deadlineMs`. */
  readonly proceed: (session: Session, deadlineMs: number) => void;
  readonly giveUp: (pending: Pending, reply: ErrorReply) => void;
}

/** Reads that wait for memory for their reply, usually until other clients have read theirs. */
export class WaitingReads {
  readonly #options: WaitingReadsOptions;
  /** Oldest first. A read keeps its place and its deadline while it is retried. */
  readonly #waiting = new Map<Pending, Waiter>();
  /** The number of waiting reads that were answered since the last tick. */
  #answeredCount = 0;
  /** `unread.sentSlices` at the last tick. A change shows that clients are reading replies. */
  #lastSentSlices = 0;
  /** The ticks since the last answer. */
  #idleTicks = 0;

  constructor(options: WaitingReadsOptions) {
    this.#options = options;
  }

  get isEmpty(): boolean {
    return this.#waiting.size === 0;
  }

  /** Defers a read whose reply did not fit, and with it all later reads of its session. */
  add(pending: Pending, bytes: number): void {
    const { session } = pending;
    session.readBegins();
    session.defer(pending);
    if (this.isEmpty) this.#idleTicks = 0;
    const deadlineMs = this.#waiting.get(pending)?.deadlineMs ??
      Math.max(pending.deadlineMs, session.readsKeptUntilMs);
    this.#waiting.set(pending, { bytes, unreadBytes: this.#options.unread.bytes, deadlineMs });
  }

  /** A read has got its reply. */
  onAnswered(pending: Pending): void {
    if (this.#waiting.size > 0 && this.#waiting.delete(pending)) this.#answeredCount++;
  }

  /**
   * Retries one more read than were answered since the last tick, so that retries ramp up while
   * they succeed. Fails the reads whose timeout has passed without progress. A timeout restarts
   * when a waiting read is answered, or when clients read the replies that occupy the memory.
   */
  tick(nowMs: number): void {
    const { unread, proceed, giveUp } = this.#options;
    const hasAnswered = this.#answeredCount > 0;
    const isSending = this.#lastSentSlices !== unread.sentSlices;
    this.#lastSentSlices = unread.sentSlices;
    this.#idleTicks = hasAnswered ? 0 : this.#idleTicks + 1;
    // Other memory may have become free, so reads are also tried after 1, 4, 16, … ticks.
    const isDue = hasAnswered || Math.log2(this.#idleTicks) % 2 === 0;
    let { freeBytes } = unread;
    let retries = this.#answeredCount + 1;
    this.#answeredCount = 0;
    for (const [pending, waiter] of this.#waiting) {
      const { session } = pending;
      const renewedDeadlineMs = nowMs + pending.deadlineMs - pending.startMs;
      const hasProgress = hasAnswered || (isSending && waiter.unreadBytes > 0);
      if (hasProgress) waiter.deadlineMs = renewedDeadlineMs;
      if (session.deferredReads[0] !== pending || session.outputBlocked) {
        // The read is being retried, has ended, or waits for its own client.
        const endMs = Math.max(waiter.deadlineMs, session.readsKeptUntilMs);
        if (session.pendingReads === 0 || nowMs > endMs) this.#waiting.delete(pending);
      } else if (nowMs >= waiter.deadlineMs) {
        this.#waiting.delete(pending);
        session.dropFirstDeferred();
        giveUp(pending, NO_SPACE_NOW);
        proceed(session, nowMs + GRACE_MS);
      } else {
        const mayFit = isDue || waiter.bytes > 0 || unread.bytes < waiter.unreadBytes;
        if (!mayFit || waiter.bytes > freeBytes || retries === 0) continue;
        retries--;
        freeBytes -= waiter.bytes;
        proceed(session, renewedDeadlineMs);
      }
    }
  }
}

/** Whether a read, or a read in a transaction, failed because there was no memory for its reply. */
export function isNoSpaceError(reply: Reply): boolean {
  return reply === NO_SPACE_NOW ||
    (reply instanceof TransactionReply && reply.replies.includes(NO_SPACE_NOW));
}
