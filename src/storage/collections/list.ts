import type { Bytes } from "../../base/bytes.ts";
import { SINCE } from "../../state_versions.ts";
import { ELEMENT_BYTES } from "../data_bytes.ts";
import { assertStored } from "../errors.ts";
import { ITEM_BYTES } from "../meters/memory_meter.ts";
import { STORED_UNITS } from "../meters/work_meter.ts";
import type { PackedPage } from "../pages/page.ts";
import { PagedValue } from "../pages/paged_value.ts";
import type { ListEnd, ListOperations } from "./types.ts";
import { estimate } from "../meters/estimates.ts";

/** The only section of a list. The key of an element is its position. */
export const LIST_ELEMENTS = 0;
/** The distance between the positions of pushed elements. */
export const GAP = 256;

/** When no position is free, at least this many elements are moved, to at least this distance. */
const SPREAD_MIN = 16;
const SPREAD_GAP = 64;

/** An access by index counts one unit of work for this many elements before it. */
const PASSED_PER_UNIT = 2048;

/** A list. */
export class PagedList extends PagedValue implements ListOperations {
  get type(): "list" {
    return "list";
  }

  protected get firstEncoding(): Bytes {
    return "quicklist";
  }

  get length(): number {
    return this.size;
  }

  at(index: number): Bytes {
    this.#spendOn(index);
    return this.#leafWith(index).value(this.cursor.index);
  }

  /** Moves the cursor to an element. */
  #leafWith(index: number): PackedPage {
    assertStored(this.seekRank(index), "a list has as many elements as it counts");
    return this.cursor.leaf;
  }

  #positionAt(index: number): number {
    return this.#leafWith(index).key(this.cursor.index);
  }

  #spendOn(index: number): void {
    if (index >= PASSED_PER_UNIT) this.work.spend(index / PASSED_PER_UNIT);
  }

  range(start: number, stop: number): Bytes[] {
    const count = Math.max(0, stop - start + 1);
    this.work.spend(count / 2);
    this.#spendOn(start);
    return this.#read(start, count, false, this.willCollect(count));
  }

  /** `heldBytes`: what the command has counted for the elements already. */
  #read(start: number, count: number, reverse: boolean, heldBytes = 0): Bytes[] {
    const copies = estimate("listByte", this.context.stateVersion);
    let bytesLeft = heldBytes;
    const values: Bytes[] = [];
    for (
      const walk = this.walk(LIST_ELEMENTS, start, reverse);
      values.length < count && walk.next();
    ) {
      if ((bytesLeft -= walk.valueLength) < 0) this.work.memory.need(copies * -bytesLeft);
      values.push(walk.value);
      this.work.step();
    }
    return values;
  }

  *values(start: number, reverse = false): Iterable<Bytes> {
    for (const walk = this.walk(LIST_ELEMENTS, start, reverse); walk.next();) {
      this.work.spend();
      yield walk.value;
    }
  }

  *offsetsOf(value: Bytes, reverse: boolean): Iterable<number> {
    const walk = this.walk(LIST_ELEMENTS, reverse ? this.size - 1 : 0, reverse);
    for (let offset = 0; walk.next(); offset++) {
      this.work.spend();
      if (walk.valueLength === value.length && walk.value === value) yield offset;
    }
  }

  replace(index: number, value: Bytes): void {
    this.#spendOn(index);
    const position = this.#positionAt(index);
    const oldBytes = this.cursor.leaf.valueLength(this.cursor.index);
    this.put(LIST_ELEMENTS, position, "", 0, value);
    this.changed(0, value.length - oldBytes);
  }

  push(end: ListEnd, value: Bytes): void {
    if (this.size === 0) return this.#add(0, value);
    const leaf = this.#leafAtEnd(end);
    this.#add(leaf.key(this.cursor.index) + (end === "head" ? -GAP : GAP), value);
  }

  /** Moves the cursor to the first or last element, without counting the entries of inner pages. */
  #leafAtEnd(end: ListEnd): PackedPage {
    if (end === "head") return this.#leafWith(0);
    this.seek(LIST_ELEMENTS, Infinity, "");
    assertStored(this.cursor.index-- > 0, "a list has as many elements as it counts");
    return this.cursor.leaf;
  }

  #add(position: number, value: Bytes, versions = 1): void {
    this.put(LIST_ELEMENTS, position, "", 0, value);
    this.changed(1, ELEMENT_BYTES + value.length, versions);
  }

  append(values: readonly Bytes[]): void {
    let bytes = 0;
    for (const value of values) bytes += value.length;
    // SORT … GET may store a large value many times.
    this.work.spend(values.length * STORED_UNITS + bytes / 4096);
    this.work.memory.keep(bytes + values.length * ITEM_BYTES);
    let position = this.size === 0 ? -GAP : this.#positionAt(this.size - 1);
    for (const value of values) this.#add(position += GAP, value);
  }

  pop(end: ListEnd): Bytes {
    const value = this.#leafAtEnd(end).value(this.cursor.index);
    this.removeFound();
    this.changed(-1, -ELEMENT_BYTES - value.length);
    return value;
  }

  take(end: ListEnd, count: number): Bytes[] {
    const heldBytes = this.willCollect(count);
    const taken = this.#read(end === "head" ? 0 : this.size - 1, count, end === "tail", heldBytes);
    // The last element takes the key with it, and does not increase the version.
    const isAll = taken.length === this.size;
    this.drop(end, taken.length - Number(isAll));
    if (isAll) this.pop(end);
    return taken;
  }

  drop(end: ListEnd, count: number): void {
    if (count <= 0) return;
    const bytes = this.deleteRanks(end === "head" ? 0 : this.size - count, count);
    this.changed(-count, -bytes - count * ELEMENT_BYTES, count);
  }

  insert(index: number, value: Bytes): void {
    if (index === 0) return this.push("head", value);
    if (index === this.size) return this.push("tail", value);
    this.#spendOn(index);
    const isFree = this.#positionAt(index) - this.#positionAt(index - 1) >= 2;
    const moved = isFree ? 0 : this.#spread(index);
    const before = this.#positionAt(index - 1);
    this.#add(before + Math.floor((this.#positionAt(index) - before) / 2), value, 1 + 2 * moved);
  }

  /** Moves the elements around an index apart. Returns their number. */
  #spread(index: number): number {
    const { size } = this;
    for (let width = SPREAD_MIN;; width *= 2) {
      const from = Math.max(0, index - width / 2);
      const to = Math.min(size, index + width / 2);
      // Before the head and after the tail all positions are free.
      const span = GAP * (to - from + 1);
      const low = from > 0
        ? this.#positionAt(from - 1)
        : to < size
        ? this.#positionAt(to) - span
        : 0;
      const high = to < size ? this.#positionAt(to) : low + span;
      const gap = Math.floor((high - low) / (to - from + 1));
      if (gap < SPREAD_GAP) continue;
      const values = this.#read(from, to - from, false);
      this.deleteRanks(from, to - from);
      for (const [at, value] of values.entries()) {
        this.put(LIST_ELEMENTS, low + (at + 1) * gap, "", 0, value);
      }
      return values.length;
    }
  }

  removeEqual(value: Bytes, limit: number, reverse: boolean): number {
    const { size } = this;
    let [passed, removed] = [0, 0];
    const walk = this.walk(LIST_ELEMENTS, reverse ? size - 1 : 0, reverse);
    for (; removed < limit && walk.next(); passed++) {
      this.work.step();
      if (walk.valueLength !== value.length || walk.value !== value) continue;
      this.delete(LIST_ELEMENTS, walk.key, "");
      removed++;
    }
    this.work.spend(passed / 16 + size / PASSED_PER_UNIT);
    this.work.charge(passed / 2);
    if (removed > 0) this.changed(-removed, -removed * (ELEMENT_BYTES + value.length), removed);
    return removed;
  }

  /** In version 1 of the state machine, the positions start over. They affect later versions. */
  override copyTo(other: this): void {
    if (this.context.stateVersion >= SINCE.copiesKeepPositions) super.copyTo(other);
    else other.append(this.range(0, this.size - 1));
  }
}
