import type { Bytes } from "../../base/bytes.ts";
import { SINCE } from "../../state_versions.ts";
import { assertStored } from "../errors.ts";
import { ITEM_BYTES } from "../meters/memory_meter.ts";
import { STORED_UNITS } from "../meters/work_meter.ts";
import type { PackedPage } from "../pages/page.ts";
import { appendEntries, PagedValue } from "../pages/paged_value.ts";
import type { Run } from "../pages/run.ts";
import { ELEMENT_BYTES } from "../types.ts";
import type { ListEnd, ListOperations } from "./types.ts";
import { estimate } from "../meters/estimates.ts";

/** The only section of a list. The key of an element is its position. */
export const LIST_ELEMENTS = 0;
/** The distance between the positions of pushed elements. */
export const GAP = 256;

/** If no position is free for an insertion, at least this many elements are respaced. */
const RESPACED_MIN = 16;
/** The minimum distance between the positions of respaced elements. */
const RESPACED_GAP_MIN = 64;

/** An access by index is charged one unit of work per this many preceding elements. */
const PASSED_PER_UNIT = 2048;

/**
 * A list. Elements are sorted by integer positions with gaps between them, so that an insertion
 * usually renumbers no other element. An index is found by the counts in the tree's inner pages.
 */
export class PagedList extends PagedValue implements ListOperations {
  get type(): "list" {
    return "list";
  }

  protected override get firstEncoding(): Bytes {
    return "quicklist";
  }

  get length(): number {
    return this.size;
  }

  at(index: number): Bytes {
    this.#chargeIndexAccess(index);
    return this.#seekElement(index).value(this.cursor.index);
  }

  /** Moves the cursor to an element. */
  #seekElement(index: number): PackedPage {
    assertStored(this.seekRank(index), "a list has as many elements as it counts");
    return this.cursor.leaf;
  }

  #positionAt(index: number): number {
    return this.#seekElement(index).key(this.cursor.index);
  }

  #chargeIndexAccess(index: number): void {
    if (index >= PASSED_PER_UNIT) this.work.spend(index / PASSED_PER_UNIT);
  }

  range(start: number, stop: number): Bytes[] {
    return valuesIn(this.rangeRuns(start, stop));
  }

  rangeRuns(start: number, stop: number): Iterable<Run> {
    const count = Math.max(0, stop - start + 1);
    // An element that is read in a run costs half a unit of work.
    this.work.spend(count / 2);
    this.#chargeIndexAccess(start);
    return this.#read(start, count, /* reverse */ false, this.chargeForCollecting(count));
  }

  /**
   * `heldBytes` is the memory already charged for the elements, by their average size. Whatever the
   * elements take beyond it must fit in the command's limit too.
   */
  *#read(start: number, count: number, reverse: boolean, heldBytes = 0): Iterable<Run> {
    const copies = estimate("listByte", this.context.stateVersion);
    const { memory, pressure } = this.work;
    let bytesLeft = heldBytes;
    const available = reverse ? start + 1 : this.size - start;
    for (const run of this.runsFrom(start, Math.min(count, available), reverse)) {
      for (let at = 0; at < run.count; at++) {
        bytesLeft -= run.valueLength(at);
        if (bytesLeft < 0) memory.need(copies * -bytesLeft);
      }
      if (run.count === 1) pressure.reportAllocation(run.valueLength(0));
      yield run;
    }
  }

  runs(start: number, count: number): Iterable<Run> {
    return this.runsFrom(start, count, /* reverse */ false, /* units */ 1);
  }

  *values(start: number, reverse = false): Iterable<Bytes> {
    for (const walk = this.walk(LIST_ELEMENTS, start, reverse); walk.next();) {
      this.work.spend();
      yield walk.value;
    }
  }

  *offsetsOf(value: Bytes, reverse: boolean, countMax = Infinity): Iterable<number> {
    const end = Math.min(this.size, countMax);
    for (let offset = 0; offset < end;) {
      const index = reverse ? this.size - 1 - offset : offset;
      const { compared, isFound } = this.#findInLeaf(value, index, end - offset, reverse);
      this.work.spendEach(compared);
      offset += compared;
      if (isFound) yield offset - 1;
    }
    // Also charge for the element after the last compared one.
    if (end < this.size) this.work.spend();
  }

  /**
   * Compares up to `countMax` elements with a value, from an index on. It stops after the first equal
   * element or at the end of the leaf, and leaves the cursor at the last compared element.
   */
  #findInLeaf(
    value: Bytes,
    index: number,
    countMax: number,
    reverse: boolean,
  ): { compared: number; isFound: boolean } {
    const { cursor } = this;
    const leaf = this.#seekElement(index);
    const step = reverse ? -1 : 1;
    const count = Math.min(countMax, reverse ? cursor.index + 1 : leaf.count - cursor.index) | 0;
    const unequalCount = leaf.findValue(value, cursor.index, count, step);
    const compared = Math.min(count, unequalCount + 1);
    cursor.index += step * (compared - 1);
    return { compared, isFound: unequalCount < count };
  }

  replace(index: number, value: Bytes): void {
    this.#chargeIndexAccess(index);
    const position = this.#positionAt(index);
    const oldBytes = this.cursor.leaf.valueLength(this.cursor.index);
    this.put(LIST_ELEMENTS, position, "", 0, value);
    this.changed(0, value.length - oldBytes);
  }

  push(end: ListEnd, value: Bytes): void {
    if (this.size === 0) return this.#add(0, value);
    const leaf = this.#seekEnd(end);
    this.#add(leaf.key(this.cursor.index) + (end === "head" ? -GAP : GAP), value);
  }

  /** Moves the cursor to the first or last element, without counting the entries of inner pages. */
  #seekEnd(end: ListEnd): PackedPage {
    if (end === "head") return this.#seekElement(0);
    this.seek(LIST_ELEMENTS, Infinity, "");
    this.cursor.index--;
    assertStored(this.cursor.index >= 0, "a list has as many elements as it counts");
    return this.cursor.leaf;
  }

  /** `versions`: the increment of the key's version, which must be the same in every release. */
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
    const count = values.length;
    if (count === 0) return;
    const first = this.size === 0 ? 0 : this.#positionAt(this.size - 1) + GAP;
    this.edit();
    // Charge one change for each element. `changed` charges the last one.
    for (let left = count; left > 1; left--) this.host.countChange(this.key);
    this.changed(count, bytes + count * ELEMENT_BYTES, count);
    const order = new Int32Array(count);
    const keys = new Float64Array(count);
    for (let at = 0; at < count; at++) {
      order[at] = at;
      keys[at] = first + at * GAP;
    }
    appendEntries(this, {
      section: LIST_ELEMENTS,
      order,
      keys,
      names: undefined,
      tags: undefined,
      numbers: undefined,
      texts: values,
    });
  }

  pop(end: ListEnd): Bytes {
    const value = this.#seekEnd(end).value(this.cursor.index);
    this.removeFound();
    this.changed(-1, -ELEMENT_BYTES - value.length);
    return value;
  }

  take(end: ListEnd, count: number): Bytes[] {
    const heldBytes = this.chargeForCollecting(count);
    const start = end === "head" ? 0 : this.size - 1;
    const taken = valuesIn(this.#read(start, count, end === "tail", heldBytes));
    // Pop the last element separately: that deletes the key and does not increase the version.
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
    this.#chargeIndexAccess(index);
    const hasFreePosition = this.#positionAt(index) - this.#positionAt(index - 1) >= 2;
    const moved = hasFreePosition ? 0 : this.#respace(index);
    const previous = this.#positionAt(index - 1);
    const gap = this.#positionAt(index) - previous;
    // A moved element counts as two changes: a removal and an insertion.
    this.#add(previous + Math.floor(gap / 2), value, /* versions */ 1 + 2 * moved);
  }

  /** Respaces the elements around an index. Returns the number of elements moved. */
  #respace(index: number): number {
    const { size } = this;
    for (let width = RESPACED_MIN;; width *= 2) {
      const from = Math.max(0, index - width / 2);
      const to = Math.min(size, index + width / 2);
      // Before the head and after the tail all positions are free.
      const span = GAP * (to - from + 1);
      let low = 0;
      if (from > 0) low = this.#positionAt(from - 1);
      else if (to < size) low = this.#positionAt(to) - span;
      const high = to < size ? this.#positionAt(to) : low + span;
      const gap = Math.floor((high - low) / (to - from + 1));
      if (gap < RESPACED_GAP_MIN) continue;
      const values = valuesIn(this.#read(from, to - from, /* reverse */ false));
      this.deleteRanks(from, to - from);
      for (const [at, value] of values.entries()) {
        this.put(LIST_ELEMENTS, low + (at + 1) * gap, "", 0, value);
      }
      return values.length;
    }
  }

  removeEqual(value: Bytes, limit: number, reverse: boolean): number {
    const { size } = this;
    let passed = 0;
    let removed = 0;
    while (removed < limit && passed < size) {
      // The size of the list is updated at the end, but the ranks change with each removal.
      const rank = reverse ? size - 1 - passed : passed - removed;
      const { compared, isFound } = this.#findInLeaf(value, rank, size - passed, reverse);
      this.work.step(compared);
      passed += compared;
      if (!isFound) continue;
      this.removeFound();
      removed++;
    }
    // `spend` applies to the work limit immediately, and `charge` when the command ends.
    this.work.spend(passed / 16 + size / PASSED_PER_UNIT);
    this.work.charge(passed / 2);
    if (removed > 0) this.changed(-removed, -removed * (ELEMENT_BYTES + value.length), removed);
    return removed;
  }

  /** State machine version 1 renumbers the copy's positions, which affects later key versions. */
  override copyTo(other: this): void {
    if (this.context.stateVersion >= SINCE.copiesKeepPositions) super.copyTo(other);
    else other.append(this.range(0, this.size - 1));
  }
}

function valuesIn(runs: Iterable<Run>): Bytes[] {
  const values: Bytes[] = [];
  for (const run of runs) for (let at = 0; at < run.count; at++) values.push(run.value(at));
  return values;
}
