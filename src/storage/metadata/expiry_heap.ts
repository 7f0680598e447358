import { assert } from "../../base/assert.ts";

/** An item of an ExpiryHeap. */
export interface ExpiryItem {
  readonly dueAtMs: number;
  /** The item's index in the heap, or -1. */
  heapIndex: number;
  /** Ascends in the order of creation. */
  readonly id: number;
}

/** The heap is 4-ary, because the times and ids of four children fill one CPU cache line. */
const CHILD_BITS = 2;

/**
 * A heap of items that expire: the earliest first, and then by creation. An item must not change
 * while it is in the heap.
 */
export class ExpiryHeap<T extends ExpiryItem> {
  readonly #items: T[] = [];
  /** The time and id of each item, stored inline so that comparisons avoid CPU cache misses. */
  readonly #sortKeys: number[] = [];

  get size(): number {
    return this.#items.length;
  }

  /** The earliest item. Undefined when the heap is empty. */
  get top(): T | undefined {
    return this.#items.length === 0 ? undefined : this.#items[0];
  }

  push(item: T): void {
    const { dueAtMs, id } = item;
    this.#items.push(item);
    this.#sortKeys.push(dueAtMs, id);
    this.#siftUp(this.#items.length - 1, item, dueAtMs, id);
  }

  pop(): T | undefined {
    const { top } = this;
    if (top !== undefined) this.remove(top);
    return top;
  }

  remove(item: T): void {
    const at = item.heapIndex;
    assert(this.#items[at] === item, "the record to remove is in this heap");
    item.heapIndex = -1;
    const last = this.#items.pop() as T;
    const id = this.#sortKeys.pop() as number;
    const dueAtMs = this.#sortKeys.pop() as number;
    if (last !== item) this.#siftUp(this.#siftDown(at, dueAtMs, id), last, dueAtMs, id);
  }

  /** Moves `item` up from the free slot at `at`. */
  #siftUp(at: number, item: T, dueAtMs: number, id: number): void {
    while (at > 0) {
      const parentAt = (at - 1) >> CHILD_BITS;
      if (this.#isBefore(parentAt, dueAtMs, id)) break;
      this.#move(parentAt, at);
      at = parentAt;
    }
    this.#put(at, item, dueAtMs, id);
  }

  /** Moves the free slot at `at` down until an item with this time and id fits or must rise. */
  #siftDown(at: number, dueAtMs: number, id: number): number {
    const keys = this.#sortKeys;
    for (;;) {
      let least = (at << CHILD_BITS) + 1;
      const end = Math.min(this.#items.length, least + (1 << CHILD_BITS));
      if (least >= end) return at;
      for (let child = least + 1; child < end; child++) {
        if (this.#isBefore(child, keys[2 * least], keys[2 * least + 1])) least = child;
      }
      if (!this.#isBefore(least, dueAtMs, id)) return at;
      this.#move(least, at);
      at = least;
    }
  }

  #isBefore(at: number, dueAtMs: number, id: number): boolean {
    const itemDueAtMs = this.#sortKeys[2 * at];
    return itemDueAtMs < dueAtMs || (itemDueAtMs === dueAtMs && this.#sortKeys[2 * at + 1] < id);
  }

  #move(from: number, to: number): void {
    this.#put(to, this.#items[from], this.#sortKeys[2 * from], this.#sortKeys[2 * from + 1]);
  }

  #put(at: number, item: T, dueAtMs: number, id: number): void {
    this.#items[at] = item;
    this.#sortKeys[2 * at] = dueAtMs;
    this.#sortKeys[2 * at + 1] = id;
    item.heapIndex = at;
  }
}
