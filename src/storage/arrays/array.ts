import type { Bytes } from "../../base/bytes.ts";
import { addUint64, toUint64, type Uint64 } from "../../base/int64.ts";
import { ITEM_BYTES } from "../meters/memory_meter.ts";
import { STORED_UNITS } from "../meters/work_meter.ts";
import { PagedValue } from "../pages/paged_value.ts";
import { ELEMENT_BYTES } from "../types.ts";

export const ARRAY = "array";

/** The section with the cursor of ARINSERT. */
const CURSOR = 0;
/** The section with an entry for each element. */
export const ARRAY_ELEMENTS = 1;
/** The key of all indexes that no double can hold. Their names are 16 hexadecimal digits. */
export const WIDE_INDEX: number = 2 ** 53;

export type Element = readonly [index: Uint64, value: Bytes];

/**
 * A sparse array with 64-bit indexes, as a tree that is sorted by (section, key, name). The key of
 * an element is its index. Appending "\0" to a name gives the position right after the element.
 */
export class PagedArray extends PagedValue {
  get type(): typeof ARRAY {
    return ARRAY;
  }

  protected override get firstEncoding(): Bytes {
    return "sliced-array";
  }

  /** The highest index plus 1. */
  get length(): Uint64 {
    const walk = this.walkBefore(ARRAY_ELEMENTS);
    return walk.next() ? addUint64(indexOf(walk), 1) : 0;
  }

  /** The index of the last insertion; undefined before the first. */
  get insertedAt(): Uint64 | undefined {
    const text = this.valueAt(CURSOR, 0, "");
    if (text === undefined) return undefined;
    // A number of up to 15 digits is a safe integer.
    return text.length < 16 ? Number(text) : toUint64(BigInt(text));
  }

  /** The array must have elements. */
  setInsertedAt(index: Uint64 | undefined): void {
    if (index === undefined) this.delete(CURSOR, 0, "");
    else this.put(CURSOR, 0, "", 0, String(index));
    this.changed(/* elements */ 0, /* bytes */ 0);
  }

  get(index: Uint64): Bytes | undefined {
    this.work.spend();
    return this.valueAt(ARRAY_ELEMENTS, keyOf(index), nameOf(index));
  }

  /** Returns whether the element is new. */
  set(index: Uint64, value: Bytes): boolean {
    this.work.spend(STORED_UNITS);
    this.work.memory.keep(ITEM_BYTES + value.length);
    const { cursor } = this;
    const isNew = !this.seekToEdit(ARRAY_ELEMENTS, keyOf(index), nameOf(index));
    const oldBytes = isNew ? 0 : ELEMENT_BYTES + cursor.leaf.valueLength(cursor.index);
    cursor.put(/* tag */ 0, value);
    this.changed(isNew ? 1 : 0, ELEMENT_BYTES + value.length - oldBytes);
    return isNew;
  }

  /** The number of elements from one index to another, inclusive. */
  countIn(from: Uint64, to: Uint64): number {
    return this.#rankAfter(to) - this.rankOf(ARRAY_ELEMENTS, keyOf(from), nameOf(from));
  }

  /** Removes the elements from one index to another, inclusive. Returns their number. */
  deleteRange(from: Uint64, to: Uint64): number {
    const count = this.countIn(from, to);
    this.work.spend(STORED_UNITS + count / 8);
    if (count === 0) return 0;
    const bytes = this.deleteRanks(this.#rankAfter(to) - count, count);
    this.changed(-count, -bytes - count * ELEMENT_BYTES);
    return count;
  }

  /** The elements from one index to another, inclusive, in either direction. */
  *elements(from: Uint64, to: Uint64): Generator<Element> {
    const isReverse = from > to;
    const walk = isReverse
      ? this.walkBefore(ARRAY_ELEMENTS, keyOf(from), `${nameOf(from)}\0`)
      : this.walkFrom(ARRAY_ELEMENTS, keyOf(from), nameOf(from));
    while (walk.next()) {
      const index = indexOf(walk);
      if (isReverse ? index < to : index > to) return;
      this.work.spend();
      yield [index, walk.value];
    }
  }

  #rankAfter(index: Uint64): number {
    return this.rankOf(ARRAY_ELEMENTS, keyOf(index), `${nameOf(index)}\0`);
  }
}

function keyOf(index: Uint64): number {
  return typeof index === "number" ? index : WIDE_INDEX;
}

function nameOf(index: Uint64): Bytes {
  return typeof index === "number" ? "" : index.toString(16).padStart(16, "0");
}

function indexOf({ key, name }: { readonly key: number; readonly name: Bytes }): Uint64 {
  return name === "" ? key : BigInt(`0x${name}`);
}
