import { countOnes } from "../../base/bit_counts.ts";
import { type Bytes, freeMemory, sliceBytes, uninitializedBuffer } from "../../base/bytes.ts";
import { PagedValue } from "../pages/paged_value.ts";
import { slicesOf } from "../../base/joined_bytes.ts";

/** Strings of this size or more are stored in parts. */
export const LONG_STRING_BYTES_MIN = 1024 * 1024;
/** The same for a string of which a part is changed, so that the change need not copy it. */
export const PATCHED_STRING_BYTES_MIN = 8 * 1024;
/** The size of a part. It fills a page. */
export const PART_BYTES = 4000;
/** The only section of a long string. The key of a part is its number. */
export const STRING_PARTS = 0;

const ZEROS = "\0".repeat(PART_BYTES);

/** Strips a part's trailing zeros, so that its size does not depend on how it was written. */
export function storedPart(part: Bytes): Bytes {
  if (ZEROS.startsWith(part)) return "";
  let end = part.length;
  while (part.charCodeAt(end - 1) === 0) end--;
  return part.slice(0, end);
}

/** Overwrites a part with `chunk` from byte `from` on. A gap is filled with zeros. */
export function patchedPart(part: Bytes, from: number, chunk: Bytes): Bytes {
  return part.slice(0, from).padEnd(from, "\0") + chunk + part.slice(from + chunk.length);
}

/**
 * A long string, stored in parts. An all-zero part is not stored, and a stored part may be shorter
 * than PART_BYTES. The record's `size` is the string's length, but maxmemory counts only the stored
 * bytes. An operation costs time and memory only for the parts that it touches.
 */
export class PagedString extends PagedValue {
  get type(): "string" {
    return "string";
  }

  get length(): number {
    return this.size;
  }

  /** The bytes [start, end), as far as the string has them. */
  read(start: number, end: number): Bytes {
    const stop = Math.min(end, this.length);
    if (start >= stop) return "";
    // Reading makes half as many copies as writing does.
    this.work.memory.need((stop - start) / 2);
    this.work.pressure.reportCopy((stop - start) * 1.5);
    const number = Math.floor(start / PART_BYTES);
    if (stop <= (number + 1) * PART_BYTES) {
      return this.#readInPart(number, start - number * PART_BYTES, stop - start);
    }
    const out = uninitializedBuffer(stop - start);
    let filledTo = start;
    const walk = this.walkFrom(STRING_PARTS, number);
    while (filledTo < stop && walk.next() && walk.key * PART_BYTES < stop) {
      const partStart = walk.key * PART_BYTES;
      if (partStart > filledTo) out.fill(0, filledTo - start, partStart - start);
      filledTo = Math.max(filledTo, partStart);
      walk.copyValue(filledTo - partStart, out, filledTo - start);
      filledTo = Math.max(filledTo, partStart + walk.valueLength);
      this.work.step();
    }
    if (filledTo < stop) out.fill(0, filledTo - start);
    const text = sliceBytes(out, 0, out.length);
    freeMemory(out);
    return text;
  }

  #readInPart(number: number, from: number, length: number): Bytes {
    if (!this.seek(STRING_PARTS, number, "")) return ZEROS.slice(0, length);
    const { leaf, index } = this.cursor;
    const at = leaf.valueAt(index);
    const end = Math.min(from + length, leaf.valueLength(index));
    return sliceBytes(leaf.record.segment.bytes, at + Math.min(from, end), at + end)
      .padEnd(length, "\0");
  }

  /** The number of set bits in the parts from number `first` on, and before `end`. */
  countOnes(first: number, end: number): number {
    let ones = 0;
    for (const walk = this.walkFrom(STRING_PARTS, first); walk.next() && walk.key < end;) {
      ones += countOnes(walk.bytes.subarray(walk.valueAt, walk.valueAt + walk.valueLength));
      this.work.step();
    }
    return ones;
  }

  /** Replaces the whole string. */
  assign(value: Bytes): void {
    this.edit();
    const firstSurplusRank = this.rankOf(STRING_PARTS, Math.ceil(value.length / PART_BYTES));
    const endRank = this.rankOf(STRING_PARTS + 1);
    let bytes = -this.deleteRanks(firstSurplusRank, endRank - firstSurplusRank);
    let number = 0;
    const parts = slicesOf(value, PART_BYTES, this.work.joinedArguments?.deref());
    for (const part of parts) bytes += this.#setPart(number++, part);
    this.changed(value.length - this.length, bytes);
  }

  /** Writes `patch` from byte `offset` on. A new string begins as `initial`. */
  write(offset: number, patch: Bytes, initial: Bytes = ""): void {
    const bytes = this.#patch(0, initial) + this.#patch(offset, patch);
    const length = Math.max(this.length, initial.length, offset + patch.length);
    this.changed(length - this.length, bytes);
  }

  /** Returns by how much the stored parts have grown, as `#setPart` does. */
  #patch(offset: number, patch: Bytes): number {
    const { owner } = this.edit();
    let bytes = 0;
    for (let done = 0; done < patch.length;) {
      const number = Math.floor((offset + done) / PART_BYTES);
      const from = offset + done - number * PART_BYTES;
      const chunk = patch.slice(done, done + PART_BYTES - from);
      this.work.memory.keepValue(`${owner}:${number}`, PART_BYTES);
      bytes += this.#patchPart(number, from, chunk);
      done += chunk.length;
    }
    return bytes;
  }

  #patchPart(number: number, from: number, chunk: Bytes): number {
    const { cursor } = this;
    const exists = this.seekToEdit(STRING_PARTS, number, "");
    // A part keeps its size if its last byte, which is not zero, stays.
    if (exists && from + chunk.length < cursor.leaf.valueLength(cursor.index)) {
      cursor.patch(from, chunk);
      this.work.step();
      return 0;
    }
    const oldPart = exists ? cursor.leaf.value(cursor.index) : "";
    return this.#setPart(number, patchedPart(oldPart, from, chunk));
  }

  #setPart(number: number, part: Bytes): number {
    const { cursor } = this;
    const exists = this.seekToEdit(STRING_PARTS, number, "");
    const oldBytes = exists ? cursor.leaf.valueLength(cursor.index) : 0;
    const stored = storedPart(part);
    if (stored !== "") cursor.put(/* tag */ 0, stored);
    else if (exists) cursor.remove(/* count */ 1);
    this.work.step();
    return stored.length - oldBytes;
  }

  protected override get copyVersions(): number {
    return 1;
  }

  override get countedBytes(): number {
    return this.elementBytes;
  }
}
