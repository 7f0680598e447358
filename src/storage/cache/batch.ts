import { writeBytes } from "../../base/bytes.ts";
import { ATTACHED, CacheRecord, HEADER_BYTES, SPILLED } from "./record.ts";
import { aligned, Segment } from "./segment.ts";
import type { SpillFile } from "./spill_file.ts";

/** The usual size of a batch. */
const BATCH_BYTES = 256 * 1024;
/** With a small cache, a batch takes at most this fraction of the cache's limit. */
const CACHE_SHARE_MAX = 1 / 16;

/**
 * Batches of copies of changed records, to be written to state.db. Each copy holds its value
 * inline, even if the original's value is attached or spilled.
 */
export class RecordBatches {
  readonly #spill: SpillFile | undefined;
  readonly #batchBytes: number;
  readonly #onAllocate: ((bytes: number) => void) | undefined;
  readonly #fullBatches: ArrayBuffer[] = [];
  #openBatch: Segment | undefined;

  /** `onAllocate` is told the size of each new batch before it is allocated. */
  constructor(
    spill: SpillFile | undefined,
    cacheBytes: number,
    onAllocate?: (bytes: number) => void,
  ) {
    this.#onAllocate = onAllocate;
    this.#batchBytes = aligned(Math.min(BATCH_BYTES, cacheBytes * CACHE_SHARE_MAX));
    this.#spill = spill;
  }

  /** The size of the full batches. */
  get bytes(): number {
    return this.#fullBatches.reduce((sum, { byteLength }) => sum + byteLength, 0);
  }

  get hasFull(): boolean {
    return this.#fullBatches.length > 0;
  }

  get isEmpty(): boolean {
    return this.#fullBatches.length === 0 && this.#openBatch === undefined;
  }

  add(record: CacheRecord): void {
    const text = record.hasAttachedText ? record.text : undefined;
    const valueLength = text?.length ?? record.valueLength;
    const capacity = aligned(record.valueAt - record.at + valueLength);
    const open = this.#openBatch;
    if (open !== undefined && open.used + capacity > open.bytes.length) this.closeBatch();
    const segment = this.#openBatch ??= this.#newBatch(capacity);
    const copy = new CacheRecord(segment, segment.used);
    record.segment.bytes.copy(segment.bytes, copy.at, record.at, record.at + record.length);
    copy.capacity = capacity;
    copy.valueLength = valueLength;
    copy.flags &= ~(ATTACHED | SPILLED);
    if (text !== undefined) writeBytes(segment.bytes, text, copy.valueAt);
    else if (record.has(SPILLED)) this.#spill!.read(record, segment.bytes, copy.valueAt);
    segment.used += capacity;
  }

  #newBatch(recordBytes: number): Segment {
    const bytes = Math.max(this.#batchBytes, recordBytes);
    // SQLite makes two more copies of a record.
    this.#onAllocate?.(bytes + 2 * recordBytes);
    return new Segment(new ArrayBuffer(bytes));
  }

  /** Ends the open batch, so that `take` returns it. */
  closeBatch(): void {
    if (this.#openBatch) this.#fullBatches.push(this.#openBatch.bytes.buffer as ArrayBuffer);
    this.#openBatch = undefined;
  }

  /** Removes and returns the oldest full batch. */
  take(): ArrayBuffer | undefined {
    return this.#fullBatches.shift();
  }
}

/** The records of a batch. */
export function recordsOf(batch: ArrayBuffer): CacheRecord[] {
  const segment = new Segment(batch);
  const records: CacheRecord[] = [];
  for (let at = 0; at + HEADER_BYTES <= batch.byteLength;) {
    const record = new CacheRecord(segment, at);
    // The unused rest of the buffer is zero.
    if (record.capacity === 0) break;
    records.push(record);
    at += record.capacity;
  }
  return records;
}
