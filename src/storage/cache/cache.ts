import { type Bytes, writeBytes } from "../../base/bytes.ts";
import { AddressTable, firstIndex, nextIndex } from "./address_table.ts";
import { RecordBatches } from "./batch.ts";
import {
  ABSENT,
  ATTACHED,
  CacheRecord,
  FREE,
  HEADER_BYTES,
  PAGE,
  SPILLED,
  STORED,
  TREE,
} from "./record.ts";
import type { Attachment, Segment } from "./segment.ts";
import { addressOf, Slabs } from "./slabs.ts";
import type { SpillFile } from "./spill_file.ts";

/** The clock hand may always pass this many records in one `trim`, even if little was added. */
const TRIM_STEPS = 64;
/** The number of records that one `takeFrozen` visits. Most of them may be clean. */
const COPY_STEPS = 128;
/** Freed records are compacted away when they exceed this size and a quarter of `heldBytes`. */
const FREE_BYTES_MIN = 1024 * 1024;
/** A derived attachment of this size takes milliseconds to rebuild, so it is kept while in use. */
const COSTLY_BYTES = 1024 * 1024;
/** A costly attachment counts as in use for this many seconds after its last use. */
const COSTLY_IDLE_S = 4;
/** `shrink` leaves at least this fraction of the limit. */
const SHRINK_SHARE_MIN = 1 / 4;
/** After `shrink`, the limit grows back by this fraction of the full limit per second. */
const REGROWTH_SHARE = 1 / 32;

/**
 * The initial value of the access clock, about 48 days. It does not start at 0 because RESTORE can
 * set an idle time that is longer than the uptime of the process.
 */
export const ACCESS_CLOCK_START_S = 2 ** 22;

export interface CacheOptions {
  /** The memory for records and their index. Changes that are not flushed yet may exceed it. */
  readonly limitBytes: number;
  /** The limit on the attachments derived from trees. The newest attachment may exceed it. */
  readonly derivedBytesMax?: number;
  readonly spill?: SpillFile;
  /** Reports an allocation. It must not access the cache. */
  readonly onAllocate?: (bytes: number) => void;
  /**
   * Returns false if the record is known to belong to a database emptied by FLUSHDB, or to a
   * deleted value.
   */
  readonly isLive: (record: CacheRecord) => boolean;
  /** Called before a key that exists is evicted. */
  readonly onEvict: (record: CacheRecord) => void;
}

/** The flush in progress. */
interface Freeze {
  readonly batches: RecordBatches;
  /** Whether a frozen record must be written. */
  readonly isNeeded: (record: CacheRecord) => boolean;
  /** The segments that may hold frozen records. `at` is the next offset in the last segment. */
  readonly segments: Segment[];
  at: number;
}

/**
 * The cache of keys and pages, stored as records in flat memory.
 *
 * A record's generation gives its state:
 * - dirty: changed since the last flush began (equal to `generation`);
 * - frozen: changed before a flush began that has not committed yet;
 * - clean: identical to state.db (below `#cleanBelow`).
 *
 * Invariants: a change is never evicted before it is flushed, unless its database or value was
 * deleted. A flush sees each frozen record as it was at `freeze`, because the record is copied
 * before it is changed or dropped.
 *
 * Eviction uses the CLOCK algorithm: see `trim`. The step counts below trade the length of one
 * pause against how quickly memory is reclaimed.
 */
export class Cache {
  /** Increases whenever a record is moved or removed, which invalidates other pointers to it. */
  moves = 0;
  /** A monotonic clock in seconds, for access times. */
  nowS = ACCESS_CLOCK_START_S;
  /**
   * The generation of new changes. `freeze` adds 2, because the odd number in between marks the
   * frozen records that the running flush has already copied.
   */
  generation = 2;
  /** The memory of all records and attachments, in bytes. Freed records do not count. */
  heldBytes = 0;
  /** The size of the dirty records. */
  dirtyBytes = 0;
  /** The number of dirty records. */
  dirtyCount = 0;
  /** The size of the frozen records. */
  frozenBytes = 0;
  /** The part of `dirtyBytes` that can move to the spill file: pages and attached strings. */
  #dirtySpillableBytes = 0;
  /** The part of `frozenBytes` that can move to the spill file. */
  #frozenSpillableBytes = 0;
  /** The part of `heldBytes` that is in attachments: JavaScript values outside the slabs. */
  #attachedBytes = 0;
  /** The part of `heldBytes` that is derived from trees, such as parsed documents. */
  derivedBytes = 0;
  /** The size of the costly attachments that the clock hand has found in use in this second. */
  #costlyInUseBytes = 0;
  /** The size of the records and values that were added since the last `trim`. */
  #addedBytes = 0;
  /** Records of earlier generations are clean. */
  #cleanBelow = 2;
  #freeze: Freeze | undefined;
  /** Whether values were spilled since the last flush began. */
  #hasSpilled = false;
  /** The number of segments that the clock hand must still pass to finish a sweep. */
  #segmentsToPass = 0;
  /** The bytes by which `shrink` has temporarily lowered the limit. */
  #withheldBytes = 0;
  readonly #options: CacheOptions;
  readonly #slabs: Slabs;
  readonly #table = new AddressTable();

  constructor(options: CacheOptions) {
    this.#options = options;
    this.#slabs = new Slabs(options.onAllocate);
    options.spill?.clear();
  }

  /** Advances `nowS`. */
  setClock(nowS: number): void {
    const regrownBytes = Math.max(0, nowS - this.nowS) * REGROWTH_SHARE *
      this.#options.limitBytes;
    if (this.#withheldBytes > 0) {
      this.#withheldBytes = Math.max(0, Math.floor(this.#withheldBytes - regrownBytes));
    }
    if (nowS !== this.nowS) this.#costlyInUseBytes = 0;
    this.nowS = nowS;
  }

  /** Whether a flush has begun and is not committed yet. True also after a failed flush. */
  get isFlushing(): boolean {
    return this.generation > this.#cleanBelow;
  }

  /** The size of the copies of frozen records that the flush has not taken yet. */
  get copiedBytes(): number {
    return this.#freeze?.batches.bytes ?? 0;
  }

  /** The memory of freed records, which stays allocated until the clock hand has passed them. */
  get freeBytes(): number {
    return this.#slabs.usedBytes + this.#attachedBytes - this.heldBytes;
  }

  /** The unflushed values in the spill file. `dirtyBytes` and `frozenBytes` omit them. */
  get spilledBytes(): number {
    return this.#options.spill?.bytes ?? 0;
  }

  /** Whether the record is identical to its row in state.db. */
  isClean(record: CacheRecord): boolean {
    return record.generation < this.#cleanBelow;
  }

  // --- lookups -------------------------------------------------------------------------------

  /** `space` identifies the key's database: see `CacheRecord.space`. */
  findKey(hash: number, space: number, name: Bytes): CacheRecord | undefined {
    const pairs = this.#table.shardOf(hash);
    for (let at = firstIndex(pairs, hash); pairs[at] !== 0; at = nextIndex(pairs, at)) {
      if (pairs[at] !== hash) continue;
      const record = this.#slabs.recordAt(pairs[at + 1]);
      if (record.space === space && !record.has(PAGE) && record.hasName(name)) return record;
    }
    return undefined;
  }

  /** The page (`kind` PAGE) or the existing key (0) with this id. */
  findById(hash: number, space: number, id: number, kind: number): CacheRecord | undefined {
    const pairs = this.#table.shardOf(hash);
    for (let at = firstIndex(pairs, hash); pairs[at] !== 0; at = nextIndex(pairs, at)) {
      if (pairs[at] !== hash) continue;
      const record = this.#slabs.recordAt(pairs[at + 1]);
      if (record.id !== id || record.space !== space) continue;
      if ((record.flags & (PAGE | ABSENT)) === kind) return record;
    }
    return undefined;
  }

  /**
   * Prefetches the memory that lookups of the first `count` hashes will touch, so that the CPU
   * cache misses overlap. The results overwrite `hashes`, so that the compiler cannot remove the
   * loads.
   */
  prefetch(hashes: Int32Array, count: number): void {
    for (let i = 0; i < count; i++) {
      const hash = hashes[i];
      const pairs = this.#table.shardOf(hash);
      let at = firstIndex(pairs, hash);
      while (pairs[at] !== hash && pairs[at] !== 0) at = nextIndex(pairs, at);
      hashes[i] = pairs[at] === 0 ? -1 : pairs[at + 1];
    }
    for (let i = 0; i < count; i++) {
      if (hashes[i] === -1) continue;
      const { segment, at } = this.#slabs.recordAt(hashes[i]);
      hashes[i] = segment.bytes[at] + segment.bytes[at + HEADER_BYTES];
    }
  }

  /** Returns a random record. May return undefined even if the cache is not empty. */
  draw(random: () => number): CacheRecord | undefined {
    const address = this.#table.draw(random);
    return address === undefined ? undefined : this.#slabs.recordAt(address);
  }

  // --- changes -------------------------------------------------------------------------------

  /** Adds a clean record without a value, with space for `valueBytes`. */
  add(hash: number, space: number, flags: number, name: Bytes, valueBytes: number): CacheRecord {
    const record = this.#slabs.allocate(HEADER_BYTES + name.length + valueBytes);
    record.hash = hash;
    record.generation = 0;
    record.space = space;
    record.flags = flags;
    record.nameLength = name.length;
    record.valueLength = 0;
    writeBytes(record.segment.bytes, name, record.at + HEADER_BYTES);
    this.#table.add(hash, addressOf(record));
    this.heldBytes += record.capacity;
    this.#addedBytes += record.capacity;
    return record;
  }

  /** Marks a record dirty. Call it before the change. Returns false if it was already dirty. */
  markDirty(record: CacheRecord): boolean {
    if (record.generation === this.generation) return false;
    this.#copyIfFrozen(record);
    this.#updateCounters(record, -1);
    record.generation = record.segment.generation = this.generation;
    if (record.has(PAGE)) record.spillAt = -1;
    this.#updateCounters(record, 1);
    return true;
  }

  /** Moves a record to a new allocation of `bytes`, and updates `record`. Truncates if needed. */
  resize(record: CacheRecord, bytes: number): void {
    this.#updateCounters(record, -1);
    const to = this.#slabs.allocate(bytes);
    const { capacity } = to;
    const { segment, at, attachment } = record;
    segment.bytes.copy(to.segment.bytes, to.at, at, at + Math.min(record.length, capacity));
    to.capacity = capacity;
    to.segment.generation = Math.max(to.segment.generation, to.generation);
    if (attachment !== undefined) {
      segment.attachments?.delete(at);
      to.segment.attachments ??= new Map();
      to.segment.attachments.set(to.at, attachment);
    }
    this.#table.replace(to.hash, addressOf(record), addressOf(to));
    this.#slabs.free(record);
    this.moves++;
    record.segment = to.segment;
    record.at = to.at;
    this.#updateCounters(record, 1);
  }

  /** Sets or (undefined) removes the attachment of a record. */
  attach(record: CacheRecord, attachment: Attachment | undefined): void {
    if (attachment === undefined && !record.has(ATTACHED)) return;
    if (attachment !== undefined && record.has(TREE) && !record.has(ATTACHED)) {
      const { derivedBytesMax = Infinity, limitBytes } = this.#options;
      const bytesMax = Math.max(derivedBytesMax, limitBytes) - this.#withheldBytes;
      // Drop a quarter more than necessary, so that the next attachment finds space too.
      if (this.derivedBytes > bytesMax) this.dropDerived(bytesMax * 0.75);
    }
    this.#updateCounters(record, -1);
    if (attachment === undefined) {
      record.segment.attachments?.delete(record.at);
      record.flags &= ~ATTACHED;
    } else {
      record.segment.attachments ??= new Map();
      record.segment.attachments.set(record.at, attachment);
      record.flags |= ATTACHED;
      if (!record.has(TREE)) this.#addedBytes += attachment.bytes;
    }
    this.#updateCounters(record, 1);
  }

  /**
   * Deletes the key or page of a dirty record. If state.db may have a row for it, the record stays
   * as an ABSENT tombstone.
   */
  delete(record: CacheRecord): void {
    if (!record.has(STORED)) return this.remove(record);
    this.attach(record, undefined);
    record.flags = (record.flags & ~TREE) | ABSENT;
    record.valueLength = 0;
    if (record.capacity > 2 * record.length) this.resize(record, record.length);
  }

  /** Removes a record from memory. */
  remove(record: CacheRecord): void {
    this.#updateCounters(record, -1);
    if (record.has(ATTACHED)) record.segment.attachments?.delete(record.at);
    this.#table.remove(record.hash, addressOf(record));
    this.#slabs.free(record);
    this.moves++;
  }

  /** Reads the value of a dirty or frozen page back from the spill file. */
  unspill(page: CacheRecord): void {
    this.#copyIfFrozen(page);
    this.resize(page, HEADER_BYTES + page.valueLength);
    this.#options.spill!.read(page, page.segment.bytes, page.valueAt);
    page.flags &= ~SPILLED;
  }

  /** Reads the string of a key back from the spill file. It moves no record. */
  unspillText(record: CacheRecord): void {
    // The value is read into a buffer, and then copied to a string.
    this.#options.onAllocate?.(2 * record.valueLength);
    const value = this.#options.spill!.readText(record);
    record.valueLength = 0;
    record.flags &= ~SPILLED;
    this.attach(record, { value, bytes: value.length });
  }

  /** Adds a record to the size counters (`sign` 1), or subtracts it (-1). */
  #updateCounters(record: CacheRecord, sign: number): void {
    const { flags, generation } = record;
    let bytes = sign * record.capacity;
    let spillableBytes = (flags & PAGE) === 0 ? 0 : bytes;
    this.heldBytes += bytes;
    if ((flags & ATTACHED) !== 0) {
      const attachedBytes = sign * record.attachment!.bytes;
      this.heldBytes += attachedBytes;
      this.#attachedBytes += attachedBytes;
      // The attachment of a tree is derived from its pages, and is never written.
      if ((flags & TREE) === 0) {
        spillableBytes = attachedBytes;
        bytes += attachedBytes;
      } else this.derivedBytes += attachedBytes;
    }
    if (generation === this.generation) {
      this.dirtyBytes += bytes;
      this.dirtyCount += sign;
      this.#dirtySpillableBytes += spillableBytes;
    } else if (generation >= this.#cleanBelow) {
      this.frozenBytes += bytes;
      this.#frozenSpillableBytes += spillableBytes;
    }
  }

  // --- eviction ------------------------------------------------------------------------------

  /** Whether a sweep is unfinished. The hand must then advance even if no command calls `trim`. */
  get isSweeping(): boolean {
    return this.#segmentsToPass > 0;
  }

  /** The limit for records: the current limit, less the size of the address table. */
  get #recordBytesMax(): number {
    return this.#options.limitBytes - this.#withheldBytes - this.#table.addedBytes;
  }

  /** Whether the clock hand has work: the cache is full or fragmented, or a sweep is unfinished. */
  get #needsTrim(): boolean {
    const usedBytes = this.#slabs.usedBytes + this.#attachedBytes;
    if (usedBytes > this.#recordBytesMax || this.#slabs.isCrowded) {
      // Skip the pass if nearly all records must stay, because it would free almost nothing.
      const costlyBytes = Math.min(this.#costlyInUseBytes, this.derivedBytes);
      const reclaimableBytes = usedBytes - this.dirtyBytes - this.frozenBytes - costlyBytes;
      if (reclaimableBytes * 8 > usedBytes || this.#mustSpill) return true;
    }
    const { freeBytes } = this;
    return this.#segmentsToPass > 0 ||
      (freeBytes > FREE_BYTES_MIN && freeBytes * 4 > this.heldBytes);
  }

  /** Whether unflushed values alone exceed the limit, and the spill file can take them. */
  get #mustSpill(): boolean {
    const { limitBytes, spill } = this.#options;
    return this.#dirtySpillableBytes + this.#frozenSpillableBytes > limitBytes &&
      spill?.isWritable === true;
  }

  /**
   * Advances the clock hand if the cache is full or fragmented. The hand evicts clean records that
   * were not used since its last pass, and moves all other records to the end of the queue.
   * Invalidates all record pointers.
   */
  trim(stepsMax = TRIM_STEPS): void {
    // One large record displaces many small ones, and the hand may have to pass each of them twice.
    let bytesToPass = 2 * this.#addedBytes;
    this.#addedBytes = 0;
    for (let steps = 0; (steps < stepsMax || bytesToPass > 0) && this.#needsTrim; steps++) {
      bytesToPass -= this.#advanceHand(/* evictsAll */ false);
    }
  }

  /** Lowers the limit to `bytes` for some seconds, and evicts. Invalidates all record pointers. */
  shrink(bytes: number): void {
    const { limitBytes } = this.#options;
    const bytesMin = limitBytes * SHRINK_SHARE_MIN + this.#table.addedBytes;
    const newLimitBytes = Math.ceil(Math.max(bytes, bytesMin));
    this.#withheldBytes = Math.max(this.#withheldBytes, limitBytes - newLimitBytes);
    this.#addedBytes += 2 * Math.max(0, this.heldBytes - this.#recordBytesMax);
    this.trim();
  }

  /** Drops the oldest derived attachments until at most `bytes` remain. It moves no record. */
  dropDerived(bytes = 0): void {
    for (const segment of this.#slabs.queue) {
      for (const at of segment.attachments?.keys() ?? []) {
        if (this.derivedBytes <= bytes) return;
        const record = new CacheRecord(segment, at);
        if (record.has(TREE)) this.attach(record, undefined);
      }
    }
  }

  /** Evicts all clean records. */
  evictAll(): void {
    this.#segmentsToPass = this.#slabs.queue.length;
    while (this.#segmentsToPass > 0) this.#advanceHand(/* evictsAll */ true);
  }

  /** Schedules a full round of the clock hand. Call it when many records become evictable. */
  sweep(): void {
    this.#segmentsToPass = this.#slabs.queue.length;
  }

  /** Advances the clock hand over one record, and returns the record's capacity. */
  #advanceHand(evictsAll: boolean): number {
    const record = this.#slabs.oldest as CacheRecord;
    const { capacity } = record;
    if (!record.has(FREE)) this.#evictOrMove(record, evictsAll);
    if (this.#slabs.advanceHand(capacity) && this.#segmentsToPass > 0) this.#segmentsToPass--;
    return capacity;
  }

  /** Handles the record under the clock hand: evicts it, or moves it to the end of the queue. */
  #evictOrMove(record: CacheRecord, evictsAll: boolean): void {
    const { isLive, onEvict } = this.#options;
    const isClean = this.isClean(record);
    if (!isLive(record)) {
      this.#copyIfFrozen(record);
      return this.remove(record);
    }
    // Start evicting below the limit, so that the hand keeps finding free space to reclaim.
    const isNearLimit = this.heldBytes > this.#recordBytesMax * 0.875 || this.#slabs.isCrowded;
    const isCostlyInUse = !evictsAll && this.#isCostlyInUse(record);
    if (isCostlyInUse) this.#costlyInUseBytes += record.attachment!.bytes;
    // The hand negates `usedAtS` below, and each use makes it positive again.
    const isUnused = evictsAll || (isNearLimit && record.usedAtS < 0 && !isCostlyInUse);
    if (isClean && (isUnused || record.has(SPILLED))) {
      if (!record.has(PAGE | ABSENT)) onEvict(record);
      return this.remove(record);
    }
    if (isUnused && record.has(TREE)) this.attach(record, undefined);
    if (isNearLimit) record.usedAtS = -Math.abs(record.usedAtS);
    const isSpilledNow = !isClean && this.#mustSpill && this.#spill(record);
    if (isSpilledNow) {
      record.flags |= SPILLED;
      this.#hasSpilled = true;
    }
    // Move it to the end of the queue. Only a changed record in memory keeps its spare capacity.
    this.resize(record, isClean || record.has(SPILLED) ? record.length : record.capacity);
    // Add a moved frozen record's new segment to the flush's list instead of copying the record
    // now. Copying every frozen record that the hand passes would double the cache's memory.
    const segments = this.#freeze?.segments;
    if (this.#awaitsCopy(record) && segments![0] !== record.segment) {
      segments!.unshift(record.segment);
    }
  }

  /** Writes a value to the spill file. Returns false if it must stay in memory. */
  #spill(record: CacheRecord): boolean {
    const spill = this.#options.spill!;
    if (record.has(PAGE)) return !record.has(ABSENT | SPILLED) && spill.write(record);
    if (!record.hasAttachedText) return false;
    const { text } = record;
    const position = spill.writeText(text);
    if (position === undefined) return false;
    this.attach(record, { value: position, bytes: 0 });
    record.valueLength = text.length;
    return true;
  }

  /** Whether the record has a costly derived attachment that is still in use (see COSTLY_BYTES). */
  #isCostlyInUse(record: CacheRecord): boolean {
    if (!record.has(TREE) || (record.attachment?.bytes ?? 0) < COSTLY_BYTES) return false;
    return this.nowS - Math.abs(record.usedAtS) < COSTLY_IDLE_S;
  }

  // --- flushes -------------------------------------------------------------------------------

  /** Freezes the dirty records, along with those of a flush that failed. */
  freeze(isNeeded: (record: CacheRecord) => boolean): void {
    const segments = this.#slabs.queue.filter(({ generation }) => generation >= this.#cleanBelow);
    const { spill, limitBytes, onAllocate } = this.#options;
    const batches = new RecordBatches(spill, limitBytes, onAllocate);
    this.#freeze = { batches, isNeeded, segments: segments.reverse(), at: 0 };
    this.generation += 2;
    this.frozenBytes += this.dirtyBytes;
    this.#frozenSpillableBytes += this.#dirtySpillableBytes;
    this.dirtyBytes = this.dirtyCount = this.#dirtySpillableBytes = 0;
    this.#hasSpilled = false;
  }

  /** Whether `takeFrozen` has more records to copy or batches to return. */
  get hasFrozen(): boolean {
    const { batches, segments } = this.#freeze as Freeze;
    return segments.length > 0 || !batches.isEmpty;
  }

  /** Copies some frozen records, as they were at `freeze`. Returns a batch if one is complete. */
  takeFrozen(): ArrayBuffer | undefined {
    const freeze = this.#freeze as Freeze;
    const { batches, segments } = freeze;
    for (let left = COPY_STEPS; left > 0 && !batches.hasFull && segments.length > 0; left--) {
      const segment = segments[segments.length - 1];
      if (freeze.at >= segment.used) {
        segments.pop();
        freeze.at = 0;
        continue;
      }
      const record = new CacheRecord(segment, freeze.at);
      freeze.at += record.capacity;
      if (!record.has(FREE)) this.#copyIfFrozen(record);
    }
    if (segments.length === 0) batches.closeBatch();
    return batches.take();
  }

  /** Call this when the flush has committed. The frozen records become clean. */
  onFlushCommitted(): void {
    this.#freeze = undefined;
    this.#cleanBelow = this.generation;
    this.frozenBytes = this.#frozenSpillableBytes = 0;
    if (!this.#hasSpilled) this.#options.spill?.clear();
    if (this.heldBytes > 1.25 * this.#options.limitBytes) this.sweep();
  }

  /** Call this when the flush has failed. The next flush writes the records' latest contents. */
  onFlushFailed(): void {
    this.#freeze = undefined;
  }

  /** Whether the running flush still has to copy the record. */
  #awaitsCopy({ generation }: CacheRecord): boolean {
    return this.#freeze !== undefined && generation >= this.#cleanBelow &&
      generation < this.generation - 1;
  }

  /** Copies a frozen record for the flush, once. It may change afterwards. */
  #copyIfFrozen(record: CacheRecord): void {
    if (!this.#awaitsCopy(record)) return;
    const { isNeeded, batches } = this.#freeze as Freeze;
    if (isNeeded(record)) batches.add(record);
    record.generation = this.generation - 1;
    record.flags |= STORED;
  }
}
