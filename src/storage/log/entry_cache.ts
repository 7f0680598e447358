import { assert } from "../../base/assert.ts";
import type { Entry } from "../../raft/types.ts";

/** The estimated memory of an entry without its data, in bytes. */
const ENTRY_OVERHEAD_BYTES = 256;
/** Replaces an evicted entry, so that its memory can be freed. */
const EVICTED_ENTRY: Entry = { index: 0, term: 0, kind: "noop", data: new Uint8Array(0) };
/** The array is compacted when this many entries were evicted and they make up half of it. */
const SHIFT_MIN = 1024;

/**
 * A size-limited cache of a contiguous suffix of the log. The cache keeps the appended Entry
 * objects themselves, so an entry retains its field `local`, which is not stored on disk.
 */
export class EntryCache {
  readonly #bytesMax: number;
  /** Entries before `#head` were evicted. */
  #entries: Entry[] = [];
  #head = 0;
  #bytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** The index of the first cached entry. Infinity when there is none. */
  get firstIndex(): number {
    return this.#head < this.#entries.length ? this.#entries[this.#head].index : Infinity;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** The entry at `index`, which must be cached. */
  at(index: number): Entry {
    return this.#entries[this.#head + index - this.firstIndex];
  }

  /** Adds entries after the last one. The newest entry stays even if it exceeds the limit alone. */
  push(entries: readonly Entry[]): void {
    for (const entry of entries) {
      const last = this.#entries[this.#entries.length - 1];
      assert(last === undefined || entry.index === last.index + 1, "cached entries are contiguous");
      this.#entries.push(entry);
      this.#bytes += costOf(entry);
    }
    this.trim(this.#bytesMax);
  }

  /** Evicts the oldest entries, up to `lastIndex`, until `bytesMax` is met. Keeps the newest. */
  trim(bytesMax: number, lastIndex = Infinity): void {
    const end = Math.min(this.#entries.length - 1, this.#head + lastIndex + 1 - this.firstIndex);
    while (this.#bytes > bytesMax && this.#head < end) this.#evict();
    this.#dropEvictedSlots();
  }

  /** Removes the entries from `index` on. */
  truncate(index: number): void {
    if (index <= this.firstIndex) return this.clear();
    while (this.#entries[this.#entries.length - 1].index >= index) {
      this.#bytes -= costOf(this.#entries.pop() as Entry);
    }
  }

  /** Removes the entries up to `index`. */
  compact(index: number): void {
    while (this.firstIndex <= index) this.#evict();
    this.#dropEvictedSlots();
  }

  clear(): void {
    this.#entries = [];
    this.#head = 0;
    this.#bytes = 0;
  }

  /** The cached entries [from, to), or as many as fit in `bytesMax`, but at least one. */
  slice(from: number, to: number, bytesMax: number): Entry[] {
    const start = this.#head + from - this.firstIndex;
    const limit = start + to - from;
    let end = start + 1;
    let bytes = this.#entries[start].data.length;
    while (end < limit && (bytes += this.#entries[end].data.length) <= bytesMax) end++;
    return this.#entries.slice(start, end);
  }

  #evict(): void {
    this.#bytes -= costOf(this.#entries[this.#head]);
    this.#entries[this.#head++] = EVICTED_ENTRY;
  }

  #dropEvictedSlots(): void {
    if (this.#head === this.#entries.length) this.clear();
    else if (this.#head >= SHIFT_MIN && this.#head * 2 >= this.#entries.length) {
      this.#entries = this.#entries.slice(this.#head);
      this.#head = 0;
    }
  }
}

function costOf(entry: Entry): number {
  return entry.data.length + ENTRY_OVERHEAD_BYTES;
}
