import type { NodeId, PersistToken } from "./types.ts";

/** A write to the durable log that has begun and not completed. */
interface PendingWrite {
  readonly term: number;
  readonly sequence: number;
  readonly votedFor: NodeId;
  /** The last entry that this write covers and that is still in the log. */
  lastIndex: number;
  readonly bytes: number;
  readonly beganMs: number;
}

/**
 * The writes in progress, in order. A truncation lowers the `lastIndex` of every pending write. So
 * an entry that was overwritten and then appended again (the ABA race of asynchronous storage)
 * counts as durable only when its second write completes.
 */
export class PersistQueue {
  readonly #pending: PendingWrite[] = [];
  #sequence = 0;
  /** The size of the entries of all writes in progress. */
  bytes = 0;
  /** The durable term and vote. */
  term: number;
  votedFor: NodeId;

  constructor(term: number, votedFor: NodeId) {
    this.term = term;
    this.votedFor = votedFor;
  }

  get isEmpty(): boolean {
    return this.#pending.length === 0;
  }

  /** When the oldest write in progress began; Infinity without one. */
  get oldestMs(): number {
    return this.#pending.length === 0 ? Infinity : this.#pending[0].beganMs;
  }

  begin(write: Omit<PendingWrite, "sequence">): PersistToken {
    const { term, votedFor, lastIndex, bytes, beganMs } = write;
    const sequence = ++this.#sequence;
    this.bytes += bytes;
    this.#pending.push({ term, sequence, votedFor, lastIndex, bytes, beganMs });
    return { term, sequence };
  }

  /** Notes that the log was truncated from `index` on. */
  onTruncated(index: number): void {
    for (const pending of this.#pending) {
      if (pending.lastIndex >= index) pending.lastIndex = index - 1;
    }
  }

  /**
   * Handles a completed write; all earlier writes are complete too. Returns the last index that the
   * write made durable, or -1 when the token has no write in progress (a duplicate).
   */
  complete(token: PersistToken): number {
    const pending = this.#pending;
    let at = 0;
    while (at < pending.length && pending[at].sequence !== token.sequence) at++;
    if (at === pending.length || pending[at].term !== token.term) return -1;
    const { term, votedFor, lastIndex } = pending[at];
    for (let done = 0; done <= at; done++) this.bytes -= pending[done].bytes;
    if (at === 0) pending.shift();
    else pending.splice(0, at + 1);
    this.term = term;
    this.votedFor = votedFor;
    return lastIndex;
  }
}
