/**
 * Keeps the top `count` items of a sort order, and some spare items because items may be deleted
 * again. The items are always sorted, so that no single call takes long.
 */
export class TopItems<T extends { readonly id: number }> {
  /**
   * The last kept item when an item was last dropped; undefined while none was. No kept item sorts
   * after the bound, and no dropped item sorts before it.
   */
  bound: T | undefined;
  readonly #byId = new Map<number, T>();
  readonly #items: T[] = [];
  readonly #count: number;
  readonly #capacity: number;
  readonly #compare: (a: T, b: T) => number;

  constructor(count: number, spare: number, compare: (a: T, b: T) => number) {
    this.#count = count;
    this.#capacity = count + spare;
    this.#compare = compare;
  }

  has(id: number): boolean {
    return this.#byId.has(id);
  }

  /** Adds an item, or replaces the one with its id. */
  add(item: T): void {
    const items = this.#items;
    this.delete(item.id);
    if (this.bound !== undefined && this.#compare(item, this.bound) > 0) return;
    let low = 0;
    let high = items.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if (this.#compare(items[middle], item) > 0) high = middle;
      else low = middle + 1;
    }
    items.splice(low, 0, item);
    this.#byId.set(item.id, item);
    if (items.length <= this.#capacity) return;
    this.#byId.delete(items.pop()!.id);
    this.bound = items.at(-1);
  }

  delete(id: number): void {
    const item = this.#byId.get(id);
    if (item === undefined) return;
    this.#byId.delete(id);
    this.#items.splice(this.#items.indexOf(item), 1);
  }

  /** The top items. Undefined if deletions have left too few, so that dropped items are needed. */
  topItems(): T[] | undefined {
    if (this.bound !== undefined && this.#items.length < this.#count) return undefined;
    return this.#items.slice(0, this.#count);
  }
}
