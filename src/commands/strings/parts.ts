import type { Bytes } from "../../base/bytes.ts";
import { type KeyRecord, NO_EXPIRY } from "../../storage/redis_operations.ts";
import type { DataContext } from "../data_context.ts";

/** The length of a string's value. */
export function lengthOf(record: KeyRecord): number {
  return record.long === undefined ? record.value.length : record.long.length;
}

/** The bytes [start, end) of a string's value, as far as it has them. */
export function readPart(record: KeyRecord, start: number, end: number): Bytes {
  return record.long === undefined ? record.value.slice(start, end) : record.long.read(start, end);
}

/**
 * Writes `patch` into the string at `key`, from byte `offset` on. `record` is that of the key; a
 * missing key is created. A gap is filled with zero bytes. Returns the new length.
 */
export function writePart(
  context: DataContext,
  key: Bytes,
  record: KeyRecord | undefined,
  offset: number,
  patch: Bytes,
): number {
  const { ops, db } = context;
  if (record?.long !== undefined && ops.editString !== undefined) {
    const long = ops.editString(db, key);
    ops.work?.copyBytes(Math.max(0, offset - long.length) + patch.length);
    long.write(offset, patch);
    return long.length;
  }
  ops.work?.memory.need(offset + patch.length);
  const after = overwrite(record?.value ?? "", offset, patch);
  ops.work?.copyBytes(after.length);
  ops.set(db, key, after, record?.expireAtMs ?? NO_EXPIRY, "raw");
  return after.length;
}

/** Returns `text` with `patch` written at `offset`. A gap is filled with zero bytes. */
function overwrite(text: Bytes, offset: number, patch: Bytes): Bytes {
  if (offset > text.length) return text + "\0".repeat(offset - text.length) + patch;
  return text.slice(0, offset) + patch + text.slice(offset + patch.length);
}
