import { Buffer } from "node:buffer";
import { countOnes } from "../../base/bit_counts.ts";
import { type Bytes, sliceBytes, writeBytes } from "../../base/bytes.ts";
import { Collection } from "../collections/collection.ts";
import type { CollectionChanges } from "../collections/unwritten_rows.ts";
import type { CollectionHost } from "../collections/collection_host.ts";
import { assertStored } from "../errors.ts";
import type { SqlRow } from "../sqlite/types.ts";
import type { LongValue } from "./long_value.ts";
import { bytesOf, type ElementTables, PART_BYTES } from "../collections/element_tables.ts";

/** Strings of this size or more are stored in parts. */
export const LONG_STRING_BYTES_MIN = 1024 * 1024;

/** A string in parts. What is done to a part takes the time and memory of the part. */
export interface LongString {
  readonly length: number;
  /** The bytes [start, end), as far as the string has them. */
  read(start: number, end: number): Bytes;
  /**
   * The number of set bits in each part from number `first` on, and before `end`. They are
   * remembered until the part changes. Do not write during the iteration.
   */
  onesOfParts(first: number, end: number): Iterable<number>;
  /** Writes `patch` from byte `offset` on. A gap before it is filled with zero bytes. */
  write(offset: number, patch: Bytes): void;
}

/**
 * So many parts are read together when they are asked for in order. To find a row, SQLite reads a
 * dozen others whole.
 */
const PARTS_AHEAD = 32;

/** A part that is being changed. */
const SCRATCH = Buffer.alloc(PART_BYTES);
const ZEROS = "\0".repeat(PART_BYTES);

/**
 * The value of a long string. It is kept as it was set, as one string, until a part changes. Then
 * it is kept as parts until somebody reads it whole. Parts that are not in memory are read from SQL
 * when they are needed.
 */
export class CachedString extends Collection implements LongString {
  readonly type = "string";
  protected readonly elementOverheadBytes = 0;
  #length = 0;
  #whole: Bytes | undefined;
  /** The parts while `#whole` is undefined. An undefined part is only in SQL. */
  #parts: (Bytes | undefined)[] = [];
  /** The number of set bits in each part, where it is known. */
  #ones: (number | undefined)[] = [];
  /** The last part that was read from SQL. */
  #readTo = -Infinity;
  /** The value that the next flush writes before it writes changed parts. */
  #unwritten: LongValue | undefined;

  constructor(host: CollectionHost) {
    super(host, "raw");
  }

  get length(): number {
    return this.#length;
  }

  /** The number of rows. */
  protected get loadedSize(): number {
    return countParts(this.#length);
  }

  /** maxmemory counts a string by its length. The key's row stores it, so no part must be read. */
  override get dataBytes(): number {
    return this.#length;
  }

  override set dataBytes(bytes: number) {
    this.#length = bytes;
  }

  /** The whole string. */
  get value(): Bytes {
    // Reading makes half as many copies as writing does.
    this.host.work.memory.need(this.#length / 2);
    if (this.#whole !== undefined) return this.#whole;
    this.prepare();
    if (this.#parts.includes(undefined)) this.#readMissing();
    this.#whole = this.#parts.join("");
    this.#parts = [];
    return this.#whole;
  }

  /** Replaces the whole string. */
  assign(value: LongValue): void {
    const { whole } = value;
    this.isLoaded = true;
    this.forgetNoted();
    this.count(whole.length - this.elementBytes, whole.length, countParts(whole.length));
    this.#length = whole.length;
    this.#whole = whole;
    this.#unwritten = value;
    this.#ones = [];
    this.#parts = [];
    this.tell();
  }

  override takeChanges(): CollectionChanges {
    const whole = this.#unwritten;
    this.#unwritten = undefined;
    return { ...super.takeChanges(), whole };
  }

  override release(): void {
    super.release();
    this.#unwritten = undefined;
  }

  read(start: number, end: number): Bytes {
    const last = Math.min(end, this.#length);
    if (start >= last) return "";
    this.host.work.memory.need((last - start) / 2);
    if (this.#whole !== undefined) return this.#whole.slice(start, last);
    this.prepare();
    const parts: Bytes[] = [];
    for (let n = Math.floor(start / PART_BYTES); n * PART_BYTES < last; n++) {
      const at = n * PART_BYTES;
      parts.push(this.#part(n).slice(Math.max(0, start - at), last - at));
    }
    return parts.join("");
  }

  /** Parts that are read from SQL for this are not kept: they would replace much of the cache. */
  *onesOfParts(first: number, end: number): Iterable<number> {
    this.prepare();
    const ones = this.#ones;
    while (ones.length < end) ones.push(undefined);
    for (let n = first; n < end; n++) {
      if (ones[n] === undefined) this.#countOnes(n, end);
      const count = ones[n];
      assertStored(count !== undefined, "SQL has the parts that are not in memory");
      yield count;
    }
  }

  /** Counts the set bits of a part. If that is only in SQL, also those of some before `end`. */
  #countOnes(n: number, end: number): void {
    const part = this.#whole?.slice(n * PART_BYTES, (n + 1) * PART_BYTES) ?? this.#parts[n];
    if (part !== undefined) {
      this.#ones[n] = countOnes(part);
      return;
    }
    for (const row of this.#rowsFrom(n, Math.min(PARTS_AHEAD, end - n))) {
      const at = Number(row.n);
      this.#ones[at] ??= countOnes(this.#parts[at] ?? row.data as Bytes | Uint8Array);
    }
  }

  write(offset: number, patch: Bytes): void {
    this.prepare();
    this.#cut();
    const length = this.#length;
    const end = offset + patch.length;
    const { memory } = this.host.work;
    memory.keep(Math.max(0, end - length));
    for (let n = Math.floor(Math.min(offset, length) / PART_BYTES); n * PART_BYTES < end; n++) {
      const at = n * PART_BYTES;
      if (at < length) memory.keepValue(`${this.owner}:${n}`, PART_BYTES);
      const before = at < length ? this.#part(n) : "";
      const from = Math.min(PART_BYTES, Math.max(0, offset - at));
      const piece = patch.slice(Math.max(0, at - offset), Math.max(0, at + PART_BYTES - offset));
      const part = overwritten(before, from, piece);
      this.#parts[n] = part;
      if (n < this.#ones.length) this.#ones[n] = undefined;
      this.note(0, n, [n, part], part.length - before.length);
    }
    this.#length = Math.max(length, end);
    this.tell();
  }

  override prepare(): void {
    // This reads nothing: `fill` leaves the parts in SQL.
    this.load();
  }

  protected fill(): void {
    this.#parts = new Array(countParts(this.#length)).fill(undefined);
  }

  copyTo(other: this): void {
    other.assign({ whole: this.value });
  }

  /** Keeps the string as parts from now on. They are views of the whole string. */
  #cut(): void {
    const whole = this.#whole;
    if (whole === undefined) return;
    this.#whole = undefined;
    const partOf = (n: number) => whole.slice(n * PART_BYTES, (n + 1) * PART_BYTES);
    this.#parts = Array.from({ length: countParts(whole.length) }, (_, n) => partOf(n));
  }

  #part(n: number): Bytes {
    const known = this.#parts[n];
    if (known !== undefined) return known;
    const limit = n === this.#readTo + 1 ? PARTS_AHEAD : 1;
    this.#readTo = n + limit - 1;
    this.#holdRows(this.#rowsFrom(n, limit));
    const part = this.#parts[n];
    assertStored(part !== undefined, "SQL has the parts that are not in memory");
    return part;
  }

  #rowsFrom(n: number, limit: number): SqlRow[] {
    const { elements } = this.host;
    return elements.slice("string_part", this.owner, [n], [n + limit - 1], { skip: 0, limit });
  }

  #readMissing(): void {
    this.#holdRows(this.host.elements.each("string_part", this.owner));
  }

  /** Keeps the parts that are not in memory. */
  #holdRows(rows: Iterable<SqlRow>): void {
    for (const row of rows) {
      const n = Number(row.n);
      if (n >= this.#parts.length || this.#parts[n] !== undefined) continue;
      const part = this.#parts[n] = bytesOf(row.data);
      this.bytes += part.length;
      this.keyspace?.hold(part.length);
    }
  }
}

/** Reads a whole string from its rows. */
export function readLongString(elements: ElementTables, owner: number): Bytes {
  return elements.read("string_part", owner).map(({ data }) => bytesOf(data)).join("");
}

function countParts(length: number): number {
  return Math.ceil(length / PART_BYTES);
}

/**
 * Returns `part` with `piece` written at `from`, and zero bytes in a gap. It is a string of its own:
 * a concatenation would keep the former ones in memory.
 */
function overwritten(part: Bytes, from: number, piece: Bytes): Bytes {
  if (part === "" && from === PART_BYTES) return ZEROS;
  writeBytes(SCRATCH, part, 0);
  if (from > part.length) SCRATCH.fill(0, part.length, from);
  writeBytes(SCRATCH, piece, from);
  return sliceBytes(SCRATCH, 0, Math.max(part.length, from + piece.length));
}
