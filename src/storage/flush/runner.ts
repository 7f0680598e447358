import { assert } from "../../base/assert.ts";
import { freeMemory } from "../../base/bytes.ts";
import { crashPoint } from "../crash_point.ts";
import { rollBack } from "../sqlite/read_transaction.ts";
import { RecordingReader } from "../sqlite/recording.ts";
import type { SqlDatabase, SqlStatement } from "../sqlite/types.ts";
import type { WorkerOutcome } from "../workers/outcome.ts";
import { RecordWriter } from "./record_writer.ts";
import type { FlushBatch, FlushPart } from "./writer.ts";

/**
 * The worker's side of a flush: runs the batches that WorkerFlushWriter sends, in one transaction
 * for each flush. After an error the runner rolls back, and runs nothing until the next flush
 * begins.
 */
export class FlushRunner {
  readonly #sql: SqlDatabase;
  readonly #outcome: WorkerOutcome;
  readonly #statements: SqlStatement[] = [];
  /** Undefined before the first flush, as the tables may not exist yet. */
  #records: RecordWriter | undefined;
  /** The long strings that arrived for the next batch. */
  #strings: readonly string[] = [];
  /** Whether the transaction of a flush is open. */
  #isOpen = false;

  constructor(sql: SqlDatabase, outcome: WorkerOutcome) {
    this.#sql = sql;
    this.#outcome = outcome;
  }

  /** Stores the long strings that are sent ahead of their batch. */
  receiveStrings(strings: readonly string[]): void {
    this.#strings = strings;
  }

  receiveBatch(batch: FlushBatch): void {
    const strings = this.#strings;
    this.#strings = [];
    this.run(batch, { data: batch.data, records: batch.records, strings });
  }

  /** Writes the records of a batch, and runs its recorded statements. */
  run({ kind, texts, first, last }: Omit<FlushBatch, "data" | "records">, part: FlushPart): void {
    let isCommitted = false;
    try {
      for (const text of texts) this.#statements.push(this.#sql.prepare(text));
      if (kind === "abandon") this.rollback();
      if (first) this.#begin();
      if (this.#isOpen) this.#writePart(part);
      if (this.#isOpen && last) {
        this.#commit();
        isCommitted = true;
      }
    } catch (error) {
      this.rollback();
      this.#outcome.fail(error);
    }
    this.#outcome.advance(isCommitted);
  }

  rollback(): void {
    this.#records?.clear();
    if (!this.#isOpen) return;
    this.#isOpen = false;
    rollBack(this.#sql);
  }

  #begin(): void {
    assert(!this.#isOpen, "one flush at a time");
    this.#sql.exec("BEGIN IMMEDIATE");
    this.#isOpen = true;
  }

  #commit(): void {
    this.#records?.finish();
    crashPoint("flush_before_commit");
    this.#sql.exec("COMMIT");
    crashPoint("flush_after_commit");
    this.#isOpen = false;
  }

  #writePart(part: FlushPart): void {
    this.#records ??= new RecordWriter(this.#sql, () => this.#outcome.recordProgress());
    if (part.records !== undefined) this.#records.add(part.records);
    const reader = new RecordingReader(part);
    while (!reader.isAtEnd) {
      this.#statements[reader.statement()].run(...reader.params());
      this.#outcome.recordProgress();
    }
    freeMemory(new Uint8Array(part.data));
  }
}
