import { assert } from "../../base/assert.ts";
import { sequenceWriteOf } from "../blocks/sequence_rows.ts";
import { ElementTables } from "../collections/element_tables.ts";
import { crashPoint } from "../crash_point.ts";
import { ElementWrites, isElementWrite, prepareWrite, type Write } from "./element_writes.ts";
import { GroupedWrites } from "./grouped_writes.ts";
import type { FlushBatch } from "./writer.ts";
import { type Recording, RecordingReader } from "./recording.ts";
import { type SqlDatabase, SqliteError, type SqlValue } from "../sqlite/types.ts";
import type { WorkerOutcome } from "../workers/outcome.ts";

/** Statements that must find exactly one row. */
const KEYED = /^(UPDATE|DELETE FROM) keys .*WHERE id = \?$/;

interface FlushStatement {
  readonly write: Write;
  readonly isKeyed: boolean;
  readonly isElement: boolean;
}

/** Runs the statements of flushes. After an error it runs nothing until the next flush begins. */
export class FlushRunner {
  readonly #sql: SqlDatabase;
  readonly #tables: ElementTables;
  readonly #outcome: WorkerOutcome;
  readonly #statements: FlushStatement[] = [];
  readonly #elements = new ElementWrites();
  readonly #groups = new GroupedWrites();
  /** The strings that came for the next batch. */
  #strings: readonly string[] = [];
  #isOpen = false;

  constructor(sql: SqlDatabase, outcome: WorkerOutcome) {
    this.#sql = sql;
    this.#tables = new ElementTables(sql);
    this.#outcome = outcome;
  }

  /** Takes the strings that come before their batch. */
  takeStrings(strings: readonly string[]): void {
    this.#strings = strings;
  }

  take(batch: FlushBatch): void {
    const strings = this.#strings;
    this.#strings = [];
    this.run(batch, { data: batch.data, strings });
  }

  /** Runs the recorded statements of a batch. */
  run({ kind, texts, first, last }: Omit<FlushBatch, "data">, recording: Recording): void {
    let isCommitted = false;
    try {
      for (const text of texts) this.#prepare(text);
      if (kind === "abandon") this.rollback();
      if (first) this.#begin();
      if (this.#isOpen) this.#run(new RecordingReader(recording));
      if (this.#isOpen && last) isCommitted = this.#commit();
    } catch (error) {
      this.rollback();
      this.#outcome.fail(error);
    }
    this.#outcome.advance(isCommitted);
  }

  #prepare(text: string): void {
    this.#statements.push({
      write: sequenceWriteOf(this.#tables, text, () => this.#outcome.progress()) ??
        prepareWrite(this.#sql, text),
      isKeyed: KEYED.test(text),
      isElement: isElementWrite(text),
    });
  }

  rollback(): void {
    this.#elements.clear();
    this.#groups.clear();
    if (!this.#isOpen) return;
    this.#isOpen = false;
    try {
      this.#sql.exec("ROLLBACK");
    } catch (error) {
      // After some errors, such as a full disk, SQLite has already rolled back by itself.
      if (!(error instanceof SqliteError)) throw error;
    }
  }

  #begin(): void {
    assert(!this.#isOpen, "one flush at a time");
    this.#sql.exec("BEGIN IMMEDIATE");
    this.#isOpen = true;
  }

  #commit(): true {
    this.#runElements();
    this.#groups.run();
    crashPoint("flush_before_commit");
    this.#sql.exec("COMMIT");
    crashPoint("flush_after_commit");
    this.#isOpen = false;
    return true;
  }

  #run(reader: RecordingReader): void {
    while (!reader.isAtEnd) {
      const { write, isKeyed, isElement } = this.#statements[reader.statement()];
      const params = reader.params();
      if (isElement) {
        if (this.#elements.add(write, params)) this.#runElements();
        continue;
      }
      this.#runElements();
      if (!isKeyed) {
        this.#write(write, params);
        continue;
      }
      this.#groups.run();
      assert(write.run(...params) === 1, "the row to change exists");
      this.#outcome.progress();
    }
  }

  #runElements(): void {
    this.#elements.run(this.#write);
  }

  readonly #write = (write: Write, params: readonly SqlValue[]): void => {
    this.#groups.add(write, params);
    this.#outcome.progress();
  };
}
