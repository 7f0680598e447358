import { assert } from "../../base/assert.ts";
import { crashPoint } from "../crash_point.ts";
import type { SqlDatabase } from "../sqlite/types.ts";
import { rollBack } from "./read_transaction.ts";
import type { RecordedDatabase } from "./recorded_database.ts";
import type { FlushWriter } from "./writer.ts";

/** The most batches that wait for the other thread. */
const REMOTE_BATCHES_MAX = 8;

/** The transaction of one flush. Its rows are written in steps. */
export interface FlushTransaction {
  /** Whether another thread writes it. */
  readonly isRemote: boolean;
  /** Whether it takes no more rows for now. */
  readonly isFull: boolean;
  /** How long the commit blocked this thread. */
  readonly commitMs: number;
  /** Runs `rows`, which writes rows and returns whether they were the last. Then it commits. */
  write(rows: () => boolean): boolean;
  /** Whether the commit is complete. Call it after the last rows. Throws the error if it failed. */
  isCommitted(): boolean;
  /** Blocks until the other thread has run all statements written so far. */
  wait(): void;
  rollback(): void;
}

/** A transaction on this thread. */
export class LocalTransaction implements FlushTransaction {
  readonly isRemote = false;
  readonly isFull = false;
  commitMs = 0;
  readonly #sql: SqlDatabase;
  readonly #now: () => number;

  constructor(sql: SqlDatabase, now: () => number) {
    this.#sql = sql;
    this.#now = now;
    sql.exec("BEGIN IMMEDIATE");
  }

  write(rows: () => boolean): boolean {
    if (!rows()) return false;
    const startMs = this.#now();
    crashPoint("flush_before_commit");
    this.#sql.exec("COMMIT");
    crashPoint("flush_after_commit");
    this.commitMs = this.#now() - startMs;
    return true;
  }

  isCommitted(): boolean {
    return true;
  }

  wait(): void {}

  rollback(): void {
    rollBack(this.#sql);
  }
}

/** A writer on another thread, and the connection that records the statements for it. */
export interface RemoteWriter {
  readonly writer: FlushWriter;
  readonly recorder: RecordedDatabase;
}

/** A transaction on another thread. This thread records the statements and sends batches. */
export class RemoteTransaction implements FlushTransaction {
  readonly isRemote = true;
  readonly commitMs = 0;
  readonly #writer: FlushWriter;
  readonly #recorder: RecordedDatabase;
  #hasSent = false;
  #isComplete = false;

  constructor({ writer, recorder }: RemoteWriter) {
    this.#writer = writer;
    this.#recorder = recorder;
  }

  get isFull(): boolean {
    return this.#writer.pending >= (this.#isComplete ? 1 : REMOTE_BATCHES_MAX);
  }

  write(rows: () => boolean): boolean {
    const recorder = this.#recorder;
    recorder.isOn = true;
    try {
      this.#isComplete = rows();
    } finally {
      recorder.isOn = false;
    }
    const place = { first: !this.#hasSent, last: this.#isComplete };
    this.#writer.write(recorder.texts, recorder.take(), place);
    this.#hasSent = true;
    return this.#isComplete;
  }

  isCommitted(): boolean {
    if (this.isFull) return false;
    assert(this.#writer.isCommitted(), "what was sent to be committed is");
    return true;
  }

  wait(): void {
    this.#writer.wait();
  }

  rollback(): void {
    this.#recorder.take();
    this.#writer.abandon();
  }
}
