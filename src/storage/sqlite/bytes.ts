import { type Bytes, freeMemory, fromUint8Array, toBuffer } from "../../base/bytes.ts";
import type { SqlValue } from "./types.ts";

/** Longer byte strings are BLOBs. */
export const TEXT_LENGTH_MAX = 1024;
// deno-lint-ignore no-control-regex -- the whole ASCII range without NUL is meant.
const ASCII_WITHOUT_NUL = /^[\x01-\x7f]*$/;

/**
 * The value that SQLite stores for a byte string: TEXT if it is short ASCII without NUL, so that
 * people can read and query it, otherwise a BLOB. It depends only on the bytes, so equal byte
 * strings are equal in SQL, although a TEXT never equals a BLOB.
 */
export function bytesToSql(bytes: Bytes): string | Uint8Array {
  return isText(bytes) ? bytes : toBuffer(bytes);
}

/** Whether SQLite stores a byte string as TEXT. */
export function isText(bytes: Bytes): boolean {
  return bytes.length <= TEXT_LENGTH_MAX && ASCII_WITHOUT_NUL.test(bytes);
}

/** The byte string that `bytesToSql` stored. "" for NULL. */
export function bytesFromSql(value: SqlValue): Bytes {
  if (typeof value === "string") return value;
  return value === null ? "" : fromUint8Array(value as Uint8Array);
}

/** Frees a long blob now, because V8 would let tens of megabytes accumulate before a GC. */
export function freeSql(value: SqlValue): void {
  if (value instanceof Uint8Array) freeMemory(value);
}

/** Like `bytesFromSql`, but frees the value, which must not be used afterwards. */
export function takeFromSql(value: SqlValue): Bytes {
  if (typeof value === "string") return value;
  const bytes = bytesFromSql(value);
  freeSql(value);
  return bytes;
}

/** The length of a TEXT or a BLOB; 0 for any other value. */
export function sqlLength(value: SqlValue | undefined): number {
  return typeof value === "string" || value instanceof Uint8Array ? value.length : 0;
}
