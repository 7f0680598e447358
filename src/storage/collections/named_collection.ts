import { type AllRows, allRows, byPlace, renumbered } from "./all_rows.ts";
import { drawWithoutReturn } from "./block_counts.ts";
import { Collection } from "./collection.ts";
import type { ElementPage } from "./types.ts";
import { assertStored } from "../errors.ts";
import type { Bytes } from "../../base/bytes.ts";
import { type NewRows, ROW_OVERHEAD_BYTES } from "./element_changes.ts";
import type { ElementRow, PlacedTableName } from "./element_tables.ts";
import type { OrderedItem } from "./ordered_map.ts";
import { packedStrings, staysPacked } from "./packed_elements.ts";
import type { PlaceCounts } from "./place_counts.ts";
import { NO_EXPIRY } from "../redis_operations.ts";
import { ReturnPace } from "./return_pace.ts";
import { type Page, type PageRequest } from "../types.ts";
import { type PlacedItem, SparseElements } from "./sparse_elements.ts";
import type { WorkMeter } from "../keys/work_meter.ts";

/** Counting so many ranks takes as long as drawing one element from SQL by itself. */
const POPPED_SHARE_MIN = 10_000;
/** Fewer elements are drawn one by one, so that the sorted changes are kept. */
const POPPED_MIN = 100;
/** After so many lookups between two flushes, a packed collection is busy: objects are faster. */
const PACKED_USES_MAX = 512;
/** A change, and a read of all packed elements, count as so many lookups. */
const USES_PER_CHANGE = 4;
const USES_PER_READ = 16;
/** The fewest elements that return to memory together, as a share of those that are read at once. */
const RETURNED_SHARE_MIN = 1 / 32;

/**
 * A collection whose elements have a name and a place. The elements of a large one stay in SQL
 * (`sparse`), and those of a small one packed (`unread`), until a call needs all of them (`whole`).
 */
export abstract class NamedCollection extends Collection {
  abstract override readonly type: PlacedTableName;
  /** Undefined while the elements are in memory, and before the collection is first used. */
  protected sparse: SparseElements | undefined;

  /** All rows, until SQL has them or the collection is filled with them. */
  #pending: NewRows | undefined;

  /** The names that the log entry `#leftIn` has removed. Several are indexed once one is added. */
  #left: Bytes | Bytes[] | Set<Bytes> | undefined;
  #leftIn = 0;
  /** How much the packed elements were used since their last flush. */
  #packedUses = 0;
  /** Undefined until the elements are first left to SQL. */
  #pace: ReturnPace | undefined;

  /** What an element in memory takes beside its strings. */
  protected abstract readonly memberOverheadBytes: number;

  /** The strings of an element, if small collections are used in their packed form; else 0. */
  protected get packedWidth(): number {
    return 0;
  }

  protected get elementOverheadBytes(): number {
    return this.sparse === undefined ? this.memberOverheadBytes : 0;
  }

  /** The number of elements in memory for each block of places, if the type uses such counts. */
  protected placeCounts(): PlaceCounts | undefined {
    return undefined;
  }

  /** The elements in memory, by place. */
  protected abstract items(): readonly PlacedItem[];

  /** The present rows of the elements in memory, by place. */
  protected abstract snapshot(): AllRows;

  protected override presentRows(): readonly ElementRow[] {
    const { length, row } = this.snapshot();
    const rows: ElementRow[] = [];
    for (let at = 0; at < length; at++) rows.push(row(at));
    return rows;
  }

  /** Frees the elements in memory and leaves empty structures. */
  protected abstract forget(): void;

  /**
   * Prepares the collection for use: from SQL if it has more than `elementsMax` elements and none
   * expires, otherwise from memory. The elements of a busy one return to memory.
   */
  override prepare(elementsMax: number): void {
    if (this.isLoaded) return;
    if (this.sparse !== undefined) return this.#return(this.sparse, this.#pace!, elementsMax);
    if (this.unread !== undefined && this.#fitsPacked(0, this.unread.length)) return;
    if (this.#pending !== undefined) this.whole();
    else if (this.isPacked || this.nextExpiryMs !== NO_EXPIRY) this.whole();
    else if (this.elementCount > elementsMax) this.#thin();
    else this.whole();
  }

  /** Reads the next elements into memory if that is due. SQL answers until all are there. */
  #return(sparse: SparseElements, pace: ReturnPace, elementsMax: number): void {
    const size = this.elementCount;
    const bytes = this.dataBytes + size * this.memberOverheadBytes;
    const count = pace.dueRows(size, bytes / this.host.cacheBytes);
    if (pace.after === undefined || count <= elementsMax * RETURNED_SHARE_MIN) return;
    if (count > elementsMax && count >= size) return this.whole();
    const rows = sparse.first(pace.after, Math.min(count, elementsMax + 1));
    this.#holding(() => this.fillRows(rows));
    if (this.loadedSize < size) {
      assertStored(rows.length > 0, "a collection has as many elements as it counts");
      return pace.reached(rows[rows.length - 1][1] as number);
    }
    pace.ended();
    this.sparse = undefined;
    this.isLoaded = true;
  }

  /** Counts the memory that `change` takes. */
  #holding(change: () => void): void {
    const before = this.bytes;
    change();
    this.keyspace?.hold(this.bytes - before);
  }

  protected override readRows<T>(read: (owner: number) => T): T {
    const result = super.readRows(read);
    this.#pace?.queried(result);
    return result;
  }

  /** Whether elements are used in their packed form, with `added` more of them. */
  #fitsPacked(added: number, bytes: number): boolean {
    const size = this.elementCount + added;
    const { packedWidth } = this;
    return packedWidth > 0 && size <= this.host.copiedAbove &&
      staysPacked(packedWidth * size, bytes);
  }

  /**
   * The packed elements, if `added` more with so many `bytes` fit there; "" for a new collection.
   * Otherwise undefined: the caller uses objects or SQL.
   */
  protected packedFor(added: number, bytes: number): Bytes | undefined {
    const packed = this.isLoaded && this.isBlank ? "" : this.unread;
    if (packed === undefined || this.#packedUses >= PACKED_USES_MAX) return undefined;
    return this.#fitsPacked(added, packed.length + bytes) ? packed : undefined;
  }

  /** The packed elements for a lookup, if they are to stay packed. */
  protected searchPacked(): Bytes | undefined {
    if (this.unread === undefined) return undefined;
    return ++this.#packedUses < PACKED_USES_MAX ? this.unread : undefined;
  }

  /** The strings of all elements, if they are packed and are to stay so. */
  protected readPacked(): Bytes[] | undefined {
    const packed = this.isLoaded ? undefined : this.packedFor(0, 0);
    if (packed === undefined) return undefined;
    this.#packedUses += USES_PER_READ;
    return packedStrings(packed, this.packedWidth * this.elementCount);
  }

  /** Notes a packed element that was added or changed. `tell` must follow. */
  protected notePacked(name: Bytes, packed: Bytes, added: number, longer: number): void {
    if (this.host.entry !== 0) this.#follow(name, false);
    this.#packedUses += USES_PER_CHANGE;
    this.repack(packed, added, longer);
  }

  /** Frees elements of a large collection that SQL has. False when it must stay in memory. */
  override shed(elementsMax: number): boolean {
    if (!this.isLoaded || !this.hasRows) return false;
    if (this.elementCount <= elementsMax || this.nextExpiryMs !== NO_EXPIRY) return false;
    const items = this.items();
    const counts = this.placeCounts();
    this.unload(this.owner, this.encoding, this.elementCount, NO_EXPIRY);
    this.forget();
    this.#thin().begin(items, counts);
    this.dropBytes();
    return true;
  }

  /**
   * The copy's elements keep their places, as the rows may be copied in SQL. In version 1 of the
   * data they have consecutive ones.
   */
  copyTo(other: this): void {
    other.encoding = this.encoding;
    const copied = this.nextExpiryMs === NO_EXPIRY ? this.shareRows() : undefined;
    if (copied !== undefined) {
      other.#stand(this.elementCount);
      other.#thin();
      return other.takeRows(this, copied, this.elementCount);
    }
    const { entry, work } = this.host;
    const rows = this.sparse === undefined ? this.snapshot() : allRows(this.sparse.all(work));
    const isFilled = this.nextExpiryMs !== NO_EXPIRY;
    other.assignRows(entry === 0 ? renumbered(rows) : rows, isFilled);
  }

  /**
   * Gives an empty collection these rows, in any order. Unless `isFilled` is set, a large one is
   * filled when it is first used. By then, SQL often has the rows.
   */
  protected assignRows(rows: AllRows, isFilled = false): void {
    if (rows.length === 0) return;
    if (!isFilled && rows.length > this.host.copiedAbove) {
      this.#stand(rows.length);
      this.#pending = rows;
    } else this.fillRows(byPlace(rows, this.host.work));
    this.markNew(rows, 0, rows.stringBytes);
  }

  /** Like `assignRows`, but in version 1 of the data, elements get consecutive places. */
  protected assignNew(rows: AllRows, isFilled = false): void {
    const { entry, work } = this.host;
    this.assignRows(entry === 0 ? renumbered(allRows(byPlace(rows, work))) : rows, isFilled);
  }

  /** Gives an empty collection the result of a command. */
  abstract assign(result: AllRows): void;

  /** What clients send counts by its size only, and not as work. */
  takeNew(elements: AllRows): void {
    this.work.aside(() => this.assign(elements));
  }

  get work(): WorkMeter {
    return this.host.work;
  }

  /** Makes an empty collection represent elements that are not in memory. */
  #stand(size: number): void {
    this.unload(0, this.encoding, size, NO_EXPIRY);
    this.hasRows = false;
  }

  override get isSparse(): boolean {
    return this.sparse !== undefined;
  }

  override release(): void {
    if (!this.isLoaded) this.forget();
    this.isLoaded = true;
    this.sparse = undefined;
    this.#pending = this.#pace = undefined;
    super.release();
  }

  protected override mark(table: number, id: Bytes, row: ElementRow, heldBytes: number): void {
    if (this.host.entry !== 0) this.#follow(row[0] as Bytes, row.length === 1);
    super.mark(table, id, row, heldBytes);
  }

  /** Like `mark`, for an element in memory. */
  protected markItem(item: OrderedItem, row: ElementRow, heldBytes: number): void {
    if (this.host.entry !== 0) this.#follow(item.name, row.length === 1);
    item.slot = this.noteInSlot(0, item.slot, row, heldBytes);
    this.tell();
  }

  /** Calls `markItem` for removed elements that had rows. Others must be left. */
  protected markRemoved(names: readonly Bytes[], heldBytes: number): void {
    let writtenBytes = 0;
    for (const name of names) {
      if (this.host.entry !== 0) this.#follow(name, true);
      writtenBytes += ROW_OVERHEAD_BYTES + name.length;
    }
    this.changesOf(0).addNew({ length: names.length, row: (at) => [names[at]] });
    this.count(heldBytes, writtenBytes, names.length);
    this.tell("set", names.length);
  }

  /** An element in memory has grown by as much as its row. */
  protected override addedBytes(row: ElementRow, heldBytes: number): number {
    if (this.sparse !== undefined) return super.addedBytes(row, heldBytes);
    return Math.max(0, heldBytes);
  }

  protected override markNew(rows: NewRows, heldBytes: number, writtenBytes: number): void {
    const isFollowed = this.#left !== undefined && this.#leftIn === this.host.entry;
    for (let at = 0; isFollowed && this.#left !== undefined && at < rows.length; at++) {
      this.#follow(rows.row(at)[0] as Bytes, false);
    }
    super.markNew(rows, heldBytes, writtenBytes);
  }

  /**
   * An element that one log entry removes and adds again gets another place, though no client saw
   * it missing. So iterations in progress start again.
   */
  #follow(name: Bytes, isRemoved: boolean): void {
    const { entry } = this.host;
    if (this.#leftIn !== entry) this.#left = undefined;
    const left = this.#left;
    if (isRemoved) {
      this.#leftIn = entry;
      if (left === undefined) this.#left = name;
      else if (typeof left === "string") this.#left = [left, name];
      else if (Array.isArray(left)) left.push(name);
      else left.add(name);
      return;
    }
    if (left === undefined) return;
    const names = this.#left = Array.isArray(left) ? new Set(left) : left;
    if (typeof names === "string" ? names !== name : !names.has(name)) return;
    this.turns++;
    this.#left = undefined;
  }

  override settled(): void {
    super.settled();
    this.#pending = undefined;
    this.#left = undefined;
    this.#packedUses = 0;
    this.sparse?.settled();
  }

  /** All rows by place. They are read at once, which is faster, if that takes little memory. */
  protected sparseRows(sparse: SparseElements): Iterable<ElementRow> {
    return this.countedBytes <= this.host.cacheBytes / 2 ? sparse.all(this.work) : sparse.rows();
  }

  /** Loads all elements into memory. */
  protected whole(): void {
    if (this.isLoaded) return;
    const rows = this.#pending === undefined
      ? this.sparse?.all(this.host.work)
      : byPlace(this.#pending, this.host.work);
    this.sparse = undefined;
    this.#pending = undefined;
    this.isLoaded = true;
    if (this.#pace?.after !== undefined) {
      this.forget();
      this.dropBytes();
    }
    this.#pace?.ended();
    this.#holding(() => this.fillRows(rows ?? this.#stored()));
  }

  /** Adds rows sorted by place behind the elements in memory. Counts `bytes`, without `mark`. */
  protected abstract fillRows(rows: readonly ElementRow[]): void;

  /** Like `fillRows`, changes or removes an element in memory. False if there is no such one. */
  protected abstract refillRow(row: ElementRow): boolean;

  protected fill(): void {
    this.fillRows(this.#stored());
  }

  /** Sets an element that is only in SQL. A new element comes last. Returns whether it is new. */
  protected putSparse(sparse: SparseElements, name: Bytes, ...rest: ElementRow): boolean {
    const old = sparse.row(name);
    const row = [name, old === undefined ? sparse.nextPlace() : old[1], ...rest];
    if (old === undefined) {
      sparse.added(row);
      this.countStored(1);
    }
    this.changedSparse(old, row);
    this.countStrings(stringBytesOf(row) - (old === undefined ? 0 : stringBytesOf(old)));
    this.markSparse(row);
    return old === undefined;
  }

  protected removeSparse(sparse: SparseElements, name: Bytes): boolean {
    const row = sparse.row(name);
    if (row === undefined) return false;
    sparse.removed(row);
    this.#dropSparse(row);
    return true;
  }

  /** Removes elements that are only in SQL. Their rows may lack the place. */
  protected removeKnown(sparse: SparseElements, rows: readonly ElementRow[]): void {
    sparse.forgetPlaces();
    for (const row of rows) {
      this.work.step();
      this.#dropSparse(row);
    }
  }

  #dropSparse(row: ElementRow): void {
    this.changedSparse(row, undefined);
    this.countStored(-1);
    this.countStrings(-stringBytesOf(row));
    this.markSparse([row[0]]);
  }

  /** Called for each changed element while the elements are in SQL. */
  protected changedSparse(_old: ElementRow | undefined, _row: ElementRow | undefined): void {}

  /** Notes a changed row. This may delete the key, and `sparse` is undefined then. */
  protected markSparse(row: ElementRow): void {
    this.sparse?.put(row);
    const after = this.#pace?.after;
    if (after !== undefined) {
      // A new element may get the place of a removed one.
      const isPassed = row.length > 1 && (row[1] as number) <= after;
      this.#holding(() => !this.refillRow(row) && isPassed && this.fillRows([row]));
    }
    this.mark(0, row[0] as Bytes, row, 0);
  }

  /** Call this before a command uses a large share of the elements, one by one. */
  willDraw(): void {
    this.willCollect(this.elementCount);
    if (this.sparse !== undefined) this.whole();
  }

  /**
   * Removes what `count` calls of `random` would draw if each element were removed at once. At
   * least one must be left. Undefined, without a draw, where that is as fast one by one.
   */
  protected popRows(random: () => number, count: number): ElementRow[] | undefined {
    const { sparse, elementCount: size } = this;
    this.willCollect(count);
    if (sparse === undefined || count < POPPED_MIN || count * POPPED_SHARE_MIN < size) {
      return undefined;
    }
    const rows = sparse.allRanked(drawWithoutReturn(random, size, count), size);
    sparse.willRemoveMany();
    for (const row of rows) {
      sparse.removed(row);
      this.#dropSparse(row);
    }
    return rows;
  }

  /**
   * The rows that `count` calls of `random` would draw. Undefined, without a draw, if the elements
   * are in memory, or had better be.
   */
  protected drawRows(random: () => number, count: number): ElementRow[] | undefined {
    const size = this.elementCount;
    this.willCollect(Math.min(count, size));
    if (this.sparse !== undefined && count > size) this.whole();
    if (this.sparse === undefined) return undefined;
    const ranks = Array.from({ length: count }, () => Math.floor(random() * size));
    return this.sparse.allRanked(ranks, size);
  }

  /** The name of a random element, by one random number. The same result as OrderedMap.random. */
  protected randomSparse(sparse: SparseElements, random: () => number): Bytes {
    const size = this.elementCount;
    return sparse.ranked(Math.floor(random() * size), size)[0] as Bytes;
  }

  protected scanSparse(sparse: SparseElements, cursor: number, count: number): ElementPage {
    const elements: Bytes[] = [];
    let place = cursor;
    for (const row of sparse.rows(cursor, count + 1)) {
      if (elements.length === count) return { cursor: place, elements };
      elements.push(row[0] as Bytes);
      place = row[1] as number;
    }
    return { cursor: 0, elements };
  }

  protected pageSparse(sparse: SparseElements, request: PageRequest): Page<Bytes> {
    const { next, found } = sparse.page(request);
    return { next, found: found.map((row) => row[0] as Bytes) };
  }

  #thin(): SparseElements {
    const { elements, work } = this.host;
    this.#pace ??= new ReturnPace();
    return this.sparse = new SparseElements({
      elements,
      table: this.type,
      read: (read) => this.readRows(read),
      overlays: () => this.overlays(0),
      work,
      count: () => this.elementCount,
      rowBytes: () => this.dataBytes / (this.elementCount || 1),
    });
  }

  #stored(): readonly ElementRow[] {
    const packed = this.takeUnread();
    if (packed !== undefined) return packed;
    const rows = this.readRows((owner) => this.host.elements.rows(this.type, owner));
    return rows.sort((a, b) => (a[1] as number) - (b[1] as number));
  }
}

function stringBytesOf(row: ElementRow): number {
  let bytes = 0;
  for (const value of row) if (typeof value === "string") bytes += value.length;
  return bytes;
}
