import type { Bytes } from "../../../base/bytes.ts";
import { OldestKeys } from "../../../base/oldest_keys.ts";

/** The measured memory of a tracked key, besides its name. */
export const TRACKED_KEY_BYTES = 112;
/** The measured memory of a set of readers, without its members. */
const SET_BYTES = 160;
/** The measured memory of each reader in such a set. */
const READER_BYTES = 32;

/** The ids of the clients that have read each key. Most keys have one reader, and need no set. */
export class TrackedKeys {
  bytes = 0;
  /** The number of pairs of a key and a reader. */
  itemCount = 0;
  readonly #readers = new Map<Bytes, number | Set<number>>();
  #oldest = new OldestKeys(this.#readers);

  get size(): number {
    return this.#readers.size;
  }

  get oldest(): Bytes | undefined {
    return this.#oldest.first();
  }

  keys(): Iterable<Bytes> {
    return this.#readers.keys();
  }

  add(key: Bytes, id: number): void {
    const readers = this.#readers.get(key);
    if (readers === undefined) {
      this.#readers.set(key, id);
      this.bytes += TRACKED_KEY_BYTES + key.length;
    } else if (typeof readers === "number") {
      if (readers === id) return;
      this.#readers.set(key, new Set([readers, id]));
      this.bytes += SET_BYTES + 2 * READER_BYTES;
    } else {
      if (readers.has(id)) return;
      readers.add(id);
      this.bytes += READER_BYTES;
    }
    this.itemCount++;
  }

  /** Forgets a key, and returns its readers. */
  take(key: Bytes): readonly number[] | undefined {
    const readers = this.#readers.get(key);
    if (readers === undefined) return undefined;
    this.#readers.delete(key);
    const ids = typeof readers === "number" ? [readers] : [...readers];
    this.itemCount -= ids.length;
    this.bytes -= TRACKED_KEY_BYTES + key.length;
    if (ids.length > 1) this.bytes -= SET_BYTES + ids.length * READER_BYTES;
    return ids;
  }

  clear(): void {
    this.#readers.clear();
    this.#oldest = new OldestKeys(this.#readers);
    this.bytes = this.itemCount = 0;
  }
}
