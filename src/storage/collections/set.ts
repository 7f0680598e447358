import type { Page, PageRequest } from "../types.ts";
import type { AllRows } from "./all_rows.ts";
import type { Bytes } from "../../base/bytes.ts";
import { mapped } from "../../base/mapped.ts";
import { parseInt64 } from "../../base/int64.ts";
import type { CollectionHost } from "./collection_host.ts";
import type { ElementPage, SetOperations } from "./types.ts";
import { NO_SLOT } from "./element_changes.ts";
import type { ElementRow } from "./element_tables.ts";
import { STORED_UNITS } from "../keys/work_meter.ts";
import { encodingLimits } from "./encoding_limits.ts";
import { NamedCollection } from "./named_collection.ts";
import { NameStream, type PlacedElement } from "./name_stream.ts";
import { elementOf, type PlacedItem } from "./sparse_elements.ts";
import { type OrderedItem, OrderedMap } from "./ordered_map.ts";
import { findPacked, withElement } from "./packed_elements.ts";
import type { PlaceCounts } from "./place_counts.ts";

/** The approximate memory of a member without its name, in bytes. */
const MEMBER_OVERHEAD_BYTES = 200;

class Member implements OrderedItem {
  readonly name: Bytes;
  readonly n: number;
  index = 0;
  slot = NO_SLOT;

  constructor(name: Bytes, n: number) {
    this.name = name;
    this.n = n;
  }

  get bytes(): number {
    return MEMBER_OVERHEAD_BYTES + this.name.length;
  }
}

/** A set in memory. */
export class CachedSet extends NamedCollection implements SetOperations {
  readonly type = "set";
  protected readonly memberOverheadBytes = MEMBER_OVERHEAD_BYTES;
  #loaded: OrderedMap<Member> | undefined;

  constructor(host: CollectionHost) {
    super(host, "intset");
  }

  get size(): number {
    return this.elementCount;
  }

  protected get loadedSize(): number {
    return this.#loaded?.size ?? 0;
  }

  protected override get packedWidth(): number {
    return 1;
  }

  /** The members as objects. Packed ones become objects for good. */
  get #members(): OrderedMap<Member> {
    if (this.unread !== undefined) this.whole();
    return this.#loaded ??= new OrderedMap<Member>();
  }

  has(name: Bytes): boolean {
    const packed = this.searchPacked();
    if (packed !== undefined) return findPacked(packed, 1, this.size, name);
    if (this.sparse !== undefined) return this.sparse.row(name) !== undefined;
    return this.#members.get(name) !== undefined;
  }

  add(name: Bytes): boolean {
    if (this.sparse !== undefined) {
      if (this.sparse.row(name) !== undefined) return false;
      this.#grow(this.size + 1, name);
      return this.putSparse(this.sparse, name);
    }
    if (this.packedFor(1, name.length) !== undefined) {
      if (!this.#addPacked(name)) return false;
      this.tell();
      return true;
    }
    if (this.#members.get(name) !== undefined) return false;
    const member = new Member(name, this.#members.nextPlace);
    this.#members.add(member);
    this.#grow(this.size, name);
    this.markItem(member, [name, member.n], member.bytes);
    return true;
  }

  #addPacked(name: Bytes): boolean {
    const packed = this.unread ?? "";
    if (findPacked(packed, 1, this.size, name)) return false;
    this.notePacked(name, withElement(packed, name, undefined), 1, name.length);
    this.#grow(this.size, name);
    return true;
  }

  addAll(names: Iterable<Bytes>): number {
    if (this.sparse !== undefined) {
      let count = 0;
      for (const name of names) if (this.add(name)) count++;
      return count;
    }
    if (Array.isArray(names) && this.#arePacked(names)) {
      let count = 0;
      for (const name of names) if (this.#addPacked(name)) count++;
      if (count > 0) this.tell("set", count);
      return count;
    }
    const { work } = this.host;
    const first = this.#members.nextPlace;
    const added: Bytes[] = [];
    let [heldBytes, writtenBytes] = [0, 0];
    for (const name of names) {
      work.step();
      if (this.#members.get(name) !== undefined) continue;
      const member = new Member(name, first + added.length);
      this.#members.add(member);
      this.#grow(this.size, name);
      heldBytes += member.bytes;
      writtenBytes += name.length;
      added.push(name);
    }
    const { length } = added;
    const row = (at: number) => [added[at], first + at];
    if (length > 0) this.markNew({ length, row }, heldBytes, writtenBytes);
    return length;
  }

  /** Whether these members are added to the packed ones. */
  #arePacked(names: readonly Bytes[]): boolean {
    if (this.packedFor(names.length, 0) === undefined) return false;
    const bytes = names.reduce((sum, { length }) => sum + length, 0);
    return this.packedFor(names.length, bytes) !== undefined;
  }

  remove(name: Bytes): boolean {
    if (this.unread !== undefined && !this.has(name)) return false;
    if (this.sparse !== undefined) return this.removeSparse(this.sparse, name);
    const member = this.#members.get(name);
    if (member === undefined) return false;
    this.#members.remove(member);
    this.markItem(member, [name], -member.bytes);
    return true;
  }

  *members(all = false): Iterable<Bytes> {
    const { work } = this.host;
    if (this.sparse !== undefined) {
      const rows = all ? this.sparseRows(this.sparse) : this.sparse.rows();
      for (const [name] of work.through(rows)) yield name as Bytes;
      return;
    }
    const strings = this.readPacked();
    if (strings !== undefined) return yield* work.through(strings);
    for (const { name } of this.#members.values()) {
      work.spend();
      yield name;
    }
  }

  get lastPlace(): number {
    return (this.sparse === undefined ? this.#members.nextPlace : this.sparse.nextPlace()) - 1;
  }

  elements(): Iterable<Member | PlacedElement & { readonly name: Bytes }> {
    if (this.sparse === undefined) return this.#members.items();
    return mapped(this.sparseRows(this.sparse), elementOf);
  }

  element(name: Bytes): PlacedElement | undefined {
    if (this.sparse === undefined) return this.#members.get(name);
    const row = this.sparse.row(name);
    return row && elementOf(row);
  }

  streams(input: number): readonly NameStream[] {
    return this.sparse?.streams(input) ?? [NameStream.of(input, this.elements(), this.work)];
  }

  assign(result: AllRows): void {
    const { length, row } = result;
    this.work.spend(length * STORED_UNITS);
    this.work.memory.keep(result.stringBytes);
    if (length > encodingLimits.setIntegers) this.encoding = "hashtable";
    else for (let at = 0; at < length; at++) this.#grow(length, row(at)[0] as Bytes);
    this.assignNew(result);
  }

  override prefetch(names: readonly Bytes[], count: number): void {
    this.#loaded?.prefetch(names, count);
  }

  scan(cursor: number, count: number): ElementPage {
    if (this.sparse !== undefined) return this.scanSparse(this.sparse, cursor, count);
    return this.#members.scan(cursor, count);
  }

  page(request: PageRequest): Page<Bytes> {
    if (this.sparse !== undefined) return this.pageSparse(this.sparse, request);
    return this.#members.page(request);
  }

  random(random: () => number): Bytes {
    if (this.sparse !== undefined) return this.randomSparse(this.sparse, random);
    return this.#members.random(random).name;
  }

  draw(random: () => number, count: number): Bytes[] | undefined {
    return this.drawRows(random, count)?.map((row) => row[0] as Bytes);
  }

  pop(random: () => number, count: number): Bytes[] | undefined {
    return this.popRows(random, count)?.map((row) => row[0] as Bytes);
  }

  override release(): void {
    super.release();
    this.encoding = "intset";
  }

  protected override placeCounts(): PlaceCounts {
    return this.#members.placeCounts();
  }

  protected items(): readonly PlacedItem[] {
    return this.#members.items();
  }

  protected snapshot(): AllRows {
    const members = this.#members.items();
    const { length } = members;
    const row = (at: number) => [members[at].name, members[at].n];
    return { length, row, stringBytes: this.elementBytes - length * MEMBER_OVERHEAD_BYTES };
  }

  protected forget(): void {
    this.#loaded = undefined;
  }

  protected fillRows(rows: readonly ElementRow[]): void {
    for (const [name, n] of rows) {
      this.work.step();
      const member = new Member(name as Bytes, Number(n));
      this.#members.add(member);
      this.bytes += member.bytes;
    }
  }

  /** A member that is there changes only by leaving. */
  protected refillRow([name]: ElementRow): boolean {
    const member = this.#members.get(name as Bytes);
    if (member === undefined) return false;
    this.#members.remove(member);
    this.bytes -= member.bytes;
    return true;
  }

  #grow(size: number, name: Bytes): void {
    if (this.encoding !== "intset") return;
    const isFull = size > encodingLimits.setIntegers;
    if (isFull || parseInt64(name) === undefined) this.encoding = "hashtable";
  }
}
