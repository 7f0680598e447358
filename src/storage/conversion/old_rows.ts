import type { Bytes } from "../../base/bytes.ts";
import { GAP } from "../collections/list.ts";
import { assertStored } from "../errors.ts";
import { firstGroup } from "../groups.ts";
import { bytesFromSql } from "../sqlite/bytes.ts";
import type { SqlDatabase, SqlRow, SqlStatement, SqlValue } from "../sqlite/types.ts";
import type { KeyType } from "../types.ts";

/**
 * The tables of elements in formats 2 to 5: the type that they belong to, the primary key after the
 * owner, and the columns that may be long. A stream's rows are read in this order, because pending
 * entries refer to consumers, and consumers to groups.
 */
export const OLD_TABLES = {
  hash: ["hash", "field", "field, value"],
  set: ["set", "member", "member"],
  zset: ["zset", "member", "member"],
  list: ["list", "position", "value"],
  list_block: ["list", "last_position", "ends, data"],
  string_part: ["string", "n", "data"],
  json: ["ReJSON-RL", "n", "data"],
  stream: ["stream", "owner", "added"],
  stream_entry: ["stream", "ms, seq", "fields"],
  stream_block: ["stream", "last_ms, last_seq", "ends, data"],
  stream_node: ["stream", "ms, seq", "fields"],
  stream_pending: ["stream", "group_name, ms, seq", "group_name, consumer"],
  stream_consumer: ["stream", "group_name, name", "group_name, name"],
  stream_group: ["stream", "name", "name"],
  stream_producer: ["stream", "producer, iid", "producer, iid"],
} as const satisfies Record<string, readonly [KeyType, string, string]>;

export type OldTable = keyof typeof OLD_TABLES;

/** The maximum number of rows in one read. */
const BATCH_ROWS = 256;
/** A read ends with the row at which it reaches this size. */
const BATCH_BYTES = 64 * 1024;

/** Reads and deletes the rows of the old tables. It opens no transaction. */
export class OldRows {
  readonly #sql: SqlDatabase;
  readonly #statements = new Map<string, SqlStatement>();
  /** The old tables that the file has. The first release did not have all of them. */
  readonly #present: readonly OldTable[];

  constructor(sql: SqlDatabase) {
    this.#sql = sql;
    const names = sql.prepare("SELECT name FROM sqlite_schema").all().map(({ name }) => name);
    this.#present = (Object.keys(OLD_TABLES) as OldTable[]).filter((name) => names.includes(name));
  }

  /** A statement, which is prepared once. */
  query(text: string): SqlStatement {
    if (!this.#statements.has(text)) this.#statements.set(text, this.#sql.prepare(text));
    return this.#statements.get(text) as SqlStatement;
  }

  /**
   * Passes the rows of an owner to `use` and deletes them, in batches, until `isEnough`. Returns
   * whether none is left.
   */
  consumeRows(
    { type, owner }: { readonly type: KeyType; readonly owner: number },
    use: (table: OldTable, row: SqlRow, bytes: number) => void,
    isEnough: () => boolean,
  ): boolean {
    for (const table of this.#present) {
      const [tableType, key, longColumns] = OLD_TABLES[table];
      if (tableType !== type) continue;
      const fromOwner = `FROM "${table}" WHERE owner = ?`;
      const firstRows = `${fromOwner} ORDER BY ${key} LIMIT +?`;
      const size = longColumns.split(", ").map((name) => `ifnull(length(${name}), 0)`).join(" + ");
      for (;;) {
        const sizes = this.query(`SELECT ${size} AS bytes ${firstRows}`).all(owner, BATCH_ROWS);
        if (sizes.length === 0) break;
        if (isEnough()) return false;
        const count = firstGroup(sizes, ({ bytes }) => Number(bytes), BATCH_BYTES).length;
        const rows = this.query(`SELECT * ${firstRows}`).all(owner, count);
        rows.forEach((row, at) => use(table, row, Number(sizes[at].bytes)));
        const last = key.split(", ").map((column) => rows[rows.length - 1][column]);
        const deletion = `DELETE ${fromOwner} AND (${key}) <= (${last.map(() => "?")})`;
        this.query(deletion).run(owner, ...last);
      }
    }
    return true;
  }
}

/** Splits a text into strings at the given end offsets. */
function splitAtEnds(text: Bytes, ends: readonly number[]): Bytes[] {
  assertStored(ends[ends.length - 1] === text.length, "a row has all bytes of its elements");
  return ends.map((end, at) => text.slice(at === 0 ? 0 : ends[at - 1], end));
}

/**
 * Unpacks the elements in the row of a small hash, set, sorted set or list, as rows of its table. A
 * hash with `name` = Ada and `born` = 1815 is `[4,7,11,15,1]nameAdaborn1815`. The array has the end
 * offsets of the strings, and then all insertion numbers or positions (only the first if they are
 * evenly spaced). The strings follow the array.
 */
export function packedRows(type: KeyType, size: number, packed: Bytes): SqlRow[] {
  const stringsPerElement = type === "hash" || type === "zset" ? 2 : 1;
  const start = packed.indexOf("]") + 1;
  const numbers = packed.slice(1, start - 1).split(",").map(Number);
  const strings = splitAtEnds(packed.slice(start), numbers.slice(0, stringsPerElement * size));
  const positions = numbers.slice(stringsPerElement * size);
  assertStored(positions.length === 1 || positions.length === size, "all elements are packed");
  return Array.from({ length: size }, (_, at): SqlRow => {
    const n = positions[at] ?? positions[0] + at * (type === "list" ? GAP : 1);
    const name = strings[stringsPerElement * at];
    const value = strings[stringsPerElement * at + 1];
    if (type === "list") return { position: n, value: name };
    if (type === "hash") return { field: name, n, value, expire_at_ms: null };
    return type === "set" ? { member: name, n } : { member: name, n, score: value };
  });
}

/**
 * Unpacks the elements of a block, as rows with the columns `key` and `value`. The block's column
 * `keys` has each key relative to the first key, except for text keys. It is NULL for evenly spaced
 * positions.
 */
export function blockRows(block: SqlRow, key: readonly string[], value: string): SqlRow[] {
  const distances: SqlValue[] | null = JSON.parse(String(block.keys));
  return splitAtEnds(bytesFromSql(block.data), JSON.parse(String(block.ends))).map((text, at) => {
    const row: SqlRow = { [value]: text };
    key.forEach((name, column) => {
      const first = block[`first_${name}`];
      const distance = distances === null ? at * GAP : distances[at * key.length + column];
      const isRelative = typeof distance === "number" && typeof first === "number";
      row[name] = isRelative ? first + distance : distance;
    });
    return row;
  });
}
