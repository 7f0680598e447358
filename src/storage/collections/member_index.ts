import type { Buffer } from "../../base/bytes.ts";
import type { WorkMeter } from "../meters/work_meter.ts";
import type { MemberBatch } from "./member_batch.ts";

/** A search checks this many members linearly before it switches to binary search. */
const LINEAR_PROBES_MAX = 8;

/** Consecutive members of the batch, sorted by hash and name. */
interface SortedPart {
  /** The index of the first member in the batch. */
  readonly from: number;
  readonly order: Int32Array;
  /** The position in `order` at which the last search ended. */
  next: number;
}

/**
 * Finds members in a batch that grows input by input. The index is a list of sorted parts. Each
 * search continues where the previous one ended, so searching for the members of a large input in
 * hash order is a merge.
 *
 * A part is merged with the next part unless it is more than twice as long, so there are O(log n)
 * parts for any number of inputs. A hash table would be slow for names with equal hashes, and
 * clients can choose such names.
 */
export class MemberIndex {
  readonly #batch: MemberBatch;
  readonly #parts: SortedPart[] = [];
  /** The number of members in all parts. */
  #length = 0;

  constructor(batch: MemberBatch) {
    this.#batch = batch;
  }

  /** Includes the members that were added to the batch since the last call. */
  update(work: WorkMeter): void {
    const { length, hashes } = this.#batch;
    const parts = this.#parts;
    let from = this.#length;
    if (from === length) return;
    while (parts.length > 0 && parts.at(-1)!.order.length <= 2 * (length - from)) {
      from = parts.pop()!.from;
    }
    parts.push({ from, order: this.#batch.orderBy(hashes, work, from), next: 0 });
    this.#length = length;
  }

  /** The index in the batch of the member with this hash and name, or -1. */
  find(hash: number, source: Buffer, start: number, end: number): number {
    for (let i = 0; i < this.#parts.length; i++) {
      const found = this.#findIn(this.#parts[i], hash, source, start, end);
      if (found >= 0) return found;
    }
    return -1;
  }

  #findIn(part: SortedPart, hash: number, source: Buffer, start: number, end: number): number {
    const batch = this.#batch;
    const { hashes } = batch;
    const { order } = part;
    let low = part.next > 0 && hashes[order[part.next - 1]] >= hash ? 0 : part.next;
    let high = order.length;
    for (let probes = 0; low < high; probes++) {
      const probe = probes < LINEAR_PROBES_MAX ? low : (low + high) >>> 1;
      const at = order[probe];
      const difference = hashes[at] - hash || batch.compareName(at, source, start, end);
      if (difference === 0) {
        part.next = probe + 1;
        return at;
      }
      if (difference < 0) low = probe + 1;
      else high = probe;
    }
    part.next = low;
    return -1;
  }
}
