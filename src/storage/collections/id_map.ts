import { compareIds, type StreamId } from "../streams/id.ts";

/** The most items of a chunk: few enough to move them cheaply. */
const CHUNK_MAX = 256;

/** The first items of a map, which were removed. */
export interface Dropped<T> {
  readonly count: number;
  /** The sum of their weights. */
  readonly weight: number;
  readonly last: T | undefined;
}

/**
 * Items sorted by id. Access takes O(1) at both ends and O(log n) elsewhere. Adding or removing an
 * item moves at most one chunk.
 */
export class IdMap<T extends StreamId> {
  /** Contains no empty chunk. */
  #chunks: T[][] = [];
  /** The weight of each chunk: adding up that of its items would wait for the memory of each. */
  readonly #weights: number[] = [];
  readonly #weigh: (item: T) => number;
  #size = 0;
  /** The result of `#seek`: a chunk, and an index in it. */
  #chunk = 0;
  #offset = 0;

  /** `weigh` must always return the same for an item. */
  constructor(weigh: (item: T) => number = weightless) {
    this.#weigh = weigh;
  }

  get size(): number {
    return this.#size;
  }

  get first(): T | undefined {
    return this.#size === 0 ? undefined : this.#chunks[0][0];
  }

  get last(): T | undefined {
    if (this.#size === 0) return undefined;
    const chunk = this.#chunks[this.#chunks.length - 1];
    return chunk[chunk.length - 1];
  }

  get(id: StreamId): T | undefined {
    const found = this.ceiling(id);
    return found !== undefined && compareIds(found, id) === 0 ? found : undefined;
  }

  /** The first item with this id or a greater one. */
  ceiling(id: StreamId): T | undefined {
    return this.#seek(id) ? this.#chunks[this.#chunk][this.#offset] : undefined;
  }

  /** The last item with this id or a smaller one. */
  floor(id: StreamId): T | undefined {
    if (!this.#seek(id)) return this.last;
    const found = this.#chunks[this.#chunk][this.#offset];
    if (compareIds(found, id) === 0) return found;
    if (this.#offset > 0) return this.#chunks[this.#chunk][this.#offset - 1];
    return this.#chunks[this.#chunk - 1]?.at(-1);
  }

  /** Adds an item. It replaces an item with the same id. */
  set(item: T): void {
    if (!this.#seek(item)) return this.#append(item);
    const chunk = this.#chunks[this.#chunk];
    this.#weights[this.#chunk] += this.#weigh(item);
    if (compareIds(chunk[this.#offset], item) === 0) {
      this.#weights[this.#chunk] -= this.#weigh(chunk[this.#offset]);
      chunk[this.#offset] = item;
      return;
    }
    chunk.splice(this.#offset, 0, item);
    this.#size += 1;
    if (chunk.length > CHUNK_MAX) {
      const second = chunk.splice(chunk.length >> 1);
      this.#chunks.splice(this.#chunk + 1, 0, second);
      this.#weights.splice(this.#chunk, 1, this.#weightOf(chunk), this.#weightOf(second));
    }
  }

  /** Removes and returns the item with this id, if there is one. */
  remove(id: StreamId): T | undefined {
    if (!this.#seek(id)) return undefined;
    const chunk = this.#chunks[this.#chunk];
    const item = chunk[this.#offset];
    if (compareIds(item, id) !== 0) return undefined;
    if (this.#offset === 0) chunk.shift();
    else chunk.splice(this.#offset, 1);
    this.#weights[this.#chunk] -= this.#weigh(item);
    if (chunk.length === 0) this.#removeChunks(this.#chunk, 1);
    this.#size -= 1;
    return item;
  }

  /** Removes the first items up to the id `id`, at most `limit`. */
  dropUpTo(id: StreamId, limit: number): Dropped<T> {
    let [count, weight, whole] = [0, 0, 0];
    let last: T | undefined;
    for (const chunk of this.#chunks) {
      if (count + chunk.length > limit || compareIds(chunk[chunk.length - 1], id) > 0) break;
      count += chunk.length;
      weight += this.#weights[whole++];
      last = chunk[chunk.length - 1];
    }
    if (whole > 0) this.#removeChunks(0, whole);
    const [chunk = []] = this.#chunks;
    let part = 0;
    while (part < chunk.length && count + part < limit && compareIds(chunk[part], id) <= 0) part++;
    if (part > 0) {
      last = chunk[part - 1];
      const partWeight = this.#weightOf(chunk.splice(0, part));
      this.#weights[0] -= partWeight;
      weight += partWeight;
    }
    this.#size -= count + part;
    return { count: count + part, weight, last };
  }

  /** The items from this id on, ascending. Do not add or remove items during the iteration. */
  *from(id: StreamId): Iterable<T> {
    if (!this.#seek(id)) return;
    let at = this.#offset;
    for (let c = this.#chunk; c < this.#chunks.length; c++, at = 0) {
      const chunk = this.#chunks[c];
      for (; at < chunk.length; at++) yield chunk[at];
    }
  }

  /** The items from this id back to the first, descending. */
  *downFrom(id: StreamId): Iterable<T> {
    const isWithin = this.#seek(id);
    let c = isWithin ? this.#chunk : this.#chunks.length - 1;
    let at = isWithin ? this.#offset : Infinity;
    if (isWithin && compareIds(this.#chunks[c][at], id) > 0) at -= 1;
    for (; c >= 0; c--, at = Infinity) {
      const chunk = this.#chunks[c];
      for (at = Math.min(at, chunk.length - 1); at >= 0; at--) yield chunk[at];
    }
  }

  values(): Iterable<T> {
    return this.#chunks.flat();
  }

  #append(item: T): void {
    const chunk = this.#chunks[this.#chunks.length - 1];
    if (chunk === undefined || chunk.length >= CHUNK_MAX) {
      this.#chunks.push([item]);
      this.#weights.push(0);
    } else chunk.push(item);
    this.#weights[this.#chunks.length - 1] += this.#weigh(item);
    this.#size += 1;
  }

  #removeChunks(first: number, count: number): void {
    this.#chunks.splice(first, count);
    this.#weights.splice(first, count);
  }

  #weightOf(items: readonly T[]): number {
    return items.reduce((sum, item) => sum + this.#weigh(item), 0);
  }

  /** Consumers read and acknowledge in order: tries the item found last, and the next one. */
  #seekNear(id: StreamId): boolean {
    if (this.#chunk >= this.#chunks.length) return false;
    const chunk = this.#chunks[this.#chunk];
    const at = this.#offset;
    if (at >= chunk.length) return false;
    const order = compareIds(chunk[at], id);
    if (order >= 0) return order === 0;
    if (at + 1 === chunk.length || compareIds(chunk[at + 1], id) < 0) return false;
    this.#offset = at + 1;
    return true;
  }

  /** Finds the first item with this id or a greater one. Returns false when there is none. */
  #seek(id: StreamId): boolean {
    const chunks = this.#chunks;
    const last = this.last;
    const order = last === undefined ? -1 : compareIds(last, id);
    if (order < 0) return false;
    if (order === 0) {
      this.#chunk = chunks.length - 1;
      this.#offset = chunks[this.#chunk].length - 1;
      return true;
    }
    if (this.#seekNear(id)) return true;
    let low = 0;
    let high = chunks.length - 1;
    while (low < high) {
      const middle = (low + high) >> 1;
      const chunk = chunks[middle];
      if (compareIds(chunk[chunk.length - 1], id) < 0) low = middle + 1;
      else high = middle;
    }
    this.#chunk = low;
    const chunk = chunks[low];
    let from = 0;
    let to = chunk.length - 1;
    while (from < to) {
      const middle = (from + to) >> 1;
      if (compareIds(chunk[middle], id) < 0) from = middle + 1;
      else to = middle;
    }
    this.#offset = from;
    return true;
  }
}

function weightless(): number {
  return 0;
}
