import type { Bytes } from "../../../base/bytes.ts";
import type { EntryRange, PagedValue } from "../../../storage/pages/paged_value.ts";
import type { LeafVisitor, Probe } from "../../../storage/vectors/probe.ts";
import { postings, termOfPosting } from "../index/layout.ts";
import type { Task } from "../task.ts";

/** The number of leaves that are read between two checks of the time. */
const BATCH_LEAVES = 16;
/** The cost of reading BATCH_LEAVES leaves from disk, in steps of about 1 µs. */
const BATCH_STEPS = 16 * BATCH_LEAVES;

/** Lets a long read of a tree yield at the end of each time slice. */
export interface Pacer {
  /** Whether the slice has ended: see TaskContext. */
  shouldYield(steps?: number): boolean;
  /** Yields, and throws `Outdated` if the tree is gone by then. */
  pause(): Task<void>;
}

/** What the scans need of their caller. */
export interface Scanner extends Pacer {
  /** The tree may have changed after each `yield`. */
  readonly tree: PagedValue;
  /**
   * Receives the tag of an entry: the number that the tree stores with it, here a document's id.
   * `isStale` is true if the entry may have changed or been deleted since it was read.
   */
  take(tag: number, isStale: boolean): void;
}

/** Passes the tags that a visitor selects among the entries of a range to `scanner.take`. */
export function* scanRange(
  scanner: Scanner,
  range: EntryRange,
  visitorOf: (select: (tag: number) => void) => LeafVisitor = allTags,
): Task<void> {
  const tags: number[] = [];
  const visit = visitorOf((tag) => tags.push(tag));
  for (let from: Bytes | undefined = range.from; from !== undefined; tags.length = 0) {
    if (scanner.shouldYield(BATCH_STEPS)) yield* scanner.pause();
    from = scanner.tree.visitLeaves({ ...range, from }, BATCH_LEAVES, visit);
    yield* takeAll(scanner, tags, /* isStale */ false);
  }
}

/** Passes the tags to `scanner.take`, and yields between them when the time slice ends. */
export function* takeAll(scanner: Scanner, tags: Iterable<number>, isStale: boolean): Task<void> {
  for (const tag of tags) {
    scanner.take(tag, isStale);
    if (!scanner.shouldYield()) continue;
    yield* scanner.pause();
    isStale = true;
  }
}

function allTags(select: (tag: number) => void): LeafVisitor {
  return (page, from, to) => {
    for (let at = from; at < to; at++) select(page.tag(at));
  };
}

/** Iterates over the distinct terms in a range of postings. Each step is one seek. */
export function* termsIn(tree: PagedValue, range: EntryRange): Generator<Bytes> {
  for (let { from } = range;;) {
    // A visit of 0 leaves only returns the name of the first entry.
    const name = tree.visitLeaves({ ...range, from }, 0, () => {});
    if (name === undefined) return;
    const term = termOfPosting(name);
    yield term;
    from = postings(range.key, term).to;
  }
}

/** A search for the vectors that are nearest to a probe. */
export interface NearestScan {
  readonly probe: Probe;
  readonly vectors: EntryRange;
  /** The codes of the same vectors, for an approximate search. */
  readonly codes: EntryRange | undefined;
  /** How many vectors are wanted. */
  readonly count: number;
  /** The distance beyond which vectors are ignored. It may shrink with each `take`. */
  distanceMax(): number;
}

/**
 * Passes the tags of the vectors within `distanceMax` to `scanner.take`. With codes, the search is
 * approximate: it passes the vectors whose estimated lower bound is within `distanceMax`, starting
 * with the lowest bounds, and reads no other vector. It may miss a few.
 */
export function* scanNearest(scanner: Scanner, scan: NearestScan): Task<void> {
  const { probe, vectors, codes, distanceMax } = scan;
  if (codes === undefined) {
    return yield* scanRange(scanner, vectors, (select) =>
      probe.distances((tag, distance) => {
        if (distance <= distanceMax()) select(tag);
      }));
  }
  let bounds = new CandidateBounds(2 * scan.count + PROMISING_MIN);
  // Take candidates only when their number has doubled, because each time visits all of them.
  let sizeToTakeAt = BLOCK_PAIRS;
  const visit = probe.bounds(distanceMax, (tag, bound) => bounds.add(tag, bound));
  for (let from: Bytes | undefined = codes.from; from !== undefined;) {
    if (scanner.shouldYield(BATCH_STEPS)) yield* scanner.pause();
    from = scanner.tree.visitLeaves({ ...codes, from }, BATCH_LEAVES, visit);
    if (from !== undefined && bounds.size < sizeToTakeAt) continue;
    // Take the vectors with the lowest bounds early, because they lower `distanceMax`, so that few
    // later codes are kept.
    bounds = yield* takeUpTo(scanner, bounds, bounds.highestPromising(), distanceMax);
    sizeToTakeAt = Math.max(sizeToTakeAt, 2 * bounds.size);
  }
  yield* takeUpTo(scanner, bounds, Infinity, distanceMax);
}

/** Passes on the tags whose bound is at most `limit`. Returns the rest within `distanceMax`. */
function* takeUpTo(
  scanner: Scanner,
  bounds: CandidateBounds,
  limit: number,
  distanceMax: () => number,
): Task<CandidateBounds> {
  const remaining = new CandidateBounds(bounds.count);
  for (const block of bounds.drain()) {
    for (let at = 0; at < block.length; at += 2) {
      const bound = block[at + 1];
      if (bound > distanceMax()) continue;
      if (bound > limit) {
        remaining.add(block[at], bound);
        continue;
      }
      scanner.take(block[at], /* isStale */ true);
      if (scanner.shouldYield()) yield* scanner.pause();
    }
    if (scanner.shouldYield(BATCH_STEPS)) yield* scanner.pause();
  }
  return remaining;
}

/** How many vectors an approximate search reads early, in addition to twice the wanted count. */
const PROMISING_MIN = 64;
/** The number of pairs of a tag and a bound in one block of `CandidateBounds`. */
const BLOCK_PAIRS = 2048;

/**
 * The pending candidates of an approximate search: for each, its tag and the estimated lower bound
 * of its distance, in 16 bytes. The candidates with the `count` lowest bounds are called promising,
 * and their vectors are read first.
 */
class CandidateBounds {
  /** How many of the lowest bounds count as promising. */
  readonly count: number;
  size = 0;
  readonly #blocks: Float64Array[] = [];
  /** The lowest bounds. All others are at least `#threshold`. */
  #lowestBounds: number[] = [];
  #threshold = Infinity;

  constructor(count: number) {
    this.count = count;
  }

  add(tag: number, bound: number): void {
    const at = 2 * (this.size++ % BLOCK_PAIRS);
    if (at === 0) this.#blocks.push(new Float64Array(2 * BLOCK_PAIRS));
    const block = this.#blocks[this.#blocks.length - 1];
    block[at] = tag;
    block[at + 1] = bound;
    if (bound < this.#threshold) {
      this.#lowestBounds.push(bound);
      if (this.#lowestBounds.length === 2 * this.count) this.#trimLowestBounds();
    }
  }

  /** Removes and yields the blocks, which have pairs of a tag and a bound. */
  *drain(): Generator<Float64Array> {
    while (this.size > 0) {
      const pairs = Math.min(this.size, BLOCK_PAIRS);
      this.size -= pairs;
      yield this.#blocks.shift()!.subarray(0, 2 * pairs);
    }
  }

  /** The `count`-th lowest bound; Infinity if there are fewer codes. */
  highestPromising(): number {
    this.#trimLowestBounds();
    return this.#threshold;
  }

  #trimLowestBounds(): void {
    this.#lowestBounds = [...Float64Array.from(this.#lowestBounds).sort().subarray(0, this.count)];
    this.#threshold = this.#lowestBounds[this.count - 1] ?? Infinity;
  }
}
