import type { CacheRecord } from "../cache/record.ts";
import { NO_EXPIRY } from "../redis_operations.ts";
import type { ExpiryPosition } from "./expiry_window.ts";

/** The heap is 4-ary: an entry has `1 << CHILD_BITS` children. */
const CHILD_BITS = 2;

/** Finds the existing key with this hash and id. */
type FindKey = (hash: number, id: number) => CacheRecord | undefined;

/**
 * A min-heap, in a typed array, of the changed keys that expire, ordered by time and then by id.
 * Entries are not updated when their key changes, but validated when they reach the top. So a key
 * needs a new entry only if it becomes due earlier.
 */
export class ExpiryQueue {
  /** Three numbers for each entry: the time, the id and the hash of its key. */
  #entries = new Float64Array(0);
  #size = 0;
  readonly #find: FindKey;

  constructor(find: FindKey) {
    this.#find = find;
  }

  push(dueAtMs: number, id: number, hash: number): void {
    if (3 * this.#size === this.#entries.length) {
      const grown = new Float64Array(Math.max(3 * 16, 2 * this.#entries.length));
      grown.set(this.#entries);
      this.#entries = grown;
    }
    this.#siftUp(this.#size++, dueAtMs, id, hash);
  }

  /** Moves all entries of another queue to this one. */
  takeOver(other: ExpiryQueue): void {
    const entries = other.#entries;
    for (let at = 0; at < 3 * other.#size; at += 3) {
      this.push(entries[at], entries[at + 1], entries[at + 2]);
    }
    other.#size = 0;
  }

  /** A lower bound on all keys' positions, without a lookup. Undefined if the heap is empty. */
  get lowerBound(): ExpiryPosition | undefined {
    return this.#size === 0 ? undefined : { dueAtMs: this.#entries[0], id: this.#entries[1] };
  }

  /** The earliest key. Undefined when there is none. */
  get top(): CacheRecord | undefined {
    while (this.#size > 0) {
      const dueAtMs = this.#entries[0];
      const id = this.#entries[1];
      const hash = this.#entries[2];
      const record = this.#find(hash, id);
      const actualMs = record?.dueAtMs ?? NO_EXPIRY;
      if (actualMs === dueAtMs) return record;
      this.#pop();
      if (actualMs > dueAtMs && actualMs !== NO_EXPIRY) this.push(actualMs, id, hash);
    }
    return undefined;
  }

  /** Up to `limit` keys that expire at or before `timeMs`, in order. */
  due(timeMs: number, limit: number): CacheRecord[] {
    const due: CacheRecord[] = [];
    while (due.length < limit) {
      const { top } = this;
      if (top === undefined || top.dueAtMs > timeMs) break;
      this.#pop();
      // A key may have several entries.
      if (top.id !== due.at(-1)?.id) due.push(top);
    }
    // Put the keys back: this method only lists them.
    for (const { dueAtMs, id, hash } of due) this.push(dueAtMs, id, hash);
    return due;
  }

  #pop(): void {
    const entries = this.#entries;
    const size = --this.#size;
    const dueAtMs = entries[3 * size];
    const id = entries[3 * size + 1];
    const hash = entries[3 * size + 2];
    let at = 0;
    for (let least = 1; least < size; least = (at << CHILD_BITS) + 1) {
      const end = Math.min(size, least + (1 << CHILD_BITS));
      for (let child = least + 1; child < end; child++) {
        if (this.#isBefore(child, entries[3 * least], entries[3 * least + 1])) least = child;
      }
      if (!this.#isBefore(least, dueAtMs, id)) break;
      this.#move(least, at);
      at = least;
    }
    this.#put(at, dueAtMs, id, hash);
  }

  #siftUp(at: number, dueAtMs: number, id: number, hash: number): void {
    while (at > 0) {
      const parent = (at - 1) >> CHILD_BITS;
      if (this.#isBefore(parent, dueAtMs, id)) break;
      this.#move(parent, at);
      at = parent;
    }
    this.#put(at, dueAtMs, id, hash);
  }

  #isBefore(at: number, dueAtMs: number, id: number): boolean {
    const entryDueAtMs = this.#entries[3 * at];
    return entryDueAtMs < dueAtMs || (entryDueAtMs === dueAtMs && this.#entries[3 * at + 1] < id);
  }

  #move(from: number, to: number): void {
    const entries = this.#entries;
    this.#put(to, entries[3 * from], entries[3 * from + 1], entries[3 * from + 2]);
  }

  #put(at: number, dueAtMs: number, id: number, hash: number): void {
    this.#entries[3 * at] = dueAtMs;
    this.#entries[3 * at + 1] = id;
    this.#entries[3 * at + 2] = hash;
  }
}
