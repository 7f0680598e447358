import { maxOf, minOf } from "../../base/arrays.ts";
import type { Bytes } from "../../base/bytes.ts";
import { byPlace, sortedByPlace } from "./all_rows.ts";
import type { ReadRows } from "./copied_rows.ts";
import type { ChangedRows } from "./element_changes.ts";
import { type ElementRow, type ElementTables, type PlacedTableName } from "./element_tables.ts";
import { assertStored } from "../errors.ts";
import { NameStream, type PlacedElement } from "./name_stream.ts";
import type { Page, PageRequest } from "../types.ts";
import type { SqlValue } from "../sqlite/types.ts";
import { NAMES_PER_PAGE, StoredNames } from "../keys/stored_names.ts";
import type { WorkMeter } from "../keys/work_meter.ts";
import { PlaceCounts, type Spot } from "./place_counts.ts";

/** The number of rows read at a time. */
const PAGE_ROWS = 256;
/** The number of rows read at a time when all are read. It takes some milliseconds. */
const NAMED_PAGE_ROWS = 4096;
/** Of large rows, only as many are read at a time as have about this size. */
const PAGE_BYTES = 1024 * 1024;
/** The most last elements kept in memory, so that the next place is known without a search. */
const TAIL_MAX = 1024;

/** Returns the changes that SQL does not have, or may not have yet, the newest first. */
export type Overlays = () => readonly (ChangedRows | undefined)[];

/** An element in memory, with its place. */
export interface PlacedItem {
  readonly name: Bytes;
  readonly n: number;
}

export interface SparseElementsOptions {
  /** The average size of a row. */
  readonly rowBytes: () => number;
  readonly elements: ElementTables;
  readonly table: PlacedTableName;
  readonly read: ReadRows;
  readonly overlays: Overlays;
  readonly work: WorkMeter;
  /** The number of elements. */
  readonly count: () => number;
}

/** A row's name, and its place among the elements. */
const nameOf = (row: ElementRow) => row[0] as Bytes;
const placeOf = (row: ElementRow) => row[1] as number;

/**
 * The elements of a large collection that stay in SQL. One element is read when it is needed, and
 * all are read in the order of their places. Changes that are not written yet, or are being
 * written, override the rows in SQL, which may already include them.
 */
export class SparseElements {
  readonly #elements: ElementTables;
  readonly #table: PlacedTableName;
  readonly #read: ReadRows;
  readonly #overlays: Overlays;
  readonly #work: WorkMeter;
  readonly #rowBytes: () => number;
  /** The changed elements that exist, sorted by place. Created when first needed. */
  #changed: ElementRow[] | undefined;
  /** The names of all elements. */
  readonly #names: StoredNames<Bytes>;
  /** The last elements by place. */
  #tail: ElementRow[] = [];
  /** Created when an element is first requested by rank. */
  #counts: PlaceCounts | undefined;
  /** The last lookup, until an element changes: a command looks at an element before it sets it. */
  #asked: { readonly name: Bytes; readonly row: ElementRow | undefined } | undefined;

  constructor({ elements, table, read, overlays, work, count, rowBytes }: SparseElementsOptions) {
    this.#rowBytes = rowBytes;
    this.#elements = elements;
    this.#table = table;
    this.#read = read;
    this.#overlays = overlays;
    this.#work = work;
    this.#names = new StoredNames({
      read: (after) => {
        const limit = this.#fitting(NAMES_PER_PAGE);
        const rows = read((owner) => elements.named(table, owner, after, limit));
        const names = rows.map(nameOf);
        return { names, next: rows.length < limit ? undefined : names[names.length - 1] };
      },
      unwritten: () => namesIn(overlays()),
      count,
    });
  }

  /** The row of an element: its name, its place and the other columns of its table. */
  row(name: Bytes): ElementRow | undefined {
    if (this.#asked?.name !== name) this.#asked = { name, row: this.#find(name) };
    return this.#asked.row;
  }

  #find(name: Bytes): ElementRow | undefined {
    if (!this.#names.mayHave(name)) return undefined;
    for (const overlay of this.#overlays()) {
      const row = overlay?.get(name);
      if (row !== undefined) return isThere(row) ? row : undefined;
    }
    const row = this.#read((owner) => this.#elements.one(this.#table, owner, name));
    if (row === undefined) this.#names.missed();
    return row;
  }

  /** The place for a new element: after the last one. */
  nextPlace(): number {
    const known = this.#tail.at(-1);
    if (known !== undefined) return placeOf(known) + 1;
    const last = this.#last();
    if (last === undefined) return 1;
    this.#tail.push(last);
    return placeOf(last) + 1;
  }

  /** Takes over all elements, and their counts by place: knowing them saves searches. */
  begin(items: readonly PlacedItem[], counts: PlaceCounts | undefined): void {
    const { name, n } = items[items.length - 1];
    this.#tail.push([name, n]);
    this.#counts = counts;
    this.#names.begin(items, this.#work);
  }

  /** Notes that a new element was added at the place from `nextPlace`. */
  added(row: ElementRow): void {
    this.#names.add(nameOf(row));
    this.#counts?.add(placeOf(row));
    this.#tail.push(row);
    if (this.#tail.length > TAIL_MAX) this.#tail = this.#tail.slice(TAIL_MAX / 2);
  }

  /** Notes that the element with this row was removed. */
  removed(row: ElementRow): void {
    this.#counts?.add(placeOf(row), -1);
    remove(this.#tail, placeOf(row));
    if (this.#changed !== undefined) remove(this.#changed, placeOf(row));
  }

  /** Call this before many calls of `removed`: the changes are sorted anew afterwards. */
  willRemoveMany(): void {
    this.#changed = undefined;
  }

  /** Elements of any places are about to be removed: what is known of places is read again. */
  forgetPlaces(): void {
    this.#counts = undefined;
    this.#tail = [];
    this.#changed = undefined;
  }

  /** Notes that the overlays have a new row for an element. */
  put(row: ElementRow): void {
    this.#asked = undefined;
    if (this.#changed === undefined || !isThere(row)) return;
    const at = firstBehind(this.#changed, placeOf(row) - 1);
    const found = this.#changed[at];
    const isKnown = found !== undefined && placeOf(found) === placeOf(row);
    this.#changed.splice(at, isKnown ? 1 : 0, row);
  }

  /** Notes that the overlays lost some of their rows, which SQL has by then. */
  settled(): void {
    this.#changed = undefined;
  }

  /** The row of the element with this rank by place, among `size` elements. */
  ranked(rank: number, size: number): ElementRow {
    const { after, skip } = this.#countsFor(size).find(rank);
    const row = this.first(after, skip + 1)[skip];
    assertStored(row !== undefined, "a collection has as many elements as it counts");
    return row;
  }

  /** Like `ranked` for each rank. Rows are read in the order of their places, many at a time. */
  allRanked(ranks: readonly number[], size: number): ElementRow[] {
    const counts = this.#countsFor(size);
    const sorted = Float64Array.from(ranks).sort();
    const rows: ElementRow[] = [];
    for (let from = 0; from < sorted.length; from += NAMED_PAGE_ROWS) {
      const spots = Array.from(
        sorted.subarray(from, from + NAMED_PAGE_ROWS),
        (rank) => counts.find(rank),
      );
      for (const row of this.#rowsAt(spots)) rows.push(row);
      this.#work.step(spots.length);
    }
    return ranks.map((rank) => rows[indexOf(sorted, rank)]);
  }

  /** The rows at these results of PlaceCounts.find, which ascend. */
  #rowsAt(spots: readonly Spot[]): ElementRow[] {
    const changed = this.#sorted();
    const places = spots.filter(({ isKnown }) => isKnown).map(({ after }) => after + 1);
    const stored = this.#read((owner) => this.#elements.placed(this.#table, owner, places));
    let block: { after: number; rows: ElementRow[] } | undefined;
    const rowAt = ({ after, skip, isKnown }: Spot): ElementRow | undefined => {
      if (isKnown) return withPlace(changed, after + 1) ?? withPlace(stored, after + 1);
      // Backwards, the first one in a block needs the most rows.
      if (block?.after !== after) block = { after, rows: this.first(after, skip + 1) };
      return block.rows[skip];
    };
    const rows = spots.toReversed().map(rowAt).reverse();
    assertStored(rows.every(isRow), "a collection has as many elements as it counts");
    return rows;
  }

  /** The first `count` elements with a place above `after`. */
  first(after: number, count: number): ElementRow[] {
    const rows: ElementRow[] = [];
    for (const row of this.rows(after, count)) if (rows.push(row) === count) break;
    return rows;
  }

  #countsFor(size: number): PlaceCounts {
    if (this.#counts === undefined || this.#counts.isStale) this.#counts = this.#count(size);
    return this.#counts;
  }

  /** Counts the elements by place: first all those in SQL with one query, then the changed ones. */
  #count(size: number): PlaceCounts {
    const changed = this.#sorted();
    const names = new Set<string | number>();
    for (const overlay of this.#overlays()) {
      for (const name of overlay?.keys() ?? []) names.add(name);
    }
    // A flush may be committed between the queries.
    return this.#elements.together(() =>
      this.#read((owner) => this.#countRows(owner, size, changed, names))
    );
  }

  #countRows(
    owner: number,
    size: number,
    changed: readonly ElementRow[],
    names: ReadonlySet<string | number>,
  ): PlaceCounts {
    const elements = this.#elements;
    const table = this.#table;
    const [first] = elements.page(table, owner, 0, 1);
    const [last] = elements.lastPage(table, owner, Infinity, 1);
    const places = [first, last, changed[0], changed[changed.length - 1]].filter(isRow).map(
      placeOf,
    );
    const counts = new PlaceCounts(
      { first: minOf(places), last: maxOf(places) },
      size,
    );
    const { span, bits } = counts;
    if (names.size === 0 && span.last - span.first + 1 === size) {
      counts.fill();
      return counts;
    }
    for (const { block, count } of elements.countPlaces(table, owner, span.first, bits)) {
      counts.put(block, count);
    }
    for (const name of names) {
      const row = elements.one(table, owner, name as Bytes);
      if (row !== undefined) counts.add(placeOf(row), -1);
    }
    for (const row of changed) counts.add(placeOf(row));
    return counts;
  }

  /** The elements with a place above `after`, by place. Do not change them during the iteration. */
  *rows(after = 0, pageRows = this.#fitting(PAGE_ROWS)): Iterable<ElementRow> {
    const changed = this.#sorted();
    let at = firstBehind(changed, after);
    for (let from = after;;) {
      const page = this.#read((owner) => this.#elements.page(this.#table, owner, from, pageRows));
      for (const row of page) {
        if (this.#isChanged(nameOf(row))) continue;
        while (at < changed.length && placeOf(changed[at]) < placeOf(row)) yield changed[at++];
        yield row;
      }
      if (page.length < pageRows) break;
      from = placeOf(page[page.length - 1]);
    }
    while (at < changed.length) yield changed[at++];
  }

  /**
   * All elements, sorted by place. This is several times as fast as `rows`, but needs memory for
   * all of them. It takes long, so it reports its steps to `work`.
   */
  all(work: WorkMeter): ElementRow[] {
    const rows = [...this.#sorted()];
    let after: Bytes | undefined;
    for (;;) {
      const page = this.#read((owner) =>
        this.#elements.named(this.#table, owner, after, NAMED_PAGE_ROWS)
      );
      for (const row of page) if (!this.#isChanged(nameOf(row))) rows.push(row);
      work.step(page.length);
      if (page.length < NAMED_PAGE_ROWS) break;
      after = nameOf(page[page.length - 1]);
    }
    return sortedByPlace(rows, work);
  }

  /** All elements, sorted by name. `input` is for the streams. */
  streams(input: number): NameStream[] {
    const limit = this.#fitting(NAMED_PAGE_ROWS);
    const readPage = (after: SqlValue | undefined) =>
      this.#read((owner) => this.#elements.namedAfter(this.#table, owner, after, limit));
    const isClean = this.#overlays().every((rows) => rows === undefined || rows.size === 0);
    if (isClean) return [new NameStream(input, readPage)];
    return [
      new NameStream(input, readPage, { isSkipped: (name) => this.#isChanged(name) }),
      NameStream.of(input, this.#present().map(elementOf), this.#work),
    ];
  }

  /** A page of elements in descending order of places. */
  page({ before, count, gapsMax }: PageRequest): Page<ElementRow> {
    const changed = this.#sorted();
    let at = firstBehind(changed, before - 1) - 1;
    const found: ElementRow[] = [];
    const isFull = () => found.length === count;
    const full = () => ({ next: placeOf(found[count - 1]), found });
    let gaps = 0;
    let limit = count + 1;
    for (let from = before;;) {
      const rows = this.#lastPage(from, limit);
      for (const row of rows) {
        for (; at >= 0 && placeOf(changed[at]) >= placeOf(row); at--) {
          if (isFull()) return full();
          found.push(changed[at]);
        }
        if (this.#isChanged(nameOf(row))) {
          if (++gaps >= gapsMax) return { next: placeOf(row), found };
        } else if (isFull()) return full();
        else found.push(row);
      }
      if (rows.length < limit) break;
      from = placeOf(rows[rows.length - 1]);
      limit = this.#fitting(PAGE_ROWS);
    }
    for (; at >= 0; at--) {
      if (isFull()) return full();
      found.push(changed[at]);
    }
    return { next: 0, found };
  }

  /** How many rows to read at a time: `rows`, or fewer if they are large. */
  #fitting(rows: number): number {
    return Math.min(rows, Math.ceil(PAGE_BYTES / Math.max(1, this.#rowBytes())));
  }

  #lastPage(before: number, limit: number): ElementRow[] {
    return this.#read((owner) => this.#elements.lastPage(this.#table, owner, before, limit));
  }

  #last(): ElementRow | undefined {
    const changed = this.#sorted().at(-1);
    const limit = this.#fitting(PAGE_ROWS);
    for (let before = Infinity;;) {
      const page = this.#lastPage(before, limit);
      for (const row of page) {
        if (this.#isChanged(nameOf(row))) continue;
        return changed === undefined || placeOf(changed) < placeOf(row) ? row : changed;
      }
      if (page.length < limit) return changed;
      before = placeOf(page[page.length - 1]);
    }
  }

  #isChanged(name: Bytes): boolean {
    for (const overlay of this.#overlays()) if (overlay?.has(name)) return true;
    return false;
  }

  #sorted(): ElementRow[] {
    if (this.#changed !== undefined) return this.#changed;
    const present = this.#present();
    this.#changed = byPlace({ length: present.length, row: (at) => present[at] }, this.#work);
    return this.#changed;
  }

  /** The changed elements that exist, in any order. */
  #present(): readonly ElementRow[] {
    if (this.#changed !== undefined) return this.#changed;
    return [...newestRows(this.#overlays(), this.#work)].filter(isThere);
  }
}

/** The newest row of each changed element. It has only the name if the element was removed. */
export function* newestRows(
  overlays: readonly (ChangedRows | undefined)[],
  work: WorkMeter,
): Iterable<ElementRow> {
  const newer: ChangedRows[] = [];
  for (const overlay of overlays) {
    if (overlay === undefined || overlay.size === 0) continue;
    for (const [name, row] of overlay) {
      work.step();
      if (!newer.some((rows) => rows.has(name))) yield row;
    }
    newer.push(overlay);
  }
}

/** An element of a set or a sorted set from its row. */
export function elementOf([name, n, score]: ElementRow): PlacedElement & { name: Bytes } {
  return {
    name: name as Bytes,
    n: n as number,
    score: score === undefined ? undefined : Number(score),
  };
}

function isRow(row: ElementRow | undefined): row is ElementRow {
  return row !== undefined;
}

/** A row with only the key means that the element was removed. */
function isThere(row: ElementRow): boolean {
  return row.length > 1;
}

function* namesIn(overlays: readonly (ChangedRows | undefined)[]): Iterable<Bytes> {
  for (const rows of overlays) if (rows !== undefined) yield* rows.keys() as Iterable<Bytes>;
}

/** Removes the row with this place from rows sorted by place, if it is there. */
function remove(rows: ElementRow[], place: number): void {
  const at = firstBehind(rows, place - 1);
  if (at < rows.length && placeOf(rows[at]) === place) rows.splice(at, 1);
}

/** The row with this place, of rows sorted by place. */
function withPlace(rows: readonly ElementRow[], place: number): ElementRow | undefined {
  const at = firstBehind(rows, place - 1);
  return at < rows.length && placeOf(rows[at]) === place ? rows[at] : undefined;
}

/** An index of a number that is among these sorted ones. */
function indexOf(sorted: Float64Array, number: number): number {
  let low = 0;
  for (let high = sorted.length; low < high;) {
    const middle = (low + high) >> 1;
    if (sorted[middle] < number) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** The index of the first row with a place above `after`. */
function firstBehind(rows: readonly ElementRow[], after: number): number {
  let low = 0;
  let high = rows.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (placeOf(rows[middle]) <= after) low = middle + 1;
    else high = middle;
  }
  return low;
}
