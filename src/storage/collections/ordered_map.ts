import type { Bytes } from "../../base/bytes.ts";
import { assert } from "../../base/assert.ts";
import type { Page, PageRequest } from "../types.ts";
import type { ElementPage } from "./types.ts";
import { BlockCounts } from "./block_counts.ts";
import { NameMap } from "../keys/name_map.ts";
import { PlaceCounts } from "./place_counts.ts";

/** An item of an OrderedMap. */
export interface OrderedItem {
  readonly name: Bytes;
  /** The item's place, stored with it. Places ascend in the order of the map. */
  readonly n: number;
  /** The item's index in the map's array. */
  index: number;
  /** Where its changed row is: see ElementChanges.append. */
  slot: number;
  /** Its approximate memory, by the lengths of its strings. */
  readonly bytes: number;
}

/** Items are counted in blocks of 2^5 array slots. */
const BLOCK_BITS = 5;
/** Up to so many items are found by name without a Map: it would take more memory than they. */
const UNINDEXED_MAX = 16;
/** Up to this many gaps are never closed. */
const GAPS_MIN = 32;

/** What `prefetch` has read. It is kept so that no compiler removes the reads. */
const prefetched = { sum: 0 };

/**
 * Items by name, and sorted by place. A new item gets the place after the last present one. So the
 * results of `random` and `scan` depend only on the present items, not on removed ones.
 */
export class OrderedMap<T extends OrderedItem> {
  /** Undefined while there are few items. */
  #byName: NameMap<T> | undefined;
  #size = 0;
  /** Ascending by place. A number is the place of a removed item. */
  #order: (T | number)[] = [];
  /** The number of removed items in #order. The last element is never a removed one. */
  #gaps = 0;
  /** The number of items in each block of #order. Undefined until a rank needs them. */
  #counts: BlockCounts | undefined;

  get size(): number {
    return this.#size;
  }

  /** The last item by place. The map must not be empty. */
  get last(): T {
    return this.#order[this.#order.length - 1] as T;
  }

  /** The place for a new item. */
  get nextPlace(): number {
    return this.#size === 0 ? 1 : this.last.n + 1;
  }

  get(name: Bytes): T | undefined {
    if (this.#byName !== undefined) return this.#byName.get(name);
    for (let at = 0; at < this.#order.length; at++) {
      const item = this.#order[at];
      if (typeof item !== "number" && item.name === name) return item;
    }
    return undefined;
  }

  /** Fetches the memory that lookups of the first `count` names need: see KeyMap.prefetch. */
  prefetch(names: readonly Bytes[], count: number): void {
    const found = this.#byName?.near(names, count) ?? [];
    let sum = 0;
    for (let i = 0; i < found.length; i++) sum += found[i].index;
    for (let i = 0; i < found.length; i++) sum += found[i].bytes;
    prefetched.sum = sum;
  }

  /** Adds a new item. Its place must be above all others. */
  add(item: T): void {
    item.index = this.#order.length;
    this.#order.push(item);
    this.#size += 1;
    if (this.#counts !== undefined) count(this.#counts, item.index, 1);
    if (this.#byName !== undefined) this.#byName.add(item.name, item);
    else if (this.#size > UNINDEXED_MAX) this.#index();
  }

  remove(item: T): void {
    assert(this.#order[item.index] === item, "an item stands where it says");
    this.#byName?.delete(item.name);
    this.#size -= 1;
    this.#order[item.index] = item.n;
    this.#gaps += 1;
    this.#counts?.add(item.index >> BLOCK_BITS, -1);
    while (this.#order.length > 0 && typeof this.#order[this.#order.length - 1] === "number") {
      this.#order.pop();
      this.#gaps -= 1;
    }
    this.#counts?.truncate((this.#order.length + (1 << BLOCK_BITS) - 1) >> BLOCK_BITS);
    if (this.#gaps > GAPS_MIN && this.#gaps * 2 > this.#order.length) this.#close();
  }

  /** A new array of all items, by place. */
  items(): T[] {
    if (this.#gaps === 0) return (this.#order as T[]).slice();
    return this.#order.filter((item): item is T => typeof item !== "number");
  }

  /** All items, by place. Do not change the map during the iteration. */
  *values(): Iterable<T> {
    for (const item of this.#order) if (typeof item !== "number") yield item;
  }

  /** A page of up to `count` items with places above `cursor`. */
  scan(cursor: number, count: number): ElementPage {
    const elements: Bytes[] = [];
    let at = this.#search(cursor + 1);
    for (; at < this.#order.length && elements.length < count; at++) {
      const item = this.#order[at];
      if (typeof item !== "number") elements.push(item.name);
    }
    const isEnd = at >= this.#order.length;
    return { cursor: isEnd ? 0 : placeOf(this.#order[at - 1]), elements };
  }

  /** A page of items in descending order of places. */
  page({ before, count }: PageRequest): Page<Bytes> {
    const found: Bytes[] = [];
    let next = 0;
    for (let at = this.#search(before) - 1; at >= 0; at--) {
      const item = this.#order[at];
      if (typeof item === "number") continue;
      if (found.length === count) return { next, found };
      found.push(item.name);
      next = item.n;
    }
    return { next: 0, found };
  }

  /** The number of items in each block of places. The map must not be empty. */
  placeCounts(): PlaceCounts {
    const span = { first: placeOf(this.#order[0]), last: this.last.n };
    const counts = new PlaceCounts(span, this.size);
    if (this.#gaps === 0 && span.last - span.first + 1 === this.size) counts.fill();
    else for (const { n } of this.values()) counts.add(n);
    return counts;
  }

  /** A random item by one random number, all equally likely. The map must not be empty. */
  random(random: () => number): T {
    let left = Math.floor(random() * this.size);
    if (this.#gaps === 0) return this.#order[left] as T;
    let block = 0;
    if (this.#order.length > 1 << BLOCK_BITS) {
      const counts = this.#counts ??= this.#countAll();
      block = counts.find(left);
      left = counts.rest;
    }
    for (let at = block << BLOCK_BITS;; at++) {
      const item = this.#order[at];
      if (typeof item !== "number" && left-- === 0) return item;
    }
  }

  /** The index of the first item whose place is at least `place`. */
  #search(place: number): number {
    let low = 0;
    let high = this.#order.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if (placeOf(this.#order[middle]) < place) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  #index(): void {
    this.#byName = new NameMap();
    for (const item of this.values()) this.#byName.add(item.name, item);
  }

  #countAll(): BlockCounts {
    const counts = new BlockCounts();
    const order = this.#order;
    for (let at = 0; at < order.length; at++) {
      count(counts, at, typeof order[at] === "number" ? 0 : 1);
    }
    return counts;
  }

  #close(): void {
    const items = this.items();
    this.#order = [];
    this.#gaps = 0;
    this.#size = 0;
    this.#counts = undefined;
    for (const item of items) {
      item.index = this.#order.length;
      this.#order.push(item);
      this.#size += 1;
    }
  }
}

/** Counts a slot that was added at the end, with an item (1) or without (0). */
function count(counts: BlockCounts, index: number, items: 0 | 1): void {
  const block = index >> BLOCK_BITS;
  if (block === counts.length) counts.push(items);
  else counts.add(block, items);
}

function placeOf(item: OrderedItem | number): number {
  return typeof item === "number" ? item : item.n;
}
