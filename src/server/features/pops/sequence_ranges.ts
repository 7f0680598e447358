import type { Bytes } from "../../../base/bytes.ts";

/** Writes sequence numbers in their order. Consecutive ones, as of a pipeline, become `first:last`. */
export function encodeRanges(sequences: readonly number[]): Bytes[] {
  const ranges: Bytes[] = [];
  for (let at = 0; at < sequences.length; at++) {
    const first = sequences[at];
    while (sequences[at + 1] === sequences[at] + 1) at++;
    ranges.push(sequences[at] === first ? `${first}` : `${first}:${sequences[at]}`);
  }
  return ranges;
}

/** Appends the numbers of `encodeRanges` to `sequences`, and returns that array. */
export function decodeRanges(ranges: readonly Bytes[], sequences: number[] = []): number[] {
  for (const range of ranges) {
    const last = Number(range.slice(range.indexOf(":") + 1));
    for (let sequence = parseInt(range); sequence <= last; sequence++) sequences.push(sequence);
  }
  return sequences;
}
