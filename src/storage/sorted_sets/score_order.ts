import { spliceAll } from "../../base/arrays.ts";
import type { ScoredItem } from "./compare_scored.ts";
import { assert } from "../../base/assert.ts";
import type { Bytes } from "../../base/bytes.ts";
import { BlockCounts } from "../collections/block_counts.ts";
import { FIRST_MEMBER, type ScoreBlock } from "./score_blocks.ts";

/** A chunk with more items is split. Neighbours with at most half as many together are joined. */
const CHUNK_MAX = 256;
const CHUNK_FILL = 192;
/** `blocks` joins chunks until a block has this many items. */
const BLOCK_FILL = 384;

interface Place {
  readonly chunk: number;
  readonly index: number;
}

const FIRST: Place = { chunk: 0, index: 0 };

/** The scores are beside the items, so that a search need not wait for the memory of each item. */
interface Chunk<T> {
  readonly items: T[];
  readonly scores: number[];
}

/**
 * Items sorted by score and then by the bytes of their names, with their ranks: an array of sorted
 * chunks, and a Fenwick tree of their lengths. Every lookup takes O(log n). A change moves at most
 * CHUNK_MAX items. After some changes, the next rank rebuilds the tree in n / CHUNK_MAX steps.
 */
export class ScoreOrder<T extends ScoredItem> {
  /** Contains no empty chunk. */
  #chunks: Chunk<T>[] = [];
  /** The last item of each chunk, and its score. */
  #lastItems: T[] = [];
  #lasts: number[] = [];
  /** The lengths of the chunks. Undefined since the chunks changed, until a rank is needed. */
  #tree: BlockCounts | undefined;
  #size = 0;

  get size(): number {
    return this.#size;
  }

  /** Replaces all items with `items`, which must be sorted. */
  fill(items: readonly T[]): void {
    this.#chunks = [];
    for (let at = 0; at < items.length; at += CHUNK_FILL) {
      this.#chunks.push(chunkOf(items.slice(at, at + CHUNK_FILL)));
    }
    this.#lasts = this.#chunks.map(lastScoreOf);
    this.#lastItems = this.#chunks.map(lastItemOf);
    this.#size = items.length;
    this.#tree = undefined;
  }

  /** Adds an item that is not in the order yet. */
  insert(item: T): void {
    this.#size += 1;
    if (this.#chunks.length === 0) return this.#replace(0, 0, [chunkOf([item])]);
    let { chunk, index } = this.#placeOf(item);
    if (chunk === this.#chunks.length) {
      chunk -= 1;
      index = this.#chunks[chunk].items.length;
      this.#lasts[chunk] = item.score;
      this.#lastItems[chunk] = item;
    }
    const { items, scores } = this.#chunks[chunk];
    items.splice(index, 0, item);
    scores.splice(index, 0, item.score);
    if (items.length <= CHUNK_MAX) {
      this.#tree?.add(chunk, 1);
      return;
    }
    // Items are often added in ascending order, so the full last chunk stays nearly as it is.
    const atEnd = chunk === this.#chunks.length - 1 && index === items.length - 1;
    const cut = atEnd ? CHUNK_FILL : CHUNK_MAX >> 1;
    const left = { items: items.slice(0, cut), scores: scores.slice(0, cut) };
    this.#replace(chunk, 1, [left, { items: items.slice(cut), scores: scores.slice(cut) }]);
  }

  /** Removes an item, which must be in the order. */
  remove(item: T): void {
    const isFirst = this.#chunks[0]?.items[0] === item;
    const { chunk, index } = isFirst ? FIRST : this.#placeOf(item);
    assert(this.#chunks[chunk]?.items[index] === item, "the item is in the order");
    const { items, scores } = this.#chunks[chunk];
    this.#size -= 1;
    if (index === 0) {
      items.shift();
      scores.shift();
    } else {
      items.splice(index, 1);
      scores.splice(index, 1);
    }
    if (items.length * 2 < CHUNK_MAX && this.#join(chunk)) return;
    this.#lasts[chunk] = scores[scores.length - 1];
    this.#lastItems[chunk] = items[items.length - 1];
    this.#tree?.add(chunk, -1);
  }

  /** Removes and returns `count` items from a rank on, which must exist. */
  takeRange(start: number, count: number): T[] {
    const first = this.#seek(start);
    const last = this.#seek(start + count - 1);
    const items = this.#chunks.slice(first.chunk, last.chunk + 1).flatMap(({ items }) => items);
    const taken = items.splice(first.index, count);
    const rest = [items.slice(0, first.index), items.slice(first.index)];
    const chunks = (items.length <= CHUNK_MAX ? [items] : rest).filter(({ length }) => length > 0);
    this.#replace(first.chunk, last.chunk - first.chunk + 1, chunks.map(chunkOf));
    this.#size -= count;
    return taken;
  }

  /** The number of items before this one. */
  rankOf(item: ScoredItem): number {
    const { chunk, index } = this.#placeOf(item);
    return this.#before(chunk) + index;
  }

  /** The number of items that fulfil a condition. They must be the first ones. */
  countWhile(holds: (item: T) => boolean): number {
    const { chunk, index } = this.#search(holds);
    return this.#before(chunk) + index;
  }

  /** The items with ranks `start` to `stop`, or in reverse. Do not change the order meanwhile. */
  *range(start: number, stop: number, reverse = false): Iterable<T> {
    const last = Math.min(stop, this.#size - 1);
    if (start > last) return;
    let { chunk, index } = this.#seek(reverse ? last : start);
    for (let left = last - start + 1; left > 0; left--) {
      yield this.#chunks[chunk].items[index];
      if (reverse) {
        if (--index < 0 && --chunk >= 0) index = this.#chunks[chunk].items.length - 1;
      } else if (++index === this.#chunks[chunk].items.length) {
        chunk += 1;
        index = 0;
      }
    }
  }

  /** The number of items in blocks of neighbouring chunks, with the block's first item. */
  blocks(): ScoreBlock[] {
    const blocks: { name: Bytes; score: number; count: number }[] = [];
    for (const { items } of this.#chunks) {
      const last = blocks.at(-1);
      if (last !== undefined && last.count < BLOCK_FILL) last.count += items.length;
      else {
        const { name, score } = last === undefined ? FIRST_MEMBER : items[0];
        blocks.push({ name, score, count: items.length });
      }
    }
    return blocks;
  }

  /** The place of the first item that is not before this one, or after the last chunk. */
  #placeOf({ score, name }: ScoredItem): Place {
    const chunks = this.#chunks;
    const lasts = this.#lasts;
    const lastItems = this.#lastItems;
    let low = 0;
    let high = lasts.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      const last = lasts[middle];
      if (last < score || (last === score && lastItems[middle].name < name)) low = middle + 1;
      else high = middle;
    }
    const chunk = low;
    if (chunk === chunks.length) return { chunk, index: 0 };
    const { items, scores } = chunks[chunk];
    low = 0;
    high = scores.length - 1;
    while (low < high) {
      const middle = (low + high) >> 1;
      const other = scores[middle];
      if (other < score || (other === score && items[middle].name < name)) low = middle + 1;
      else high = middle;
    }
    return { chunk, index: low };
  }

  /** The place of the first item that does not fulfil the condition, or after the last chunk. */
  #search(holds: (item: T) => boolean): Place {
    let low = 0;
    let high = this.#chunks.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      const { items } = this.#chunks[middle];
      if (holds(items[items.length - 1])) low = middle + 1;
      else high = middle;
    }
    const chunk = low;
    if (chunk === this.#chunks.length) return { chunk, index: 0 };
    const { items } = this.#chunks[chunk];
    low = 0;
    high = items.length - 1;
    while (low < high) {
      const middle = (low + high) >> 1;
      if (holds(items[middle])) low = middle + 1;
      else high = middle;
    }
    return { chunk, index: low };
  }

  /** The number of items in all chunks before this one. */
  #before(chunk: number): number {
    return this.#counts().before(chunk);
  }

  /** The place of the item with this rank, which must exist. */
  #seek(rank: number): Place {
    // Pops need no tree.
    if (rank === 0) return FIRST;
    const last = this.#chunks.length - 1;
    if (rank === this.#size - 1) return { chunk: last, index: this.#chunks[last].items.length - 1 };
    const counts = this.#counts();
    const chunk = counts.find(rank);
    return { chunk, index: counts.rest };
  }

  #counts(): BlockCounts {
    if (this.#tree !== undefined) return this.#tree;
    const counts = this.#tree = new BlockCounts();
    for (const { items } of this.#chunks) counts.push(items.length);
    return counts;
  }

  /** Replaces `count` chunks. */
  #replace(first: number, count: number, chunks: readonly Chunk<T>[]): void {
    spliceAll(this.#chunks, first, count, chunks);
    spliceAll(this.#lasts, first, count, chunks.map(lastScoreOf));
    spliceAll(this.#lastItems, first, count, chunks.map(lastItemOf));
    this.#tree = undefined;
  }

  /** Removes an empty chunk, or joins a chunk with a neighbour if both are small. */
  #join(chunk: number): boolean {
    if (this.#chunks[chunk].items.length === 0) {
      this.#replace(chunk, 1, []);
      return true;
    }
    for (const first of [chunk - 1, chunk]) {
      const [left, right] = [this.#chunks[first], this.#chunks[first + 1]];
      if (left === undefined || right === undefined) continue;
      if (left.items.length + right.items.length > CHUNK_MAX >> 1) continue;
      const scores = left.scores.concat(right.scores);
      this.#replace(first, 2, [{ items: left.items.concat(right.items), scores }]);
      return true;
    }
    return false;
  }
}

function chunkOf<T extends ScoredItem>(items: T[]): Chunk<T> {
  return { items, scores: items.map(({ score }) => score) };
}

function lastScoreOf<T>({ scores }: Chunk<T>): number {
  return scores[scores.length - 1];
}

function lastItemOf<T>({ items }: Chunk<T>): T {
  return items[items.length - 1];
}
