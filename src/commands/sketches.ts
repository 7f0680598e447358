/** What the commands of cuckoo filters, count-min sketches, top-k and t-digests share. */

import type { Bytes } from "../base/bytes.ts";
import { uint32At } from "../base/fixed_integers.ts";
import { ErrorReply } from "../resp/reply.ts";
import type { Collections } from "../storage/collections/types.ts";
import type { PagedSketch } from "../storage/sketches/sketch.ts";
import { fail, orFail } from "./command_error.ts";
import type { DataContext } from "./data_context.ts";
import type { ModuleType } from "./module_type.ts";
import { parseOffset } from "./parse.ts";

type SketchType = "MBbloomCF" | "CMSk-TYPE" | "TopK-TYPE" | "TDIS-TYPE";

/** The maximum number of counter rows. Each item visits every row. */
export const DEPTH_MAX = 4096;
export const UINT32_MAX: number = 2 ** 32 - 1;

/** Like `fail`, but a text gets no error code, because most errors of RedisBloom have none. */
export function refuse(error: Bytes | ErrorReply): never {
  fail(typeof error === "string" ? new ErrorReply(error) : error);
}

/** The sketch at a key, if there is one. Fails for another type. */
export function sketchAt<T extends SketchType>(
  context: DataContext,
  key: Bytes,
  type: T,
): Collections[T] | undefined {
  return orFail(context.read(key, type));
}

/** Returns an empty sketch to fill, for a key that does not exist yet. */
export function newSketch<T extends SketchType>(
  context: DataContext,
  key: Bytes,
  type: T,
): Collections[T] {
  return orFail(context.edit(key, type));
}

/** An integer from `least` to `most`. Fails for any other text. */
export function integerIn(text: Bytes, least: number, most: number, error: Bytes): number {
  const value = parseOffset(text);
  return value !== undefined && value >= least && value <= most ? value : refuse(error);
}

/** Writes consecutive parts of a sketch, from byte `offset` on. */
export function writeParts(sketch: PagedSketch, parts: Iterable<Bytes>, offset = 0): void {
  for (const part of parts) {
    sketch.write(offset, part);
    offset += part.length;
  }
}

/** Sends the keyspace event of a change. The event has the name of the command. */
export function notifyChange(context: DataContext, [name, key]: readonly Bytes[]): void {
  if (context.notifier !== undefined) context.notify("module", name.toLowerCase(), key);
}

/** The ModuleType fields that are the same for all these types. */
export function redisBloomTraits(
  plural: string,
): Pick<ModuleType<SketchType>, "isCopiedByRedis" | "exported" | "memoryBytes"> {
  const note = "Only Balsa, Redis 8 or newer, and servers with RedisBloom load such a file";
  return {
    isCopiedByRedis: false,
    exported: { loadedBy: ["Redis"], plural, note, moduleLabel: "Bloom" },
    memoryBytes: (sketch) => sketch.elementBytes,
  };
}

const MURMUR_MULTIPLIER = 0x5bd1e995;

/** 32-bit MurmurHash2 (Austin Appleby), little-endian. */
export function murmurHash32(data: Bytes, seed: number): number {
  let hash = seed ^ data.length;
  let at = 0;
  for (; at + 4 <= data.length; at += 4) {
    const word = Math.imul(uint32At(data, at), MURMUR_MULTIPLIER);
    hash = Math.imul(hash, MURMUR_MULTIPLIER) ^ Math.imul(word ^ word >>> 24, MURMUR_MULTIPLIER);
  }
  // Bytes beyond the end count as 0.
  if (at < data.length) hash = Math.imul(hash ^ uint32At(data, at), MURMUR_MULTIPLIER);
  hash = Math.imul(hash ^ hash >>> 13, MURMUR_MULTIPLIER);
  return (hash ^ hash >>> 15) >>> 0;
}
