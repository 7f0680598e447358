import type { Bytes } from "../../base/bytes.ts";
import type { CachedKey, CollectionDetails } from "../keys/cached_key.ts";
import { TABLES_OF } from "./types.ts";
import { assert } from "../../base/assert.ts";
import type { CollectionChange, CollectionHost } from "./collection_host.ts";
import { type CopiedRows, rowsToShare } from "./copied_rows.ts";
import {
  type ChangedRows,
  type ElementChanges,
  type IdOf,
  type NewRows,
  ROW_OVERHEAD_BYTES,
  rowBytes,
} from "./element_changes.ts";
import type { ElementRow, ElementTables } from "./element_tables.ts";
import { ELEMENT_BYTES } from "../keys/data_bytes.ts";
import { ITEM_BYTES } from "../keys/memory_meter.ts";
import type { Keyspace } from "../keys/keyspace.ts";
import { fitsPacked, isPackedType, pack, type PackedType, unpack } from "./packing.ts";
import { NO_EXPIRY } from "../redis_operations.ts";
import type { KeyType } from "../types.ts";
import { type CollectionChanges, NO_CHANGES, UnwrittenRows } from "./unwritten_rows.ts";

/** The approximate memory of an empty collection, in bytes. */
const COLLECTION_OVERHEAD_BYTES = 500;

/** A collection with more elements or bytes stays in SQL, if its type allows that. */
export const WHOLE_ELEMENTS_MAX = 4096;
const WHOLE_BYTES_MAX = 4 * 1024 * 1024;

/** What a collection has in SQL that begins in memory. */
const NOT_STORED = { size: 0, nextExpiryMs: NO_EXPIRY };

/**
 * A list, hash, set, sorted set or stream in memory, with its rows in SQL. It is loaded completely
 * when used, and tracks changes by element.
 *
 * A subclass first changes its own structure and then calls `mark` for each changed row.
 */
export abstract class Collection {
  abstract readonly type: KeyType;
  /** Identifies the collection's rows in SQL. RENAME keeps it. 0 if the collection has no key. */
  owner = 0;
  /** How often a log entry removed an element and added it again, which changes its place. */
  turns = 0;
  /** The answer of OBJECT ENCODING. An encoding for large values stays if the value shrinks. */
  encoding: Bytes;
  /** The approximate size in memory. */
  bytes = COLLECTION_OVERHEAD_BYTES;
  isLoaded = true;
  /** Whether SQL has rows of this owner, or will when the current flush commits. */
  hasRows = false;
  /** Whether the running entry has opened it for changes. It stays as it is in memory until the end. */
  isEdited = false;
  /** `dataBytes` when the running command opened it for changes. */
  openedBytes = 0;
  /** Whether the collection is in the host's list of changed collections. */
  isListed = false;
  /** The collection's key and its keyspace. Undefined while it has no key. */
  record: CachedKey | undefined;
  keyspace: Keyspace | undefined;
  /** The database, name and expiry for its key while it has none. */
  place: { readonly db: number; readonly key: Bytes; readonly expireAtMs?: number } | undefined;
  /** Undefined until a row changes, so never in a packed collection. */
  #unwritten: UnwrittenRows | undefined;
  readonly host: CollectionHost;
  /** The size of the elements' strings, and the number of elements that it stands for. */
  #stringBytes = 0;
  #countedElements = 0;
  /** Whether `#stringBytes` has the noted changes. */
  #hasCounted = false;
  /** Whether elements are trimmed that are not in `heldBytes`, as they are in SQL. */
  protected isTrimming = false;
  /** The sum of what `note` was called with, for `tell`. */
  #notedBytes = 0;
  #notedWrittenBytes = 0;
  #notedRows = 0;
  /** The size and earliest element expiry from SQL, until the collection is loaded. */
  #stored = NOT_STORED;
  /**
   * Whether the row of the key has all elements, so that changes of single ones are not noted.
   * Undefined until the first element comes.
   */
  #isPacked: boolean | undefined;
  /** The packed elements, until the collection is loaded. */
  unread: Bytes | undefined;
  /** The details of the key in the current flush if it has yet to pack the elements. */
  #unpackedIn: CollectionDetails | undefined;

  constructor(host: CollectionHost, encoding: Bytes) {
    this.host = host;
    this.encoding = encoding;
  }

  /** The number of elements in memory. */
  protected abstract readonly loadedSize: number;
  /** What `heldBytes` has for each new element beside its strings. */
  protected abstract readonly elementOverheadBytes: number;
  protected get loadedNextExpiryMs(): number {
    return NO_EXPIRY;
  }
  /** Fills an empty collection from its rows. Counts `bytes`, but does not call `mark`. */
  protected abstract fill(elements: ElementTables): void;
  /** The present rows of all elements, in memory. For types whose small collections are packed. */
  protected presentRows(): readonly ElementRow[] {
    throw new Error(`A collection of the type ${this.type} has no packed form`);
  }
  /** The id of a row that is looked up, if that is not its first column. */
  protected get idOf(): IdOf | undefined {
    return undefined;
  }
  /** Copies the elements to an empty collection, through its methods that change it. */
  abstract copyTo(other: this): void;

  /** Changes when another collection takes the key, and whenever `turns` increases. */
  get lineage(): number {
    const { owner, turns } = this;
    const mixed = Math.imul((owner % 2 ** 32) ^ Math.floor(owner / 2 ** 32), 0x9e3779b1);
    return (mixed >>> 8) + turns;
  }

  /** The approximate size of the elements in memory. */
  protected get elementBytes(): number {
    return this.bytes - COLLECTION_OVERHEAD_BYTES;
  }

  get elementCount(): number {
    return this.isLoaded ? this.loadedSize : this.#stored.size;
  }

  /** The size of the elements, as maxmemory counts it. */
  get dataBytes(): number {
    return this.#stringBytes + this.elementCount * ELEMENT_BYTES;
  }

  set dataBytes(bytes: number) {
    this.#countedElements = this.elementCount;
    this.#stringBytes = bytes - this.elementCount * ELEMENT_BYTES;
  }

  /** The size of all elements as the memory meter counts it. */
  get countedBytes(): number {
    return this.dataBytes + this.elementCount * (ITEM_BYTES - ELEMENT_BYTES);
  }

  /** The same for the elements that a node may have to read in order to use any. */
  get residentBytes(): number {
    if (this.type === "string") return 0;
    if (this.type === "ReJSON-RL" || this.nextExpiryMs !== NO_EXPIRY) return this.countedBytes;
    const isWhole = this.elementCount <= this.wholeElementsMax(WHOLE_ELEMENTS_MAX);
    return isWhole ? this.countedBytes : 0;
  }

  /** Counts `count` elements of the average size, which a command is about to collect. */
  protected willCollect(count: number): void {
    this.host.work.memory.hold(count * Math.floor(this.countedBytes / (this.elementCount || 1)));
  }

  /** The most elements with which it is read whole: `usual`, unless they are large. */
  wholeElementsMax(usual: number): number {
    return this.dataBytes > WHOLE_BYTES_MAX ? Math.min(usual, 1) : usual;
  }

  /** Whether the collection is empty, so that its key must go. */
  get isGone(): boolean {
    return this.elementCount === 0;
  }

  /** The earliest expiry of an element, or NO_EXPIRY. */
  get nextExpiryMs(): number {
    return this.isLoaded ? this.loadedNextExpiryMs : this.#stored.nextExpiryMs;
  }

  /**
   * Makes the collection represent its rows in SQL without reading them. `packed`: the value in the
   * row of its key, or "".
   */
  unload(
    owner: number,
    encoding: Bytes,
    size: number,
    nextExpiryMs: number,
    packed: Bytes = "",
  ): this {
    this.owner = owner;
    this.encoding = encoding;
    this.isLoaded = false;
    this.hasRows = packed === "";
    this.#isPacked = packed !== "";
    this.unread = packed === "" ? undefined : packed;
    this.bytes += packed.length;
    this.#stored = { size, nextExpiryMs };
    return this;
  }

  /** Whether the collection is new, and may begin in its packed form. */
  protected get isBlank(): boolean {
    return this.#isPacked === undefined && this.loadedSize === 0 && this.host.isPacking;
  }

  /** Notes new packed elements, `added` more than before, and with `longer` strings in all. */
  protected repack(packed: Bytes, added: number, longer: number): void {
    assert(this.#unpackedIn === undefined, "a flush has the elements before they change");
    if (this.isLoaded) this.#stored = { size: 0, nextExpiryMs: NO_EXPIRY };
    const heldBytes = packed.length - (this.unread?.length ?? 0);
    this.isLoaded = false;
    this.#isPacked = this.#hasCounted = true;
    this.unread = packed;
    this.#stored.size += added;
    this.#stringBytes += longer;
    this.#note(heldBytes, Math.max(0, heldBytes), 0);
  }

  /** Whether the row of the key has all elements, or will. */
  get isPacked(): boolean {
    return this.#isPacked === true;
  }

  /** Call this before elements change or go: a flush may have yet to write them as they are. */
  willChange(): void {
    if (this.#unpackedIn !== undefined) this.#unpackedIn.packed = this.pack();
    this.#unpackedIn = undefined;
  }

  /** What the flush of a key with these details writes as its value. */
  valueIn(details: CollectionDetails): Bytes {
    if (details.packed !== undefined) return details.packed;
    return details === this.#unpackedIn ? this.pack() : "";
  }

  /** The elements in their packed form. */
  pack(): Bytes {
    return this.unread ?? pack(this.type as PackedType, this.presentRows());
  }

  /** The rows of a packed collection that is being loaded. */
  protected takeUnread(): ElementRow[] | undefined {
    const packed = this.unread;
    if (packed === undefined) return undefined;
    this.unread = undefined;
    this.bytes -= packed.length;
    return unpack(this.type as PackedType, this.#stored.size, packed);
  }

  /**
   * Whether the elements go to the key's row, after a change by `heldBytes`. If they have become too
   * many, all of them get rows.
   */
  #staysPacked(heldBytes: number): boolean {
    const { type, host } = this;
    this.#isPacked ??= host.isPacking && isPackedType(type);
    if (!this.#isPacked) return false;
    assert(this.#unpackedIn === undefined, "a flush has the elements before they change");
    const size = this.elementCount;
    const bytes = this.elementBytes + heldBytes - size * this.elementOverheadBytes;
    const isFew = size <= host.copiedAbove && fitsPacked(type as PackedType, size, bytes);
    return this.#isPacked = isFew && this.nextExpiryMs === NO_EXPIRY;
  }

  /** Notes the rows of all elements, which were packed. */
  #spread(): void {
    const rows = this.presentRows();
    this.changesOf(0).addNew({ length: rows.length, row: (at) => rows[at] });
    this.#note(0, this.#stringBytes + rows.length * ROW_OVERHEAD_BYTES, rows.length);
  }

  /** Reads the collection's rows unless it is loaded. Returns the additional memory in bytes. */
  load(): number {
    if (this.isLoaded) return 0;
    this.isLoaded = true;
    const before = this.bytes;
    this.fill(this.host.elements);
    return this.bytes - before;
  }

  /** Prepares the collection for use. With more than `elementsMax` elements it may stay in SQL. */
  prepare(_elementsMax: number): void {
    const bytes = this.load();
    this.keyspace?.hold(bytes);
  }

  /** A hint that the elements with the first `count` of these names are looked up next. */
  prefetch(_names: readonly Bytes[], _count: number): void {}

  /** Frees the memory of a collection with more elements than this. False if it must stay. */
  shed(_elementsMax: number): boolean {
    return false;
  }

  /** Whether the elements are not in memory, so that dropping the collection frees nothing. */
  get isSparse(): boolean {
    return false;
  }

  /** Returns the changes. Until `settled` is called, SQL may have them or not. */
  takeChanges(): CollectionChanges {
    if (this.isPacked) this.#unpackedIn = this.record?.details as CollectionDetails | undefined;
    this.isListed = false;
    return this.#unwritten?.take() ?? NO_CHANGES;
  }

  /** Called when the taken changes are in SQL, as of an applied entry. */
  settled(): void {
    if (this.#unwritten !== undefined) this.#unwritten.copied = undefined;
    this.#unpackedIn = undefined;
    this.forgetTaken();
  }

  /** Called when the taken changes are in SQL. */
  forgetTaken(): void {
    if (this.#unwritten !== undefined) this.#unwritten.frozen = undefined;
  }

  /** Changes of one table that SQL does not have, or may not have yet. The newest come first. */
  protected overlays(table: number): readonly (ChangedRows | undefined)[] {
    return this.#unwritten?.overlays(table) ?? [];
  }

  /** Adjusts the number of elements of a collection that is not in memory. */
  protected countStored(by: number): void {
    this.#stored.size += by;
  }

  /** Counts only the empty collection's memory from now on. */
  protected dropBytes(): void {
    this.keyspace?.hold(COLLECTION_OVERHEAD_BYTES - this.bytes);
    this.bytes = COLLECTION_OVERHEAD_BYTES;
  }

  /** Separates the collection from its key. Elements added later belong to a new key. */
  release(): void {
    this.owner = 0;
    this.turns = 0;
    this.#unwritten?.reset();
    this.#isPacked = undefined;
    this.unread = undefined;
    this.hasRows = false;
    this.#stringBytes = 0;
    this.#countedElements = 0;
    this.bytes = COLLECTION_OVERHEAD_BYTES;
  }

  /** See ReadRows. */
  protected readRows<T>(read: (owner: number) => T): T {
    const copied = this.#unwritten?.copied;
    if (copied === undefined) return read(this.owner);
    const { from, since } = copied;
    return this.host.elements.together((index) =>
      read(copied.isWritten || index >= since ? this.owner : from)
    );
  }

  /** Whether SQL may lack some changes. */
  protected get isUnwritten(): boolean {
    return this.#unwritten?.isEmpty === false;
  }

  /** What a copy of this collection needs to share its rows. Undefined if it must read them. */
  protected shareRows(table = 0): CopiedRows | undefined {
    return rowsToShare(this, table, this.#unwritten?.copied, this.overlays(table));
  }

  /**
   * Makes an empty collection have the rows of `source`, along with its unwritten changes. Call this
   * last: the subclass's structures must represent the elements already. `versions` is the number of
   * changes that the copy stands for.
   */
  protected takeRows(source: this, copied: CopiedRows, versions: number): void {
    this.#isPacked = false;
    this.#rows.copied = copied;
    if (source.#unwritten !== undefined) this.#rows.addFrom(source.#unwritten, copied.table);
    const count = source.elementCount;
    this.#note(0, count * ROW_OVERHEAD_BYTES, count);
    this.tell("set", versions);
  }

  /**
   * Notes that a row of the type's table number `table` changed, or was deleted if `row` has only
   * the key. `id` identifies the row in that table, and `heldBytes` is its additional memory. Call
   * this last, as it may delete the collection's key.
   */
  protected mark(table: number, id: string | number, row: ElementRow, heldBytes: number): void {
    this.note(table, id, row, heldBytes);
    this.tell();
  }

  /** Calls `mark` for the rows of new elements in the type's first table. */
  protected markNew(rows: NewRows, heldBytes: number, writtenBytes: number): void {
    const { isPacked } = this;
    if (!this.#staysPacked(heldBytes)) {
      if (isPacked && this.elementCount > rows.length) this.#spread();
      else this.changesOf(0).addNew(rows);
    }
    // `heldBytes` leaves out what is not in memory yet.
    this.#stringBytes += writtenBytes;
    this.#hasCounted = true;
    this.#note(heldBytes, writtenBytes + rows.length * ROW_OVERHEAD_BYTES, rows.length);
    this.tell("set", rows.length);
  }

  /** Forgets the noted rows, as all rows will be replaced. */
  protected forgetNoted(): void {
    if (this.#unwritten !== undefined) this.#unwritten.changes = undefined;
  }

  get #rows(): UnwrittenRows {
    const { type, host } = this;
    return this.#unwritten ??= new UnwrittenRows(TABLES_OF[type].length, host.work, this.idOf);
  }

  protected changesOf(table: number): ElementChanges {
    return this.#rows.of(table);
  }

  /** Whether the elements have rows, and changes of the first table are written in their order. */
  protected get isAppending(): boolean {
    return this.#isPacked === false && this.#unwritten?.changes?.[0].isAppending !== false;
  }

  /** Notes one of several changed rows, like `mark`. `tell` then reports all of them together. */
  protected note(table: number, id: string | number, row: ElementRow, heldBytes: number): void {
    if (!this.#needsRow(heldBytes)) return;
    const rows = this.changesOf(table);
    const before = rows.size;
    rows.set(id, row);
    this.#noteRow(row, heldBytes, rows.size > before);
  }

  /** Like `note`, without a lookup: see ElementChanges.append. */
  protected noteInSlot(table: number, slot: number, row: ElementRow, heldBytes: number): number {
    if (!this.#needsRow(heldBytes)) return slot;
    const rows = this.changesOf(table);
    const before = rows.size;
    const next = rows.append(row, slot);
    this.#noteRow(row, heldBytes, rows.size > before);
    return next;
  }

  /** Whether a change has a row of its own. If not, it is noted. */
  #needsRow(heldBytes: number): boolean {
    const { isPacked } = this;
    if (this.#staysPacked(heldBytes)) {
      this.#note(heldBytes, Math.max(0, heldBytes), 0);
      return false;
    }
    if (isPacked) this.#spread();
    return true;
  }

  #noteRow(row: ElementRow, heldBytes: number, isFirst: boolean): void {
    if (isFirst) this.#note(heldBytes, rowBytes(row), 1);
    else this.#note(heldBytes, this.addedBytes(row, heldBytes), 0);
  }

  /** What a flush writes more when this row takes the place of one that no flush has written. */
  protected addedBytes(row: ElementRow, _heldBytes: number): number {
    return rowBytes(row);
  }

  /** Sets a changed row whose size `count` has reported before. */
  protected putCounted(table: number, id: string | number, row: ElementRow): void {
    this.changesOf(table).set(id, row);
  }

  /** Notes the size of a change whose rows are made when they are taken. */
  protected count(heldBytes: number, writtenBytes: number, rows: number): void {
    this.#note(heldBytes, writtenBytes, rows);
  }

  /**
   * Notes that the first rows of a table are deleted, up to the one with this key, and that no rows
   * will be added before it. Only one table of a collection may be trimmed.
   */
  protected noteTrimmed(table: number, upTo: ElementRow, rows: number, heldBytes: number): void {
    this.#note(heldBytes, rowBytes(upTo), this.#rows.trim(table, upTo, rows) ? 1 : 0);
  }

  /**
   * Notes that the trimmed table is empty. Its last row was at most `upTo`, and new rows may come
   * before the deleted ones.
   */
  protected noteCleared(table: number, upTo: ElementRow): void {
    this.#rows.clear(table, upTo);
  }

  #note(heldBytes: number, writtenBytes: number, rows: number): void {
    this.bytes += heldBytes;
    this.#notedBytes += heldBytes;
    this.#notedWrittenBytes += writtenBytes;
    this.#notedRows += rows;
  }

  /** Counts strings of elements that are in SQL, and so not in `heldBytes`. */
  protected countStrings(bytes: number): void {
    this.#stringBytes += bytes;
  }

  /** Follows the noted changes in the size of the elements. */
  #countBytes(): void {
    const count = this.elementCount;
    const added = count - this.#countedElements;
    // The size of trimmed elements that were not in memory is not known.
    if (this.isTrimming) this.#stringBytes *= count / Math.max(1, this.#countedElements);
    else if (!this.#hasCounted) {
      this.#stringBytes += this.#notedBytes - added * this.elementOverheadBytes;
    }
    this.#hasCounted = false;
    // The same on all nodes, whether they have read it from a row since or not.
    this.#stringBytes = Math.max(0, Math.round(this.#stringBytes));
    this.isTrimming = false;
    this.#countedElements = count;
  }

  /** Reports the noted changes to the host. */
  protected tell(kind: CollectionChange["kind"] = "set", count = 1): void {
    this.#countBytes();
    const heldBytes = this.#notedBytes;
    const writtenBytes = this.#notedWrittenBytes;
    const rows = this.#notedRows;
    this.#notedBytes = this.#notedWrittenBytes = this.#notedRows = 0;
    this.host.changed(this, { heldBytes, writtenBytes, rows, kind, count });
  }
}
