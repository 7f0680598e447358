/** Shared helpers for splitting a value that is too large for one RESTORE: see keys/rebuild.ts. */

import type { Bytes } from "../../base/bytes.ts";
import { ITEM_BYTES } from "../../storage/meters/memory_meter.ts";

/** A large value is assembled under its key with this suffix, and renamed when it is complete. */
export const PARTS_SUFFIX = ":balsa-import-incomplete";

/** A command, the contents for a RESTORE that creates the key, or the data of a RESTOREPART. */
export type RebuildStep<Contents> =
  | { readonly command: readonly Bytes[] }
  | { readonly first: Contents }
  | { readonly part: Bytes };

/** Divides items into runs of about `bytesMax` of memory. */
export function* runsOf<T>(
  items: Iterable<T>,
  bytesMax: number,
  bytesOf: (item: T) => number,
): Generator<T[]> {
  let run: T[] = [];
  let bytes = 0;
  for (const item of items) {
    const itemBytes = ITEM_BYTES + bytesOf(item);
    if (run.length > 0 && bytes + itemBytes > bytesMax) {
      yield run;
      run = [];
      bytes = 0;
    }
    run.push(item);
    bytes += itemBytes;
  }
  if (run.length > 0) yield run;
}

/** Splits a byte array that begins at `offset` into chunks, and omits chunks of only zeros. */
export function* usedChunks(
  parts: Iterable<Bytes>,
  bytesMax: number,
  offset = 0,
): Generator<readonly [offset: number, chunk: Bytes]> {
  for (const run of runsOf(parts, bytesMax, ({ length }) => length)) {
    const bytes = run.join("");
    for (let at = 0; at < bytes.length; at += bytesMax) {
      const chunk = bytes.slice(at, at + bytesMax);
      if (/[^\0]/.test(chunk)) yield [offset + at, chunk];
    }
    offset += bytes.length;
  }
}
