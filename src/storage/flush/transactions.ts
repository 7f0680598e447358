import { assert } from "../../base/assert.ts";
import { crashPoint } from "../crash_point.ts";
import { rollBack } from "../sqlite/read_transaction.ts";
import type { RecordedDatabase } from "../sqlite/recorded_database.ts";
import type { SqlDatabase } from "../sqlite/types.ts";
import type { RecordWriter } from "./record_writer.ts";
import type { FlushWriter } from "./writer.ts";

/** The maximum number of batches that may be queued for the worker. */
const REMOTE_BATCHES_MAX = 16;

/** The transaction of one flush. Its rows are written in steps. */
export interface FlushTransaction {
  /** Whether another thread writes it. */
  readonly isRemote: boolean;
  /** Whether it takes no more rows for now. */
  readonly isFull: boolean;
  /** Writes a batch of records. */
  writeRecords(batch: ArrayBuffer): void;
  /** `writeRows` runs statements, and returns true after the last one. Commits if it does. */
  write(writeRows: () => boolean): boolean;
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
  readonly #sql: SqlDatabase;
  readonly #records: RecordWriter;

  constructor(sql: SqlDatabase, records: RecordWriter) {
    this.#sql = sql;
    this.#records = records;
    sql.exec("BEGIN IMMEDIATE");
  }

  writeRecords(batch: ArrayBuffer): void {
    this.#records.add(batch);
    this.#records.finish();
  }

  write(writeRows: () => boolean): boolean {
    if (!writeRows()) return false;
    crashPoint("flush_before_commit");
    this.#sql.exec("COMMIT");
    crashPoint("flush_after_commit");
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
  readonly #writer: FlushWriter;
  readonly #recorder: RecordedDatabase;
  /** Whether the first batch was sent, which begins the worker's transaction. */
  #hasSent = false;
  /** Whether the last statements were recorded, so that only the commit remains. */
  #isComplete = false;

  constructor({ writer, recorder }: RemoteWriter) {
    this.#writer = writer;
    this.#recorder = recorder;
  }

  get isFull(): boolean {
    return this.#writer.pending >= (this.#isComplete ? 1 : REMOTE_BATCHES_MAX);
  }

  writeRecords(batch: ArrayBuffer): void {
    this.#send(batch);
  }

  write(writeRows: () => boolean): boolean {
    const recorder = this.#recorder;
    recorder.isRecording = true;
    try {
      this.#isComplete = writeRows();
    } finally {
      recorder.isRecording = false;
    }
    this.#send(undefined);
    return this.#isComplete;
  }

  #send(records: ArrayBuffer | undefined): void {
    const place = { first: !this.#hasSent, last: this.#isComplete };
    this.#writer.write(this.#recorder.texts, { ...this.#recorder.take(), records }, place);
    this.#hasSent = true;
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
