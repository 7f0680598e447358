/**
 * Keeps the first items of an order, in memory for twice as many. Items may be deleted again, so it
 * keeps some spare ones.
 */
export class Top<T extends { readonly id: number }> {
  /** The last kept item at the latest cut. No dropped item comes before it. */
  bound: T | undefined;
  readonly #items = new Map<number, T>();
  readonly #count: number;
  readonly #kept: number;
  readonly #compare: (a: T, b: T) => number;

  constructor(count: number, spare: number, compare: (a: T, b: T) => number) {
    this.#count = count;
    this.#kept = count + spare;
    this.#compare = compare;
  }

  /** Returns the number of items that it had to sort. */
  add(item: T): number {
    if (this.bound !== undefined && this.#compare(item, this.bound) > 0) return 0;
    this.#items.set(item.id, item);
    return this.#items.size < 2 * this.#kept ? 0 : this.cut();
  }

  delete(id: number): void {
    this.#items.delete(id);
  }

  /** Drops the items beyond the spare ones, and sets `bound`. Returns how many there were. */
  cut(): number {
    const sorted = [...this.#items.values()].sort(this.#compare);
    for (const { id } of sorted.slice(this.#kept)) this.#items.delete(id);
    this.bound = sorted[this.#kept - 1] ?? this.bound;
    return sorted.length;
  }

  /** The first items. Undefined if so many were deleted that dropped ones would be among them. */
  first(): T[] | undefined {
    if (this.bound !== undefined && this.#items.size < this.#count) return undefined;
    return [...this.#items.values()].sort(this.#compare).slice(0, this.#count);
  }
}
