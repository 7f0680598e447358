import { pushAll } from "../../base/arrays.ts";
import { type Bytes, toBuffer } from "../../base/bytes.ts";
import { CacheRecord, detachedRecord } from "../cache/record.ts";
import {
  entrySize,
  type EntryValue,
  PackedPage,
  PAGE_BYTES,
  PAGE_HEADER_BYTES,
} from "../pages/page.ts";
import { separatorBetween } from "../pages/tree.ts";
import type { SqlDatabase, SqlStatement } from "../sqlite/types.ts";

/** An entry of a page: see ../pages/page.ts. */
export interface Entry {
  readonly section: number;
  readonly key: number;
  readonly name: Bytes;
  readonly tag: number;
  readonly value: EntryValue;
}

/** The pages of sorted runs that wait to be merged, each with the position of its first entry. */
export const RUN_TABLE = `
CREATE TABLE conversion_run(id INTEGER PRIMARY KEY, level, section, key, name, data);
CREATE INDEX conversion_run_in_order ON conversion_run(level, section, key, name);
`;

/** The approximate memory of an Entry without its strings. */
const ENTRY_OBJECT_BYTES = 100;
/** An inner page accepts at least this many children, however long their bounds are. */
const CHILDREN_MIN = 4;

/** The approximate memory of an entry, in bytes. */
export function memoryOf({ name, tag, value }: Entry): number {
  return ENTRY_OBJECT_BYTES + entrySize(name, tag, value);
}

/** Builds one tree at a time from its leaves up, by an external merge sort: see README.md. */
export class TreeBuilder {
  readonly #insertRun: SqlStatement;
  readonly #selectFirstRun: SqlStatement;
  readonly #deleteRun: SqlStatement;
  readonly #insertPage: SqlStatement;
  readonly #page = new PackedPage();
  readonly #record = detachedRecord(PAGE_BYTES);
  #lastId: number;

  constructor(sql: SqlDatabase) {
    this.#insertRun = sql.prepare("INSERT INTO conversion_run VALUES (NULL, ?, ?, ?, ?, ?)");
    this.#selectFirstRun = sql.prepare(
      "SELECT id, level, data FROM conversion_run ORDER BY level, section, key, name LIMIT 1",
    );
    this.#deleteRun = sql.prepare("DELETE FROM conversion_run WHERE id = ?");
    this.#insertPage = sql.prepare("INSERT INTO page VALUES (?, ?, ?)");
    this.#lastId = Number(sql.prepare("SELECT max(id) AS id FROM page").get()?.id ?? 0);
  }

  /** The number of pages that are written so far. */
  get pages(): number {
    return this.#lastId;
  }

  get hasRuns(): boolean {
    return this.#selectFirstRun.get() !== undefined;
  }

  /** Sorts entries and stores them for `merge`. */
  addRun(entries: Entry[], level = 0): void {
    for (const page of paginate(entries.sort(compare), level)) {
      const [{ section, key, name }] = page;
      // The prefix "n" keeps the name from being empty: not all drivers can bind an empty BLOB.
      this.#insertRun.run(level, section, key, toBuffer("n" + name), this.#encode(page, level));
    }
  }

  /** Merges about `budgetBytes` of the runs. Returns the root when the tree is complete. */
  merge(owner: number, budgetBytes: number): Uint8Array | undefined {
    const entries: Entry[] = [];
    let next = this.#selectFirstRun.get();
    const level = Number(next?.level);
    let pages = 0;
    for (; next?.level === level && (budgetBytes > 0 || pages < CHILDREN_MIN); pages++) {
      const page = this.#decode(next.data as Uint8Array);
      for (const entry of page) budgetBytes -= memoryOf(entry);
      pushAll(entries, page);
      this.#deleteRun.run(next.id);
      next = this.#selectFirstRun.get();
    }
    if (next === undefined) return this.build(owner, entries, level);
    entries.sort(compare);
    if (next.level === level) {
      // Put back the entries after the first unread one, because unread entries may sort between.
      const [bound] = this.#decode(next.data as Uint8Array);
      const end = entries.findIndex((entry) => compare(entry, bound) > 0);
      if (end >= 0) this.addRun(entries.splice(end), level);
    }
    this.addRun(this.#writePages(owner, paginate(entries, level), level), level + 1);
    return undefined;
  }

  /** Writes a tree with all entries of a level. Returns its root, valid until the next call. */
  build(owner: number, entries: Entry[], level = 0): Uint8Array {
    const pages = paginate(entries.sort(compare), level);
    const isRoot = level === 0 ? pageBytesOf(entries) <= PAGE_BYTES : pages.length === 1;
    if (isRoot) return this.#encode(entries, level);
    return this.build(owner, this.#writePages(owner, pages, level), level + 1);
  }

  /** Stores consecutive pages. Returns their entries for the next level. */
  #writePages(owner: number, pages: readonly Entry[][], level: number): Entry[] {
    return pages.map((entries, at) => {
      this.#insertPage.run(++this.#lastId, owner, this.#encode(entries, level));
      const [first] = entries;
      const previous = level === 0 ? pages[at - 1]?.at(-1) : undefined;
      const name = previous === undefined ? first.name : nameBetween(previous, first);
      const count = entries.reduce((sum, { value }) => sum + (level === 0 ? 1 : Number(value)), 0);
      return { section: first.section, key: first.key, name, tag: this.#lastId, value: count };
    });
  }

  #recordWithCapacity(bytes: number): CacheRecord {
    return bytes <= PAGE_BYTES ? this.#record : detachedRecord(bytes);
  }

  #encode(entries: readonly Entry[], level: number): Uint8Array {
    const record = this.#recordWithCapacity(pageBytesOf(entries));
    const page = this.#page.clear(record, level);
    for (const { section, key, name, tag, value } of entries) {
      page.insert(page.count, section, key, name, tag, value);
    }
    return new Uint8Array(record.segment.bytes.buffer, record.valueAt, record.valueLength);
  }

  #decode(data: Uint8Array): Entry[] {
    const record = this.#recordWithCapacity(data.length);
    record.segment.bytes.set(data, record.valueAt);
    const page = this.#page.open(record);
    return Array.from({ length: page.count }, (_, at) => ({
      section: page.section(at),
      key: page.key(at),
      name: page.name(at),
      tag: page.tag(at),
      value: page.level === 0 ? page.value(at) : page.number(at),
    }));
  }
}

function compare(a: Entry, b: Entry): number {
  if (a.section !== b.section) return a.section - b.section;
  if (a.key !== b.key) return a.key < b.key ? -1 : 1;
  return a.name < b.name ? -1 : Number(a.name > b.name);
}

/** The shortest separator name that is greater than `previous` and not greater than `next`. */
function nameBetween(previous: Entry, next: Entry): Bytes {
  if (previous.section !== next.section || previous.key !== next.key) return "";
  return separatorBetween(previous.name, next.name);
}

function pageBytesOf(entries: readonly Entry[]): number {
  let bytes = PAGE_HEADER_BYTES;
  for (const { name, tag, value } of entries) bytes += entrySize(name, tag, value);
  return bytes;
}

/** Divides sorted entries into full pages. */
function paginate(entries: readonly Entry[], level: number): Entry[][] {
  const pages: Entry[][] = [];
  let bytes = 0;
  for (const entry of entries) {
    const size = entrySize(entry.name, entry.tag, entry.value);
    const last = pages.at(-1);
    bytes += size;
    if (last !== undefined && (bytes <= PAGE_BYTES || (level > 0 && last.length < CHILDREN_MIN))) {
      last.push(entry);
    } else {
      pages.push([entry]);
      bytes = PAGE_HEADER_BYTES + size;
    }
  }
  return pages;
}
