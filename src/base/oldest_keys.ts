const BATCH_MAX = 1024;
/** A batch keeps its values from being collected, so it has at most this share of the map. */
const BATCH_SHARE = 1 / 16;

/**
 * Finds the oldest key of a map that is used as a queue. A new iterator walks over all entries that
 * were deleted since the map's last compaction, so each one reads a batch. An iterator that was kept
 * would hold the map's former tables.
 */
export class OldestKeys<Key, Value> {
  readonly #map: ReadonlyMap<Key, Value>;
  /** The oldest is last. */
  readonly #batch: { readonly key: Key; readonly value: Value }[] = [];

  /** The order is exact if a key gets a new value when it is added again, and only then. */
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
    for (const [key, value] of this.#map) if (batch.push({ key, value }) >= count) break;
    return batch.reverse().at(-1)?.key;
  }
}
