import type { Bytes } from "../../base/bytes.ts";
import { patchedPart, storedPart } from "../collections/long_string.ts";
import { packNumbers, unpackNumbers } from "../pages/numbers.ts";
import { PagedValue } from "../pages/paged_value.ts";
import { ELEMENT_BYTES } from "../types.ts";

/** The section with the header. */
const HEADER = 0;
/** The section with the byte array, in parts. An all-zero part is not stored. */
const PARTS = 1;
/** The first section that a subclass may use. */
export const FIRST_SUBCLASS_SECTION = 2;

/** Eight parts fill a page. It is a multiple of the size of every counter. */
export const SKETCH_PART_BYTES = 480;
/** The maximum size of a sketch, in bytes. */
export const SKETCH_BYTES_MAX: number = 2 ** 34;
/** The units of work for reading or changing one entry of the tree. */
export const ENTRY_UNITS = 16;

/**
 * A probabilistic summary: a header of numbers, and a sparse byte array. The key counts as one
 * element, with the size that its commands report.
 */
export abstract class PagedSketch extends PagedValue {
  /** Creates the key, which must not exist. */
  create(header: readonly number[], bytes: number): void {
    this.put(HEADER, 0, "", 0, packNumbers(header));
    this.changed(/* elements */ 1, ELEMENT_BYTES + bytes);
  }

  /** At most 16 numbers. None may be NaN. */
  get header(): number[] {
    const packed = this.valueAt(HEADER, 0, "")!;
    this.work.spend(ENTRY_UNITS);
    return unpackNumbers(packed, packed.length / 8).numbers as number[];
  }

  /** Completes a change by writing the header. `addedBytes` is the growth of the sketch. */
  save(header: readonly number[], addedBytes = 0): void {
    this.put(HEADER, 0, "", 0, packNumbers(header));
    this.changed(/* elements */ 0, addedBytes);
  }

  read(offset: number, length: number): Bytes {
    let bytes = "";
    for (const part of this.parts(offset, offset + length)) bytes += part;
    return bytes;
  }

  /** The bytes [start, end), in parts. */
  *parts(start: number, end: number): Generator<Bytes> {
    for (let at = start - start % SKETCH_PART_BYTES; at < end; at += SKETCH_PART_BYTES) {
      const from = Math.max(0, start - at);
      const to = Math.min(SKETCH_PART_BYTES, end - at);
      yield this.#part(at / SKETCH_PART_BYTES).slice(from, to).padEnd(to - from, "\0");
    }
  }

  /** The offsets of the parts that are not all zero, and have some of the bytes [start, end). */
  usedOffsets(start = 0, end = Infinity): number[] {
    const offsets: number[] = [];
    const walk = this.walkFrom(PARTS, Math.floor(start / SKETCH_PART_BYTES));
    while (walk.next() && walk.key * SKETCH_PART_BYTES < end) {
      this.work.spend();
      this.work.memory.hold(Float64Array.BYTES_PER_ELEMENT);
      offsets.push(walk.key * SKETCH_PART_BYTES);
    }
    return offsets;
  }

  /** `save` must follow. */
  write(offset: number, bytes: Bytes): void {
    for (let done = 0; done < bytes.length;) {
      const number = Math.floor((offset + done) / SKETCH_PART_BYTES);
      const from = (offset + done) % SKETCH_PART_BYTES;
      const chunk = bytes.slice(done, done + SKETCH_PART_BYTES - from);
      const oldPart = this.#part(number);
      const part = storedPart(patchedPart(oldPart, from, chunk));
      done += chunk.length;
      if (part === oldPart) continue;
      this.work.memory.keepValue(`${this.edit().owner}:${number}`, part.length);
      if (part === "") this.delete(PARTS, number, "");
      else this.put(PARTS, number, "", 0, part);
    }
  }

  /** A part without the zeros at its end. */
  #part(number: number): Bytes {
    this.work.spend(ENTRY_UNITS);
    return this.valueAt(PARTS, number, "") ?? "";
  }
}

export class PagedCuckoo extends PagedSketch {
  get type(): "MBbloomCF" {
    return "MBbloomCF";
  }
}

export class PagedCountMin extends PagedSketch {
  get type(): "CMSk-TYPE" {
    return "CMSk-TYPE";
  }
}

export class PagedTDigest extends PagedSketch {
  get type(): "TDIS-TYPE" {
    return "TDIS-TYPE";
  }
}
