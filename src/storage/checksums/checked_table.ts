import { DamagedStateError } from "../errors.ts";
import { ID_IN_SLOT, ROW_ID } from "../row_ids.ts";
import type { SqlDatabase, SqlRow, SqlStatement, SqlValue } from "../sqlite/types.ts";
import { TABLE_NAMES, type TableName, TABLES } from "../table_catalog.ts";
import { hasHead, keyChecksum, keyHead, mix } from "./checksum.ts";

/** The columns that `verifyHead` needs. */
export const HEAD_COLUMNS: string = selectList("keys", "id slot key type expire_at_ms due_at_ms");

export function hasTenantColumn(name: TableName): boolean {
  return TABLES[name].columns.endsWith(" tenant");
}

/** The tables that a state.db has. Those of the metadata are created when a node first opens it. */
export function tablesIn(sql: SqlDatabase): TableName[] {
  const present = sql.prepare("SELECT name FROM sqlite_schema").all().map(({ name }) => name);
  return TABLE_NAMES.filter((name) => present.includes(name));
}

/** Writes the rows of a table of state.db with a checksum, and verifies it when they are read. */
export class CheckedTable {
  readonly name: TableName;
  /** What a SELECT lists to read whole rows. */
  readonly columns: string;
  readonly #sql: SqlDatabase;
  readonly #columnNames: readonly string[];
  readonly #seed: number;
  readonly #selects = new Map<string, SqlStatement>();
  #putStatement: SqlStatement | undefined;
  /** Whether rows of an earlier release may still have no checksum. Read at the first such row. */
  #isUpgrading: boolean | undefined;

  constructor(sql: SqlDatabase, name: TableName) {
    this.name = name;
    this.#sql = sql;
    this.#columnNames = TABLES[name].columns.split(" ");
    this.#seed = mix(0, name);
    this.columns = selectList(name, TABLES[name].columns);
  }

  /** Inserts or replaces a row. */
  put(...values: SqlValue[]): void {
    const isKey = this.name === "keys";
    this.#putStatement ??= this.#sql.prepare(
      `INSERT OR REPLACE INTO ${this.name} ` +
        `VALUES (${isKey ? ROW_ID : "?"}${", ?".repeat(this.#columnNames.length)})`,
    );
    // ROW_ID takes the slot before the id.
    this.#putStatement.run(...(isKey ? [values[1]] : []), ...values, this.checksumOf(values));
  }

  /** The rows that `clauses` select, such as "WHERE id > ?". Throws DamagedStateError. */
  select(clauses = "", ...params: SqlValue[]): SqlRow[] {
    const rows = this.#selectStatement(clauses).all(...params);
    for (const row of rows) this.verify(row);
    return rows;
  }

  /** Like `select`, one row at a time. Do not write during the iteration. */
  *iterate(clauses: string, ...params: SqlValue[]): Generator<SqlRow> {
    for (const row of this.#selectStatement(clauses).iterate(...params)) {
      this.verify(row);
      yield row;
    }
  }

  #selectStatement(clauses: string): SqlStatement {
    const prepare = () => this.#sql.prepare(`SELECT ${this.columns} FROM ${this.name} ${clauses}`);
    return this.#selects.getOrInsertComputed(clauses, prepare);
  }

  /** The values of a whole row in the order of the columns, without its checksum. */
  valuesOf(row: SqlRow): SqlValue[] {
    return this.#columnNames.map((name) => row[name]);
  }

  checksumOf(values: readonly SqlValue[]): number {
    if (this.name !== "keys") return values.reduce(mix, this.#seed);
    const [id, slot, key, type, version, expireAtMs, value, dueAtMs, owner, details] = values;
    const head = keyHead(slot, id, key, type, expireAtMs, dueAtMs);
    return keyChecksum(head, version, value, owner, details);
  }

  /** Throws DamagedStateError unless a row has the `expected` checksum. */
  verify(row: SqlRow, expected: number = this.checksumOf(this.valuesOf(row))): void {
    if (row.checksum !== expected) this.#onMismatch(row);
  }

  /**
   * Verifies the _head_ of a row of `keys`, and returns the row. The head is the HEAD_COLUMNS,
   * which scans read without the value.
   */
  verifyHead(row: SqlRow): SqlRow {
    const head = keyHead(row.slot, row.id, row.key, row.type, row.expire_at_ms, row.due_at_ms);
    if (!hasHead(row.checksum, head)) this.#onMismatch(row);
    return row;
  }

  #onMismatch(row: SqlRow): void {
    if (row.checksum === null) {
      this.#isUpgrading ??=
        this.#sql.prepare("SELECT 1 FROM backfill WHERE name = ?").get(this.name) !== undefined;
      if (this.#isUpgrading) return;
    }
    const id = row[this.#columnNames[0]];
    throw new DamagedStateError(
      this.#sql.path,
      `${typeof id === "number" ? `row ${id}` : "a row"} of "${this.name}" has a wrong checksum`,
    );
  }
}

/**
 * Reads times as REAL, because they may exceed the integers that node:sqlite can read. The `id` of
 * a key is read as its number in its slot.
 */
function selectList(table: TableName, names: string): string {
  const expressionOf = (name: string) => {
    if (table === "keys" && name === "id") return `${ID_IN_SLOT} AS id`;
    return name.endsWith("_ms") ? `CAST(${name} AS REAL) AS ${name}` : name;
  };
  return `${names.split(" ").map(expressionOf).join(", ")}, checksum`;
}
