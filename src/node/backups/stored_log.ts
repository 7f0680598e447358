import {
  type Author,
  type Chain,
  compareAuthors,
  listSegments,
  type SegmentRef,
} from "./layout.ts";
import type { BackupStore } from "./store.ts";

/** Consecutive entries that one author (a leader in one term) has stored. */
interface Run {
  readonly author: Author;
  readonly first: number;
  readonly last: number;
  /** The segment with the last entry. */
  readonly end: SegmentRef;
}

/** The entries from `first` to `last`. */
export interface Span {
  readonly first: number;
  readonly last: number;
}

/**
 * The entries in a chain's log, found by listing its segments. Memory use grows with the number of
 * leader changes, not with the number of segments.
 */
export class StoredLog {
  /** The size of the segments, as stored. */
  readonly bytes: number;
  /** The number of objects that were listed. */
  readonly objectCount: number;
  /** In the order of their indexes, without overlap. */
  readonly #runs: readonly Run[];
  /** For each index with an idle marker: the Unix time until which no later entry was written. */
  readonly #idleMs: ReadonlyMap<number, number>;
  readonly #list: (from: number) => AsyncIterable<SegmentRef>;

  private constructor(found: Listing, list: (from: number) => AsyncIterable<SegmentRef>) {
    this.bytes = found.bytes;
    this.objectCount = found.objectCount;
    this.#runs = resolveOverlaps(found.runs);
    this.#idleMs = found.idleMs;
    this.#list = list;
  }

  /** Lists the log from the segment that has the entry `from`. */
  static async read(store: BackupStore, chain: Chain, from = 0): Promise<StoredLog> {
    const listing = new Listing();
    for await (const segment of listSegments(store, chain, from)) listing.add(segment);
    return new StoredLog(listing, (index) => listSegments(store, chain, index));
  }

  /** The index of the last entry; 0 if there is none. */
  get last(): number {
    return this.#runs.at(-1)?.last ?? 0;
  }

  /** The latest of the authors. */
  get author(): Author | undefined {
    return this.#runs.at(-1)?.author;
  }

  /** The entries that are missing between others. */
  get gaps(): Span[] {
    return this.#runs.slice(1)
      .map(({ first }, previousAt) => ({ first: this.#runs[previousAt].last + 1, last: first - 1 }))
      .filter(({ first, last }) => first <= last);
  }

  /** The last index that the log reaches without a gap from the state at `index`. */
  lastReachableIndex(index: number): number {
    for (const { first, last } of this.#runs) if (first <= index + 1 && last > index) index = last;
    return index;
  }

  /** The segment that ends with this index, if the log has a gap or its end there. */
  endingAt(index: number): SegmentRef | undefined {
    return this.#runs.find(({ last }) => last === index)?.end;
  }

  /** Until when no entry after this index was written, in Unix milliseconds; 0: not known. */
  idleUntilMs(index: number): number {
    return this.#idleMs.get(index) ?? 0;
  }

  /**
   * The segments with the entries of a span, in order. The `last` of each is the last entry that
   * counts, which may be before the end of the object.
   */
  async segments({ first, last }: Span): Promise<SegmentRef[]> {
    const found: SegmentRef[] = [];
    let missingEntries = last - first + 1;
    if (missingEntries <= 0) return found;
    for await (const segment of this.#list(first)) {
      const run = this.#runs.find((each) =>
        each.first <= segment.first && segment.first <= each.last &&
        compareAuthors(each.author, segment.author) === 0
      );
      // A segment outside every run was superseded by a later author.
      if (run === undefined) continue;
      const isIdleMarker = segment.first > segment.last;
      const isOutsideSpan = segment.first > last || run.last < first;
      if (isIdleMarker || isOutsideSpan) continue;
      found.push({ ...segment, last: Math.min(segment.last, run.last) });
      missingEntries -= Math.min(segment.last, run.last, last) - Math.max(segment.first, first) + 1;
      if (missingEntries === 0) break;
    }
    return found.sort((a, b) => a.first - b.first);
  }
}

/** Joins segments to runs, in whatever order they come. */
class Listing {
  bytes = 0;
  objectCount = 0;
  readonly idleMs = new Map<number, number>();
  readonly #byFirst = new Map<string, Run>();
  readonly #byLast = new Map<string, Run>();

  get runs(): Run[] {
    return [...new Set([...this.#byFirst.values(), ...this.#byLast.values()])];
  }

  add(segment: SegmentRef): void {
    const { author, first, last, endMs = 0 } = segment;
    this.bytes += segment.bytes;
    this.objectCount++;
    const isIdleMarker = first > last;
    if (isIdleMarker) {
      this.idleMs.set(last, Math.max(endMs, this.idleMs.get(last) ?? 0));
      return;
    }
    const key = (index: number) => `${author.term}-${author.id}-${index}`;
    const before = this.#byLast.get(key(first - 1));
    const after = this.#byFirst.get(key(last + 1));
    this.#byLast.delete(key(first - 1));
    this.#byFirst.delete(key(last + 1));
    const end = after?.end ?? segment;
    const run = { author, first: before?.first ?? first, last: end.last, end };
    this.#byFirst.set(key(run.first), run);
    this.#byLast.set(key(run.last), run);
  }
}

/**
 * Drops what an author wrote beyond the index at which a later author took over. After a leader
 * change both wrote the same entries, but a copy of a node may have written different ones.
 */
function resolveOverlaps(runs: readonly Run[]): Run[] {
  // Work backwards from the last run of the latest author.
  const history: Run[] = [];
  let rest = runs.toSorted((a, b) => compareAuthors(b.author, a.author) || b.last - a.last);
  let next: Run | undefined = rest[0];
  while (next !== undefined) {
    const { author, first }: Run = next;
    history.push(next);
    rest = rest.filter((run) => run.first < first && compareAuthors(run.author, author) <= 0)
      .map((run) => ({ ...run, last: Math.min(run.last, first - 1) }));
    // Take the run that reaches furthest, not simply the previous author. A deposed leader's
    // segment may have arrived too late for its successor to see.
    next = rest.toSorted((a, b) => b.last - a.last)[0];
  }
  return history.reverse();
}
