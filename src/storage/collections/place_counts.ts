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

/**
 * The number of elements in each block of places. With it, finding the element with a given rank by
 * place takes a search in only one block.
 */
export class PlaceCounts {
  readonly span: PlaceSpan;
  /** A block has 2^bits places. The first begins at `span.first`. */
  readonly bits: number;
  readonly #counts: number[];
  readonly #blocksMax: number;

  /** Creates the counts for `size` elements in this span, all 0. */
  constructor(span: PlaceSpan, size: number) {
    const places = span.last - span.first + 1;
    let bits = BLOCK_BITS_MIN;
    while (places / 2 ** bits > 16 + size / BLOCK_ELEMENTS) bits += 1;
    this.span = span;
    this.bits = bits;
    this.#counts = new Array(this.#blockOf(span.last) + 1).fill(0);
    this.#blocksMax = this.#counts.length * GROWTH_MAX + 1024;
  }

  /** Whether there are too many blocks with too few elements each. */
  get isStale(): boolean {
    return this.#counts.length > this.#blocksMax;
  }

  /** Sets the counts for a span with an element at every place. */
  fill(): void {
    const { first, last } = this.span;
    this.#counts.fill(2 ** this.bits);
    this.#counts[this.#counts.length - 1] = ((last - first) % 2 ** this.bits) + 1;
  }

  /** Sets the number of elements in a block. Its places begin at `first` + block * 2^bits. */
  put(block: number, count: number): void {
    this.#counts[block] = count;
  }

  /** Counts one element more (1) or less (-1) at a place. */
  add(place: number, by: 1 | -1 = 1): void {
    const block = this.#blockOf(place);
    while (this.#counts.length <= block) this.#counts.push(0);
    this.#counts[block] += by;
  }

  /**
   * Finds the element with this rank: `skip` elements are between it and the place `after`, all of
   * them in one block.
   */
  find(rank: number): { after: number; skip: number } {
    let block = 0;
    for (; rank >= this.#counts[block]; block++) rank -= this.#counts[block];
    const after = this.span.first + block * 2 ** this.bits - 1;
    // In a block without gaps, the place is known.
    const isFull = this.#counts[block] === 2 ** this.bits;
    return isFull ? { after: after + rank, skip: 0 } : { after, skip: rank };
  }

  #blockOf(place: number): number {
    return Math.floor((place - this.span.first) / 2 ** this.bits);
  }
}
