import type { Bytes } from "../base/bytes.ts";
import { INT64_MAX, parseInt64 } from "../base/int64.ts";
import { err, type ErrorReply, NOT_INTEGER } from "../resp/reply.ts";
import { NOT_NEGATABLE } from "./parse.ts";

/**
 * The limit on the size of a sample with repeats (a negative count). Redis has no limit and would
 * run out of memory.
 */
const REPEATS_MAX = 2 ** 24;
export const TOO_MANY = err("value is out of range");

/** A sample of more than 1/N of the collection is drawn from a list of all names. */
const SPARSE_SAMPLE_RATIO = 3;

/**
 * Parses the count of HRANDFIELD and the like: any 64-bit integer but the lowest, or Redis's error.
 */
export function sampleCount(text: Bytes): number | ErrorReply {
  const count = parseInt64(text);
  if (count === undefined) return NOT_INTEGER;
  if (count < -INT64_MAX) return NOT_NEGATABLE;
  return count < -REPEATS_MAX ? TOO_MANY : Number(count);
}

/**
 * Returns `count` distinct names, or all if there are fewer. A negative count gives `-count` names
 * that may repeat. `draw(n)` returns n random names of the `size` names, and `all` lists every
 * name.
 */
export function takeSample(
  count: number,
  size: number,
  all: () => Bytes[],
  draw: (count: number) => Bytes[],
): Bytes[] {
  if (count < 0) return draw(-count);
  if (count >= size) return all();
  if (count * SPARSE_SAMPLE_RATIO <= size) {
    const drawn = new Set<Bytes>();
    // Limit the attempts, and fall back to the full list, because most names may have expired.
    for (let drawsLeft = 4 * count + 100; drawn.size < count && drawsLeft > 0;) {
      const names = draw(Math.min(drawsLeft, count - drawn.size));
      for (const name of names) drawn.add(name);
      drawsLeft -= names.length;
    }
    if (drawn.size === count) return [...drawn];
  }
  // Start with all names, and draw the ones to remove.
  const kept = new Set(all());
  for (let drawsLeft = 100 * size; kept.size > count && drawsLeft > 0;) {
    const names = draw(Math.min(drawsLeft, kept.size - count));
    for (const name of names) kept.delete(name);
    drawsLeft -= names.length;
  }
  return [...kept].slice(0, count);
}
