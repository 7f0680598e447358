/** The number of ids in a block of bits. */
const BLOCK_IDS = 4096;

/** A set of document ids, with a bit for each id in the blocks that are used. */
export class IdSet {
  size = 0;
  readonly #blocks = new Map<number, Uint8Array>();

  has(id: number): boolean {
    const block = this.#blocks.get(Math.floor(id / BLOCK_IDS));
    return block !== undefined && (block[id % BLOCK_IDS >> 3] & 1 << id % 8) !== 0;
  }

  add(id: number): void {
    if (!this.has(id)) this.#flip(id, 1);
  }

  delete(id: number): void {
    if (this.has(id)) this.#flip(id, -1);
  }

  /** The ids in ascending order. */
  *[Symbol.iterator](): Generator<number> {
    for (const [number, block] of [...this.#blocks].sort(([a], [b]) => a - b)) {
      for (let at = 0; at < BLOCK_IDS; at++) {
        if ((block[at >> 3] & 1 << at % 8) !== 0) yield number * BLOCK_IDS + at;
      }
    }
  }

  #flip(id: number, added: number): void {
    const number = Math.floor(id / BLOCK_IDS);
    let block = this.#blocks.get(number);
    if (block === undefined) this.#blocks.set(number, block = new Uint8Array(BLOCK_IDS / 8));
    block[id % BLOCK_IDS >> 3] ^= 1 << id % 8;
    this.size += added;
  }
}
