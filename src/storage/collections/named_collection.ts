import type { Bytes } from "../../base/bytes.ts";
import { ELEMENT_BYTES } from "../data_bytes.ts";
import { assertStored } from "../errors.ts";
import { ITEM_BYTES } from "../meters/memory_meter.ts";
import { STORED_UNITS } from "../meters/work_meter.ts";
import { hashOf } from "../../base/name_hash.ts";
import { SINCE } from "../../state_versions.ts";
import type { EntryValue } from "../pages/page.ts";
import { PagedValue } from "../pages/paged_value.ts";
import type { Page, PageRequest } from "../types.ts";
import {
  elementsByInsertion,
  nameByInsertion,
  noteAdded,
  noteRemoved,
  pageByInsertion,
  scanByInsertion,
  sortByInsertion,
} from "./insertion_order.ts";
import type { CombinedElement, ElementPage } from "./types.ts";
import { GROUP_BYTES, limitAt, SCAN_BYTES } from "../groups.ts";

/** Collections with up to this many elements are listed in the order of insertion. */
export const INSERTION_ORDER_MAX = 1024;

/** The section of the elements. The key is the hash of the name, the tag its insertion number. */
export const BY_NAME = 0;

/** The key of a name in the section BY_NAME. It is never 0, and is the cursor of SCAN. */
export function keyOfName(name: Bytes): number {
  return hashOf(name, 0) >>> 0;
}

/** An element as it is stored. */
export interface NamedElement {
  readonly name: Bytes;
  readonly insertion: number;
  readonly value: Bytes;
}

/** A hash, set or sorted set: elements that are found by their names. */
export abstract class NamedCollection extends PagedValue {
  /** Whether random elements, SCAN and listings follow the order of insertion. */
  get #isByInsertion(): boolean {
    return this.context.stateVersion < SINCE.hashOrder;
  }

  get lastInsertion(): number {
    return this.record?.lastInsertion ?? 0;
  }

  /** Changes when another collection takes the key, and when the order of the elements changes. */
  get lineage(): number {
    const { owner, cursorEpoch } = this.record ?? { owner: 0, cursorEpoch: 0 };
    const mixed = Math.imul((owner % 2 ** 32) ^ Math.floor(owner / 2 ** 32), 0x9e3779b1);
    return (mixed >>> 8) + cursorEpoch + (this.#isByInsertion ? 0 : 1);
  }

  protected seekName(name: Bytes): boolean {
    return this.seek(BY_NAME, keyOfName(name), name);
  }

  /**
   * Adds the element that `seekToEdit` did not find. `insertion`: its number, if it is not
   * the next one. Returns that number.
   */
  protected putNew(name: Bytes, value: EntryValue, insertion?: number): number {
    const record = this.edit();
    insertion ??= record.lastInsertion + 1;
    record.lastInsertion = Math.max(record.lastInsertion, insertion);
    this.cursor.put(insertion, value);
    if (this.#isByInsertion) noteAdded(this, keyOfName(name), name, insertion);
    return insertion;
  }

  /** Removes the element at the cursor. */
  protected removeName(name: Bytes): void {
    const insertion = this.cursor.leaf.tag(this.cursor.index);
    this.removeFound();
    if (this.#isByInsertion) noteRemoved(this, name, insertion);
  }

  /** Reports that an element was added (1), changed (0) or removed (-1). */
  protected elementChanged(added: number, stringBytes: number): void {
    // A removal from a large collection changes only pages, which the cache can spill.
    const isFree = added < 0 && this.size > INSERTION_ORDER_MAX &&
      this.context.stateVersion >= SINCE.uncountedValues;
    this.work.memory.keep(isFree ? 1 : ITEM_BYTES);
    this.changed(added, stringBytes + added * ELEMENT_BYTES);
  }

  /** Sets the encoding for large values. It stays if the value shrinks, as in Redis. */
  protected outgrow(encoding: Bytes): void {
    this.edit().encoding = encoding;
  }

  /**
   * All elements, each as `make` returns it. `units`: the work for each. Do not change the
   * collection during the iteration.
   */
  protected listed<T>(make: (element: NamedElement) => T, units = 0): Iterable<T> {
    const { size } = this;
    if (size > INSERTION_ORDER_MAX) {
      return this.#lazily(
        this.#isByInsertion ? elementsByInsertion(this) : this.#byHash(),
        make,
        units,
      );
    }
    this.work.spend(size * units);
    if (this.countedBytes > GROUP_BYTES) return this.#lazily(this.#byInsertion(), make, 0);
    const elements: NamedElement[] = [];
    for (const walk = this.walk(BY_NAME, 0); elements.length < size && walk.next();) {
      elements.push({ name: walk.name, insertion: walk.tag, value: walk.value });
    }
    return sortByInsertion(elements).map(make);
  }

  *#lazily<T>(
    elements: Iterable<NamedElement>,
    make: (element: NamedElement) => T,
    units: number,
  ): Iterable<T> {
    for (const element of elements) {
      this.work.spend(units);
      yield make(element);
    }
  }

  /** Sorts the ranks of the elements, and then reads one at a time. */
  *#byInsertion(): Iterable<NamedElement> {
    const { size, cursor } = this;
    const ranks = Array.from({ length: size }, (_, rank) => {
      assertStored(this.seekRank(rank), "a collection has as many elements as it counts");
      return { rank, insertion: cursor.leaf.tag(cursor.index) };
    });
    for (const { rank, insertion } of sortByInsertion(ranks)) {
      this.seekRank(rank);
      const { leaf, index } = cursor;
      yield { name: leaf.name(index), insertion, value: leaf.value(index) };
    }
  }

  *#byHash(): Iterable<NamedElement> {
    for (const walk = this.walk(BY_NAME, 0); walk.next();) {
      yield { name: walk.name, insertion: walk.tag, value: walk.value };
    }
  }

  random(random: () => number): Bytes {
    const rank = Math.floor(random() * this.size);
    if (this.#isByInsertion) return nameByInsertion(this, rank);
    assertStored(this.seekRank(rank), "a collection has as many elements as it counts");
    return this.cursor.leaf.name(this.cursor.index);
  }

  page(request: PageRequest): Page<Bytes> {
    if (this.#isByInsertion) return pageByInsertion(this, request);
    const found: Bytes[] = [];
    let next = 0;
    let bytesLeft = limitAt(this.context.stateVersion, SCAN_BYTES);
    for (const walk = this.walkBefore(BY_NAME, request.before); walk.next();) {
      // Names with the same hash are in the same page.
      if ((found.length >= request.count || bytesLeft <= 0) && walk.key !== next) {
        return { next, found };
      }
      found.push(walk.name);
      bytesLeft -= walk.name.length + (this.type === "hash" ? walk.valueLength : 0);
      next = walk.key;
    }
    return { next: 0, found };
  }

  scan(cursor: number, count: number): ElementPage {
    return scanByInsertion(this, cursor, count);
  }

  /** In version 1 of the state machine, the elements of a copy get consecutive numbers. */
  override copyTo(other: this): void {
    if (this.context.stateVersion >= SINCE.copiesKeepPositions) return super.copyTo(other);
    for (const element of this.listed((each) => each)) other.addCopy(element, this);
    other.outgrow(this.record?.encoding as Bytes);
  }

  /** Adds an element of another collection of this type. */
  protected abstract addCopy(element: NamedElement, source: this): void;

  /** Adds the result of a set operation, by calling `add` for each element. */
  protected assignWith(
    result: readonly CombinedElement[],
    add: (element: CombinedElement, insertion: number | undefined) => void,
  ): void {
    this.work.spend(result.length * STORED_UNITS);
    const keepsPlaces = this.context.stateVersion >= SINCE.copiesKeepPositions;
    for (const element of keepsPlaces ? result : sortByInsertion([...result])) {
      this.work.memory.keep(element.name.length);
      add(element, keepsPlaces ? element.insertion : undefined);
    }
  }
}
