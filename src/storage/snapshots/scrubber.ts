// The layout of pages: https://www.sqlite.org/fileformat.html
import { Buffer } from "node:buffer";
import { asBuffer } from "../../base/bytes.ts";
import { assertStored } from "../errors.ts";

/** Offsets in the database header, which is the start of page 1. */
const HEADER = { firstTrunk: 32, freePages: 36, bytes: 100 } as const;
/** Offsets in the header of a b-tree page. */
const TREE_HEADER = { firstFreeBlock: 1, cellCount: 3, cellsStart: 5, lastChild: 8 } as const;
/** What the pointer map says of a page. */
const PAGE_USE = { root: 1, free: 2, firstOverflow: 3, laterOverflow: 4, branch: 5 } as const;
/** The first byte of a b-tree page. */
const PAGE_KIND = { innerIndex: 2, innerTable: 5, leafIndex: 10, leafTable: 13 } as const;
const MAP_ENTRY_BYTES = 5;
const POINTER_BYTES = 4;
/** The header of an inner b-tree page also has the pointer to its last child. */
const LEAF_HEADER_BYTES = 8;
const INNER_HEADER_BYTES = LEAF_HEADER_BYTES + POINTER_BYTES;
/** A free block begins with the offset of the next one and its own size, two bytes each. */
const FREE_BLOCK_HEADER_BYTES = 4;

/** The part of a cell's payload that does not fit into its page. */
interface Overflow {
  readonly firstPage: number;
  readonly bytes: number;
}

/** Reads bytes of the database file. */
type Fill = (chunk: Uint8Array, offset: number) => void;

/**
 * Presents an SQLite file without the remains of deleted rows. Free pages, the free space in b-tree
 * pages and the ends of overflow chains read as zeros, and one table reads as empty. Each page
 * keeps its place, and the pointer map tells its use, so the file is neither copied nor walked.
 */
export class Scrubber {
  readonly #fill: Fill;
  readonly #pageBytes: number;
  readonly #pageCount: number;
  /** The root page of the table that reads as empty. */
  readonly #emptiedRoot: number;
  /** The trunk pages of the file's list of free pages. */
  readonly #trunks = new Set<number>();
  /** The other pages of the emptied table. Each becomes a trunk, and is mapped to the next one. */
  readonly #freedPages = new Map<number, number>();
  #firstTrunk = 0;
  /** The page of the pointer map that was read last. */
  #lastMap: { readonly number: number; readonly page: Buffer } | undefined;

  /** The file must have a pointer map, which `auto_vacuum` creates. */
  constructor(fill: Fill, file: Record<"pageBytes" | "pageCount" | "emptiedRoot", number>) {
    this.#fill = fill;
    this.#pageBytes = file.pageBytes;
    this.#pageCount = file.pageCount;
    this.#emptiedRoot = file.emptiedRoot;
  }

  /** Reads the list of free pages and the emptied table, a page at each step. It precedes `fill`. */
  *prepare(): Generator<void> {
    this.#firstTrunk = this.#readPage(1).readUInt32BE(HEADER.firstTrunk);
    for (let trunk = this.#firstTrunk; trunk !== 0; trunk = this.#readPage(trunk).readUInt32BE()) {
      assertStored(!this.#trunks.has(trunk), "the list of free pages ends");
      this.#trunks.add(trunk);
      yield;
    }
    const pending = this.#emptiedRoot === 0 ? [] : [this.#emptiedRoot];
    for (const number of pending) {
      const page = this.#readPage(number);
      for (const child of childrenOf(page)) pending.push(this.#freePage(child));
      for (const { firstPage } of overflowsOf(page)) {
        for (let next = firstPage; next !== 0; next = this.#readPage(next).readUInt32BE()) {
          yield;
          this.#freePage(next);
        }
      }
      yield;
    }
  }

  /** Fills `chunk` from `offset` on. */
  fill(chunk: Uint8Array, offset: number): void {
    const size = this.#pageBytes;
    const start = offset - offset % size;
    const length = Math.ceil((offset + chunk.length) / size) * size - start;
    const pages = length === chunk.length ? asBuffer(chunk) : Buffer.alloc(length);
    this.#fill(pages, start);
    for (let at = 0; at < length; at += size) {
      this.#scrub(pages.subarray(at, at + size), (start + at) / size + 1);
    }
    if (length !== chunk.length) pages.copy(chunk, 0, offset - start);
  }

  #scrub(page: Buffer, number: number): void {
    if (number === 1) {
      page.writeUInt32BE(this.#firstTrunk, HEADER.firstTrunk);
      const freePages = page.readUInt32BE(HEADER.freePages) + this.#freedPages.size;
      page.writeUInt32BE(freePages, HEADER.freePages);
      return clearFreeSpace(page, HEADER.bytes);
    }
    if (number === this.#mapPageOf(number)) return this.#markFreed(page, number);
    if (number === this.#emptiedRoot) {
      page.fill(0);
      page[0] = PAGE_KIND.leafTable;
      page.writeUInt16BE(page.length, TREE_HEADER.cellsStart);
      return;
    }
    const nextTrunk = this.#freedPages.get(number);
    if (nextTrunk !== undefined) {
      page.fill(0).writeUInt32BE(nextTrunk);
      return;
    }
    switch (this.#mapEntryOf(number).use) {
      case PAGE_USE.root:
      case PAGE_USE.branch:
        return clearFreeSpace(page, 0);
      case PAGE_USE.free: {
        // A trunk keeps its pointer to the next trunk, its count, and that many page numbers.
        const pointers = this.#trunks.has(number) ? 2 + page.readUInt32BE(POINTER_BYTES) : 0;
        page.fill(0, pointers * POINTER_BYTES);
        return;
      }
      case PAGE_USE.firstOverflow:
      case PAGE_USE.laterOverflow:
        // Only the last page of a chain, which points to no next one, has unused bytes.
        if (page.readUInt32BE() === 0) page.fill(0, POINTER_BYTES + this.#lastPayloadBytes(number));
    }
  }

  /** Adds a page to the list of free pages, and returns it. */
  #freePage(number: number): number {
    assertStored(!this.#freedPages.has(number), "a page is used once");
    this.#freedPages.set(number, this.#firstTrunk);
    this.#firstTrunk = number;
    return number;
  }

  #markFreed(map: Buffer, mapNumber: number): void {
    for (let at = 0; at + MAP_ENTRY_BYTES <= map.length; at += MAP_ENTRY_BYTES) {
      if (!this.#freedPages.has(mapNumber + 1 + at / MAP_ENTRY_BYTES)) continue;
      map.fill(0, at, at + MAP_ENTRY_BYTES);
      map[at] = PAGE_USE.free;
    }
  }

  /** The bytes of payload in the last page of an overflow chain, which only its cell knows. */
  #lastPayloadBytes(last: number): number {
    let first = last;
    let entry = this.#mapEntryOf(first);
    for (let left = this.#pageCount; entry.use === PAGE_USE.laterOverflow && left > 0; left--) {
      first = entry.parent;
      entry = this.#mapEntryOf(first);
    }
    const overflows = overflowsOf(this.#readPage(entry.parent));
    const cell = overflows.find(({ firstPage }) => firstPage === first);
    assertStored(cell !== undefined, "an overflow page belongs to a cell");
    return (cell.bytes - 1) % (this.#pageBytes - POINTER_BYTES) + 1;
  }

  /** The pointer map begins at page 2. Each of its pages is followed by the pages it describes. */
  #mapPageOf(number: number): number {
    return number - (number - 2) % (Math.floor(this.#pageBytes / MAP_ENTRY_BYTES) + 1);
  }

  #mapEntryOf(page: number): { readonly use: number; readonly parent: number } {
    const number = this.#mapPageOf(page);
    if (this.#lastMap?.number !== number) this.#lastMap = { number, page: this.#readPage(number) };
    const at = (page - number - 1) * MAP_ENTRY_BYTES;
    return { use: this.#lastMap.page[at], parent: this.#lastMap.page.readUInt32BE(at + 1) };
  }

  #readPage(number: number): Buffer {
    assertStored(number >= 1 && number <= this.#pageCount, "a page is within the file");
    const page = Buffer.allocUnsafe(this.#pageBytes);
    this.#fill(page, (number - 1) * this.#pageBytes);
    return page;
  }
}

/** Zeroes the gap and the free blocks of a b-tree page whose header begins at `start`. */
function clearFreeSpace(page: Buffer, start: number): void {
  const gap = cellPointersAt(page, start) + 2 * page.readUInt16BE(start + TREE_HEADER.cellCount);
  page.fill(0, gap, page.readUInt16BE(start + TREE_HEADER.cellsStart));
  let end = gap;
  const firstBlock = page.readUInt16BE(start + TREE_HEADER.firstFreeBlock);
  for (let block = firstBlock; block !== 0; block = page.readUInt16BE(block)) {
    const bytes = page.readUInt16BE(block + 2);
    assertStored(
      block >= end && bytes >= FREE_BLOCK_HEADER_BYTES,
      "the free blocks of a page are in order",
    );
    end = block + bytes;
    page.fill(0, block + FREE_BLOCK_HEADER_BYTES, end);
  }
}

function cellPointersAt(page: Buffer, start: number): number {
  const isInner = page[start] < PAGE_KIND.leafIndex;
  return start + (isInner ? INNER_HEADER_BYTES : LEAF_HEADER_BYTES);
}

/** The offsets of the cells of a b-tree page whose header begins at `start`. */
function cellsOf(page: Buffer, start: number): number[] {
  const at = cellPointersAt(page, start);
  const length = page.readUInt16BE(start + TREE_HEADER.cellCount);
  return Array.from({ length }, (_, i) => page.readUInt16BE(at + 2 * i));
}

/** The pages directly below a page of a table. */
function childrenOf(page: Buffer): number[] {
  if (page[0] !== PAGE_KIND.innerTable) return [];
  return [TREE_HEADER.lastChild, ...cellsOf(page, 0)].map((at) => page.readUInt32BE(at));
}

/** The overflow chains that begin in a b-tree page. */
function overflowsOf(page: Buffer): Overflow[] {
  // Page 1 has the schema. Its header precedes that of its b-tree page, and begins with a letter.
  const start = page[0] > PAGE_KIND.leafTable ? HEADER.bytes : 0;
  const kind = page[start];
  if (kind === PAGE_KIND.innerTable) return [];
  // SQLite's formulas for the part of a payload that stays on the page (section 1.6).
  const payloadFraction = (of255: number) => Math.floor((page.length - 12) * of255 / 255) - 23;
  const localMin = payloadFraction(32);
  const localMax = kind === PAGE_KIND.leafTable ? page.length - 35 : payloadFraction(64);
  return cellsOf(page, start).flatMap((cell) => {
    const size = varintAt(page, kind === PAGE_KIND.innerIndex ? cell + POINTER_BYTES : cell);
    if (size.value <= localMax) return [];
    const payloadAt = kind === PAGE_KIND.leafTable ? varintAt(page, size.end).end : size.end;
    const fitting = localMin + (size.value - localMin) % (page.length - POINTER_BYTES);
    const local = fitting <= localMax ? fitting : localMin;
    return [{ firstPage: page.readUInt32BE(payloadAt + local), bytes: size.value - local }];
  });
}

/** A variable-length integer, which is exact below 2^53, and the offset after it. */
function varintAt(page: Buffer, start: number): { readonly value: number; readonly end: number } {
  let value = 0;
  for (let at = start;; at++) {
    value = value * 128 + (page[at] & 0x7f);
    if (page[at] < 0x80 || at === start + 8) return { value, end: at + 1 };
  }
}
