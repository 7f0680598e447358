import type { Bytes } from "../../base/bytes.ts";
import { NO_EXPIRY } from "../redis_operations.ts";
import { timeToSql } from "../sqlite/time.ts";
import type { SqlRow } from "../sqlite/types.ts";

/** The stored data of a key, except the text. */
export interface StoredDetails {
  /** The encoding of a collection, or "raw" for a string that was not made by SET. */
  readonly encoding: Bytes;
  /** The id of a collection or long string in the tables of elements. 0 for other strings. */
  readonly owner: number;
  /** The number of elements, and their earliest expiry. */
  readonly size: number;
  readonly nextExpiryMs: number;
  /** See Collection. */
  readonly turns?: number;
  /** The size of the elements, as maxmemory counts it. Undefined in older files. */
  readonly dataBytes?: number;
}

/** The column `details`, as JSON. The owner has a column of its own. */
export function detailsToSql(details: StoredDetails | undefined): string | null {
  if (details === undefined) return null;
  const { encoding, owner, size, nextExpiryMs, turns, dataBytes } = details;
  // Encodings are plain words. JSON.stringify would take five times as long.
  if (owner === 0) return `{"encoding":"${encoding}"}`;
  const dueMs = timeToSql(nextExpiryMs);
  return `{"encoding":"${encoding}","size":${size}` +
    (dueMs === null ? "" : `,"elements_due_ms":${dueMs}`) +
    (turns ? `,"turns":${turns}` : "") +
    (dataBytes === undefined ? "}" : `,"data_bytes":${dataBytes}}`);
}

/** Reads the columns `details` and `owner`. */
export function detailsFromSql(row: SqlRow): StoredDetails {
  const { encoding, size, elements_due_ms, turns, data_bytes } = JSON.parse(String(row.details));
  return {
    encoding,
    owner: Number(row.owner),
    size: size ?? 0,
    nextExpiryMs: elements_due_ms ?? NO_EXPIRY,
    turns,
    dataBytes: data_bytes,
  };
}
