import { type Bytes, toBuffer } from "../../base/bytes.ts";
import type { ScannedKey } from "../redis_operations.ts";
import { bytesFromSql, isText } from "../sqlite/bytes.ts";
import { timeFromSql } from "../sqlite/time.ts";
import type { SqlDatabase, SqlValue } from "../sqlite/types.ts";
import type { KeyType, NameRange } from "../types.ts";
import { SLOT_STRIDE } from "./schema.ts";

/** A row of `keys`: its id in the slot, and its name. */
export interface NamedRow {
  readonly id: number;
  readonly key: Bytes;
}

/**
 * SQLite sorts all texts before all blobs, and which of them a name is depends on the name: see
 * `bytesToSql`. So names have two orders, which callers merge.
 */
export const NAME_KINDS = ["text", "blob"] as const;
export type NameKind = typeof NAME_KINDS[number];

/** The least blob. The empty name is a text. */
const FIRST_BLOB = "\0";

/** Reads the rows of `keys` in the order of their names, by the index `keys_by_name`. */
export class RowsByName {
  /** Each statement twice: for a range with an end, and for one without. */
  readonly #names;
  readonly #matching;

  constructor(sql: SqlDatabase) {
    const both = (columns: string, rest: string) =>
      [" AND key < ?", ""].map((end) =>
        sql.prepare(`SELECT ${columns} FROM keys WHERE slot = ? AND key >= ?${end} ${rest}`)
      );
    this.#names = both("id, key", "ORDER BY key LIMIT +? OFFSET ?");
    const matching = "id, key, type, CAST(expire_at_ms AS REAL) AS expire_at_ms";
    this.#matching = both(matching, "AND instr(key, ?) > 0 ORDER BY key LIMIT +?");
  }

  /** Up to `limit` rows of a range, after the first `skipped` ones. It reads the index only. */
  names(slot: number, kind: NameKind, range: NameRange, limit: number, skipped = 0): NamedRow[] {
    const bounds = boundsOf(kind, range);
    return this.#names[bounds.length === 2 ? 0 : 1].all(slot, ...bounds, limit, skipped)
      .map((row) => ({ id: Number(row.id) - slot * SLOT_STRIDE, key: bytesFromSql(row.key) }));
  }

  /** Up to `limit` rows of a range whose names have this part; "": all. */
  matching(
    slot: number,
    kind: NameKind,
    range: NameRange,
    part: Bytes,
    limit: number,
  ): (ScannedKey & NamedRow)[] {
    if (kind === "text" && !isText(part)) return [];
    const bounds = boundsOf(kind, range);
    // Of two blobs, SQLite compares the bytes. It takes an empty one for NULL.
    const wanted = kind === "text" || part === "" ? part : toBuffer(part);
    return this.#matching[bounds.length === 2 ? 0 : 1].all(slot, ...bounds, wanted, limit)
      .map((row) => ({
        id: Number(row.id) - slot * SLOT_STRIDE,
        key: bytesFromSql(row.key),
        type: row.type as KeyType,
        expireAtMs: timeFromSql(row.expire_at_ms),
      }));
  }
}

function boundsOf(kind: NameKind, { from, to }: NameRange): SqlValue[] {
  if (kind === "text") return [textAt(from), to === undefined ? toBuffer(FIRST_BLOB) : textAt(to)];
  const first = toBuffer(from === "" ? FIRST_BLOB : from);
  return to === undefined ? [first] : [first, toBuffer(to)];
}

/**
 * The text that divides all texts as a name does. Texts are ASCII without NUL: any other character
 * is above them, and the next text after "a" is "a\x01".
 */
function textAt(name: Bytes): string {
  const end = name.indexOf("\0");
  return end < 0 ? name : `${name.slice(0, end)}\x01`;
}
