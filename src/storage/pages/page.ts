import { compareRanges, copyRange } from "../../base/byte_ranges.ts";
import { type Buffer, type Bytes, writeBytes } from "../../base/bytes.ts";
import { sliceWord } from "../../base/recent_words.ts";
import type { CacheRecord } from "../cache/record.ts";
import { type NumberRow, packedBytes, writeNumbers } from "./numbers.ts";
import type { Run } from "./run.ts";

/**
 * A page is a sorted array of entries, with the same bytes in memory and in state.db:
 *
 *   level u8 | count u16 | a slot for each entry | the entries
 *
 *   slot:   section * 4 + size class of the tag u8 | key f64 | end of the entry u32
 *   entry:  length of the name (u8, or 255 and u32) | name | tag (0, 2, 4 or 8 bytes) | value
 *
 * Entries are sorted by section, key and name. Numbers are big-endian. The end of an entry is an
 * offset from the start of the first entry. Leaves have level 0. In an inner page, each entry
 * describes a child: its section, key and name are the child's lower bound, its tag is the child's
 * page id, and its value is the number of leaf entries below the child.
 */

/** A page is split at this size. With its row header it fills one page of SQLite. */
export const PAGE_BYTES = 4032;
export const PAGE_HEADER_BYTES = 3;
export const SLOT_BYTES = 13;
/** The offset of the field "end of the entry" within a slot. */
const SLOT_END_AT = 9;
/** The first byte of an entry whose name has this length or more. */
const LONG_NAME = 255;

/** The value of an entry. A number is stored as f64. */
export type EntryValue = Bytes | number | NumberRow;

/** Names as ranges of buffers. */
export interface NameColumn {
  source(at: number): Buffer;
  start(at: number): number;
  end(at: number): number;
  name(at: number): Bytes;
}

/** Entries of one section, as columns. An undefined column means no name, no tag or no value. */
export interface EntryColumns {
  readonly section: number;
  /** The indexes into the columns, sorted by key and name. */
  readonly order: Int32Array;
  readonly keys: Float64Array;
  readonly names: NameColumn | undefined;
  readonly tags: Float64Array | undefined;
  /** The values are either numbers or texts. */
  readonly numbers: Float64Array | undefined;
  readonly texts: readonly Bytes[] | undefined;
}

/** Names up to this length are compared in a loop. Longer ones are compared as strings. */
const LOOPED_NAME_MAX = 64;

/** `skipKeysBelow` first advances in steps of this size, about the square root of a full leaf. */
const SKIPPED_SLOTS = 16;

const CACHE_LINE_BYTES = 64;
/** Receives the result of a prefetch, so that the compiler cannot remove the loads. */
const PREFETCHED = new Uint8Array(1);

/** The bytes that an entry adds to a page. */
export function entrySize(name: Bytes, tag: number, value: EntryValue): number {
  return entryBytes(name.length, tag, lengthOfValue(value));
}

/** `entrySize` for the entry with this index in the columns. */
export function sizeInColumns({ names, tags, numbers, texts }: EntryColumns, at: number): number {
  const textBytes = texts === undefined ? 0 : texts[at].length;
  return entryBytes(
    names === undefined ? 0 : names.end(at) - names.start(at),
    tags === undefined ? 0 : tags[at],
    numbers !== undefined ? 8 : textBytes,
  );
}

function entryBytes(nameLength: number, tag: number, valueLength: number): number {
  const nameBytes = (nameLength < LONG_NAME ? 1 : 5) + nameLength;
  return SLOT_BYTES + nameBytes + tagBytes(tagClass(tag)) + valueLength;
}

function lengthOfValue(value: EntryValue): number {
  if (typeof value === "string") return value.length;
  return typeof value === "number" ? 8 : packedBytes(value.numbers) + value.rest.length;
}

/** The size class of a tag: 0 to 3, for 0, 2, 4 or 8 bytes. */
function tagClass(tag: number): number {
  if (tag === 0) return 0;
  if (tag < 2 ** 16) return 1;
  return tag < 2 ** 32 ? 2 : 3;
}

function tagBytes(sizeClass: number): number {
  return sizeClass === 0 ? 0 : 1 << sizeClass;
}

/** Makes the value of a record an empty page. */
export function clearPage(record: CacheRecord, level: number): void {
  record.segment.view.setUint8(record.valueAt, level);
  record.segment.view.setUint16(record.valueAt + 1, 0);
  record.valueLength = PAGE_HEADER_BYTES;
}

/** Whether the value of a record is an inner page. */
export function hasChildren(record: CacheRecord): boolean {
  return record.segment.bytes[record.valueAt] > 0;
}

/** Whether the count and the last offset of a page agree with its length. */
export function isWholePage({ segment: { view }, valueAt, valueLength }: CacheRecord): boolean {
  if (valueLength < PAGE_HEADER_BYTES) return false;
  const entriesAt = PAGE_HEADER_BYTES + view.getUint16(valueAt + 1) * SLOT_BYTES;
  if (entriesAt === PAGE_HEADER_BYTES || entriesAt > valueLength) return entriesAt === valueLength;
  return entriesAt + view.getUint32(valueAt + entriesAt - 4) === valueLength;
}

/**
 * Reads and changes the page in the value of a record. The caller ensures that the record is dirty
 * and has the capacity, and calls `open` again after the record has moved. Each `| 0` keeps a
 * number an int32, for speed: see `#offsetOf`.
 */
export class PackedPage {
  record!: CacheRecord;
  count = 0;
  #bytes!: Buffer;
  #view!: DataView;
  /** The offset of the first slot in the segment. */
  #slotsAt = 0;

  open(record: CacheRecord): this {
    const { bytes, view } = record.segment;
    const { valueAt } = record;
    this.record = record;
    this.#bytes = bytes;
    this.#view = view;
    this.#slotsAt = valueAt + PAGE_HEADER_BYTES;
    this.count = view.getUint16(valueAt + 1);
    return this;
  }

  /** Makes the value of a record an empty page. */
  clear(record: CacheRecord, level: number): this {
    clearPage(record, level);
    return this.open(record);
  }

  get level(): number {
    return this.#bytes[this.#slotsAt - PAGE_HEADER_BYTES];
  }

  get length(): number {
    return this.record.valueLength;
  }

  section(index: number): number {
    return this.#bytes[this.#slotsAt + index * SLOT_BYTES] >> 2;
  }

  key(index: number): number {
    return this.#view.getFloat64(this.#slotsAt + index * SLOT_BYTES + 1);
  }

  name(index: number): Bytes {
    const start = this.#startOf(index);
    const from = this.#nameAt(start);
    const to = this.#tagAt(start);
    return from === to ? "" : sliceWord(this.#bytes, from, to);
  }

  nameLength(index: number): number {
    const start = this.#startOf(index);
    return this.#tagAt(start) - this.#nameAt(start);
  }

  /** Compares the name of an entry with the bytes [start, end) of a buffer. */
  compareName(index: number, source: Buffer, start: number, end: number): number {
    const at = this.#startOf(index);
    return compareRanges(this.#bytes, this.#nameAt(at), this.#tagAt(at), source, start, end);
  }

  tag(index: number): number {
    const sizeClass = this.#bytes[this.#slotsAt + index * SLOT_BYTES] & 3;
    return this.#readTag(this.#tagAt(this.#startOf(index)), sizeClass);
  }

  #readTag(at: number, sizeClass: number): number {
    if (sizeClass === 1) return this.#view.getUint16(at);
    if (sizeClass === 2) return this.#view.getUint32(at);
    return sizeClass === 0 ? 0 : this.#view.getFloat64(at);
  }

  value(index: number): Bytes {
    const from = this.valueAt(index);
    const to = this.#startOf(index + 1);
    return from === to ? "" : sliceWord(this.#bytes, from, to);
  }

  valueLength(index: number): number {
    return this.#startOf(index + 1) - this.valueAt(index);
  }

  /** Copies as much of a value as fits in `target`, skipping its first `skipped` bytes. */
  copyValue(index: number, skipped: number, target: Buffer, at: number): void {
    const start = this.valueAt(index) + skipped;
    const end = this.#startOf(index + 1);
    if (start < end) this.#bytes.copy(target, at, start, end);
  }

  /** Copies the byte range that spans the values [from, to). Returns the shift of their offsets. */
  copyValues(from: number, to: number, target: Buffer, at: number): number {
    const start = this.valueAt(from);
    this.#bytes.copy(target, at, start, this.#startOf(to));
    return at - start;
  }

  /** Adds `count` entries to a run, starting at `index` and moving in the direction `step`. */
  read(run: Run, index: number, count: number, step: 1 | -1): void {
    const { nameStarts, nameEnds, valueStarts, valueEnds, keys, tags } = run;
    const bytes = this.#bytes;
    const view = this.#view;
    const entriesAt = this.#startOf(0);
    const first = step > 0 ? index : index - count + 1;
    let start = this.#startOf(first);
    let at = run.extend(this.record.segment, start, this.#startOf(first + count), count);
    run.section = this.section(index);
    // Always decode in ascending order, because each entry begins where the previous one ends.
    if (step < 0) at += count - 1;
    let slot = this.#slotsAt + first * SLOT_BYTES;
    for (let left = count; left > 0; left--, slot += SLOT_BYTES, at += step) {
      const sizeClass = bytes[slot] & 3;
      const tagAt = this.#tagAt(start);
      nameStarts[at] = this.#nameAt(start);
      nameEnds[at] = tagAt;
      valueStarts[at] = tagAt + tagBytes(sizeClass);
      valueEnds[at] = start = entriesAt + view.getInt32(slot + SLOT_END_AT);
      keys[at] = view.getFloat64(slot + 1);
      tags[at] = this.#readTag(tagAt, sizeClass);
    }
  }

  /**
   * Compares `value` with `count` entries that have no name and no tag, starting at `index` and
   * moving in the direction `step`. Returns the number of entries before the first equal one.
   */
  findValue(value: Bytes, index: number, count: number, step: 1 | -1): number {
    const bytes = this.#bytes;
    const entriesAt = this.#startOf(0);
    const { length } = value;
    // Compare the last byte first, because values tend to differ at the end. An entry with an empty
    // value ends with its name length, 0.
    const lastByte = length === 0 ? 0 : value.charCodeAt(length - 1);
    for (let passed = 0; passed < count; passed++, index += step) {
      const end = this.#offsetOf(index + 1);
      if (bytes[entriesAt + end - 1] !== lastByte || end - this.#offsetOf(index) !== 1 + length) {
        continue;
      }
      if (this.#compareBytes(entriesAt + end - length, length, value) === 0) return passed;
    }
    return count;
  }

  /** The value of an entry, read as a number. */
  number(index: number): number {
    return this.#view.getFloat64(this.#startOf(index + 1) - 8);
  }

  /** The sum of the numbers of the entries [from, to). */
  sumNumbers(from: number, to: number): number {
    const view = this.#view;
    const numbersAt = this.#startOf(0) - 8;
    let sum = 0;
    for (let slot = this.#slotsAt + from * SLOT_BYTES; from < to; from++, slot += SLOT_BYTES) {
      sum += view.getFloat64((numbersAt + view.getInt32(slot + SLOT_END_AT)) | 0);
    }
    return sum;
  }

  setNumber(index: number, value: number): void {
    this.#view.setFloat64(this.#startOf(index + 1) - 8, value);
  }

  /** The bytes of the entries [from, to) with their slots. */
  sizeOf(from: number, to: number): number {
    return this.#offsetOf(to) - this.#offsetOf(from) + (to - from) * SLOT_BYTES;
  }

  /**
   * Searches the entries from `low` on. Returns the index of the entry, or the bitwise complement
   * of the index at which it would be inserted.
   */
  search(section: number, key: number, name: Bytes, low: number): number {
    const bytes = this.#bytes;
    const view = this.#view;
    for (let high = this.count; low < high;) {
      const middle = (low + high) >> 1;
      const slot = this.#slotsAt + middle * SLOT_BYTES;
      let order = (bytes[slot] >> 2) - section;
      if (order === 0) {
        const entryKey = view.getFloat64(slot + 1);
        order = entryKey < key ? -1 : entryKey > key ? 1 : this.#compareWithText(middle, name);
        if (order === 0) return middle;
      }
      if (order < 0) low = middle + 1;
      else high = middle;
    }
    return ~low;
  }

  /**
   * The first of the entries [from, to) of one section whose key is at least `key`, or else `to`. It
   * is fastest if that entry is close to `from`.
   */
  skipKeysBelow(key: number, from: number, to: number): number {
    const view = this.#view;
    const keysAt = this.#slotsAt + 1;
    while (
      from + SKIPPED_SLOTS < to &&
      view.getFloat64(keysAt + (from + SKIPPED_SLOTS) * SLOT_BYTES) < key
    ) {
      from += SKIPPED_SLOTS;
    }
    while (from < to && view.getFloat64(keysAt + from * SLOT_BYTES) < key) from++;
    return from;
  }

  /** Whether the page is a leaf with this entry at `index`. */
  hasAt(index: number, section: number, key: number, name: Bytes): boolean {
    return this.level === 0 && index < this.count && this.section(index) === section &&
      this.key(index) === key && this.#compareWithText(index, name) === 0;
  }

  /**
   * Prefetches all slots into the CPU cache in parallel. A binary search would otherwise wait for
   * one cache miss after another.
   */
  prefetch(): void {
    const bytes = this.#bytes;
    const end = this.#slotsAt + this.count * SLOT_BYTES;
    let sum = 0;
    for (let at = this.#slotsAt; at < end; at += CACHE_LINE_BYTES) sum |= bytes[at];
    PREFETCHED[0] = sum;
  }

  #compareWithText(index: number, name: Bytes): number {
    const start = this.#startOf(index);
    const from = this.#nameAt(start);
    return this.#compareBytes(from, this.#tagAt(start) - from, name);
  }

  #compareBytes(from: number, length: number, name: Bytes): number {
    const common = Math.min(length, name.length);
    if (common > LOOPED_NAME_MAX) {
      const entryName = sliceWord(this.#bytes, from, from + length);
      return entryName === name ? 0 : entryName < name ? -1 : 1;
    }
    const bytes = this.#bytes;
    for (let i = 0; i < common; i++) {
      const order = bytes[from + i] - name.charCodeAt(i);
      if (order !== 0) return order;
    }
    return length - name.length;
  }

  /** Inserts an entry before the one at `index`. */
  insert(
    index: number,
    section: number,
    key: number,
    name: Bytes,
    tag: number,
    value: EntryValue,
  ): void {
    const size = entrySize(name, tag, value) - SLOT_BYTES;
    const bytes = this.#bytes;
    const view = this.#view;
    const slot = this.#slotsAt + index * SLOT_BYTES;
    const offset = this.#offsetOf(index);
    let at = this.#startOf(index);
    if (index < this.count) bytes.copyWithin(at + SLOT_BYTES + size, at, this.#startOf(this.count));
    bytes.copyWithin(slot + SLOT_BYTES, slot, at);
    this.#setCount(this.count + 1);
    this.record.valueLength += SLOT_BYTES + size;
    bytes[slot] = section << 2 | tagClass(tag);
    view.setFloat64(slot + 1, key);
    view.setUint32(slot + SLOT_END_AT, offset + size);
    this.#shiftEnds(index + 1, size);
    at = this.#writeNameLength(at + SLOT_BYTES, name.length);
    writeBytes(bytes, name, at);
    this.#writeTagAndValue(at + name.length, tag, value);
  }

  /** Returns the offset of the name. */
  #writeNameLength(at: number, length: number): number {
    this.#bytes[at] = Math.min(length, LONG_NAME);
    if (length >= LONG_NAME) this.#view.setUint32(at + 1, length);
    return this.#nameAt(at);
  }

  /** Appends the entries at the positions [from, to) of `columns.order`. */
  appendColumns(columns: EntryColumns, from: number, to: number): void {
    const { section, order, keys, names, tags, numbers, texts } = columns;
    const bytes = this.#bytes;
    const view = this.#view;
    const oldEntriesAt = this.#startOf(0);
    const entriesAt = oldEntriesAt + (to - from) * SLOT_BYTES;
    let at = entriesAt + this.#offsetOf(this.count);
    bytes.copyWithin(entriesAt, oldEntriesAt, this.#startOf(this.count));
    for (let next = from, slot = oldEntriesAt; next < to; next++, slot += SLOT_BYTES) {
      const index = order[next];
      if (names === undefined) bytes[at++] = 0;
      else {
        const start = names.start(index);
        const end = names.end(index);
        const nameAt = this.#writeNameLength(at, end - start);
        at = copyRange(names.source(index), start, end, bytes, nameAt);
      }
      const sizeClass = tags === undefined ? 0 : tagClass(tags[index]);
      if (sizeClass > 0) at = this.#writeTag(at, tags![index], sizeClass);
      if (numbers !== undefined) {
        view.setFloat64(at, numbers[index]);
        at += 8;
      } else if (texts !== undefined) {
        writeBytes(bytes, texts[index], at);
        at += texts[index].length;
      }
      bytes[slot] = section << 2 | sizeClass;
      view.setFloat64(slot + 1, keys[index]);
      view.setInt32(slot + SLOT_END_AT, (at - entriesAt) | 0);
    }
    this.#setCount(this.count + to - from);
    this.record.valueLength = at - this.#slotsAt + PAGE_HEADER_BYTES;
  }

  /** Sets the tag and value of an entry if they have the same sizes as before. */
  overwrite(index: number, tag: number, value: EntryValue): boolean {
    const sizeClass = this.#bytes[this.#slotsAt + index * SLOT_BYTES] & 3;
    if (sizeClass !== tagClass(tag) || this.valueLength(index) !== lengthOfValue(value)) {
      return false;
    }
    this.#writeTagAndValue(this.#tagAt(this.#startOf(index)), tag, value);
    return true;
  }

  #writeTagAndValue(at: number, tag: number, value: EntryValue): void {
    at = this.#writeTag(at, tag, tagClass(tag));
    if (typeof value === "string") writeBytes(this.#bytes, value, at);
    else if (typeof value === "number") this.#view.setFloat64(at, value);
    else writeBytes(this.#bytes, value.rest, writeNumbers(this.#view, at, value.numbers));
  }

  /** Returns the offset of the value. */
  #writeTag(at: number, tag: number, sizeClass: number): number {
    if (sizeClass === 1) this.#view.setUint16(at, tag | 0);
    else if (sizeClass === 2) this.#view.setInt32(at, tag | 0);
    else if (sizeClass === 3) this.#view.setFloat64(at, tag);
    return at + tagBytes(sizeClass);
  }

  /** Removes the entries [from, to). */
  remove(from: number, to: number): void {
    const slotsBytes = (to - from) * SLOT_BYTES;
    const start = this.#startOf(from);
    const end = this.#startOf(to);
    const last = this.#startOf(this.count);
    const slot = this.#slotsAt + from * SLOT_BYTES;
    this.#bytes.copyWithin(slot, slot + slotsBytes, start);
    if (end < last) this.#bytes.copyWithin(start - slotsBytes, end, last);
    this.#setCount(this.count - (to - from));
    this.record.valueLength -= slotsBytes + end - start;
    this.#shiftEnds(from, start - end);
  }

  /** Appends the entries [from, to) of another page. */
  append(other: PackedPage, from: number, to: number): void {
    const { count } = this;
    const slotsBytes = (to - from) * SLOT_BYTES;
    const entriesAt = this.#startOf(0);
    const end = this.#startOf(count);
    const slot = other.#slotsAt + from * SLOT_BYTES;
    this.#bytes.copyWithin(entriesAt + slotsBytes, entriesAt, end);
    other.#bytes.copy(this.#bytes, entriesAt, slot, slot + slotsBytes);
    other.#bytes.copy(this.#bytes, end + slotsBytes, other.#startOf(from), other.#startOf(to));
    this.#setCount(count + to - from);
    this.record.valueLength += other.sizeOf(from, to);
    this.#shiftEnds(count, end - entriesAt - other.#offsetOf(from));
  }

  #setCount(count: number): void {
    this.count = count;
    this.#view.setUint16(this.#slotsAt - 2, count);
  }

  #shiftEnds(from: number, by: number): void {
    const view = this.#view;
    const end = this.#slotsAt + this.count * SLOT_BYTES;
    for (let at = this.#slotsAt + from * SLOT_BYTES + SLOT_END_AT; at < end; at += SLOT_BYTES) {
      view.setInt32(at, (view.getInt32(at) + by) | 0);
    }
  }

  /** The offset of an entry from the start of the first entry. */
  #offsetOf(index: number): number {
    // With an unsigned result or a double as the offset, Bun's engine stops inlining the read.
    return index === 0 ? 0 : this.#view.getInt32((this.#slotsAt + index * SLOT_BYTES - 4) | 0);
  }

  #startOf(index: number): number {
    return this.#slotsAt + this.count * SLOT_BYTES + this.#offsetOf(index);
  }

  #nameAt(start: number): number {
    return start + (this.#bytes[start] < LONG_NAME ? 1 : 5);
  }

  #tagAt(start: number): number {
    const length = this.#bytes[start];
    return length < LONG_NAME
      ? start + 1 + length
      : start + 5 + (this.#view.getUint32(start + 1) | 0);
  }

  /** The offset of a value in the segment. */
  valueAt(index: number): number {
    const sizeClass = this.#bytes[this.#slotsAt + index * SLOT_BYTES] & 3;
    return this.#tagAt(this.#startOf(index)) + tagBytes(sizeClass);
  }
}
