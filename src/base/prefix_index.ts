import type { Bytes } from "./bytes.ts";

const NONE: readonly never[] = [];

/**
 * Values stored under prefixes, and found by any name that begins with such a prefix. A search
 * takes one lookup per distinct prefix length, however many prefixes there are.
 */
export class PrefixIndex<Value> {
  /** Maps a prefix length, and then a prefix, to its values with their insertion ranks. */
  readonly #byLength = new Map<number, Map<Bytes, Map<Value, number>>>();
  #lastRank = 0;

  add(prefix: Bytes, value: Value): void {
    const prefixes = this.#byLength.getOrInsertComputed(prefix.length, () => new Map());
    const values = prefixes.getOrInsertComputed(prefix, () => new Map());
    if (!values.has(value)) values.set(value, ++this.#lastRank);
  }

  delete(prefix: Bytes, value: Value): void {
    const prefixes = this.#byLength.get(prefix.length);
    const values = prefixes?.get(prefix);
    values?.delete(value);
    if (values?.size === 0) prefixes?.delete(prefix);
    if (prefixes?.size === 0) this.#byLength.delete(prefix.length);
  }

  /** The values under the prefixes of a name, each once, in the order in which they were added. */
  find(name: Bytes): readonly Value[] {
    if (this.#byLength.size === 0) return NONE;
    const found: Map<Value, number>[] = [];
    for (const [length, prefixes] of this.#byLength) {
      const values = length <= name.length ? prefixes.get(name.slice(0, length)) : undefined;
      if (values !== undefined) found.push(values);
    }
    if (found.length === 0) return NONE;
    if (found.length === 1) return [...found[0].keys()];
    const ranked = found.flatMap((values) => [...values]).sort(([, a], [, b]) => a - b);
    return [...new Set(ranked.map(([value]) => value))];
  }
}
