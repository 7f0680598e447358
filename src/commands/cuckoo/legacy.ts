import type { Bytes } from "../../base/bytes.ts";
import type { PagedCuckoo } from "../../storage/sketches/sketch.ts";

/** Before version 9, a compaction read every part of the bytes [start, end), even empty ones. */
export function* legacyUsedParts(
  sketch: PagedCuckoo,
  start: number,
  end: number,
): Generator<[offset: number, part: Bytes]> {
  let offset = start;
  for (const part of sketch.parts(start, end)) {
    yield [offset, part];
    offset += part.length;
  }
}
