import { bytesFor, isRecording } from "../flush/recorded_database.ts";
import { prepareWrite, upsertOf, type Write } from "../flush/element_writes.ts";
import { GroupedWrites } from "../flush/grouped_writes.ts";
import type { Bytes } from "../../base/bytes.ts";
import { declareBlocks, type SequenceTableName } from "../blocks/block_table.ts";
import { SequenceRows } from "../blocks/sequence_rows.ts";
import { ListRows } from "../lists/list_rows.ts";
import { createScoreIndex, ScoreRows } from "../sorted_sets/score_rows.ts";
import { bytesFromSql, bytesToSql } from "../sqlite/bytes.ts";
import { cutParts, type LongValue } from "../strings/long_value.ts";
import type { SqlDatabase, SqlRow, SqlStatement, SqlValue } from "../sqlite/types.ts";

/** A table of elements. Each row belongs to the collection with the id `owner`. */
export interface ElementTable {
  /** The columns that identify an element, together with the owner. */
  readonly key: readonly string[];
  /** The other columns, as declared in SQL. */
  readonly columns: readonly string[];
  /** For long rows: without rowids, SQLite reads a dozen others whole to find one. */
  readonly hasRowid?: boolean;
}

/** The tables of elements, by name. Their strings are byte strings; see `bytesToSql`. */
export const ELEMENT_TABLES = {
  hash: { key: ["field"], columns: ["n INTEGER NOT NULL", "value", "expire_at_ms INTEGER"] },
  set: { key: ["member"], columns: ["n INTEGER NOT NULL"] },
  list: { key: ["position INTEGER"], columns: ["value"] },
  zset: { key: ["member"], columns: ["n INTEGER NOT NULL", "score"] },
  stream: {
    key: [],
    columns: [
      "last_ms INTEGER",
      "last_seq INTEGER",
      "deleted_ms INTEGER",
      "deleted_seq INTEGER",
      "added INTEGER",
    ],
  },
  stream_entry: { key: ["ms INTEGER", "seq INTEGER"], columns: ["fields"] },
  stream_node: {
    key: ["ms INTEGER", "seq INTEGER"],
    columns: [
      "live INTEGER",
      "deleted INTEGER",
      "bytes INTEGER",
      "last_ms INTEGER",
      "last_seq INTEGER",
      "fields",
    ],
  },
  stream_group: {
    key: ["name"],
    columns: ["last_ms INTEGER", "last_seq INTEGER", "read INTEGER"],
  },
  stream_consumer: {
    key: ["group_name", "name"],
    columns: ["seen_at_ms INTEGER", "active_at_ms INTEGER"],
  },
  stream_pending: {
    key: ["group_name", "ms INTEGER", "seq INTEGER"],
    columns: ["consumer", "delivered_at_ms INTEGER", "deliveries INTEGER"],
  },
  stream_producer: {
    key: ["producer", "iid"],
    columns: ["ms INTEGER", "seq INTEGER", "place INTEGER"],
  },
  json: { key: ["n INTEGER"], columns: ["is_change INTEGER", "data"] },
  string_part: { key: ["n INTEGER"], columns: ["data"] },
  list_block: declareBlocks("list"),
  stream_block: declareBlocks("stream_entry"),
} as const satisfies Record<string, ElementTable>;

export type ElementTableName = keyof typeof ELEMENT_TABLES;

/** The size of the parts of a long string, but the last. */
export const PART_BYTES = 64 * 1024;

/** Cuts the last parameter into as many parts as the first one says. */
const INSERT_PARTS = "WITH RECURSIVE part(n) AS (VALUES (0) UNION ALL SELECT n + 1 FROM part " +
  "WHERE n + 1 < ?) INSERT OR REPLACE INTO string_part " +
  `SELECT ?, n, substr(?, n * ${PART_BYTES} + 1, ${PART_BYTES}) FROM part`;

/** Tables whose elements have a place `n`, with an index on it. */
const PLACED_TABLES = ["hash", "set", "zset"] as const;
export type PlacedTableName = typeof PLACED_TABLES[number];

/** Tables whose keys have an order of their own and contain no byte strings. */
type OrderedTableName = SequenceTableName | "string_part";

/** An element's columns after the owner, key first. A row with only the key deletes the element. */
export type ElementRow = readonly SqlValue[];

/** The row that deletes the elements of a list from one position to another, inclusive. */
export function rangeRow(from: number, to: number): ElementRow {
  return [from, to, null];
}

export function isRangeRow(table: ElementTableName, row: ElementRow): boolean {
  return table === "list" && row.length === 3;
}

/** The statements that create missing indexes by place and by score. */
export function createElementIndexes(): string {
  return PLACED_TABLES.map((name) =>
    `CREATE INDEX IF NOT EXISTS "${name}_by_place" ON "${name}"(owner, n);\n`
  ).join("") + createScoreIndex();
}

/** The statements that create missing tables. */
export function createElementTables(): string {
  return Object.entries<ElementTable>(ELEMENT_TABLES).map(([name, table]) => {
    const { key, columns, hasRowid } = table;
    const declared = ["owner INTEGER NOT NULL", ...key, ...columns].join(", ");
    const primary = ["owner", ...namesOf(key)].join(", ");
    return `CREATE TABLE IF NOT EXISTS "${name}"(${declared}, PRIMARY KEY (${primary}))` +
      (hasRowid ? ";\n" : " WITHOUT ROWID;\n");
  }).join("");
}

interface Statements {
  readonly keyLength: number;
  readonly put: Write;
  readonly putText: string;
  readonly removeText: string;
  readonly remove: SqlStatement;
  readonly read: SqlStatement;
  readonly purge: SqlStatement;
  readonly trim: SqlStatement;
}

type PlacedStatements = Readonly<
  Record<
    "one" | "named" | "page" | "lastPage" | "placed" | "count",
    SqlStatement
  >
>;

type OrderedStatements = Readonly<Record<"up" | "down" | "any" | "remove", SqlStatement>>;

/** Selects some of the elements in a range of keys. */
export interface RowSlice {
  readonly skip: number;
  readonly limit: number;
  readonly reverse?: boolean;
  /** Whether more may come: the rest of a block, which the next slice would read again. */
  readonly roundsUp?: boolean;
}

/** The SQL statements for the tables of elements. It opens no transaction. */
export class ElementTables {
  readonly #statements = new Map<ElementTableName, Statements>();
  readonly #placedStatements = new Map<PlacedTableName, PlacedStatements>();
  readonly #orderedStatements = new Map<OrderedTableName, OrderedStatements>();
  #parts: Readonly<Record<"insert" | "remove", SqlStatement>> | undefined;
  readonly #sequences = new Map<SequenceTableName, SequenceRows>();
  #lists: ListRows | undefined;
  #scores: ScoreRows | undefined;
  #committed: SqlStatement | undefined;
  readonly #sql: SqlDatabase;

  /** The tables must exist. */
  constructor(sql: SqlDatabase) {
    this.#sql = sql;
  }

  /** The members of sorted sets, by score. */
  get scores(): ScoreRows {
    return this.#scores ??= new ScoreRows(this.#sql);
  }

  /** Ranges of the rows of lists. */
  get lists(): ListRows {
    return this.#lists ??= new ListRows(this.#sql, this.sequence("list"));
  }

  /** The elements of lists or streams, whether they have rows or are in blocks. */
  sequence(table: SequenceTableName): SequenceRows {
    let rows = this.#sequences.get(table);
    if (rows === undefined) {
      rows = new SequenceRows(this.#sql, this, table);
      this.#sequences.set(table, rows);
    }
    return rows;
  }

  /** Writes or deletes one element, or deletes those of a `rangeRow`. */
  write(table: ElementTableName, owner: number, row: ElementRow): void {
    if (isRangeRow(table, row)) return this.removeRange("list", owner, [row[0]], [row[1]]);
    const { keyLength, put, putText, remove, removeText } = this.#of(table);
    const isRemoved = row.length === keyLength;
    if (isRecording(this.#sql)) {
      return this.#sql.recordRow(isRemoved ? removeText : putText, owner, row);
    }
    (isRemoved ? remove : put).run(...this.#params(owner, row));
  }

  /** Writes or deletes elements, several with one statement. The connection must not record. */
  writeAll(table: ElementTableName, owner: number, rows: readonly ElementRow[]): void {
    const { keyLength, put, remove } = this.#of(table);
    const groups = new GroupedWrites();
    for (const row of rows) {
      groups.add(row.length === keyLength ? remove : put, this.#params(owner, row));
    }
    groups.run();
  }

  /** Deletes the elements from one key to another, inclusive. */
  removeRange(table: OrderedTableName, owner: number, from: ElementRow, to: ElementRow): void {
    this.#ordered(table).remove.run(owner, ...from, ...to);
  }

  /** Whether a collection has a row in this table. */
  has(table: OrderedTableName, owner: number): boolean {
    return this.#ordered(table).any.get(owner) !== undefined;
  }

  /**
   * Replaces all rows of a long string, in steps. SQL cuts one that is whole, so that only one
   * value goes to the thread that writes.
   */
  *writeParts(owner: number, { whole, parts }: LongValue): Generator<void> {
    this.#parts ??= {
      insert: this.#sql.prepare(INSERT_PARTS),
      remove: this.#sql.prepare("DELETE FROM string_part WHERE owner = ? AND n >= ?"),
    };
    const count = Math.ceil(whole.length / PART_BYTES);
    this.#parts.remove.run(owner, count);
    if (parts === undefined) {
      this.#parts.insert.run(count, owner, this.#param(whole));
      return yield;
    }
    let n = 0;
    for (const part of cutParts(parts, PART_BYTES)) {
      this.write("string_part", owner, [n++, part]);
      yield;
    }
  }

  /**
   * Runs several reads on the same committed state, and passes them its applied index. If another
   * thread commits a flush meanwhile, they run again.
   */
  together<T>(read: (index: number) => T): T {
    for (;;) {
      const index = this.#committedIndex();
      const found = read(index);
      if (this.#committedIndex() === index) return found;
    }
  }

  #committedIndex(): number {
    this.#committed ??= this.#sql.prepare("SELECT log_index FROM applied");
    return Number(this.#committed.get()?.log_index);
  }

  /** All elements of a collection, ordered by key. Read the columns with `bytesOf` and the like. */
  read(table: ElementTableName, owner: number): SqlRow[] {
    return this.#of(table).read.all(owner);
  }

  /** Like `read`, but reads row by row. Read one collection of a type at a time. */
  each(table: ElementTableName, owner: number): IterableIterator<SqlRow> {
    return this.#of(table).read.iterate(owner);
  }

  /** Like `read`, but returns rows of byte strings and numbers. */
  rows(table: ElementTableName, owner: number): ElementRow[] {
    return this.read(table, owner).map(rowOf);
  }

  /** The element with this name. */
  one(table: PlacedTableName, owner: number, name: Bytes): ElementRow | undefined {
    const row = this.#placed(table).one.get(owner, bytesToSql(name));
    return row === undefined ? undefined : rowOf(row);
  }

  /**
   * Up to `limit` elements with a name after `after`, or the first ones, sorted by name. Rows are
   * stored in this order, so this is three times as fast as reading by place.
   */
  named(
    table: PlacedTableName,
    owner: number,
    after: Bytes | undefined,
    limit: number,
  ): ElementRow[] {
    const bound = after === undefined ? undefined : bytesToSql(after);
    return this.namedAfter(table, owner, bound, limit).map(rowOf);
  }

  /** Like `named`, but takes and returns values as they are in SQL. */
  namedAfter(
    table: PlacedTableName,
    owner: number,
    after: SqlValue | undefined,
    limit: number,
  ): SqlRow[] {
    // SQLite sorts any number before all names.
    return this.#placed(table).named.all(owner, after ?? 0, limit);
  }

  /** Up to `limit` elements with a place above `after`, in ascending order. */
  page(table: PlacedTableName, owner: number, after: number, limit: number): ElementRow[] {
    return this.#placed(table).page.all(owner, after, limit).map(rowOf);
  }

  /** The elements with these places, in ascending order. */
  placed(table: PlacedTableName, owner: number, places: readonly number[]): ElementRow[] {
    return this.#placed(table).placed.all(owner, `[${places.join()}]`).map(rowOf);
  }

  /** Up to `limit` elements with a place below `before`, in descending order. */
  lastPage(table: PlacedTableName, owner: number, before: number, limit: number): ElementRow[] {
    const bound = Math.min(before, Number.MAX_SAFE_INTEGER);
    return this.#placed(table).lastPage.all(owner, bound, limit).map(rowOf);
  }

  /** The number of elements in each block of 2^bits places, from `first` on. */
  countPlaces(
    table: PlacedTableName,
    owner: number,
    first: number,
    bits: number,
  ): { block: number; count: number }[] {
    const rows = this.#placed(table).count.all(first, 2 ** bits, owner);
    return rows.map(({ block, count }) => ({ block: Number(block), count: Number(count) }));
  }

  /**
   * Up to `limit` elements with keys between `from` and `to`, inclusive, after the first
   * (`reverse`: before the last) `skip` of them. The columns are those of `read`.
   */
  slice(
    table: OrderedTableName,
    owner: number,
    from: ElementRow,
    to: ElementRow,
    { skip, limit, reverse = false }: RowSlice,
  ): SqlRow[] {
    const { up, down } = this.#ordered(table);
    return (reverse ? down : up).all(owner, ...from, ...to, limit, skip);
  }

  /**
   * Deletes up to `limit` rows of a collection, from the first to the one with this key. Returns
   * whether there were some.
   */
  trim(table: ElementTableName, owner: number, upTo: ElementRow, limit: number): boolean {
    return this.#of(table).trim.run(owner, ...this.#params(owner, upTo), limit) > 0;
  }

  /** Deletes up to `limit` elements of a collection. Returns true when none is left. */
  purge(table: ElementTableName, owner: number, limit: number): boolean {
    return this.#of(table).purge.run(owner, owner, limit) < limit;
  }

  #params(owner: number, row: ElementRow): SqlValue[] {
    const params: SqlValue[] = [owner];
    for (const value of row) params.push(this.#param(value));
    return params;
  }

  #param(value: SqlValue): SqlValue {
    return typeof value === "string" ? bytesFor(this.#sql, value) : value;
  }

  #placed(table: PlacedTableName): PlacedStatements {
    const known = this.#placedStatements.get(table);
    if (known !== undefined) return known;
    const { key, columns }: ElementTable = ELEMENT_TABLES[table];
    const select = `SELECT ${[...namesOf(key), ...namesOf(columns)].join(", ")} FROM "${table}" ` +
      "WHERE owner = ? AND ";
    const made = {
      one: this.#sql.prepare(`${select} ${key[0]} = ?`),
      named: this.#sql.prepare(`${select} ${key[0]} > ? ORDER BY ${key[0]} LIMIT +?`),
      page: this.#sql.prepare(`${select} n > ? ORDER BY n LIMIT +?`),
      lastPage: this.#sql.prepare(`${select} n < ? ORDER BY n DESC LIMIT +?`),
      placed: this.#sql.prepare(
        select.replace(" WHERE", ` INDEXED BY "${table}_by_place" WHERE`) +
          "n IN (SELECT value FROM json_each(?)) ORDER BY n",
      ),
      count: this.#sql.prepare(
        "SELECT (n - CAST(? AS INTEGER)) / CAST(? AS INTEGER) AS block, COUNT(*) AS count " +
          `FROM "${table}" INDEXED BY "${table}_by_place" WHERE owner = ? GROUP BY block`,
      ),
    };
    this.#placedStatements.set(table, made);
    return made;
  }

  #ordered(table: OrderedTableName): OrderedStatements {
    const known = this.#orderedStatements.get(table);
    if (known !== undefined) return known;
    const { key, columns }: ElementTable = ELEMENT_TABLES[table];
    const names = namesOf(key);
    const range = `FROM "${table}" WHERE owner = ? AND ${isFrom(names)} AND ${isUpTo(names)}`;
    const select = `SELECT ${[...names, ...namesOf(columns)].join(", ")} ${range} ORDER BY `;
    const made = {
      any: this.#sql.prepare(`SELECT 1 FROM "${table}" WHERE owner = ? LIMIT 1`),
      remove: this.#sql.prepare(`DELETE ${range}`),
      up: this.#sql.prepare(`${select} ${names.join(", ")} LIMIT +? OFFSET ?`),
      down: this.#sql.prepare(`${select} ${names.join(" DESC, ")} DESC LIMIT +? OFFSET ?`),
    };
    this.#orderedStatements.set(table, made);
    return made;
  }

  #of(table: ElementTableName): Statements {
    const known = this.#statements.get(table);
    if (known !== undefined) return known;
    const { key, columns }: ElementTable = ELEMENT_TABLES[table];
    const names = ["owner", ...namesOf(key)];
    const all = [...names, ...namesOf(columns)];
    const where = names.map((name) => `${name} = ?`).join(" AND ");
    const putText = upsertOf(table, all, namesOf(columns));
    const removeText = `DELETE FROM "${table}" WHERE ${where}`;
    const made = {
      keyLength: key.length,
      putText,
      removeText,
      put: prepareWrite(this.#sql, putText),
      remove: this.#sql.prepare(removeText),
      read: this.#sql.prepare(`SELECT ${all.slice(1).join(", ")} FROM "${table}" WHERE owner = ?`),
      purge: this.#sql.prepare(deleteFirst(table, namesOf(key), "TRUE")),
      trim: this.#sql.prepare(deleteFirst(table, namesOf(key), isUpTo(namesOf(key)))),
    };
    this.#statements.set(table, made);
    return made;
  }
}

/**
 * Deletes the first rows of an owner that fulfil a condition: a range of keys takes half the time
 * of a list of them. The parameters are the owner twice, those of the condition, and the limit.
 */
export function deleteFirst(table: string, key: readonly string[], condition: string): string {
  const names = key.length === 0 ? ["owner"] : key;
  const list = names.join(", ");
  const first = `SELECT ${list} FROM "${table}" WHERE owner = ? AND ${condition} ` +
    `ORDER BY ${list} LIMIT +?`;
  // Without "+", SQLite would search the index by the first column alone.
  const last = `SELECT +${names.join(", +")} FROM (${first}) ` +
    `ORDER BY ${names.join(" DESC, ")} DESC LIMIT 1`;
  return `DELETE FROM "${table}" WHERE owner = ? AND (${list}) <= (${last})`;
}

/** Reads a column that contains a byte string. */
export function bytesOf(value: SqlValue): string {
  return bytesFromSql(value);
}

/** A row as `write` takes it: byte strings and numbers, in the order of the columns. */
function rowOf(row: SqlRow): ElementRow {
  const values: SqlValue[] = [];
  for (const name in row) {
    const value = row[name];
    if (value instanceof Uint8Array) values.push(bytesFromSql(value));
    else values.push(typeof value === "bigint" ? Number(value) : value);
  }
  return values;
}

/** The SQL condition that a row's key is at or after the given key. */
function isFrom(names: readonly string[]): string {
  return `(${names.join(", ")}) >= (${names.map(() => "?").join(", ")})`;
}

/** The SQL condition that a row's key is at or before the given key. */
function isUpTo(names: readonly string[]): string {
  if (names.length === 0) return "TRUE";
  return `(${names.join(", ")}) <= (${names.map(() => "?").join(", ")})`;
}

/** The names of declared columns. */
export function namesOf(columns: readonly string[]): string[] {
  return columns.map((column) => column.split(" ")[0]);
}
