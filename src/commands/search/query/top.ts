/** Keeps the first items of an order. Items may be deleted again, so it keeps some spare ones. */
export class Top<T extends { readonly id: number }> {
  /** Once items are dropped: no kept item comes after it, and no dropped one before it. */
  bound: T | undefined;
  readonly #items = new Map<number, T>();
  /** A binary heap with the last item on top. Deleted items stay until they reach the top. */
  readonly #heap: T[] = [];
  readonly #count: number;
  readonly #kept: number;
  readonly #compare: (a: T, b: T) => number;

  constructor(count: number, spare: number, compare: (a: T, b: T) => number) {
    this.#count = count;
    this.#kept = count + spare;
    this.#compare = compare;
  }

  add(item: T): void {
    if (this.bound !== undefined && this.#compare(item, this.bound) > 0) return;
    this.#items.set(item.id, item);
    this.#push(item);
    while (this.#items.size > this.#kept) {
      const last = this.#pop();
      if (this.#items.get(last.id) === last) this.#items.delete(last.id);
      this.bound = this.#heap[0];
    }
  }

  delete(id: number): void {
    this.#items.delete(id);
  }

  /** The first items. Undefined if so many were deleted that dropped ones would be among them. */
  first(): T[] | undefined {
    if (this.bound !== undefined && this.#items.size < this.#count) return undefined;
    return [...this.#items.values()].sort(this.#compare).slice(0, this.#count);
  }

  #push(item: T): void {
    const heap = this.#heap;
    let at = heap.length;
    for (; at > 0 && this.#compare(heap[at - 1 >> 1], item) < 0; at = at - 1 >> 1) {
      heap[at] = heap[at - 1 >> 1];
    }
    heap[at] = item;
  }

  #pop(): T {
    const heap = this.#heap;
    const top = heap[0];
    const item = heap[heap.length - 1];
    let at = 0;
    for (let child = 1; child < heap.length; at = child, child = 2 * at + 1) {
      if (child + 1 < heap.length && this.#compare(heap[child + 1], heap[child]) > 0) child++;
      if (this.#compare(heap[child], item) <= 0) break;
      heap[at] = heap[child];
    }
    heap[at] = item;
    heap.pop();
    return top;
  }
}
