import { assert } from "../../base/assert.ts";
import { freeMemory } from "../../base/bytes.ts";
import { CacheRecord, FREE } from "./record.ts";
import { aligned, Segment } from "./segment.ts";

/** An address is a segment number followed by this many bits of offset, in units of 8 bytes. */
const OFFSET_BITS = 14;
const SEGMENT_BYTES = 8 << OFFSET_BITS;
const SEGMENTS_MAX = 2 ** (32 - OFFSET_BITS);
/** A larger record has a segment of its own. */
const SHARED_BYTES_MAX = SEGMENT_BYTES / 4;
/** The maximum number of released buffers that are kept for reuse. */
const SPARES_MAX = 8;

export function addressOf({ segment, at }: CacheRecord): number {
  return (segment.number << OFFSET_BITS) | (at >> 3);
}

/**
 * The memory of the cache: a queue of segments. Records are allocated at the tail of the queue, and
 * the _hand_ of the CLOCK eviction algorithm (`Cache.trim`) visits the records at the head. A
 * segment is released when the hand has passed all its records.
 */
export class Slabs {
  /** The size of all records that the hand has not passed, free ones included. */
  usedBytes = 0;
  /** The oldest segment comes first. */
  readonly queue: Segment[] = [];
  readonly #byNumber: (Segment | undefined)[] = [];
  readonly #freeNumbers: number[] = [];
  readonly #spares: ArrayBuffer[] = [];
  /** The segment in which new records are allocated. */
  #openSegment: Segment | undefined;
  /** The offset of the hand in the oldest segment. */
  #hand = 0;
  readonly #onAllocate: ((bytes: number) => void) | undefined;

  /** `onAllocate` is told about each new segment, and about long names copied out of one. */
  constructor(onAllocate?: (bytes: number) => void) {
    this.#onAllocate = onAllocate;
  }

  /** Whether the segment numbers are close to running out. */
  get isCrowded(): boolean {
    return this.queue.length > SEGMENTS_MAX * 0.75;
  }

  recordAt(address: number): CacheRecord {
    const segment = this.#byNumber[address >>> OFFSET_BITS] as Segment;
    return new CacheRecord(segment, (address & ((1 << OFFSET_BITS) - 1)) << 3);
  }

  /** Returns a record of at least this size. Only its capacity is set. */
  allocate(bytes: number): CacheRecord {
    const capacity = aligned(bytes);
    let segment = this.#openSegment;
    if (capacity > SHARED_BYTES_MAX) {
      segment = this.#addSegment(this.#newBuffer(capacity));
    } else if (segment === undefined || segment.used + capacity > SEGMENT_BYTES) {
      const buffer = this.#spares.pop() ?? this.#newBuffer(SEGMENT_BYTES);
      segment = this.#openSegment = this.#addSegment(buffer);
    }
    const record = new CacheRecord(segment, segment.used);
    record.capacity = capacity;
    segment.used += capacity;
    this.usedBytes += capacity;
    return record;
  }

  /** Marks a record as free. Its memory is reused when the hand has passed its whole segment. */
  free(record: CacheRecord): void {
    record.flags = FREE;
  }

  /**
   * The oldest record, which may be free. The caller must move or remove it, then call
   * `advanceHand`.
   */
  get oldest(): CacheRecord | undefined {
    const segment = this.queue[0];
    if (segment === undefined) return undefined;
    // Close the segment under the hand, so that a moved record goes to a later segment.
    if (segment === this.#openSegment) this.#openSegment = undefined;
    return new CacheRecord(segment, this.#hand);
  }

  /** Advances the hand past the oldest record. Returns whether that released its segment. */
  advanceHand(capacity: number): boolean {
    const segment = this.queue[0];
    this.#hand += capacity;
    this.usedBytes -= capacity;
    if (this.#hand < segment.used) return false;
    this.queue.shift();
    this.#hand = 0;
    segment.used = 0;
    this.#byNumber[segment.number] = undefined;
    this.#freeNumbers.push(segment.number);
    const isSpare = segment.bytes.length === SEGMENT_BYTES && this.#spares.length < SPARES_MAX;
    if (isSpare) this.#spares.push(segment.bytes.buffer as ArrayBuffer);
    else freeMemory(segment.bytes);
    return true;
  }

  #newBuffer(bytes: number): ArrayBuffer {
    this.#onAllocate?.(bytes);
    return new ArrayBuffer(bytes);
  }

  #addSegment(buffer: ArrayBuffer): Segment {
    const number = this.#freeNumbers.pop() ?? this.#byNumber.length;
    assert(number < SEGMENTS_MAX, "the cache has an address for each record");
    const segment = new Segment(buffer, number, this.#onAllocate);
    this.#byNumber[number] = segment;
    this.queue.push(segment);
    return segment;
  }
}
