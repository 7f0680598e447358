const BATCH_MAX = 1024;
/** The largest fraction of the map in one batch, because a batch keeps its values alive. */
const BATCH_SHARE = 1 / 16;

/**
 * Finds the oldest key of a Map that is used as a queue. A new iterator must skip all entries
 * deleted since the Map's last compaction, so this class reads a batch of keys per iterator.
 * Keeping one iterator instead would retain the Map's old hash tables.
 */
export class OldestKeys<Key, Value> {
  readonly #map: ReadonlyMap<Key, Value>;
  /**
   * The map's oldest entries when the batch was read, with the oldest last. Some may be deleted.
   */
  readonly #batch: { readonly key: Key; readonly value: Value }[] = [];

  /** The order is exact if a key's value changes when, and only when, the key is re-inserted. */
  constructor(map: ReadonlyMap<Key, Value>) {
    this.#map = map;
  }

  /** The first key of the map; undefined if it is empty. */
  first(): Key | undefined {
    const batch = this.#batch;
    for (; batch.length > 0; batch.pop()) {
      const { key, value } = batch.at(-1)!;
      if (this.#map.get(key) === value) return key;
    }
    const count = Math.min(BATCH_MAX, this.#map.size * BATCH_SHARE);
    for (const [key, value] of this.#map) {
      batch.push({ key, value });
      if (batch.length >= count) break;
    }
    return batch.reverse().at(-1)?.key;
  }
}
