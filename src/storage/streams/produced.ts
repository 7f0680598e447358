import { pushAll } from "../../base/arrays.ts";
import type { Bytes } from "../../base/bytes.ts";
import { packNumbers, unpackNumbers } from "../pages/numbers.ts";
import type { PagedValue } from "../pages/paged_value.ts";
import type { StreamId } from "./id.ts";
import { PRODUCED, PRODUCED_IN_ORDER, PRODUCER_LIMITS, PRODUCERS } from "./layout.ts";

/** The limits on the idempotent ids (iids) that a stream keeps for XADD with IDMP. */
export interface ProducedLimits {
  /** How long an iid is kept, counted from the time in the id of its entry. */
  readonly durationS: number;
  /** The maximum number of iids for each producer. */
  readonly sizeMax: number;
}

/** Redis's defaults. */
export const PRODUCED_LIMITS: ProducedLimits = { durationS: 100, sizeMax: 100 };

/** A producer's iid, with the id of the entry that it added. */
export interface ProducedId extends StreamId {
  readonly producer: Bytes;
  readonly iid: Bytes;
  /** The insertion number, which orders the iids of all producers: a new iid gets the highest. */
  readonly place: number;
}

/** How many iids were ever added, and how many requests were duplicates. */
export interface ProducedCounts {
  readonly added: number;
  readonly duplicates: number;
}

export interface ProducedContents extends ProducedLimits, ProducedCounts {
  /** In the order of insertion. */
  readonly ids: readonly ProducedId[];
}

/** The ids that make XADD idempotent. Times are Unix times in milliseconds. */
export interface ProducedIds extends ProducedLimits, ProducedCounts {
  /** Whether IDMP was ever used with the stream. */
  readonly isUsed: boolean;
  /** The id of the entry that this iid added, unless the iid has expired or was evicted. */
  find(producer: Bytes, iid: Bytes, wallMs: number): StreamId | undefined;
  /** Stores a new iid. */
  add(producer: Bytes, iid: Bytes, id: StreamId, wallMs: number): void;
  countDuplicate(): void;
  /** Changing the limits drops all iids. */
  setLimits(limits: ProducedLimits): void;
  /** The numbers of known producers and ids. */
  tracked(wallMs: number): { readonly producers: number; readonly ids: number };
}

/**
 * Bounds the cleanup in one `add`: after this many iids, no further expired producer is removed.
 */
const REMOVED_MAX = 1000;

/**
 * The iids of a stream's producers. Like the stream, this object is a handle without data of its
 * own. The data are in four sections of the stream's tree (layout.ts):
 * - PRODUCER_LIMITS: the limits and the counters.
 * - PRODUCED: each iid by producer and iid, to find duplicates.
 * - PRODUCED_IN_ORDER: each iid by producer and insertion number, to evict a producer's oldest iid.
 * - PRODUCERS: each producer by the insertion number of its newest iid, to find expired producers.
 *
 * Invariant: `#insert` and `#remove` keep the last three sections consistent with each other.
 */
export class PagedProducedIds implements ProducedIds {
  readonly #stream: PagedValue;

  constructor(stream: PagedValue) {
    this.#stream = stream;
  }

  get isUsed(): boolean {
    return this.#stream.seek(PRODUCER_LIMITS, 0, "");
  }

  get durationS(): number {
    return this.#totals.durationS;
  }

  get sizeMax(): number {
    return this.#totals.sizeMax;
  }

  get added(): number {
    return this.#totals.added;
  }

  get duplicates(): number {
    return this.#totals.duplicates;
  }

  get #totals(): ProducedLimits & ProducedCounts {
    const value = this.#stream.valueAt(PRODUCER_LIMITS, 0, "");
    if (value === undefined) return { ...PRODUCED_LIMITS, added: 0, duplicates: 0 };
    const [durationS, sizeMax, added, duplicates] = unpackNumbers(value, 4).numbers as number[];
    return { durationS, sizeMax, added, duplicates };
  }

  /** Stores limits or counts, and reports the change. */
  #update(change: Partial<ProducedLimits & ProducedCounts>): void {
    const { durationS, sizeMax, added, duplicates } = { ...this.#totals, ...change };
    const value = packNumbers([durationS, sizeMax, added, duplicates]);
    this.#stream.put(PRODUCER_LIMITS, 0, "", 0, value);
    this.#stream.signal("aside");
  }

  find(producer: Bytes, iid: Bytes, wallMs: number): StreamId | undefined {
    const found = this.#find(producer, iid);
    return found === undefined || this.#isExpired(found, wallMs) ? undefined : found;
  }

  add(producer: Bytes, iid: Bytes, { ms, seq }: StreamId, wallMs: number): void {
    const old = this.#find(producer, iid);
    if (old !== undefined) this.#remove(old);
    this.#removeExpired(wallMs);
    const { sizeMax, added } = this.#totals;
    let count = this.#count(producer);
    for (const id of this.#idsOf(producer)) {
      if (count < sizeMax && !this.#isExpired(id, wallMs)) break;
      this.#remove(id);
      count--;
    }
    const newest = this.#stream.walkBefore(PRODUCERS);
    this.#insert({ producer, iid, ms, seq, place: newest.next() ? newest.key + 1 : 0 });
    this.#update({ added: added + 1 });
  }

  countDuplicate(): void {
    this.#update({ duplicates: this.duplicates + 1 });
  }

  setLimits({ durationS, sizeMax }: ProducedLimits): void {
    if (durationS !== this.durationS || sizeMax !== this.sizeMax) {
      const first = this.#stream.rankOf(PRODUCED);
      this.#stream.deleteRanks(first, this.#stream.rankOf(PRODUCERS + 1) - first);
    }
    this.#update({ durationS, sizeMax });
  }

  tracked(wallMs: number): { readonly producers: number; readonly ids: number } {
    const live = this.#all().filter((id) => !this.#isExpired(id, wallMs));
    return { producers: new Set(live.map(({ producer }) => producer)).size, ids: live.length };
  }

  /** Undefined if IDMP was never used. */
  contents(): ProducedContents | undefined {
    return this.isUsed
      ? { ...this.#totals, ids: this.#all().sort((a, b) => a.place - b.place) }
      : undefined;
  }

  assign({ ids, ...totals }: ProducedContents): void {
    for (const id of ids) this.#insert(id);
    this.#update(totals);
  }

  #isExpired(id: StreamId, wallMs: number): boolean {
    return Number(id.ms) + this.durationS * 1000 <= wallMs;
  }

  /** Removes the producers whose newest iid has expired. */
  #removeExpired(wallMs: number): void {
    let removalsLeft = REMOVED_MAX;
    for (const walk = this.#stream.walkFrom(PRODUCERS); removalsLeft > 0 && walk.next();) {
      if (!this.#isExpired(this.#newestOf(walk.name) as ProducedId, wallMs)) return;
      for (const id of this.#idsOf(walk.name)) {
        this.#remove(id);
        removalsLeft--;
      }
    }
  }

  #find(producer: Bytes, iid: Bytes): ProducedId | undefined {
    if (!this.#stream.seek(PRODUCED, 0, prefixOf(producer) + iid)) return undefined;
    const { leaf, index } = this.#stream.cursor;
    const [ms, seq] = unpackNumbers(leaf.value(index), 2).numbers;
    return { producer, iid, ms, seq, place: leaf.tag(index) };
  }

  /** The ids of a producer, the oldest first. */
  *#idsOf(producer: Bytes): Iterable<ProducedId> {
    const prefix = prefixOf(producer);
    const walk = this.#stream.walkFrom(PRODUCED_IN_ORDER, 0, prefix);
    while (walk.next() && walk.name.startsWith(prefix)) yield this.#find(producer, walk.value)!;
  }

  #newestOf(producer: Bytes): ProducedId | undefined {
    const prefix = prefixOf(producer);
    const walk = this.#stream.walkBefore(PRODUCED_IN_ORDER, 0, prefix + AFTER_NUMBERS);
    return walk.next() && walk.name.startsWith(prefix)
      ? this.#find(producer, walk.value)
      : undefined;
  }

  #count(producer: Bytes): number {
    const rankOf = (end: Bytes) =>
      this.#stream.rankOf(PRODUCED_IN_ORDER, 0, prefixOf(producer) + end);
    return rankOf(AFTER_NUMBERS) - rankOf("");
  }

  #all(): ProducedId[] {
    const ids: ProducedId[] = [];
    for (const walk = this.#stream.walkFrom(PRODUCERS); walk.next();) {
      pushAll(ids, this.#idsOf(walk.name));
    }
    return ids;
  }

  #insert({ producer, iid, ms, seq, place }: ProducedId): void {
    const stream = this.#stream;
    const previousNewest = this.#newestOf(producer);
    if (previousNewest !== undefined) stream.delete(PRODUCERS, previousNewest.place, producer);
    stream.put(PRODUCED, 0, prefixOf(producer) + iid, place, packNumbers([ms, seq]));
    stream.put(PRODUCED_IN_ORDER, 0, prefixOf(producer) + packNumbers([place]), 0, iid);
    stream.put(PRODUCERS, place, producer, 0, "");
  }

  #remove({ producer, iid, place }: ProducedId): void {
    const stream = this.#stream;
    stream.delete(PRODUCED, 0, prefixOf(producer) + iid);
    stream.delete(PRODUCED_IN_ORDER, 0, prefixOf(producer) + packNumbers([place]));
    const wasNewest = stream.delete(PRODUCERS, place, producer);
    if (!wasNewest) return;
    const newest = this.#newestOf(producer);
    if (newest !== undefined) stream.put(PRODUCERS, newest.place, producer, 0, "");
  }
}

/** Sorts after all packed numbers that are not negative. */
const AFTER_NUMBERS = "\xff";

/** The prefix of a producer's entry names. It is never a prefix of another producer's. */
export function prefixOf(producer: Bytes): Bytes {
  return `${producer.length}:${producer}`;
}
