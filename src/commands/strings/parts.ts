import type { Bytes } from "../../base/bytes.ts";
import { type KeyRecord } from "../../storage/redis_operations.ts";

/** The length of a string's value. */
export function lengthOf(record: KeyRecord): number {
  return record.long === undefined ? record.value.length : record.long.length;
}

/** The bytes [start, end) of a string's value, as far as it has them. */
export function readPart(record: KeyRecord, start: number, end: number): Bytes {
  return record.long === undefined ? record.value.slice(start, end) : record.long.read(start, end);
}
