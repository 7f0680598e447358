import type { Bytes } from "../../../base/bytes.ts";
import type { EntryRange, PagedValue } from "../../../storage/pages/paged_value.ts";
import type { LeafVisitor, Probe } from "../../../storage/vectors/probe.ts";
import { postings, termOfPosting } from "../index/layout.ts";
import type { Task } from "../task.ts";

/** The number of leaves that are read between two checks of the time. */
const LEAVES_PER_STEP = 8;
/** The steps of about 1 µs that they may take, if they come from the disk. */
const LEAF_STEPS = 16 * LEAVES_PER_STEP;

/** What the scans need of their caller. */
export interface Scanner {
  /** The tree may have changed after each `yield`. */
  readonly tree: PagedValue;
  /** Whether the slice has ended: see TaskContext. */
  isOver(steps?: number): boolean;
  /** Yields, and throws `Outdated` if the tree is gone by then. */
  pause(): Task<void>;
  /** Takes the tag of an entry. `isStale`: the entry may have changed or gone since it was read. */
  take(tag: number, isStale: boolean): void;
}

/** Passes on the tags that a visitor selects among the entries of a range. */
export function* scanRange(
  scanner: Scanner,
  range: EntryRange,
  visitorOf: (select: (tag: number) => void) => LeafVisitor = allTags,
): Task<void> {
  const tags: number[] = [];
  const visit = visitorOf((tag) => tags.push(tag));
  for (let from: Bytes | undefined = range.from; from !== undefined; tags.length = 0) {
    if (scanner.isOver(LEAF_STEPS)) yield* scanner.pause();
    from = scanner.tree.visitLeaves({ ...range, from }, LEAVES_PER_STEP, visit);
    yield* takeAll(scanner, tags, false);
  }
}

/** Passes on some tags, and pauses between them as necessary. */
export function* takeAll(scanner: Scanner, tags: Iterable<number>, isStale: boolean): Task<void> {
  for (const tag of tags) {
    scanner.take(tag, isStale);
    if (!scanner.isOver()) continue;
    yield* scanner.pause();
    isStale = true;
  }
}

function allTags(select: (tag: number) => void): LeafVisitor {
  return (page, from, to) => {
    for (let at = from; at < to; at++) select(page.tag(at));
  };
}

/** Iterates over the different terms in a range of postings. Each step is one seek. */
export function* termsIn(tree: PagedValue, range: EntryRange): Generator<Bytes> {
  for (let { from } = range;;) {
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
  /** The distance beyond which vectors are of no interest. It may shrink with each `take`. */
  distanceMax(): number;
}

/**
 * Passes on the tags of the vectors within `distanceMax`. With codes, it passes on those that may
 * be within it, the most promising ones first. It misses few, and reads no other vector.
 */
export function* scanNearest(scanner: Scanner, scan: NearestScan): Task<void> {
  const { probe, vectors, codes, distanceMax } = scan;
  if (codes === undefined) {
    return yield* scanRange(scanner, vectors, (select) =>
      probe.distances((tag, distance) => {
        if (distance <= distanceMax()) select(tag);
      }));
  }
  const bounds = new Bounds(2 * scan.count + PROMISING_MIN);
  yield* scanRange(scanner, codes, () => probe.bounds((tag, bound) => bounds.add(tag, bound)));
  const { promising } = bounds;
  for (const isFirstPass of [true, false]) {
    for (const block of bounds.blocks) {
      const selected = function* () {
        for (let at = 0; at < block.length; at += 2) {
          const bound = block[at + 1];
          if (bound <= promising === isFirstPass && bound <= distanceMax()) yield block[at];
        }
      };
      yield* takeAll(scanner, selected(), true);
      if (scanner.isOver(LEAF_STEPS)) yield* scanner.pause();
    }
  }
}

const PROMISING_MIN = 64;
const BLOCK_PAIRS = 8192;

/** The tag and the lower bound of each code, in 16 bytes. */
class Bounds {
  readonly #blocks: Float64Array[] = [];
  #used = 2 * BLOCK_PAIRS;
  /** The lowest bounds. All others are at least `#highest`. */
  #lowest: number[] = [];
  #highest = Infinity;
  readonly #count: number;

  constructor(count: number) {
    this.#count = count;
  }

  add(tag: number, bound: number): void {
    if (this.#used === 2 * BLOCK_PAIRS) {
      this.#blocks.push(new Float64Array(2 * BLOCK_PAIRS));
      this.#used = 0;
    }
    const block = this.#blocks[this.#blocks.length - 1];
    block[this.#used++] = tag;
    block[this.#used++] = bound;
    if (bound < this.#highest && this.#lowest.push(bound) === 2 * this.#count) this.#cut();
  }

  /** Pairs of a tag and a bound. */
  get blocks(): Float64Array[] {
    const last = this.#blocks.length - 1;
    return this.#blocks.map((block, at) => at === last ? block.subarray(0, this.#used) : block);
  }

  /** The bound up to which `count` codes reach. */
  get promising(): number {
    this.#cut();
    return this.#highest;
  }

  #cut(): void {
    this.#lowest = this.#lowest.sort((a, b) => a - b).slice(0, this.#count);
    this.#highest = this.#lowest[this.#count - 1] ?? Infinity;
  }
}
