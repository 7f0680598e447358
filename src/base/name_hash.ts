import { crc32 } from "node:zlib";
import { type Buffer, type Bytes, sliceBytes } from "./bytes.ts";

/** For longer names the native checksum is faster. */
const FNV_LENGTH_MAX = 128;
const FNV_PRIME = 0x01000193;

/**
 * An odd 32-bit hash of a name: FNV-1a, or CRC-32 for a long name, mixed once more. It determines
 * the stored order of elements, so it must never change.
 */
export function hashOf(name: Bytes, seed: number): number {
  let hash = seed ^ name.length;
  if (name.length > FNV_LENGTH_MAX) {
    hash = crc32(name, hash >>> 0);
  } else {
    for (let at = 0; at < name.length; at++) {
      hash = Math.imul(hash ^ name.charCodeAt(at), FNV_PRIME);
    }
  }
  return finalMix(hash);
}

/** `hashOf` for the name in the bytes [start, end) of a buffer. */
export function hashOfRange(source: Buffer, start: number, end: number, seed: number): number {
  if (end - start > FNV_LENGTH_MAX) return hashOf(sliceBytes(source, start, end), seed);
  let hash = seed ^ (end - start);
  for (let at = start; at < end; at++) hash = Math.imul(hash ^ source[at], FNV_PRIME);
  return finalMix(hash);
}

function finalMix(hash: number): number {
  hash = Math.imul(hash ^ (hash >>> 15), 0x2c1b3c6d);
  return (hash ^ (hash >>> 12)) | 1;
}

const SHARD_BITS = 6;

/**
 * A map by name, sharded over up to 64 Maps. A single Map with a million names blocks the event
 * loop when it grows, and V8 limits its size.
 */
export class NameMap<T> {
  readonly #shards: Map<Bytes, T>[] = [];

  /** The Map that holds a name, or would hold it. */
  shardOf(name: Bytes): Map<Bytes, T> {
    return this.#shards[hashOf(name, /* seed */ 0) >>> (32 - SHARD_BITS)] ??= new Map();
  }
}
