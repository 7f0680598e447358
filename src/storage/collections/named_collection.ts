import { mapped } from "../../base/arrays.ts";
import type { Bytes } from "../../base/bytes.ts";
import { orderByKeys } from "../../base/key_order.ts";
import { SINCE } from "../../state_versions.ts";
import { assertStored } from "../errors.ts";
import { byteLimitAt, GROUP_BYTES, SCAN_BYTES } from "../groups.ts";
import { FREE_NAME_BYTES, ITEM_BYTES } from "../meters/memory_meter.ts";
import { STORED_UNITS } from "../meters/work_meter.ts";
import type { EntryValue } from "../pages/page.ts";
import { appendEntries, PagedValue } from "../pages/paged_value.ts";
import { RUN, Run } from "../pages/run.ts";
import { ELEMENT_BYTES, type PageRequest } from "../types.ts";
import {
  nameByInsertion,
  pageByInsertion,
  recordAdded,
  recordRemoved,
  scanByInsertion,
} from "./insertion_order.ts";
import { BY_NAME, keyOfName } from "./layout.ts";
import { MemberBatch } from "./member_batch.ts";
import type { ElementPage, RunPage } from "./types.ts";

/** Collections with up to this many elements are listed in the order of insertion. */
export const INSERTION_ORDER_MAX = 1024;

/**
 * Bulk loading needs at least this many elements. Fewer are inserted one by one, which is faster
 * than sorting them.
 */
const BULK_LOAD_MIN = 8;
/** Above this average name length, copying to a batch costs more than bulk loading saves. */
const COPIED_NAME_BYTES_MAX = 256;

/** The elements of a small collection, before they are sorted by insertion. */
const UNSORTED = new Run();

/** An element as it is stored. */
export interface NamedElement {
  readonly name: Bytes;
  readonly insertion: number;
  readonly value: Bytes;
}

/**
 * A hash, set or sorted set: elements that are found by their names.
 *
 * Elements are sorted by the hash of their name (layout.ts). Each also has an _insertion number_,
 * which grows with each new element, so that small collections can be listed in insertion order.
 */
export abstract class NamedCollection extends PagedValue {
  /** Whether random elements, SCAN and listings follow the order of insertion. */
  get #isByInsertion(): boolean {
    return this.context.stateVersion < SINCE.hashOrder;
  }

  get lastInsertion(): number {
    return this.record?.lastInsertion ?? 0;
  }

  /**
   * A number for scan cursors. It changes when another collection replaces this one at its key (a
   * hash of the owner id does that), and when the order of the elements changes.
   */
  get lineage(): number {
    const { owner, cursorEpoch } = this.record ?? { owner: 0, cursorEpoch: 0 };
    const mixed = Math.imul((owner % 2 ** 32) ^ Math.floor(owner / 2 ** 32), 0x9e3779b1);
    return (mixed >>> 8) + cursorEpoch + (this.#isByInsertion ? 0 : 1);
  }

  protected seekName(name: Bytes): boolean {
    return this.seek(BY_NAME, keyOfName(name), name);
  }

  /**
   * Adds the element that `seekToEdit` did not find. `insertion` is its insertion number, by
   * default the next one. Returns the number used.
   */
  protected putNew(name: Bytes, value: EntryValue, insertion?: number): number {
    const record = this.edit();
    insertion ??= record.lastInsertion + 1;
    record.lastInsertion = Math.max(record.lastInsertion, insertion);
    this.cursor.put(insertion, value);
    if (this.#isByInsertion) recordAdded(this, keyOfName(name), name, insertion);
    return insertion;
  }

  /** Removes the element at the cursor. */
  protected removeName(name: Bytes): void {
    const insertion = this.cursor.leaf.tag(this.cursor.index);
    this.removeFound();
    if (this.#isByInsertion) recordRemoved(this, name, insertion);
  }

  /** Reports that an element was added (1), changed (0) or removed (-1). */
  protected recordElementChange(added: number, stringBytes: number): void {
    // A removal from a large collection changes only pages, which the cache can spill.
    const isUncharged = added < 0 && this.size > INSERTION_ORDER_MAX &&
      this.context.stateVersion >= SINCE.uncountedValues;
    this.work.memory.keep(isUncharged ? 1 : ITEM_BYTES);
    this.changed(added, stringBytes + added * ELEMENT_BYTES);
  }

  /** Sets the encoding for large values. It stays if the value shrinks, as in Redis. */
  protected upgradeEncoding(encoding: Bytes): void {
    this.edit().encoding = encoding;
  }

  runs(units = 0): Iterable<Run> {
    const { size } = this;
    if (size > INSERTION_ORDER_MAX) {
      return this.#isByInsertion
        ? this.#eachByInsertion(units)
        : this.runsFrom(0, size, /* reverse */ false, units);
    }
    this.work.spend(size * units);
    return this.countedBytes > GROUP_BYTES ? this.#eachByInsertion(0) : [this.#allByInsertion()];
  }

  /** All elements of a small collection, as one run. */
  #allByInsertion(): Run {
    const { size, cursor } = this;
    UNSORTED.clear(0, /* isHeld */ false);
    while (UNSORTED.count < size) {
      UNSORTED.detach();
      assertStored(this.seekRank(UNSORTED.count), "a collection has as many elements as it counts");
      const isFirstLeaf = UNSORTED.count === 0;
      cursor.leaf.read(UNSORTED, 0, Math.min(size - UNSORTED.count, cursor.leaf.count) | 0, 1);
      // A run points into one buffer, so only the elements of a single leaf can stay in the cache.
      if (!isFirstLeaf) UNSORTED.detach();
    }
    this.work.step(size);
    const order = orderByKeys(UNSORTED.tags, UNSORTED.count);
    return RUN.clear(0, /* isHeld */ false).takeInOrder(UNSORTED, order);
  }

  /** Sorts the ranks of the elements by insertion, and then reads one element at a time. */
  *#eachByInsertion(units: number): Iterable<Run> {
    const insertions = new Float64Array(this.size);
    let filled = 0;
    for (const { count, tags } of this.runsFrom(0, this.size)) {
      insertions.set(tags.subarray(0, count), filled);
      filled += count;
    }
    const step = (count: number) => this.work.step(count);
    for (const rank of orderByKeys(insertions, insertions.length, { step })) {
      yield* this.runsFrom(rank, 1, /* reverse */ false, units);
    }
  }

  *runsOf(names: readonly Bytes[]): Iterable<Run> {
    for (const name of names) {
      if (!this.seekName(name)) continue;
      this.cursor.leaf.read(RUN.clear(0, /* isHeld */ false), this.cursor.index, 1, 1);
      yield RUN;
    }
  }

  /**
   * Like `runs`, but yields each element as converted by `make`. Do not change the collection
   * during the iteration.
   */
  protected mapElements<T>(make: (element: NamedElement) => T, units = 0): Iterable<T> {
    if (this.size > INSERTION_ORDER_MAX && !this.#isByInsertion) {
      return this.#walkElements(make, units);
    }
    const runs = this.runs(units);
    // An array has one run with all elements. A generator yields one run for each element.
    if (Array.isArray(runs)) return elementsIn(runs[0]).map(make);
    return mapped(runs, (run) => {
      run.meter(this.work, 0);
      return make(elementsIn(run)[0]);
    });
  }

  *#walkElements<T>(make: (element: NamedElement) => T, units: number): Iterable<T> {
    for (const walk = this.walk(BY_NAME, 0); walk.next();) {
      const element = { name: walk.name, insertion: walk.tag, value: walk.value };
      this.work.spend(units);
      yield make(element);
    }
  }

  random(random: () => number): Bytes {
    const rank = Math.floor(random() * this.size);
    if (this.#isByInsertion) return nameByInsertion(this, rank);
    assertStored(this.seekRank(rank), "a collection has as many elements as it counts");
    return this.cursor.leaf.name(this.cursor.index);
  }

  /** One reply of HSCAN, SSCAN or ZSCAN. Here a "page" is such a reply, not a page of the tree. */
  page(request: PageRequest): RunPage {
    if (this.#isByInsertion) {
      const { next, found } = pageByInsertion(this, request);
      return { next, found: { length: found.length, runs: this.runsOf(found) } };
    }
    const last = this.rankOf(BY_NAME, request.before) - 1;
    const { length, next } = this.#measurePage(last, request.count);
    return { next, found: { length, runs: this.runsFrom(last, length, /* reverse */ true) } };
  }

  /**
   * Counts the elements of a page that descends from the rank `last`. `next` is the hash of its last
   * element, or 0 if no element follows.
   */
  #measurePage(last: number, count: number): { length: number; next: number } {
    const { cursor } = this;
    const hasValues = this.type === "hash";
    let bytesLeft = byteLimitAt(this.context.stateVersion, SCAN_BYTES);
    let length = 0;
    let next = 0;
    while (length <= last) {
      assertStored(this.seekRank(last - length), "a collection has as many elements as it counts");
      for (let { leaf, index } = cursor; index >= 0; index--, length++) {
        // Keep names with the same hash in one page, because the hash is the cursor.
        const hash = leaf.key(index);
        if ((length >= count || bytesLeft <= 0) && hash !== next) return { length, next };
        bytesLeft -= leaf.nameLength(index) + (hasValues ? leaf.valueLength(index) : 0);
        next = hash;
      }
      this.work.step(cursor.index + 1);
    }
    return { length, next: 0 };
  }

  scan(cursor: number, count: number): ElementPage {
    return scanByInsertion(this, cursor, count);
  }

  /** In version 1 of the state machine, the elements of a copy get consecutive numbers. */
  override copyTo(other: this): void {
    if (this.context.stateVersion >= SINCE.copiesKeepPositions) return super.copyTo(other);
    for (const element of this.mapElements((each) => each)) other.addCopy(element, this);
    other.upgradeEncoding(this.record?.encoding as Bytes);
  }

  /** Adds an element of another collection of this type. */
  protected abstract addCopy(element: NamedElement, source: this): void;

  /**
   * Adds the result of a set operation. A new collection is written by `build`. Otherwise `add` is
   * called for each member.
   */
  protected assignWith(
    result: MemberBatch,
    add: (at: number, insertion: number | undefined) => void,
    build: () => void,
  ): void {
    const { length, insertions } = result;
    this.work.spend(length * STORED_UNITS);
    const keepsInsertions = this.context.stateVersion >= SINCE.copiesKeepPositions;
    if (this.#canBulkLoad(length, result.nameBytesMax)) {
      this.chargeBulkLoad(result, result.nameBytes, /* keepsNames */ true);
      return build();
    }
    const order = keepsInsertions ? undefined : orderByKeys(insertions, length);
    for (let i = 0; i < length; i++) {
      const at = order?.[i] ?? i;
      this.work.memory.keep(result.nameLength(at));
      add(at, keepsInsertions ? insertions[at] : undefined);
    }
  }

  /**
   * Whether this many new elements can be bulk-loaded. Very long names are inserted one by one,
   * because each must be checked against the limits on names.
   */
  #canBulkLoad(count: number, nameBytesMax: number): boolean {
    return count >= BULK_LOAD_MIN && nameBytesMax <= FREE_NAME_BYTES && !this.#isByInsertion &&
      this.record === undefined;
  }

  /** Converts distinct elements to a batch in insertion order, if they can be bulk-loaded. */
  protected bulkLoadBatch<T>(
    elements: readonly T[],
    nameOf: (element: T) => Bytes,
    scoreOf: (element: T) => number = () => 1,
  ): MemberBatch | undefined {
    let nameBytes = 0;
    let nameBytesMax = 0;
    for (const element of elements) {
      const { length } = nameOf(element);
      nameBytes += length;
      nameBytesMax = Math.max(nameBytesMax, length);
    }
    if (nameBytes > elements.length * COPIED_NAME_BYTES_MAX) return undefined;
    if (!this.#canBulkLoad(elements.length, nameBytesMax)) return undefined;
    const batch = new MemberBatch();
    for (const element of elements) {
      batch.addText(nameOf(element), batch.length + 1, scoreOf(element));
      this.work.step();
    }
    return batch;
  }

  /**
   * Creates the key, and charges the elements that `buildByName` will write, in the same order as
   * single insertions would. `stringBytes` is their total size. With `keepsNames`, the names are
   * charged as memory too.
   */
  protected chargeBulkLoad(batch: MemberBatch, stringBytes: number, keepsNames = false): void {
    const { length } = batch;
    const { host, key, work: { memory } } = this;
    for (let at = 0; at < length; at++) {
      if (keepsNames) memory.keep(batch.nameLength(at));
      if (at === 0) this.edit();
      memory.keep(ITEM_BYTES);
      // `changed` charges the last change.
      if (at < length - 1) host.countChange(key);
    }
    this.changed(length, stringBytes + length * ELEMENT_BYTES, length);
  }

  /** Writes the section BY_NAME of an empty tree. The values are scores or texts, if any. */
  protected buildByName(
    names: MemberBatch,
    numbers?: Float64Array,
    texts?: readonly Bytes[],
  ): void {
    const { hashes: keys, insertions: tags } = names;
    const order = names.orderBy(keys, this.work);
    appendEntries(this, { section: BY_NAME, order, keys, names, tags, numbers, texts });
    let last = 0;
    for (let at = 0; at < names.length; at++) last = Math.max(last, tags[at]);
    this.edit().lastInsertion = last;
  }
}

function elementsIn(run: Run): NamedElement[] {
  const elements: NamedElement[] = [];
  for (let at = 0; at < run.count; at++) {
    elements.push({ name: run.name(at), insertion: run.tags[at], value: run.value(at) });
  }
  return elements;
}
