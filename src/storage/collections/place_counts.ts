import { BlockCounts } from "./block_counts.ts";

/** A block has at least 2^7 places. */
const BLOCK_BITS_MIN = 7;
/** The approximate number of elements in a block when there are many gaps. */
const BLOCK_ELEMENTS = 64;
/** The counts are rebuilt when there are this many times as many blocks. */
const GROWTH_MAX = 4;

/** The range of places from the first to the last element. */
export interface PlaceSpan {
  readonly first: number;
  readonly last: number;
}

/** Where an element is: `skip` elements are between it and the place `after`, all in one block. */
export interface Spot {
  readonly after: number;
  readonly skip: number;
  /** Whether the element has the very next place. */
  readonly isKnown: boolean;
}

/**
 * The number of elements in each block of places. With it, finding the element with a given rank by
 * place takes a search in only one block.
 */
export class PlaceCounts {
  readonly span: PlaceSpan;
  /** A block has 2^bits places. The first begins at `span.first`. */
  readonly bits: number;
  readonly #blockPlaces: number;
  readonly #counts = new BlockCounts();
  readonly #blocksMax: number;

  /** Creates the counts for `size` elements in this span, all 0. */
  constructor(span: PlaceSpan, size: number) {
    const places = span.last - span.first + 1;
    let bits = BLOCK_BITS_MIN;
    while (places / 2 ** bits > 16 + size / BLOCK_ELEMENTS) bits += 1;
    this.span = span;
    this.bits = bits;
    this.#blockPlaces = 2 ** bits;
    for (let left = this.#blockOf(span.last); left >= 0; left--) this.#counts.push(0);
    this.#blocksMax = this.#counts.length * GROWTH_MAX + 1024;
  }

  /** Whether there are too many blocks with too few elements each. */
  get isStale(): boolean {
    return this.#counts.length > this.#blocksMax;
  }

  /** Sets the counts for a span with an element at every place. */
  fill(): void {
    const { first, last } = this.span;
    const blocks = this.#counts.length;
    this.#counts.truncate(0);
    for (let left = blocks - 1; left > 0; left--) this.#counts.push(this.#blockPlaces);
    this.#counts.push(((last - first) % this.#blockPlaces) + 1);
  }

  /** Sets the number of elements in a block. Its places begin at `first` + block * 2^bits. */
  put(block: number, count: number): void {
    this.#counts.add(block, count - this.#counts.at(block));
  }

  /** Counts one element more (1) or less (-1) at a place. */
  add(place: number, by: 1 | -1 = 1): void {
    const block = this.#blockOf(place);
    while (this.#counts.length <= block) this.#counts.push(0);
    this.#counts.add(block, by);
  }

  /** Finds the element with this rank. */
  find(rank: number): Spot {
    const block = this.#counts.find(rank);
    const { rest } = this.#counts;
    const after = this.span.first + block * this.#blockPlaces - 1;
    // In a block without gaps, the place is known.
    const isFull = this.#counts.at(block) === this.#blockPlaces;
    return isFull
      ? { after: after + rest, skip: 0, isKnown: true }
      : { after, skip: rest, isKnown: false };
  }

  #blockOf(place: number): number {
    return Math.floor((place - this.span.first) / this.#blockPlaces);
  }
}
