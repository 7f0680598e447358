import type { Bytes } from "../../base/bytes.ts";
import { ITEM_BYTES } from "../keys/memory_meter.ts";
import { CHUNK_MAX, ChunkedList } from "./chunked_list.ts";
import { Collection } from "../collections/collection.ts";
import type { CollectionChanges } from "../collections/unwritten_rows.ts";
import type { CollectionHost } from "../collections/collection_host.ts";
import type { ListEnd, ListOperations, ListPart } from "../collections/types.ts";
import { type ElementRow, type ElementTables, rangeRow } from "../collections/element_tables.ts";
import { STORED_UNITS } from "../keys/work_meter.ts";
import { ROW_OVERHEAD_BYTES } from "../collections/element_changes.ts";
import { EndChanges, RANGE_MAX } from "./end_changes.ts";
import { GAP, type SearchedRun } from "./list_chunk.ts";

/** The approximate memory of an element without its value, in bytes. */
const ELEMENT_OVERHEAD_BYTES = 48;

/** Elements that are passed in a unit of work, a chunk at a time. */
const PASSED_PER_UNIT = 2048;

/** If all unchanged elements are freed, a list must grow by this many bytes before another try. */
const SHED_BYTES_MIN = 256 * 1024;
/** The most elements that `shed` frees at a time. */
const SHED_ELEMENTS = 65_536;

/**
 * A list in memory. An element's position identifies its row. Of a large list in SQL, only the ends
 * and changed elements are loaded.
 */
export class CachedList extends Collection implements ListOperations {
  readonly type = "list";
  protected readonly elementOverheadBytes = ELEMENT_OVERHEAD_BYTES;
  readonly #list = new ChunkedList({
    read: (...run) => this.readRows((owner) => this.host.elements.lists.read(owner, ...run)),
    blocks: (...run) => this.readRows((owner) => this.host.elements.lists.blocks(owner, ...run)),
    search: (from, to, value) => this.#search(from, to, value),
    measure: (...run) => this.readRows((owner) => this.host.elements.lists.measure(owner, ...run)),
    loaded: (values) => this.#holdValues(values, 1),
  });
  /** SQL has all changes made before this epoch of the list. */
  #cleanBelow = 1;
  /** `shed` does nothing while the list takes less memory than this, in bytes. */
  #shedAbove = 0;
  /** Call `#noteEnds` before any other change, which would move them. */
  #ends: EndChanges | undefined;

  constructor(host: CollectionHost) {
    super(host, "quicklist");
  }

  get length(): number {
    return this.#list.length;
  }

  protected get loadedSize(): number {
    return this.#list.length;
  }

  at(index: number): Bytes {
    this.#spendOn(index);
    return this.#list.at(index);
  }

  /** Counts the chunks that are passed to find an element. */
  #spendOn(index: number): void {
    if (index >= PASSED_PER_UNIT) this.host.work.spend(index / PASSED_PER_UNIT);
  }

  range(start: number, stop: number): Bytes[] {
    this.host.work.spend(Math.max(0, stop - start + 1) / 2);
    this.#spendOn(start);
    this.willCollect(Math.max(0, stop - start + 1));
    const values = this.#list.range(start, stop);
    this.host.work.step(values.length);
    return values;
  }

  all(): Bytes[] {
    const values: Bytes[] = [];
    for (const part of this.parts()) {
      if (!("block" in part)) { for (const value of part) values.push(value); }
      else for (let at = part.from; at < part.to; at++) values.push(part.block.valueAt(at));
    }
    return values;
  }

  *parts(): Iterable<ListPart> {
    for (const part of this.#list.parts()) {
      this.host.work.spend("block" in part ? part.to - part.from : part.length);
      yield part;
    }
  }

  values(start: number, reverse = false): Iterable<Bytes> {
    return this.host.work.through(this.#list.values(start, reverse));
  }

  *offsetsOf(value: Bytes, reverse: boolean): Iterable<number> {
    const { work } = this.host;
    let compared = 0;
    for (const offset of this.#list.offsetsOf(value, reverse)) {
      work.spend(offset + 1 - compared);
      compared = offset + 1;
      yield offset;
    }
    work.spend(this.length - compared);
  }

  replace(index: number, value: Bytes): void {
    this.#spendOn(index);
    this.#noteEnds();
    const heldBytes = value.length - this.#list.at(index).length;
    this.#list.replace(index, value);
    const position = this.#list.positionAt(index);
    this.mark(0, position, [position, value], heldBytes);
  }

  push(end: ListEnd, value: Bytes): void {
    const position = end === "head" ? this.#list.unshift(value) : this.#list.push(value);
    if (!this.isAppending) return this.mark(0, position, [position, value], bytesOfElement(value));
    (this.#ends ??= new EndChanges()).pushed(end);
    this.count(bytesOfElement(value), ROW_OVERHEAD_BYTES + value.length, 1);
    this.tell();
  }

  append(values: readonly Bytes[]): void {
    const { length } = values;
    if (length === 0) return;
    let bytes = 0;
    for (const value of values) bytes += value.length;
    // SORT … GET may store a large value many times.
    this.host.work.spend(length * STORED_UNITS + bytes / 4096);
    this.host.work.memory.keep(bytes + length * ITEM_BYTES);
    this.#noteEnds();
    const first = this.#list.pushAll(values);
    const row = (at: number) => [first + at * GAP, values[at]];
    this.markNew({ length, row }, bytes + length * ELEMENT_OVERHEAD_BYTES, bytes);
  }

  pop(end: ListEnd): Bytes {
    const position = end === "head" ? this.#list.firstPosition : this.#list.lastPosition;
    const value = end === "head" ? this.#list.shift() : this.#list.pop();
    const heldBytes = -bytesOfElement(value);
    if (!this.isAppending) this.note(0, position, [position], heldBytes);
    else if ((this.#ends ??= new EndChanges()).popped(end, position, this.length)) {
      this.count(heldBytes, ROW_OVERHEAD_BYTES, 1);
    } else this.count(heldBytes, -ROW_OVERHEAD_BYTES - value.length, -1);
    this.tell();
    return value;
  }

  take(end: ListEnd, count: number): Bytes[] {
    this.willCollect(count);
    const taken: Bytes[] = [];
    // The last element takes the key with it.
    this.drop(end, Math.min(count, this.length - 1), taken);
    if (taken.length < count) taken.push(this.pop(end));
    return taken;
  }

  /** `taken` gets the values. */
  drop(end: ListEnd, count: number, taken?: Bytes[]): void {
    if (count < CHUNK_MAX || !this.isAppending) {
      for (let left = count; left > 0; left--) {
        const value = this.pop(end);
        taken?.push(value);
      }
      return;
    }
    this.#noteEnds();
    for (let left = count; left > 0;) {
      const run = this.#list.drop(Math.min(left, RANGE_MAX), end === "tail", taken);
      const bytes = run.valueBytes + run.length * ELEMENT_OVERHEAD_BYTES;
      // They are counted as though they had been read.
      if (!run.wasRead) this.#hold(bytes);
      this.changesOf(0).addNew({ length: 1, row: () => rangeRow(run.first, run.last) }, run.length);
      this.count(-bytes, run.length * ROW_OVERHEAD_BYTES, run.length);
      this.host.work.step(run.length);
      left -= run.length;
    }
    this.tell("set", count);
  }

  #noteEnds(): void {
    this.#ends?.addTo(this.changesOf(0), this.#list);
    this.#ends = undefined;
  }

  insert(index: number, value: Bytes): void {
    if (index === 0) return this.push("head", value);
    if (index === this.length) return this.push("tail", value);
    this.#spendOn(index);
    this.#noteEnds();
    let position = this.#list.roomBefore(index);
    if (position === undefined) {
      const moved = this.#list.spread(index);
      // All deletions come first, as an element may move to another one's old position.
      for (const { from } of moved) this.mark(0, from, [from], 0);
      for (const { to, value } of moved) this.mark(0, to, [to, value], 0);
      position = this.#list.roomBefore(index) as number;
    }
    this.#list.insert(index, position, value);
    this.mark(0, position, [position, value], bytesOfElement(value));
  }

  removeEqual(value: Bytes, limit: number, reverse: boolean): number {
    const { length } = this;
    this.#noteEnds();
    const { positions, passed } = this.#list.removeEqual(value, limit, reverse);
    this.host.work.spend(passed / 16 + length / PASSED_PER_UNIT);
    const heldBytes = -bytesOfElement(value);
    if (this.length > 0) {
      for (const position of positions) this.mark(0, position, [position], heldBytes);
    } else if (positions.length > 0) {
      // The list is empty, so its key is deleted along with all rows.
      const [position] = positions;
      this.mark(0, position, [position], heldBytes * positions.length);
    }
    return positions.length;
  }

  /** In version 1 of the data, the positions begin anew. They affect the versions of LINSERT. */
  copyTo(other: this): void {
    if (this.host.entry === 0) return other.append(this.range(0, this.length - 1));
    this.#noteEnds();
    const copied = this.shareRows();
    if (copied === undefined) {
      const { rows, read } = this.#list.copyTo(other.#list);
      const bytes = read.reduce((sum, value) => sum + bytesOfElement(value), this.elementBytes);
      return other.markNew(rows, bytes, bytes - rows.length * ELEMENT_OVERHEAD_BYTES);
    }
    const isClean = this.overlays(0).every((rows) => rows === undefined || rows.size === 0);
    const values = other.#list.standFor(this.#list, isClean ? Infinity : this.#cleanBelow);
    other.#holdValues(values, 1);
    other.takeRows(this, copied, this.length);
  }

  override prepare(elementsMax: number): void {
    if (this.isLoaded || this.isPacked || this.elementCount <= elementsMax) {
      return super.prepare(elementsMax);
    }
    const chunkMax = Math.min(CHUNK_MAX, Math.max(2, elementsMax >> 4));
    this.#list.stand(this.elementCount, chunkMax);
    this.isLoaded = true;
  }

  override shed(elementsMax: number): boolean {
    if (!this.isLoaded || !this.hasRows || this.length <= elementsMax) return false;
    if (this.bytes < this.#shedAbove) return false;
    const gone = this.#list.shed(this.#cleanBelow, SHED_ELEMENTS);
    this.#holdValues(gone, -1);
    if (gone.length < SHED_ELEMENTS) this.#shedAbove = this.bytes + SHED_BYTES_MIN;
    return gone.length > 0;
  }

  override get isSparse(): boolean {
    return this.#list.isPartial;
  }

  override takeChanges(): CollectionChanges {
    this.#noteEnds();
    this.#list.epoch += 1;
    return super.takeChanges();
  }

  override release(): void {
    super.release();
    this.#ends = undefined;
  }

  override settled(): void {
    super.settled();
    this.#cleanBelow = this.#list.epoch;
    this.#shedAbove = 0;
  }

  #search(from: number, to: number, value: Bytes): SearchedRun {
    const { elements, work } = this.host;
    const searched = this.readRows((owner) => elements.lists.search(owner, from, to, value));
    work.step(searched.length);
    return searched;
  }

  #holdValues(values: readonly Bytes[], sign: 1 | -1): void {
    let bytes = 0;
    for (const value of values) bytes += bytesOfElement(value);
    this.#hold(sign * bytes);
  }

  #hold(bytes: number): void {
    this.bytes += bytes;
    this.keyspace?.hold(bytes);
  }

  protected fill(elements: ElementTables): void {
    const rows = this.takeUnread() ?? elements.sequence("list").each(this.owner);
    for (const [position, value] of rows as Iterable<[number, Bytes]>) {
      this.#list.append(position, value);
      this.bytes += bytesOfElement(value);
    }
  }

  protected override presentRows(): readonly ElementRow[] {
    return this.#list.rows();
  }
}

function bytesOfElement(value: Bytes): number {
  return ELEMENT_OVERHEAD_BYTES + value.length;
}
