import type { AllRows } from "./all_rows.ts";
import type { Bytes } from "../../base/bytes.ts";
import type { CollectionHost } from "./collection_host.ts";
import type { ElementPage, HashField, HashOperations } from "./types.ts";
import { NO_SLOT } from "./element_changes.ts";
import type { ElementRow } from "./element_tables.ts";
import { encodingLimits } from "./encoding_limits.ts";
import { ExpiryHeap } from "../keys/expiry_heap.ts";
import type { PlacedItem } from "./sparse_elements.ts";
import { NamedCollection } from "./named_collection.ts";
import { OrderedMap } from "./ordered_map.ts";
import { findPacked, foundLength, foundValue, withElement, withValue } from "./packed_elements.ts";
import type { PlaceCounts } from "./place_counts.ts";
import { NO_EXPIRY } from "../redis_operations.ts";
import { type Page, type PageRequest } from "../types.ts";
import { timeFromSql, timeToSql } from "../sqlite/time.ts";

/** The approximate memory of a field without its name and value, in bytes. */
const FIELD_OVERHEAD_BYTES = 300;

class Field implements HashField {
  readonly name: Bytes;
  readonly n: number;
  value: Bytes;
  expireAtMs: number;
  index = 0;
  slot = NO_SLOT;
  heapIndex = -1;

  constructor(name: Bytes, n: number, value: Bytes, expireAtMs: number) {
    this.name = name;
    this.n = n;
    this.value = value;
    this.expireAtMs = expireAtMs;
  }

  get id(): number {
    return this.n;
  }

  get dueAtMs(): number {
    return this.expireAtMs;
  }

  get bytes(): number {
    return FIELD_OVERHEAD_BYTES + this.name.length + this.value.length;
  }
}

/** A hash in memory. */
export class CachedHash extends NamedCollection implements HashOperations {
  readonly type = "hash";
  protected readonly memberOverheadBytes = FIELD_OVERHEAD_BYTES;
  #loaded: OrderedMap<Field> | undefined;
  /** The fields that expire; undefined before the first. */
  #expiring: ExpiryHeap<Field> | undefined;

  constructor(host: CollectionHost) {
    super(host, "listpack");
  }

  get size(): number {
    return this.elementCount;
  }

  protected get loadedSize(): number {
    return this.#loaded?.size ?? 0;
  }

  protected override get packedWidth(): number {
    return 2;
  }

  /** The fields as objects. Packed ones become objects for good. */
  get #fields(): OrderedMap<Field> {
    if (this.unread !== undefined) this.whole();
    return this.#loaded ??= new OrderedMap<Field>();
  }

  protected override get loadedNextExpiryMs(): number {
    return this.#expiring?.top?.expireAtMs ?? NO_EXPIRY;
  }

  get(name: Bytes): HashField | undefined {
    const packed = this.searchPacked();
    if (packed !== undefined) {
      if (!findPacked(packed, 2, this.size, name)) return undefined;
      return { value: foundValue(packed), expireAtMs: NO_EXPIRY };
    }
    if (this.sparse !== undefined) {
      const row = this.sparse.row(name);
      return row && { value: row[2] as Bytes, expireAtMs: NO_EXPIRY };
    }
    return this.#fields.get(name);
  }

  set(name: Bytes, value: Bytes, expireAtMs: number): boolean {
    if (expireAtMs !== NO_EXPIRY) {
      if (this.owner !== 0) this.work.memory.keepValue(this.owner, this.countedBytes);
      this.whole();
    }
    if (this.sparse !== undefined) {
      if (this.encoding === "listpack") {
        this.#grow(this.size + (this.sparse.row(name) === undefined ? 1 : 0), name, value);
      }
      return this.putSparse(this.sparse, name, value, null);
    }
    if (expireAtMs === NO_EXPIRY && this.packedFor(1, name.length + value.length) !== undefined) {
      return this.#setPacked(name, value);
    }
    let field = this.#fields.get(name);
    const isNew = field === undefined;
    let heldBytes = 0;
    if (field === undefined) {
      field = new Field(name, this.#fields.nextPlace, value, NO_EXPIRY);
      this.#fields.add(field);
      heldBytes = field.bytes;
    } else {
      heldBytes = value.length - field.value.length;
      field.value = value;
    }
    this.#setExpiry(field, expireAtMs);
    this.#grow(this.size, name, value);
    this.markItem(field, [name, field.n, value, timeToSql(expireAtMs)], heldBytes);
    return isNew;
  }

  #setPacked(name: Bytes, value: Bytes): boolean {
    const packed = this.unread ?? "";
    const isNew = !findPacked(packed, 2, this.size, name);
    if (isNew) {
      this.notePacked(name, withElement(packed, name, value), 1, name.length + value.length);
    } else {
      this.notePacked(name, withValue(packed, this.size, value), 0, value.length - foundLength());
    }
    this.#grow(this.size, name, value);
    this.tell();
    return isNew;
  }

  assign(result: AllRows): void {
    const { length, row } = result;
    let hasExpiry = false;
    for (let at = 0; at < length; at++) {
      const [name, , value, expireAtMs] = row(at);
      this.work.step();
      hasExpiry ||= expireAtMs !== null;
      this.#grow(length, name as Bytes, value as Bytes);
    }
    this.assignNew(result, hasExpiry);
  }

  remove(name: Bytes): boolean {
    if (this.unread !== undefined && this.get(name) === undefined) return false;
    if (this.sparse !== undefined) return this.removeSparse(this.sparse, name);
    const field = this.#fields.get(name);
    if (field === undefined) return false;
    this.#fields.remove(field);
    if (field.heapIndex >= 0) this.#expiring?.remove(field);
    this.markItem(field, [name], -field.bytes);
    return true;
  }

  *entries(all = false): Iterable<readonly [Bytes, HashField]> {
    const { work } = this.host;
    if (this.sparse !== undefined) {
      const rows = all ? this.sparseRows(this.sparse) : this.sparse.rows();
      for (const [name, , value] of work.through(rows)) {
        yield [name as Bytes, { value: value as Bytes, expireAtMs: NO_EXPIRY }];
      }
      return;
    }
    const strings = this.readPacked();
    for (let at = 0; strings !== undefined && at < strings.length; at += 2) {
      work.spend();
      yield [strings[at], { value: strings[at + 1], expireAtMs: NO_EXPIRY }];
    }
    if (strings !== undefined) return;
    for (const field of this.#fields.values()) {
      work.spend();
      yield [field.name, field];
    }
  }

  override prefetch(names: readonly Bytes[], count: number): void {
    this.#loaded?.prefetch(names, count);
  }

  scan(cursor: number, count: number): ElementPage {
    if (this.sparse !== undefined) return this.scanSparse(this.sparse, cursor, count);
    return this.#fields.scan(cursor, count);
  }

  page(request: PageRequest): Page<Bytes> {
    if (this.sparse !== undefined) return this.pageSparse(this.sparse, request);
    return this.#fields.page(request);
  }

  random(random: () => number): Bytes {
    if (this.sparse !== undefined) return this.randomSparse(this.sparse, random);
    return this.#fields.random(random).name;
  }

  draw(random: () => number, count: number): (readonly [Bytes, Bytes])[] | undefined {
    return this.drawRows(random, count)?.map((row) => [row[0] as Bytes, row[2] as Bytes]);
  }

  expired(timeMs: number, limit: number): readonly Bytes[] {
    return (this.#expiring?.due(timeMs, limit) ?? []).map(({ name }) => name);
  }

  override release(): void {
    super.release();
    this.encoding = "listpack";
  }

  protected override placeCounts(): PlaceCounts {
    return this.#fields.placeCounts();
  }

  protected items(): readonly PlacedItem[] {
    return this.#fields.items();
  }

  protected snapshot(): AllRows {
    const fields = this.#fields.items();
    const values = fields.map(({ value }) => value);
    const expiries = fields.map(({ expireAtMs }) => expireAtMs);
    const { length } = fields;
    const row = (at: number) => {
      return [fields[at].name, fields[at].n, values[at], timeToSql(expiries[at])];
    };
    return { length, row, stringBytes: this.elementBytes - length * FIELD_OVERHEAD_BYTES };
  }

  protected forget(): void {
    this.#loaded = undefined;
  }

  protected fillRows(rows: readonly ElementRow[]): void {
    for (const [name, n, value, expireAtMs] of rows) {
      this.work.step();
      const field = new Field(name as Bytes, Number(n), value as Bytes, NO_EXPIRY);
      this.#fields.add(field);
      this.#setExpiry(field, timeFromSql(expireAtMs));
      this.bytes += field.bytes;
    }
  }

  protected refillRow([name, , value]: ElementRow): boolean {
    const field = this.#fields.get(name as Bytes);
    if (field === undefined) return false;
    this.bytes -= field.bytes;
    if (value === undefined) this.#fields.remove(field);
    else {
      field.value = value as Bytes;
      this.bytes += field.bytes;
    }
    return true;
  }

  #grow(size: number, name: Bytes, value: Bytes): void {
    if (this.encoding === "listpack" && isLarge(size, name, value)) this.encoding = "hashtable";
  }

  #setExpiry(field: Field, expireAtMs: number): void {
    if (field.heapIndex >= 0) this.#expiring?.remove(field);
    field.expireAtMs = expireAtMs;
    if (expireAtMs === NO_EXPIRY) return;
    this.#expiring ??= new ExpiryHeap<Field>();
    this.#expiring.push(field);
  }
}

function isLarge(size: number, name: Bytes, value: Bytes): boolean {
  const { hashEntries, hashValueBytes } = encodingLimits;
  return size > hashEntries || name.length > hashValueBytes || value.length > hashValueBytes;
}
