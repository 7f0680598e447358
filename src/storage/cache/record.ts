import { UNCOUNTED_BYTES } from "../groups.ts";
import { type Bytes, sliceBytes } from "../../base/bytes.ts";
import { KEY_BYTES, KEY_TYPES, type KeyType } from "../types.ts";
import { aligned, type Attachment, Segment } from "./segment.ts";

/*
 * A record is a key or a page in the cache:
 *
 *   header (56 bytes) | name | details (48 bytes, only if the value is a tree) | value
 *
 * `at` is a byte offset, so `at >> 2` indexes a segment's 32-bit `words`, and `at >> 3` its
 * `doubles`.
 */
export const HEADER_BYTES = 56;
export const DETAILS_BYTES = 48;

/** The record is a page. Otherwise it is a key. */
export const PAGE = 1;
/** The record was moved or removed: only its capacity is valid. */
export const FREE = 2;
/** The key or page does not exist. */
export const ABSENT = 4;
/** state.db has, or may have, a row for it. */
export const STORED = 8;
/** The value of the key is the root of a tree. */
export const TREE = 16;
/** The record has an attachment. Unless the record is a TREE, the attachment is the key's value. */
export const ATTACHED = 32;
/** The value is in the spill file. For a key, the attachment then holds the file position. */
export const SPILLED = 64;

const ENCODINGS: readonly (Bytes | undefined)[] = [
  undefined,
  "raw",
  "embstr",
  "listpack",
  "hashtable",
  "intset",
  "skiplist",
  "quicklist",
  "stream",
  "sliced-array",
];

/** Names up to this length are compared in a loop. Longer ones are compared as strings. */
const LOOPED_NAME_MAX = 64;

/**
 * A pointer to a record. It is valid until the cache moves or removes the record: see
 * `Cache.moves`.
 */
export class CacheRecord {
  // Without `declare`, every construction would first run a field initializer.
  declare segment: Segment;
  /** The offset in the segment. */
  declare at: number;

  constructor(segment: Segment, at: number) {
    this.segment = segment;
    this.at = at;
  }

  /** The hash under which the address table stores the record. */
  get hash(): number {
    return this.segment.words[this.at >> 2];
  }
  set hash(value: number) {
    this.segment.words[this.at >> 2] = value;
  }

  /** The bytes that the record takes in its segment. */
  get capacity(): number {
    return this.segment.words[(this.at >> 2) + 1];
  }
  set capacity(value: number) {
    this.segment.words[(this.at >> 2) + 1] = value;
  }

  /** The generation of its last change. 0 if it was read from state.db. */
  get generation(): number {
    return this.segment.words[(this.at >> 2) + 2];
  }
  set generation(value: number) {
    this.segment.words[(this.at >> 2) + 2] = value;
  }

  /** Identifies the keyspace. `space % SLOT_COUNT` is its storage slot (../row_ids.ts). */
  get space(): number {
    return this.segment.words[(this.at >> 2) + 3];
  }
  set space(value: number) {
    this.segment.words[(this.at >> 2) + 3] = value;
  }

  /** The last access time. Negated when the clock hand passes, so the sign is the CLOCK bit. */
  get usedAtS(): number {
    return this.segment.words[(this.at >> 2) + 4];
  }
  set usedAtS(value: number) {
    this.segment.words[(this.at >> 2) + 4] = value;
  }

  /** A bit set of the flag constants above. */
  get flags(): number {
    return this.segment.bytes[this.at + 20];
  }
  set flags(value: number) {
    this.segment.bytes[this.at + 20] = value;
  }

  /** The key's logarithmic access counter, as in Redis's LFU. */
  get uses(): number {
    return this.segment.bytes[this.at + 21];
  }
  set uses(value: number) {
    this.segment.bytes[this.at + 21] = value;
  }

  /** For a key, its sequence number in its slot, in order of creation. For a page, the page id. */
  get id(): number {
    return this.segment.doubles[(this.at >> 3) + 3];
  }
  set id(value: number) {
    this.segment.doubles[(this.at >> 3) + 3] = value;
  }

  /** The version of a key. */
  get version(): number {
    return this.segment.doubles[(this.at >> 3) + 4];
  }
  set version(value: number) {
    this.segment.doubles[(this.at >> 3) + 4] = value;
  }

  /** The owner of a page. It shares the bytes of `version`. */
  get pageOwner(): number {
    return this.segment.doubles[(this.at >> 3) + 4];
  }
  set pageOwner(value: number) {
    this.segment.doubles[(this.at >> 3) + 4] = value;
  }

  /** The expiry of a key. */
  get expireAtMs(): number {
    return this.segment.doubles[(this.at >> 3) + 5];
  }
  set expireAtMs(value: number) {
    this.segment.doubles[(this.at >> 3) + 5] = value;
  }

  /** The position of a page in the spill file, or -1. It shares the bytes of `expireAtMs`. */
  get spillAt(): number {
    return this.segment.doubles[(this.at >> 3) + 5];
  }
  set spillAt(value: number) {
    this.segment.doubles[(this.at >> 3) + 5] = value;
  }

  /** 0 for a page. */
  get nameLength(): number {
    return this.segment.words[(this.at >> 2) + 12];
  }
  set nameLength(value: number) {
    this.segment.words[(this.at >> 2) + 12] = value;
  }

  /** 0 if the value is attached. */
  get valueLength(): number {
    return this.segment.words[(this.at >> 2) + 13];
  }
  set valueLength(value: number) {
    this.segment.words[(this.at >> 2) + 13] = value;
  }

  get type(): KeyType {
    return KEY_TYPES[this.segment.bytes[this.at + 22]];
  }
  set type(type: KeyType) {
    this.segment.bytes[this.at + 22] = type === "string" ? 0 : KEY_TYPES.indexOf(type);
  }

  /** The reply of OBJECT ENCODING. Undefined for a string whose encoding follows from its value. */
  get encoding(): Bytes | undefined {
    return ENCODINGS[this.segment.bytes[this.at + 23]];
  }
  set encoding(encoding: Bytes | undefined) {
    if (encoding !== undefined && encoding === this.encoding) return;
    this.segment.bytes[this.at + 23] = encoding === undefined ? 0 : ENCODINGS.indexOf(encoding);
  }

  /** The owner id, which all pages of the key's tree carry. RENAME does not change it. */
  get owner(): number {
    return this.segment.view.getFloat64(this.detailsAt, true);
  }
  set owner(value: number) {
    this.segment.view.setFloat64(this.detailsAt, value, true);
  }

  /** The number of elements, or the length of a string. */
  get size(): number {
    return this.segment.view.getFloat64(this.detailsAt + 8, true);
  }
  set size(value: number) {
    this.segment.view.setFloat64(this.detailsAt + 8, value, true);
  }

  /** The earliest expiry of an element, or NO_EXPIRY. */
  get nextExpiryMs(): number {
    return this.segment.view.getFloat64(this.detailsAt + 16, true);
  }
  set nextExpiryMs(value: number) {
    this.segment.view.setFloat64(this.detailsAt + 16, value, true);
  }

  /** Incremented when elements change position so that open scan cursors must restart. */
  get cursorEpoch(): number {
    return this.segment.view.getFloat64(this.detailsAt + 24, true);
  }
  set cursorEpoch(value: number) {
    this.segment.view.setFloat64(this.detailsAt + 24, value, true);
  }

  /** The size of the elements, as maxmemory counts it. */
  get elementBytes(): number {
    return this.segment.view.getFloat64(this.detailsAt + 32, true);
  }
  set elementBytes(value: number) {
    this.segment.view.setFloat64(this.detailsAt + 32, value, true);
  }

  /**
   * The last insertion number that was assigned to an element (../collections/insertion_order.ts).
   */
  get lastInsertion(): number {
    return this.segment.view.getFloat64(this.detailsAt + 40, true);
  }
  set lastInsertion(value: number) {
    this.segment.view.setFloat64(this.detailsAt + 40, value, true);
  }

  get detailsAt(): number {
    return this.at + HEADER_BYTES + this.nameLength;
  }

  get valueAt(): number {
    return this.detailsAt + (this.has(TREE) ? DETAILS_BYTES : 0);
  }

  /** The bytes of the record that are in use. */
  get length(): number {
    return this.valueAt - this.at + (this.has(SPILLED) ? 0 : this.valueLength);
  }

  has(flags: number): boolean {
    return (this.flags & flags) !== 0;
  }

  get name(): Bytes {
    if (this.nameLength > UNCOUNTED_BYTES) this.segment.onAllocate?.(this.nameLength);
    return sliceBytes(this.segment.bytes, this.at + HEADER_BYTES, this.detailsAt);
  }

  hasName(name: Bytes): boolean {
    const { length } = name;
    if (this.nameLength !== length) return false;
    if (length > LOOPED_NAME_MAX) return this.name === name;
    const { bytes } = this.segment;
    const start = this.at + HEADER_BYTES;
    for (let i = 0; i < length; i++) if (bytes[start + i] !== name.charCodeAt(i)) return false;
    return true;
  }

  get attachment(): Attachment | undefined {
    return this.has(ATTACHED) ? this.segment.attachments?.get(this.at) : undefined;
  }

  get hasAttachedText(): boolean {
    return (this.flags & (ATTACHED | TREE | SPILLED)) === ATTACHED;
  }

  /** The value of a string that is neither a tree nor spilled. */
  get text(): Bytes {
    if (this.has(ATTACHED)) return this.attachment?.value as Bytes;
    const start = this.detailsAt;
    return sliceBytes(this.segment.bytes, start, start + this.valueLength);
  }

  /** The earliest expiry of the key and its elements. */
  get dueAtMs(): number {
    return this.has(TREE) ? Math.min(this.expireAtMs, this.nextExpiryMs) : this.expireAtMs;
  }

  /** The size of the value, as maxmemory counts it. */
  get valueBytes(): number {
    if (this.has(TREE)) return this.elementBytes;
    return this.hasAttachedText ? this.text.length : this.valueLength;
  }

  /** The size of the key with its value, as maxmemory counts it. */
  get dataBytes(): number {
    return KEY_BYTES + this.nameLength + this.valueBytes;
  }
}

/** A record outside of any cache, with space for a value of this size. */
export function detachedRecord(bytes: number): CacheRecord {
  return new CacheRecord(new Segment(new ArrayBuffer(aligned(HEADER_BYTES + bytes))), 0);
}
