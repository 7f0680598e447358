import { type Bytes, toBuffer } from "../../base/bytes.ts";
import type { CheckedTable } from "../checksums/checked_table.ts";
import type { ScannedKey } from "../redis_operations.ts";
import { isText, takeFromSql } from "../sqlite/bytes.ts";
import { timeFromSql } from "../sqlite/time.ts";
import type { SqlValue } from "../sqlite/types.ts";
import type { KeyType, NameRange } from "../types.ts";
import { KeyQuery, type KeySource } from "./key_query.ts";

/** A row of `keys`: its id within its database's storage slot, and its name. */
export interface NamedRow {
  readonly id: number;
  readonly key: Bytes;
}

/**
 * A name is stored as TEXT or as a BLOB, depending on its bytes (see `bytesToSql`), and SQLite
 * sorts all texts before all blobs. Names therefore form two sorted sequences, which callers merge.
 */
export const NAME_KINDS = ["text", "blob"] as const;
export type NameKind = typeof NAME_KINDS[number];

/** The smallest name that is stored as a blob. The empty name is stored as text. */
const FIRST_BLOB = "\0";

/**
 * Reads batches of rows of `keys` in the order of their names, by the index `keys_by_name`. `slot`
 * is always the storage slot of a database (../row_ids.ts), not a hash slot of Redis Cluster.
 */
export class RowsByName {
  /** Two variants of each query: for a range with an upper bound, and for a range without. */
  readonly #names;
  readonly #matching;
  readonly #keys: CheckedTable;

  constructor(source: KeySource, keys: CheckedTable) {
    this.#keys = keys;
    const prepareVariants = (rest: string) =>
      [" AND key < ?", ""].map((end) =>
        new KeyQuery(source, `WHERE slot = ? AND key >= ?${end} ${rest}`)
      );
    this.#names = prepareVariants("ORDER BY keys.key LIMIT +? OFFSET ?");
    this.#matching = prepareVariants("AND instr(key, ?) > 0 ORDER BY keys.key LIMIT +?");
  }

  /** Up to `limit` rows of a range, after the first `skipped` ones. */
  names(slot: number, kind: NameKind, range: NameRange, limit: number, skipped = 0): NamedRow[] {
    const bounds = boundsOf(kind, range);
    return this.#names[bounds.length === 2 ? 0 : 1].group(slot, ...bounds, limit, skipped)
      .map((row) => this.#keys.verifyHead(row))
      .map((row) => ({ id: Number(row.id), key: takeFromSql(row.key) }));
  }

  /** Up to `limit` rows of a range whose names contain `part`. An empty `part` matches all. */
  matching(
    slot: number,
    kind: NameKind,
    range: NameRange,
    part: Bytes,
    limit: number,
  ): (ScannedKey & NamedRow)[] {
    if (kind === "text" && !isText(part)) return [];
    const bounds = boundsOf(kind, range);
    // instr() compares bytes if both arguments are blobs, but treats an empty blob as NULL.
    const needle = kind === "text" || part === "" ? part : toBuffer(part);
    return this.#matching[bounds.length === 2 ? 0 : 1].group(slot, ...bounds, needle, limit)
      .map((row) => this.#keys.verifyHead(row))
      .map((row) => ({
        id: Number(row.id),
        key: takeFromSql(row.key),
        type: row.type as KeyType,
        expireAtMs: timeFromSql(row.expire_at_ms),
      }));
  }
}

function boundsOf(kind: NameKind, { from, to }: NameRange): SqlValue[] {
  if (kind === "text") return [asText(from), to === undefined ? toBuffer(FIRST_BLOB) : asText(to)];
  const first = toBuffer(from === "" ? FIRST_BLOB : from);
  return to === undefined ? [first] : [first, toBuffer(to)];
}

/**
 * Converts any name to a TEXT bound that splits the stored TEXT names at the same point. Those
 * names are ASCII without NUL, so non-ASCII characters need no conversion. A name with a NUL is cut
 * there: "a\0b" becomes "a\x01", the first possible TEXT name after "a".
 */
function asText(name: Bytes): string {
  const end = name.indexOf("\0");
  return end < 0 ? name : `${name.slice(0, end)}\x01`;
}
