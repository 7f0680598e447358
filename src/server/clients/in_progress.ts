import { assert } from "../../base/assert.ts";
import { PIPELINE_DEPTH_MAX, SESSION_LOG_BYTES_MAX } from "../../constants.ts";
import type { ErrorReply, Reply } from "../../resp/reply.ts";

/** Runs a local command and delivers its reply, or delivers `refusal` instead. */
type DelayedCommand = (refusal?: ErrorReply) => void;
type Delayed = Reply | DelayedCommand;

/** A reply or command that waits until `after` replies to earlier commands have been delivered. */
interface DelayedItem {
  readonly after: number;
  readonly reply: Delayed;
}

const NONE: readonly Delayed[] = [];

/**
 * The commands of one client that are in progress.
 *
 * Invariant: a client has only reads in progress, or only logged commands, or one local command.
 * Each kind completes in order, so replies stay in order. `Server.execute` makes a request wait if
 * it would break this rule. The exceptions are:
 * - Local commands that do not depend on earlier ones (PING, MULTI) run immediately, and their
 *   replies wait.
 * - Local commands on which later ones do not depend (PUBLISH) run when the earlier ones are
 *   answered, and do not delay later commands.
 * - Changes of subscriptions may join a SUBSCRIBE that waits for other nodes.
 * - EXEC and a blocked command count as local until their reply. The steps of an EXEC also count as
 *   reads or logged commands.
 */
export class InProgress<T> {
  #readCount = 0;
  #loggedCount = 0;
  #isLocalRunning = false;
  /** The number of commands that have joined the local command, and are answered with it. */
  #joinedCount = 0;
  /** Encoded size of this client's commands in the log, counted since the log last had none. */
  #logBytes = 0;
  #unansweredBytes = 0;
  /** See `resumeBelow`. */
  #resumeBytes = 0;
  #hasLarge = false;
  #deferredReads: T[] = [];
  /** Replies that wait for those of earlier commands. */
  #delayed: DelayedItem[] = [];
  /** The size of the local commands in `#delayed`, counted since it was last empty. */
  #delayedBytes = 0;
  /** The number of replies given so far to commands that were in progress. */
  #answeredCount = 0;

  /** Reads in progress. */
  get pendingReads(): number {
    return this.#readCount;
  }

  /** Commands in the log, or on their way there. */
  get pendingLog(): number {
    return this.#loggedCount;
  }

  /** The approximate size of this client's logged commands that are not answered yet. */
  get unansweredBytes(): number {
    return this.#unansweredBytes;
  }

  /** Makes a waiting command retry as soon as fewer bytes than this are unanswered. */
  resumeBelow(bytes: number): void {
    this.#resumeBytes = bytes;
  }

  /** Whether a command that had to wait may be tried again. */
  get mayProceed(): boolean {
    return this.idle || this.#unansweredBytes < this.#resumeBytes;
  }

  /** Whether a command that changes the session, or answers asynchronously, excludes all others. */
  get localRunning(): boolean {
    return this.#isLocalRunning;
  }

  /** One of the commands in the log is large: nothing may overtake it. */
  get largeInProgress(): boolean {
    return this.#hasLarge;
  }

  /** The size of the local commands that wait for earlier replies. */
  get delayedCommandBytes(): number {
    return this.#delayedBytes;
  }

  /** Reads that wait until the client has read its earlier replies. */
  get deferredReads(): readonly T[] {
    return this.#deferredReads;
  }

  get idle(): boolean {
    return this.#readCount === 0 && this.#loggedCount === 0 && !this.#isLocalRunning;
  }

  /** The number of requests that have begun and await their replies, at the end of a turn. */
  get unanswered(): number {
    return Math.max(
      this.#readCount + this.#loggedCount + this.#delayed.length,
      Number(this.#isLocalRunning) + this.#joinedCount,
    );
  }

  /** Whether a command may run now whose reply comes after those of the commands in progress. */
  get mayAnswerLater(): boolean {
    return !this.#isLocalRunning && this.#delayed.length < PIPELINE_DEPTH_MAX &&
      this.#delayedBytes < SESSION_LOG_BYTES_MAX;
  }

  /** Queues a reply behind those of the commands in progress. Returns false if there are none. */
  answerLater(reply: Delayed): boolean {
    const earlierCount = this.#readCount + this.#loggedCount;
    if (earlierCount === 0) return false;
    this.#delayed.push({ after: this.#answeredCount + earlierCount, reply });
    return true;
  }

  /**
   * Queues a local command behind the commands in progress, of which there must be at least one.
   */
  runLater(run: DelayedCommand, bytes: number): void {
    this.#delayedBytes += bytes;
    assert(this.answerLater(run), "a command waits only for others");
  }

  /** A command in progress has got its reply. Returns the replies that come next. */
  recordAnswer(): readonly Delayed[] {
    this.#answeredCount++;
    if (this.#delayed.length === 0 || this.#delayed[0].after > this.#answeredCount) return NONE;
    const firstNotDue = this.#delayed.findIndex(({ after }) => after > this.#answeredCount);
    const next = this.#delayed.splice(0, firstNotDue < 0 ? this.#delayed.length : firstNotDue);
    if (this.#delayed.length === 0) this.#delayedBytes = 0;
    return next.map(({ reply }) => reply);
  }

  /** Whether this client has reached its limit of commands in the log. */
  get isLogFull(): boolean {
    if (this.#hasLarge || this.#loggedCount >= PIPELINE_DEPTH_MAX) return true;
    return this.#logBytes >= SESSION_LOG_BYTES_MAX;
  }

  readBegins(): void {
    assert(this.#loggedCount === 0, "a read does not overtake a command in the log");
    this.#readCount++;
  }

  readEnds(): void {
    assert(this.#readCount > 0, "a read that ends had begun");
    this.#readCount--;
  }

  /** A command goes to the log: a new one, or a read that must follow others there. */
  loggedBegins(isRead: boolean): void {
    assert(isRead || this.#readCount === 0, "a write does not overtake a read");
    this.#loggedCount++;
  }

  /** Counts the size of a command that has begun. */
  addLoggedBytes(bytes: number, isLarge: boolean): void {
    this.#logBytes += bytes;
    this.#unansweredBytes += bytes;
    this.#hasLarge ||= isLarge;
  }

  /** A command in the log is answered, or blocked. */
  loggedEnds(): void {
    assert(this.#loggedCount > 0, "a command that leaves the log was there");
    // Subtract the average size, because the commands of a pipeline are mostly similar.
    this.#unansweredBytes -= this.#unansweredBytes / this.#loggedCount;
    if (--this.#loggedCount > 0) return;
    this.#hasLarge = false;
    this.#logBytes = 0;
  }

  localBegins(): void {
    assert(!this.#isLocalRunning, "one local command at a time");
    this.#isLocalRunning = true;
  }

  localJoins(): void {
    assert(this.#isLocalRunning, "a command joins one in progress");
    this.#joinedCount++;
  }

  localEnds(): void {
    assert(this.#isLocalRunning, "a local command that ends had begun");
    this.#isLocalRunning = false;
    this.#joinedCount = 0;
  }

  /** Defers a read, which stays in progress. */
  defer(read: T): void {
    this.#deferredReads.push(read);
  }

  /** Returns the deferred reads, to retry them. */
  takeDeferred(): T[] {
    const reads = this.#deferredReads;
    this.#deferredReads = [];
    return reads;
  }

  /** The oldest deferred read was answered in another way. */
  dropFirstDeferred(): void {
    this.#deferredReads.shift();
    this.readEnds();
  }

  /** Drops the deferred reads, as their replies are no longer needed. */
  dropDeferred(): void {
    this.#readCount -= this.#deferredReads.length;
    this.#deferredReads = [];
  }
}
