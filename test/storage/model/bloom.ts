import type { Bytes } from "../../../src/base/bytes.ts";
import type { BloomHeader, BloomOperations, SubFilter } from "../../../src/storage/bloom/filter.ts";
import { ModelCollection } from "./collection.ts";

/** A Bloom filter as its header and a map of its bytes. */
export class ModelBloom extends ModelCollection implements BloomOperations {
  readonly type = "MBbloom--";
  #header: BloomHeader | undefined;
  #bytes = new Map<number, number>();

  get count(): number {
    return this.#header === undefined ? 0 : 1;
  }

  header(): BloomHeader {
    return this.#header!;
  }

  create(header: BloomHeader): void {
    this.#header = header;
    this.changed();
  }

  bits(): (position: number) => boolean {
    return (position) => (this.#byte(Math.floor(position / 8)) >> position % 8 & 1) === 1;
  }

  setBits(positions: readonly number[], index: number, filter: SubFilter): void {
    for (const position of positions) {
      const at = Math.floor(position / 8);
      this.#bytes.set(at, this.#byte(at) | 1 << position % 8);
    }
    this.create({ ...this.header(), filters: this.header().filters.toSpliced(index, 1, filter) });
  }

  *read(start: number, end: number): Iterable<Bytes> {
    for (let at = start; at < end; at++) yield String.fromCharCode(this.#byte(at));
  }

  write(offset: number, bytes: Bytes): void {
    for (let at = 0; at < bytes.length; at++) this.#bytes.set(offset + at, bytes.charCodeAt(at));
    this.changed();
  }

  clone(): ModelBloom {
    const clone = new ModelBloom();
    clone.#header = this.#header;
    clone.#bytes = new Map(this.#bytes);
    return clone;
  }

  #byte(at: number): number {
    return this.#bytes.get(at) ?? 0;
  }
}
