import { GROUP_BYTES } from "../groups.ts";

/** The limit on the size of the names that all readers keep together. */
const BYTES_MAX = 4 * GROUP_BYTES;
/** Each reader may keep this much without being counted. */
const UNCOUNTED_BYTES = 16 * 1024;

/** Caches names from state.db between commands, and can reread them after `dropNames`. */
export interface NameReader {
  dropNames(): void;
}

/** Limits the names that expiry and eviction have read ahead, in all databases together. */
export class KeptNames {
  /** The size of each reader's names at its last read, the oldest first. */
  readonly #bytesByReader = new Map<NameReader, number>();
  #totalBytes = 0;

  /** Records the size of a reader's names. Over the limit, other readers must drop theirs. */
  recordBytes(reader: NameReader, bytes: number): void {
    this.#remove(reader);
    if (bytes <= UNCOUNTED_BYTES) return;
    for (const other of this.#bytesByReader.keys()) {
      if (this.#totalBytes <= BYTES_MAX) break;
      this.#remove(other);
      other.dropNames();
    }
    this.#bytesByReader.set(reader, bytes);
    this.#totalBytes += bytes;
  }

  #remove(reader: NameReader): void {
    this.#totalBytes -= this.#bytesByReader.get(reader) ?? 0;
    this.#bytesByReader.delete(reader);
  }
}
