import type { Worker } from "node:worker_threads";
import type { Recording } from "../sqlite/recording.ts";
import type { WorkerOutcome } from "../workers/outcome.ts";

/** A part of a flush: recorded statements, and a batch of records from the cache. */
export interface FlushPart extends Recording {
  readonly records?: ArrayBuffer;
}

/** Runs the statements of a flush in one transaction on another thread. */
export interface FlushWriter {
  /** The number of changed keys and pages that makes a flush worth another thread. */
  readonly rowsMin: number;
  /** The number of batches sent but not yet run. */
  readonly pending: number;
  /**
   * Sends statements that RecordedDatabase recorded. The first batch of a flush begins the
   * transaction, and the last one commits it.
   */
  write(
    texts: readonly string[],
    part: FlushPart,
    place: { first: boolean; last: boolean },
  ): void;
  /** Whether the transaction is committed. If it failed, it was rolled back: throws the error. */
  isCommitted(): boolean;
  /** Rolls back the statements sent so far. */
  abandon(): void;
  /** Blocks until all sent statements have run. */
  wait(): void;
}

/**
 * A message to the worker. Any strings of its recording are sent first, in a separate message,
 * because Bun does not copy the strings of an array that holds only strings.
 */
export interface FlushBatch {
  readonly kind: "write" | "abandon";
  /** The SQL of new statements. They are numbered after the statements that the worker knows. */
  readonly texts: readonly string[];
  /** The data of a recording. */
  readonly data: ArrayBuffer;
  readonly records?: ArrayBuffer;
  readonly first: boolean;
  readonly last: boolean;
}

/** Sends a flush to a worker. */
export class WorkerFlushWriter implements FlushWriter {
  readonly #getWorker: () => Worker;
  readonly rowsMin: number;
  readonly #outcome: WorkerOutcome;
  /** The number of batches sent so far. It wraps around at 32 bits. */
  #batchesSent = 0;
  /** About how many bytes were sent so far. */
  sentBytes = 0;
  /** Whether the worker has begun a transaction whose last batch is still to be sent. */
  #isOpen = false;
  /** The number of statement texts that the worker knows. */
  #textsKnown = 0;

  /** `worker` returns the worker, which was started with the memory of `outcome`. */
  constructor(worker: () => Worker, outcome: WorkerOutcome, rowsMin: number) {
    this.rowsMin = rowsMin;
    this.#getWorker = worker;
    this.#outcome = outcome;
  }

  get pending(): number {
    return (this.#batchesSent - this.#outcome.doneCount) | 0;
  }

  /** Whether the worker has batches to run or an open transaction. */
  get isActive(): boolean {
    return this.#isOpen || this.pending > 0;
  }

  /** Call this when the worker is stopped, because the next worker knows no statements. */
  onWorkerStopped(): void {
    this.#textsKnown = 0;
  }

  write(
    texts: readonly string[],
    part: FlushPart,
    { first, last }: { first: boolean; last: boolean },
  ): void {
    this.#isOpen = !last;
    if (first) this.#outcome.begin();
    const added = texts.slice(this.#textsKnown);
    this.#textsKnown = texts.length;
    const { data, strings, records } = part;
    this.sentBytes += strings.reduce((sum, { length }) => sum + length, data.byteLength) +
      (records?.byteLength ?? 0);
    if (strings.length > 0) this.#getWorker().postMessage(strings);
    this.#send({ kind: "write", texts: added, data, records, first, last });
  }

  isCommitted(): boolean {
    return this.#outcome.isCommitted();
  }

  abandon(): void {
    this.#isOpen = false;
    this.#send({ kind: "abandon", texts: [], data: new ArrayBuffer(0), first: false, last: false });
    this.wait();
  }

  wait(): void {
    const isDone = this.#outcome.wait(this.#batchesSent);
    if (!isDone) throw new Error("The writer of state.db does not answer");
  }

  #send(batch: FlushBatch): void {
    const transferred = batch.records ? [batch.data, batch.records] : [batch.data];
    this.#getWorker().postMessage(batch, transferred);
    this.#batchesSent = (this.#batchesSent + 1) | 0;
  }
}
