import { lowerBound } from "../../base/arrays.ts";
import { asBuffer, type Bytes, sliceBytes, writeBytes } from "../../base/bytes.ts";
import { assertStored } from "../errors.ts";
import { PagedValue } from "../pages/paged_value.ts";
import { ELEMENT_BYTES } from "../types.ts";
import {
  beginChunk,
  type ChunkEnd,
  decodeChunk,
  encodeSample,
  type Samples,
  setDouble,
} from "./chunk.ts";
import { jsonLength } from "../../base/json_size.ts";
import { estimate } from "../meters/estimates.ts";

export const TIME_SERIES = "TSDB-TYPE";

/** The sections of the tree. */
export const LABELS = 0;
const SOURCE = 1;
const RULES = 2;
const CHUNKS = 3;
export const HEAD = 4;

/** The positions of some numbers in the head, for the views of state.db. */
export const HEAD_FIELDS = { retentionMs: 0, count: 7, time: 11 } as const;
/** The size of the head's 17 numbers. The last chunk follows them. */
const HEAD_BYTES = 17 * 8;
/** Four chunks of this size fill a page. */
const CHUNK_BYTES_MAX = 990;
/** What maxmemory counts for a chunk besides its samples. */
const CHUNK_OVERHEAD_BYTES = 16;
/** What maxmemory counts for a rule besides the name of its destination. */
const RULE_BYTES = 160;
/** The units of work for reading or changing one entry of the tree. */
const ENTRY_UNITS = 16;
/** Decoding this many samples is one unit of work. */
const SAMPLES_PER_UNIT = 8;

export interface SeriesSettings {
  /** 0: samples are kept for ever. */
  retentionMs: number;
  /** This and `isCompressed` only describe how Redis would store the series. */
  chunkBytes: number;
  isCompressed: boolean;
  /** The number of the duplicate policy. */
  policy: number;
  ignoredMs: number;
  ignoredChange: number;
}

export type Label = readonly [name: Bytes, value: Bytes];

/** A compaction rule. Storage does not interpret its numbers. */
export interface StoredRule {
  /** Orders the rules of a series. */
  readonly position: number;
  readonly destination: Bytes;
  readonly numbers: readonly number[];
}

export interface Chunk extends Samples {
  readonly bytes: number;
}

/** The last entry of the tree. It holds everything that an append reads and changes. */
class Head implements SeriesSettings, ChunkEnd {
  retentionMs = 0;
  chunkBytes = 0;
  isCompressed = true;
  policy = 0;
  ignoredMs = 0;
  ignoredChange = 0;
  ruleCount = 0;
  /** The number of stored samples, including expired ones. */
  count = 0;
  /** The start of the second chunk. The first is removed once all earlier times have expired. */
  secondStart = Infinity;
  /** The time of the first sample in `tail`. */
  tailStart = 0;
  /** The number of samples in `tail`. */
  tailCount = 0;
  /** The last chunk, which is empty only in an empty series. */
  tail: Bytes = "";
  time = 0;
  value = 0;
  step = 0;
  scale = 0;
  units = 0;
}

/**
 * A time series. The key counts as one element, and exists without samples. A handle keeps the head
 * that it has read, so take a new one after another handle may have changed the series.
 */
export class PagedSeries extends PagedValue {
  #loadedHead: Head | undefined;
  /** By how much the changes since the last `#save` have increased the size. */
  #addedBytes = 0;
  /** Whether `batch` is running, so that `#save` does not write the head yet. */
  #isBatching = false;
  /** Whether `batch` must write the head when it ends. */
  #isUnsaved = false;

  get type(): typeof TIME_SERIES {
    return TIME_SERIES;
  }

  get name(): Bytes {
    return this.key;
  }

  /** Differs from that of any series that had this name before. */
  get identity(): number {
    return this.record!.owner;
  }

  /** Creates the key, which must not exist. */
  create(settings: SeriesSettings, labels: readonly Label[]): void {
    this.#loadedHead = Object.assign(new Head(), settings);
    this.#addedBytes = ELEMENT_BYTES + HEAD_BYTES;
    this.#putLabels(labels);
    this.#save(/* elements */ 1);
  }

  get settings(): Readonly<SeriesSettings> {
    return this.#head;
  }

  /** Changes settings, and replaces all labels if any are given. */
  alter(settings: Partial<SeriesSettings>, labels: readonly Label[] | undefined): void {
    // Remove expired samples first, so that a longer retention does not bring them back.
    this.#remove(0, this.oldestKeptTime - 1);
    Object.assign(this.#head, settings);
    this.#removeExpiredChunks();
    if (labels !== undefined) this.#putLabels(labels);
    this.#save();
  }

  // --- labels and rules ----------------------------------------------------------------------

  labels(): Label[] {
    const labels: Label[] = [];
    for (const walk = this.walkFrom(LABELS); walk.next();) labels.push([walk.name, walk.value]);
    this.work.spend(ENTRY_UNITS + labels.length);
    return labels;
  }

  #putLabels(labels: readonly Label[]): void {
    const bytesOf = (all: readonly Label[]) =>
      all.reduce((sum, [name, value]) => sum + ELEMENT_BYTES + name.length + value.length, 0);
    const oldLabels = this.labels();
    const labelByte = estimate("seriesLabelByte", this.context.stateVersion);
    this.work.memory.need(labelByte * jsonLength(labels));
    // A label is stored here, and twice in the label index (../keys/label_index.ts).
    this.work.memory.keep(3 * bytesOf(labels));
    this.work.spend(labels.length * ENTRY_UNITS);
    this.deleteRanks(0, oldLabels.length);
    for (const [at, [name, value]] of labels.entries()) this.put(LABELS, at, name, 0, value);
    this.#addedBytes += bytesOf(labels) - bytesOf(oldLabels);
    this.host.labelsChanged(this.key);
  }

  /** The key whose rule writes to this series. That key may no longer have the rule. */
  get source(): Bytes | undefined {
    return this.valueAt(SOURCE, 0, "");
  }

  setSource(source: Bytes | undefined): void {
    this.#addedBytes += (source?.length ?? 0) - (this.source?.length ?? 0);
    if (source === undefined) this.delete(SOURCE, 0, "");
    else this.put(SOURCE, 0, "", 0, source);
    this.#save();
  }

  get hasRules(): boolean {
    return this.#head.ruleCount > 0;
  }

  rules(): StoredRule[] {
    const rules: StoredRule[] = [];
    if (!this.hasRules) return rules;
    for (const walk = this.walkFrom(RULES); walk.next();) {
      rules.push({ position: walk.key, destination: walk.name, numbers: unpack(walk.value) });
    }
    this.work.spend(rules.length * ENTRY_UNITS);
    return rules;
  }

  putRule({ position, destination, numbers }: StoredRule): void {
    const isNew = this.put(RULES, position, destination, 0, pack(numbers));
    if (!isNew) return this.changed(/* elements */ 0, /* bytes */ 0);
    this.work.memory.keep(destination.length + RULE_BYTES);
    this.#addedBytes += destination.length + RULE_BYTES;
    this.#head.ruleCount++;
    this.#save();
  }

  deleteRule(position: number, destination: Bytes): void {
    this.#addedBytes -= destination.length + RULE_BYTES;
    this.delete(RULES, position, destination);
    this.#head.ruleCount--;
    this.#save();
  }

  // --- reading samples -----------------------------------------------------------------------

  get isEmpty(): boolean {
    return this.#head.count === 0;
  }

  /** The time and the value of the newest sample; 0 in an empty series. */
  get lastTime(): number {
    return this.#head.time;
  }

  get lastValue(): number {
    return this.#head.value;
  }

  /** Samples before this time have expired. Chunks may still hold some of them. */
  get oldestKeptTime(): number {
    const { retentionMs, time } = this.#head;
    return retentionMs === 0 ? 0 : Math.max(0, time - retentionMs);
  }

  /** The number of samples, including the expired ones that chunks still hold. */
  get storedCount(): number {
    return this.#head.count;
  }

  /** The number of samples that have not expired. Only the first chunk can hold expired ones. */
  get sampleCount(): number {
    const { oldestKeptTime, storedCount } = this;
    const first = oldestKeptTime === 0 ? undefined : this.chunkAfter(-1);
    if (first === undefined) return storedCount;
    return storedCount - lowerBound(this.chunk(first).times, oldestKeptTime);
  }

  get chunkCount(): number {
    return this.isEmpty ? 0 : this.rankOf(HEAD) - this.rankOf(CHUNKS) + 1;
  }

  /** The start of the last chunk that begins at or before a time. */
  chunkUpTo(time: number): number | undefined {
    const { count, tailStart } = this.#head;
    if (count === 0) return undefined;
    if (time >= tailStart) return tailStart;
    const walk = this.walkBefore(CHUNKS, time + 1);
    return walk.next() ? walk.key : undefined;
  }

  /** The start of the first chunk that begins after a time. */
  chunkAfter(time: number): number | undefined {
    const { count, tailStart } = this.#head;
    if (count === 0 || time >= tailStart) return undefined;
    const walk = this.walkFrom(CHUNKS, time + 1);
    return walk.next() ? walk.key : tailStart;
  }

  /** The start of the chunk in which a sample of this time belongs. */
  chunkFor(time: number): number | undefined {
    return this.chunkUpTo(time) ?? this.chunkAfter(time);
  }

  /** The samples of the chunk with this start, in new arrays. */
  chunk(start: number): Chunk {
    const { tailStart, tail } = this.#head;
    const bytes = start === tailStart ? tail : this.valueAt(CHUNKS, start, "");
    assertStored(bytes !== undefined, "a series has the chunks that it lists");
    const { times, values } = decodeChunk(start, bytes);
    this.work.spend(ENTRY_UNITS + times.length / SAMPLES_PER_UNIT);
    this.work.charge(times.length / 4);
    return { times, values, bytes: bytes.length };
  }

  // --- changing samples ----------------------------------------------------------------------

  /** Adds a sample that is later than all others. */
  append(time: number, value: number): void {
    this.#push(time, value);
    this.#removeExpiredChunks();
    this.#save();
  }

  /** Runs changes through this handle, and writes the head only once, after them. */
  batch(change: () => void): void {
    this.#isBatching = true;
    this.#isUnsaved = false;
    change();
    this.#isBatching = false;
    if (this.#isUnsaved) this.#save();
  }

  /** Adds samples that are later than all others. */
  appendAll({ times, values }: Samples): void {
    this.work.spend(times.length);
    for (let at = 0; at < times.length; at++) this.#push(times[at], values[at]);
    this.#removeExpiredChunks();
    this.#save();
  }

  /**
   * Sets the sample at any time. If a sample exists there, `merge` returns the new value, or
   * undefined to refuse. Returns false if `merge` refused.
   */
  upsert(time: number, value: number, merge: (before: number) => number | undefined): boolean {
    if (this.isEmpty || time > this.lastTime) {
      this.append(time, value);
      return true;
    }
    const start = this.chunkFor(time)!;
    const chunk = this.chunk(start);
    const at = lowerBound(chunk.times, time);
    if (chunk.times[at] === time) {
      const merged = merge(chunk.values[at]);
      if (merged === undefined) return false;
      chunk.values[at] = merged;
    } else {
      chunk.times.splice(at, 0, time);
      chunk.values.splice(at, 0, value);
      this.#head.count++;
    }
    this.#replace(start, chunk);
    this.#updateHead();
    this.#removeExpiredChunks();
    this.#save();
    return true;
  }

  /** Removes the samples from one time to another, inclusive. Returns their number. */
  deleteRange(from: number, to: number): number {
    const { oldestKeptTime, storedCount } = this;
    const removed = this.#remove(Math.max(from, oldestKeptTime), to);
    // Remove expired samples too, because deleting the newest sample would bring them back.
    if (removed > 0) this.#remove(0, oldestKeptTime - 1);
    if (this.storedCount !== storedCount) this.#save();
    return removed;
  }

  #push(time: number, value: number): void {
    const head = this.#head;
    // The sample continues the last chunk, unless there is none or it is full.
    let bytes = head.count === 0 ? undefined : encodeSample(head, time, value);
    if (bytes === undefined || head.tail.length + bytes.length > CHUNK_BYTES_MAX) {
      if (bytes !== undefined) {
        this.#addedBytes -= head.tail.length;
        this.#putChunk(head.tailStart, head.tailCount, head.tail);
        head.secondStart = Math.min(head.secondStart, time);
      }
      head.tailStart = time;
      beginChunk(head, head.tailStart);
      head.tail = "";
      head.tailCount = 0;
      bytes = encodeSample(head, time, value);
    }
    head.tail += bytes;
    head.tailCount++;
    head.count++;
    this.#addedBytes += bytes.length;
  }

  /** Removes the chunks in which all samples have expired. */
  #removeExpiredChunks(): void {
    const { oldestKeptTime } = this;
    if (oldestKeptTime < this.#head.secondStart) return;
    this.#removeChunks(0, this.chunkUpTo(oldestKeptTime)!);
    this.#updateHead();
  }

  #remove(from: number, to: number): number {
    const head = this.#head;
    const first = this.chunkFor(from);
    const last = this.chunkUpTo(to);
    const oldCount = head.count;
    if (from > to || first === undefined || last === undefined) return 0;
    this.#removeChunks(first + 1, last);
    for (const start of first === last ? [first] : [first, last]) {
      const chunk = this.chunk(start);
      const at = lowerBound(chunk.times, from);
      const count = lowerBound(chunk.times, to + 1) - at;
      if (count === 0) continue;
      chunk.times.splice(at, count);
      chunk.values.splice(at, count);
      head.count -= count;
      this.#replace(start, chunk);
    }
    this.#updateHead();
    return oldCount - head.count;
  }

  /** Removes the chunks that start in [from, to), except the last of the series. */
  #removeChunks(from: number, to: number): void {
    let chunks = 0;
    for (const walk = this.walkFrom(CHUNKS, from); walk.next() && walk.key < to; chunks++) {
      this.#head.count -= walk.tag;
      this.work.spend();
    }
    const bytes = this.deleteRanks(this.rankOf(CHUNKS, from), chunks);
    this.#addedBytes -= bytes + chunks * CHUNK_OVERHEAD_BYTES;
  }

  /** Replaces a chunk by any number of samples. The caller counts them, and calls `#updateHead`. */
  #replace(start: number, samples: Samples): void {
    const head = this.#head;
    const isTail = start === head.tailStart;
    if (isTail) {
      this.#addedBytes -= head.tail.length;
      Object.assign(head, { tail: "", tailCount: 0 });
    } else this.#takeChunk(start);
    if (samples.times.length > 0) this.#write(samples, 0, samples.times.length, isTail);
  }

  /** Stores the samples [from, to) as one chunk, or in halves if they need more. */
  #write(samples: Samples, from: number, to: number, isTail: boolean): void {
    const { times, values } = samples;
    const end: ChunkEnd = { time: times[from], value: 0, step: 0, scale: 0, units: 0 };
    let bytes = "";
    for (let at = from; at < to; at++) bytes += encodeSample(end, times[at], values[at]);
    this.work.spend((to - from) / 2);
    if (bytes.length > CHUNK_BYTES_MAX) {
      const middle = (from + to) >> 1;
      this.#write(samples, from, middle, /* isTail */ false);
      this.#write(samples, middle, to, isTail);
    } else if (isTail) {
      Object.assign(this.#head, end, { tailStart: times[from], tailCount: to - from, tail: bytes });
      this.#addedBytes += bytes.length;
    } else this.#putChunk(times[from], to - from, bytes);
  }

  /** Brings the head up to date after chunks were replaced. */
  #updateHead(): void {
    const head = this.#head;
    if (head.count === 0) {
      head.tailStart = 0;
      beginChunk(head, 0);
    } else if (head.tailCount === 0) {
      const last = this.walkBefore(CHUNKS);
      assertStored(last.next(), "a series has as many samples as it counts");
      const samples = decodeChunk(last.key, this.#takeChunk(last.key));
      this.#write(samples, 0, samples.times.length, /* isTail */ true);
    }
    const firstStart = this.chunkAfter(-1) ?? Infinity;
    head.secondStart = this.chunkAfter(firstStart) ?? Infinity;
  }

  #putChunk(start: number, count: number, bytes: Bytes): void {
    this.work.spend(ENTRY_UNITS);
    this.work.memory.keepValue(`${this.edit().owner}:${start}`, bytes.length);
    this.put(CHUNKS, start, "", count, bytes);
    this.#addedBytes += bytes.length + CHUNK_OVERHEAD_BYTES;
  }

  #takeChunk(start: number): Bytes {
    const bytes = this.valueAt(CHUNKS, start, "");
    assertStored(bytes !== undefined, "a series has the chunks that it lists");
    this.removeFound();
    this.#addedBytes -= bytes.length + CHUNK_OVERHEAD_BYTES;
    return bytes;
  }

  // --- the head ------------------------------------------------------------------------------

  get #head(): Head {
    return this.#loadedHead ??= this.#loadHead();
  }

  #loadHead(): Head {
    assertStored(this.seek(HEAD, 0, ""), "a series has a head");
    const { leaf, index } = this.cursor;
    const { view, bytes } = leaf.record.segment;
    const at = leaf.valueAt(index);
    const head = new Head();
    head.retentionMs = view.getFloat64(at);
    head.chunkBytes = view.getFloat64(at + 8);
    head.isCompressed = view.getFloat64(at + 16) === 1;
    head.policy = view.getFloat64(at + 24);
    head.ignoredMs = view.getFloat64(at + 32);
    head.ignoredChange = view.getFloat64(at + 40);
    head.ruleCount = view.getFloat64(at + 48);
    head.count = view.getFloat64(at + 56);
    head.secondStart = view.getFloat64(at + 64);
    head.tailStart = view.getFloat64(at + 72);
    head.tailCount = view.getFloat64(at + 80);
    head.time = view.getFloat64(at + 88);
    const isNan = view.getFloat64(at + 96) === 1;
    head.value = isNan ? NaN : view.getFloat64(at + 104);
    head.step = view.getFloat64(at + 112);
    head.scale = view.getFloat64(at + 120);
    head.units = view.getFloat64(at + 128);
    head.tail = sliceBytes(bytes, at + HEAD_BYTES, at + leaf.valueLength(index));
    return head;
  }

  /** Writes the head and reports the change. During a batch, it only notes that this is due. */
  #save(elements = 0): void {
    this.#isUnsaved = this.#isBatching;
    if (this.#isBatching) return this.work.spend(2);
    const head = this.#head;
    const isNan = Number.isNaN(head.value);
    const numbers = [
      head.retentionMs,
      head.chunkBytes,
      head.isCompressed ? 1 : 0,
      head.policy,
      head.ignoredMs,
      head.ignoredChange,
      head.ruleCount,
      head.count,
      head.secondStart,
      head.tailStart,
      head.tailCount,
      head.time,
      isNan ? 1 : 0,
      isNan ? 0 : head.value,
      head.step,
      head.scale,
      head.units,
    ];
    this.work.spend(ENTRY_UNITS);
    this.seekToEdit(HEAD, 0, "");
    this.work.memory.keepValue(this.cursor.root.owner, HEAD_BYTES + head.tail.length);
    this.cursor.put(0, { numbers, rest: head.tail });
    this.changed(elements, this.#addedBytes);
    this.#addedBytes = 0;
  }
}

const SCRATCH = asBuffer(new Uint8Array(256));
const VIEW = new DataView(SCRATCH.buffer, SCRATCH.byteOffset, SCRATCH.length);

/** Unlike `packNumbers`, this accepts NaN. */
function pack(numbers: readonly number[]): Bytes {
  for (let at = 0; at < numbers.length; at++) setDouble(VIEW, at * 8, numbers[at]);
  return sliceBytes(SCRATCH, 0, numbers.length * 8);
}

function unpack(bytes: Bytes): number[] {
  writeBytes(SCRATCH, bytes, 0);
  const numbers: number[] = [];
  for (let at = 0; at < bytes.length; at += 8) numbers.push(VIEW.getFloat64(at));
  return numbers;
}
