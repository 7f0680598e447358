import { sqlLength } from "./bytes.ts";
import { ReadTransaction } from "./read_transaction.ts";
import { type Recording, RecordingWriter } from "./recording.ts";
import type { SqlDatabase, SqlRow, SqlStatement, SqlValue } from "./types.ts";

/** The copies of a parameter are reported to `onAllocate` if it has at least this size. */
const LONG_BYTES = 4096;
/** The recording has one copy of a parameter, and SQLite makes two more. */
const COPIES = 3;

/**
 * A connection that can record statements for another thread to run. While `isRecording`, `run`
 * records the statement and its parameters and returns that one row changed. Reads always run, and
 * see only committed data.
 */
export class RecordedDatabase implements SqlDatabase {
  /** Whether statements are recorded instead of run. */
  isRecording = false;
  /** Reports the allocations for the copies of a long parameter. */
  onAllocate: (bytes: number) => void = () => {};
  /** The text of each statement. Its index is its number. */
  readonly texts: string[] = [];
  /** The shared read transaction. Any statement other than a SELECT ends it. */
  readonly reads: ReadTransaction;
  readonly #inner: SqlDatabase;
  readonly writer = new RecordingWriter();
  /** Caches statements by text, because the tables prepare them again after each reload. */
  readonly #statements = new Map<string, RecordedStatement>();

  constructor(inner: SqlDatabase) {
    this.#inner = inner;
    this.reads = new ReadTransaction(inner);
  }

  /** Wraps a connection in one that can record, unless it is one. */
  static of(sql: SqlDatabase): RecordedDatabase {
    return sql instanceof RecordedDatabase ? sql : new RecordedDatabase(sql);
  }

  get path(): string {
    return this.#inner.path;
  }

  exec(sql: string): void {
    this.reads.end();
    this.#inner.exec(sql);
  }

  prepare(sql: string): SqlStatement {
    const cached = this.#statements.get(sql);
    if (cached !== undefined) return cached;
    const inner = this.#inner.prepare(sql);
    const textIndex = this.texts.length;
    this.texts.push(sql);
    const statement = new RecordedStatement(this, inner, textIndex);
    this.#statements.set(sql, statement);
    return statement;
  }

  close(): void {
    this.reads.end();
    this.#inner.close();
  }

  /** Returns what was recorded since the last call. */
  take(): Recording {
    return this.writer.take();
  }
}

class RecordedStatement implements SqlStatement {
  readonly #database: RecordedDatabase;
  readonly #inner: SqlStatement;
  readonly number: number;
  readonly #isSelect: boolean;

  constructor(database: RecordedDatabase, inner: SqlStatement, number: number) {
    this.#database = database;
    this.#inner = inner;
    this.number = number;
    this.#isSelect = database.texts[number].startsWith("SELECT");
  }

  run(...params: SqlValue[]): number {
    for (const value of params) {
      const bytes = sqlLength(value);
      if (bytes >= LONG_BYTES) this.#database.onAllocate(COPIES * bytes);
    }
    if (!this.#database.isRecording) return this.#beforeRun().run(...params);
    this.#database.writer.statement(this.number, params);
    return 1;
  }

  get(...params: SqlValue[]): SqlRow | undefined {
    return this.#beforeRun().get(...params);
  }

  all(...params: SqlValue[]): SqlRow[] {
    return this.#beforeRun().all(...params);
  }

  iterate(...params: SqlValue[]): IterableIterator<SqlRow> {
    return this.#beforeRun().iterate(...params);
  }

  /** Joins the shared read transaction, or ends it for a write. Returns the statement to run. */
  #beforeRun(): SqlStatement {
    if (this.#isSelect) this.#database.reads.beforeRead();
    else this.#database.reads.end();
    return this.#inner;
  }
}
