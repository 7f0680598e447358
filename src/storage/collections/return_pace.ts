/** The cost of a query, and of each row of its result, in rows that are read into memory. */
const ROWS_PER_QUERY = 2;
const ROWS_PER_RESULT = 1 / 4;
/** No collection is busy before its queries have cost so many rows. */
const BUSY_ROWS_MIN = 512;
/** Then the elements are read at this multiple of what further queries cost. */
const SPEED = 4;
/** The largest share of the cache. It leaves room to grow before the clock hand frees them again. */
const CACHE_SHARE_MAX = 0.4;

/**
 * Decides when the elements of a large collection return from SQL to memory: once its queries have
 * cost as much as reading all elements. They are read a few at a time, so no command waits for all.
 * Each return doubles the price, for a cache that cannot keep them.
 */
export class ReturnPace {
  /** The place up to which the elements are in memory. Undefined unless they are returning. */
  after: number | undefined;
  #spentRows = 0;
  #returns = 0;

  /** Notes a query for elements. */
  queried(result: unknown): void {
    const rows = Array.isArray(result) ? result.length : 0;
    this.#spentRows += ROWS_PER_QUERY + rows * ROWS_PER_RESULT;
  }

  /** The number of rows to read now, of `size` elements that would take a `share` of the cache. */
  dueRows(size: number, share: number): number {
    if (this.after !== undefined) return Math.floor(this.#spentRows * SPEED);
    if (this.#spentRows < Math.max(size, BUSY_ROWS_MIN) * 2 ** this.#returns) return 0;
    this.#spentRows = 0;
    if (share > CACHE_SHARE_MAX) return 0;
    this.#returns++;
    this.after = 0;
    return 0;
  }

  /** Notes that the elements up to a place were read. Their queries do not count. */
  reached(place: number): void {
    this.after = place;
    this.#spentRows = 0;
  }

  /** Notes that all elements are in memory, or none. */
  ended(): void {
    this.after = undefined;
    this.#spentRows = 0;
  }
}
