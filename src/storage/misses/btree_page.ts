import { fromUint8Array } from "../../base/bytes.ts";
import type { SeekValue } from "./types.ts";

// The B-tree page types, and the flag that marks a leaf. The format is described in
// https://sqlite.org/fileformat2.html, sections 1.6 and 2.1.
const INDEX = 0x02;
const TABLE = 0x05;
const IS_LEAF = 0x08;
// The offsets of fields in a page's header, and the sizes of the header.
const CELL_COUNT_AT = 3;
const LAST_CHILD_AT = 8;
const LEAF_HEADER_BYTES = 8;
const INNER_HEADER_BYTES = 12;
/** The size of a page number, with which an overflow page and a cell of an inner page begin. */
const POINTER_BYTES = 4;
/** The sizes of the values with the serial types up to 11. */
const VALUE_BYTES: readonly number[] = [0, 1, 2, 3, 4, 6, 8, 8, 0, 0, 0, 0];
/** The serial types of NULL and of a float. */
const NULL = 0;
const REAL = 7;
/** The lowest serial type of a BLOB. From here on, even types are BLOBs and odd types are texts. */
const FIRST_BLOB = 12;

/** A column of a record: null also if it does not end on this page. */
export type Column = SeekValue | null;

/**
 * Parses a page of one of SQLite's B-trees. An invalid page gives wrong results or throws, but
 * never makes a call run for long.
 */
export class BtreePage {
  readonly bytes: Uint8Array;
  /** Whether several walks may use the page, in which case its buffer is never recycled. */
  isShared = false;
  readonly #view: DataView;
  /** The position after the last number read. */
  #at = 0;
  /** The row id of the cell that `#openCell` has read. */
  #rowId: number | bigint = 0;
  /** The size of that cell's record, including the part on overflow pages. */
  #recordBytes = 0;
  /** Where the part of that record on this page ends. */
  #localEnd = 0;

  constructor(pageBytes: number) {
    this.bytes = new Uint8Array(pageBytes);
    this.#view = new DataView(this.bytes.buffer);
  }

  get isValid(): boolean {
    const type = this.bytes[0] & ~IS_LEAF;
    return type === INDEX || type === TABLE;
  }

  get isLeaf(): boolean {
    return (this.bytes[0] & IS_LEAF) !== 0;
  }

  get isTable(): boolean {
    return (this.bytes[0] & ~IS_LEAF) === TABLE;
  }

  /** The number of cells. An inner page has one child more. */
  get count(): number {
    return this.#view.getUint16(CELL_COUNT_AT);
  }

  /** For an overflow page: the next one, or 0. */
  get nextOverflowPage(): number {
    return this.#view.getUint32(0);
  }

  /** The page before a cell, or the last child for `count`. */
  child(cell: number): number {
    return this.#view.getUint32(cell === this.count ? LAST_CHILD_AT : this.#cellAt(cell));
  }

  /** The first cell that is not before `key`, or `count`. */
  search(key: readonly SeekValue[]): number {
    let low = 0;
    let high = this.count;
    while (low < high) {
      const middle = (low + high) >> 1;
      if (this.compare(middle, key) < 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Compares a cell's row id, or the first columns of its index entry, with `key`. */
  compare(cell: number, key: readonly SeekValue[]): number {
    if (this.isTable) return compareNumbers(this.rowId(cell), key[0] as number | bigint);
    this.#openCell(cell);
    const start = this.#at;
    let valueAt = start + Number(this.#readVarint());
    for (let column = 0; column < key.length; column++) {
      const type = Number(this.#readVarint());
      const order = this.#compareValue(type, valueAt, key[column]);
      if (order !== 0) return order;
      valueAt += sizeOf(type);
    }
    return 0;
  }

  /** The row id of a table's cell. */
  rowId(cell: number): number | bigint {
    this.#openCell(cell);
    return this.#rowId;
  }

  /** A column of a cell's record, as a copy. */
  column(cell: number, column: number): Column {
    this.#openCell(cell);
    const start = this.#at;
    let valueAt = start + Number(this.#readVarint());
    for (let i = 0; i < column; i++) valueAt += sizeOf(Number(this.#readVarint()));
    const type = Number(this.#readVarint());
    const end = valueAt + sizeOf(type);
    if (type === NULL || !(end <= this.#localEnd)) return null;
    if (type < FIRST_BLOB) return this.#readNumber(type, valueAt);
    const bytes = this.bytes.slice(valueAt, end);
    return type % 2 === 0 ? bytes : fromUint8Array(bytes);
  }

  /** The first overflow page of a cell, and their number. Undefined if it has none. */
  overflow(cell: number): { readonly first: number; readonly count: number } | undefined {
    this.#openCell(cell);
    const bytes = this.#recordBytes - (this.#localEnd - this.#at);
    if (bytes === 0) return undefined;
    const count = Math.ceil(bytes / (this.bytes.length - POINTER_BYTES));
    return { first: this.#view.getUint32(this.#localEnd), count };
  }

  #cellAt(cell: number): number {
    return this.#view.getUint16((this.isLeaf ? LEAF_HEADER_BYTES : INNER_HEADER_BYTES) + 2 * cell);
  }

  /** Reads the head of a cell, up to its record. */
  #openCell(cell: number): void {
    const { isLeaf, isTable, bytes: { length } } = this;
    this.#at = this.#cellAt(cell) + (isLeaf ? 0 : POINTER_BYTES);
    const hasRecord = isLeaf || !isTable;
    const bytes = hasRecord ? Number(this.#readVarint()) : 0;
    this.#recordBytes = bytes;
    if (isTable) this.#rowId = this.#readVarint();
    // SQLite's formulas for the part of a record that stays on the page (section 1.6: X, M and K).
    const localMax = isTable ? length - 35 : ((length - 12) * 64 / 255 | 0) - 23;
    if (bytes <= localMax) {
      this.#localEnd = this.#at + bytes;
      return;
    }
    const localMin = ((length - 12) * 32 / 255 | 0) - 23;
    const local = localMin + (bytes - localMin) % (length - POINTER_BYTES);
    this.#localEnd = this.#at + (local <= localMax ? local : localMin);
  }

  /** Reads a big-endian varint: up to eight bytes of 7 bits, and a ninth of 8 bits. */
  #readVarint(): number | bigint {
    let value = 0;
    for (let count = 0; count < 7; count++) {
      const byte = this.bytes[this.#at++];
      value = value * 128 + (byte & 0x7f);
      if (byte < 0x80) return value;
    }
    const eighth = this.bytes[this.#at++];
    const high = BigInt(value) << 7n | BigInt(eighth & 0x7f);
    return eighth < 0x80 ? high : high << 8n | BigInt(this.bytes[this.#at++]);
  }

  /** Reads the value of a numeric serial type. */
  #readNumber(type: number, at: number): number | bigint {
    // The serial types 8 and 9 are the constants 0 and 1.
    if (type > REAL) return type - 8;
    if (type === REAL) return this.#view.getFloat64(at);
    if (VALUE_BYTES[type] === 8) return this.#view.getBigInt64(at);
    let value = this.#view.getInt8(at);
    for (let count = 1; count < VALUE_BYTES[type]; count++) {
      value = value * 256 + this.bytes[at + count];
    }
    return value;
  }

  /** SQLite sorts NULL first, then numbers, texts and BLOBs. */
  #compareValue(type: number, at: number, value: SeekValue): number {
    const isNumber = typeof value === "number" || typeof value === "bigint";
    if (type === NULL || (type < FIRST_BLOB && !isNumber)) return -1;
    if (isNumber) return type < FIRST_BLOB ? compareNumbers(this.#readNumber(type, at), value) : 1;
    const isText = typeof value === "string";
    if (isText !== (type % 2 === 1)) return isText ? 1 : -1;
    const length = sizeOf(type);
    const common = Math.min(length, value.length);
    for (let i = 0; i < common; i++) {
      // The rest of a long name is on other pages.
      if (at + i >= this.#localEnd) return 0;
      const order = this.bytes[at + i] - (isText ? value.charCodeAt(i) : value[i]);
      if (order !== 0) return order;
    }
    return length - value.length;
  }
}

/** The size of a value with this serial type, in bytes. */
function sizeOf(type: number): number {
  return type < FIRST_BLOB ? VALUE_BYTES[type] : Math.floor((type - FIRST_BLOB) / 2);
}

function compareNumbers(a: number | bigint, b: number | bigint): number {
  return a < b ? -1 : Number(a > b);
}
