import { resolve } from "node:path";
import { createPrivate } from "../files.ts";
import { toSqliteError } from "./errors.ts";
import { configure } from "./open.ts";
import type { SqlDatabase, SqliteOpenOptions, SqlRow, SqlStatement, SqlValue } from "./types.ts";

/** The common interface of the SQLite drivers, as far as it is used here. */
export interface NativeDatabase {
  exec(sql: string): unknown;
  prepare(sql: string): NativeStatement;
  close(): void;
}

export interface NativeStatement {
  run(...params: SqlValue[]): { readonly changes: number | bigint };
  get(...params: SqlValue[]): unknown;
  all(...params: SqlValue[]): unknown;
  iterate(...params: SqlValue[]): unknown;
  /** Needed only with `setReturnArrays`. */
  columns?(): readonly { readonly name: string }[];
  /** Only node:sqlite has this, and not in every version of Deno. */
  setReturnArrays?(isOn: boolean): void;
}

/** Opens and configures a database. `create` makes the driver's object. */
export function openNative(
  create: (absolutePath: string, isReadOnly: boolean) => NativeDatabase,
  path: string,
  options: SqliteOpenOptions,
): SqlDatabase {
  let raw: NativeDatabase;
  if (!options.readOnly && !options.memory) createPrivate(path);
  try {
    raw = create(options.memory ? ":memory:" : resolve(path), options.readOnly === true);
  } catch (error) {
    throw toSqliteError(error, path);
  }
  const database = new Database(raw, path);
  try {
    configure(database, options);
  } catch (error) {
    database.close();
    throw error;
  }
  return database;
}

class Database implements SqlDatabase {
  readonly path: string;
  readonly #raw: NativeDatabase;

  constructor(raw: NativeDatabase, path: string) {
    this.#raw = raw;
    this.path = path;
  }

  exec(sql: string): void {
    try {
      this.#raw.exec(sql);
    } catch (error) {
      throw toSqliteError(error, this.path);
    }
  }

  prepare(sql: string): SqlStatement {
    try {
      return new Statement(this.#raw.prepare(sql), this.path);
    } catch (error) {
      throw toSqliteError(error, this.path);
    }
  }

  close(): void {
    try {
      this.#raw.close();
    } catch (error) {
      throw toSqliteError(error, this.path);
    }
  }
}

/**
 * node:sqlite makes a dictionary of each row. It takes half the time to get an array, and to make
 * an object of it here.
 */
class Statement implements SqlStatement {
  readonly #raw: NativeStatement;
  readonly #path: string;
  #columns: readonly string[] = [];

  constructor(raw: NativeStatement, path: string) {
    this.#raw = raw;
    this.#path = path;
    raw.setReturnArrays?.(true);
  }

  #rowOf(values: unknown): SqlRow {
    if (!Array.isArray(values)) return values as SqlRow;
    // `SELECT *` gets more columns when its table does.
    if (this.#columns.length !== values.length) {
      this.#columns = this.#raw.columns!().map(({ name }) => name);
    }
    const row: SqlRow = {};
    for (let at = 0; at < values.length; at++) row[this.#columns[at]] = values[at];
    return row;
  }

  run(...params: SqlValue[]): number {
    try {
      return this.#raw.run(...params).changes as number;
    } catch (error) {
      throw toSqliteError(error, this.#path);
    }
  }

  get(...params: SqlValue[]): SqlRow | undefined {
    try {
      const found = this.#raw.get(...params);
      return found === undefined || found === null ? undefined : this.#rowOf(found);
    } catch (error) {
      throw toSqliteError(error, this.#path);
    }
  }

  all(...params: SqlValue[]): SqlRow[] {
    try {
      return (this.#raw.all(...params) as unknown[]).map((row) => this.#rowOf(row));
    } catch (error) {
      throw toSqliteError(error, this.#path);
    }
  }

  *iterate(...params: SqlValue[]): IterableIterator<SqlRow> {
    try {
      const rows = this.#raw.iterate(...params) as Iterable<unknown>;
      for (const row of rows) yield this.#rowOf(row);
    } catch (error) {
      throw toSqliteError(error, this.#path);
    }
  }
}
