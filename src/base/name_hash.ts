import { crc32 } from "node:zlib";
import type { Bytes } from "./bytes.ts";

/** For longer names the native checksum is faster. */
const LONG_NAME = 128;

/**
 * An odd 32-bit hash of a name: FNV-1a, or CRC-32 for a long name, mixed once more. It determines
 * the stored order of elements, so it must never change.
 */
export function hashOf(name: Bytes, seed: number): number {
  let hash = seed ^ name.length;
  if (name.length > LONG_NAME) {
    hash = crc32(name, hash >>> 0);
  } else {
    for (let at = 0; at < name.length; at++) {
      hash = Math.imul(hash ^ name.charCodeAt(at), 0x01000193);
    }
  }
  hash = Math.imul(hash ^ (hash >>> 15), 0x2c1b3c6d);
  return (hash ^ (hash >>> 12)) | 1;
}
