import { Buffer } from "node:buffer";
import { SqliteError } from "../sqlite/types.ts";

/** The positions in the shared memory: 32-bit words, and then the text of an error. */
const DONE = 0;
const OUTCOME = 1;
const ERROR_LENGTH = 2;
const DURATION_US = 3;
const PROGRESS = 4;
const WORDS = 5;
const ERROR_BYTES_MAX = 1000;

/** The values of the word OUTCOME, which describes the current transaction. */
const OPEN = 0;
const COMMITTED = 1;
const FAILED = 2;
/** The values of OUTCOME for errors that are transient or repairable. All others are FAILED. */
const OUTCOME_BY_CODE = new Map([["SQLITE_FULL", 3], ["SQLITE_BUSY", 4], ["SQLITE_CORRUPT", 5]]);

/** The longest wait without any progress. */
const WAIT_MS_MAX = 60_000;
const POLL_MS = 100;

/** The worker's results in shared memory, which the main thread polls. */
export class WorkerOutcome {
  readonly memory: SharedArrayBuffer;
  readonly #words: Int32Array;
  readonly #text: Uint8Array;

  constructor(memory = new SharedArrayBuffer(WORDS * 4 + ERROR_BYTES_MAX)) {
    this.memory = memory;
    this.#words = new Int32Array(memory, 0, WORDS);
    this.#text = new Uint8Array(memory, WORDS * 4);
  }

  /** The duration of the last transaction, in milliseconds. */
  get lastDurationMs(): number {
    return Atomics.load(this.#words, DURATION_US) / 1000;
  }

  set lastDurationMs(ms: number) {
    Atomics.store(this.#words, DURATION_US, Math.min(ms * 1000, 2 ** 31 - 1));
  }

  /** The number of jobs or batches that the worker has run. It wraps around at 32 bits. */
  get doneCount(): number {
    return Atomics.load(this.#words, DONE);
  }

  /** Notes that a sent job or batch has run, and with `committed`, that it is committed. */
  advance(committed: boolean): void {
    if (committed) Atomics.store(this.#words, OUTCOME, COMMITTED);
    Atomics.add(this.#words, DONE, 1);
    Atomics.notify(this.#words, DONE);
  }

  /** Notes that a part of a batch has run. */
  recordProgress(): void {
    Atomics.add(this.#words, PROGRESS, 1);
  }

  fail(error: unknown): void {
    const bytes = Buffer.from(String(error)).subarray(0, ERROR_BYTES_MAX);
    this.#text.set(bytes);
    Atomics.store(this.#words, ERROR_LENGTH, bytes.length);
    const code = error instanceof SqliteError ? error.code : "";
    Atomics.store(this.#words, OUTCOME, OUTCOME_BY_CODE.get(code) ?? FAILED);
  }

  begin(): void {
    Atomics.store(this.#words, OUTCOME, OPEN);
  }

  /** Whether the transaction is committed; false while it runs. Throws SqliteError if it failed. */
  isCommitted(): boolean {
    const outcome = Atomics.load(this.#words, OUTCOME);
    if (outcome < FAILED) return outcome === COMMITTED;
    const length = Atomics.load(this.#words, ERROR_LENGTH);
    const text = Buffer.from(this.#text.slice(0, length)).toString("utf8");
    const known = [...OUTCOME_BY_CODE].find(([, word]) => word === outcome);
    throw new SqliteError(text, known?.[0] ?? "SQLITE_IOERR");
  }

  /**
   * Blocks until `count` sent jobs or batches have run. Returns false if there was no progress for
   * too long.
   */
  wait(count: number): boolean {
    let progress = Atomics.load(this.#words, PROGRESS);
    for (let waitedMs = 0; this.doneCount !== count; waitedMs += POLL_MS) {
      const lastProgress = progress;
      progress = Atomics.load(this.#words, PROGRESS);
      if (progress !== lastProgress) waitedMs = 0;
      if (waitedMs >= WAIT_MS_MAX) return false;
      // If the worker has finished meanwhile, expect another value, so that `wait` returns.
      const expected = this.doneCount === count ? count - 1 : this.doneCount;
      Atomics.wait(this.#words, DONE, expected, POLL_MS);
    }
    return true;
  }
}
