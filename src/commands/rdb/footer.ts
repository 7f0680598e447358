import type { Bytes } from "../../base/bytes.ts";
import { littleEndian } from "../../base/fixed_integers.ts";
import type { WorkMeter } from "../../storage/meters/work_meter.ts";
import type { DataContext } from "../data_context.ts";
import { crc64 } from "./crc64.ts";

/** The RDB version of Redis 7.0, which is written unless a value needs a later one. */
export const VERSION = 10;
/** The version of Redis 7.4, for hashes whose fields expire. */
export const VERSION_EXPIRIES = 12;
/** The version of Redis 8.6, for streams with idempotent ids. */
export const VERSION_PRODUCERS = 13;
/** The version of Redis 8.8, for streams with entries that XNACK has released. */
export const VERSION_RELEASED = 14;
/** The newest version of Redis. Valkey 9 and later use separate numbers. */
export const VERSION_MAX = 15;
export const VALKEY_VERSION_MIN = 80;
export const VALKEY_VERSION_MAX = 82;
/** The size of the version and the checksum, which follow the value. */
export const FOOTER_BYTES = 10;

/** Whether all types of this version are known. */
export function isKnownVersion(version: number): boolean {
  return version <= VERSION_MAX ||
    (version >= VALKEY_VERSION_MIN && version <= VALKEY_VERSION_MAX);
}

/** Whether a payload's version may be that of a later release of Redis or Valkey. */
export function isLaterVersion(version: number): boolean {
  return !isKnownVersion(version) && version < 100;
}

/** Adds the version and the checksum that RESTORE expects to a content, or to its parts. */
export function withFooter(
  content: Bytes | readonly Bytes[],
  version = VERSION,
  work?: WorkMeter,
): Bytes {
  const parts = [content, littleEndian(version, 2)].flat();
  // The checksum makes each part a flat string, and the result is another copy.
  const bytes = parts.reduce((sum, { length }) => sum + length, 0);
  work?.pressure.reportCopy(bytes);
  const checksum = crc64(parts, work);
  work?.pressure.reportCopy(bytes);
  return [...parts, checksum].join("");
}

/** The version that a payload names. */
export function dumpVersionOf(payload: Bytes): number {
  const at = payload.length - FOOTER_BYTES;
  return payload.charCodeAt(at) + payload.charCodeAt(at + 1) * 256;
}

/** Whether a payload ends with the CRC-64 of its other bytes. */
export function hasRightChecksum({ ops }: DataContext, payload: Bytes): boolean {
  return crc64(payload.slice(0, -8), ops.work) === payload.slice(-8);
}
