import { copyRange } from "../../base/byte_ranges.ts";
import { type Buffer, type Bytes, sliceBytes } from "../../base/bytes.ts";
import { sliceWord } from "../../base/recent_words.ts";
import { aligned, Segment } from "../cache/segment.ts";
import { GROUP_BYTES } from "../groups.ts";
import { ITEM_BYTES } from "../meters/memory_meter.ts";
import type { WorkMeter } from "../meters/work_meter.ts";

/** The maximum number of elements in a run. A leaf always has fewer. */
const RUN_ELEMENTS_MAX = 1024;

export type ElementParts = "names" | "values" | "both";

/** The buffer for the elements of a detached run. The OS allocates only the touched part. */
const DETACHED_BUFFER = new Segment(new ArrayBuffer(GROUP_BYTES));

/**
 * Consecutive elements of a collection, as columns of offsets into one buffer. A command reads them
 * without creating a string or an object for each.
 *
 * A run is valid until the next run is read. Its buffer belongs to the cache, so call `detach`
 * before any other use of the data. The size of a run depends on page boundaries, which differ
 * between nodes: no result and no replicated count may depend on it.
 */
export class Run {
  /** The number of elements. A consumer may lower it. */
  count = 0;
  /** The section of the tree that the elements are from. */
  section = 0;
  bytes: Buffer = DETACHED_BUFFER.bytes;
  readonly nameStarts: Int32Array = new Int32Array(RUN_ELEMENTS_MAX);
  readonly nameEnds: Int32Array = new Int32Array(RUN_ELEMENTS_MAX);
  readonly valueStarts: Int32Array = new Int32Array(RUN_ELEMENTS_MAX);
  readonly valueEnds: Int32Array = new Int32Array(RUN_ELEMENTS_MAX);
  readonly keys: Float64Array = new Float64Array(RUN_ELEMENTS_MAX);
  readonly tags: Float64Array = new Float64Array(RUN_ELEMENTS_MAX);
  #view: DataView = DETACHED_BUFFER.view;
  /** The units of work that `meter` charges for each element. */
  #unitsPerElement = 0;
  /**
   * Whether `meter` also charges memory for each element, because the caller keeps the elements.
   */
  #isHeld = false;
  /** The elements [#first, #last) are still in the cache, in the bytes [#start, #end). */
  #first = 0;
  #last = 0;
  #start = 0;
  #end = 0;
  /** The used part of DETACHED_BUFFER. */
  #copiedBytes = 0;

  /** Empties the run, and sets what `meter` charges for each element. */
  clear(units: number, isHeld: boolean): this {
    this.count = this.#first = this.#last = 0;
    this.#copiedBytes = 0;
    this.#unitsPerElement = units;
    this.#isHeld = isHeld;
    return this;
  }

  /**
   * Adds `count` elements in the bytes [start, end) of a segment, and returns the index of the first
   * one. The caller fills their columns. The earlier elements must be detached.
   */
  extend({ bytes, view }: Segment, start: number, end: number, count: number): number {
    this.bytes = bytes;
    this.#view = view;
    this.#start = start;
    this.#end = end;
    this.count = this.#last = this.#first + count;
    return this.#first;
  }

  /** Copies the elements out of the cache, so that they stay valid while other data are used. */
  detach(): void {
    if (this.#first === this.#last) return;
    const bytes = this.#end - this.#start;
    // Only a run with a single element can exceed GROUP_BYTES.
    const fits = bytes <= GROUP_BYTES;
    const target = fits ? DETACHED_BUFFER : new Segment(new ArrayBuffer(aligned(bytes)));
    const shift = this.#copiedBytes - this.#start;
    copyRange(this.bytes, this.#start, this.#end, target.bytes, this.#copiedBytes);
    for (let at = this.#first; at < this.#last; at++) {
      this.nameStarts[at] += shift;
      this.nameEnds[at] += shift;
      this.valueStarts[at] += shift;
      this.valueEnds[at] += shift;
    }
    this.bytes = target.bytes;
    this.#view = target.view;
    this.#copiedBytes += bytes;
    this.#first = this.#last;
  }

  /** Takes over the elements of another run, in the given order. */
  takeInOrder(other: Run, order: Int32Array): this {
    for (let at = 0; at < order.length; at++) {
      const from = order[at];
      this.nameStarts[at] = other.nameStarts[from];
      this.nameEnds[at] = other.nameEnds[from];
      this.valueStarts[at] = other.valueStarts[from];
      this.valueEnds[at] = other.valueEnds[from];
      this.keys[at] = other.keys[from];
      this.tags[at] = other.tags[from];
    }
    this.count = order.length;
    this.section = other.section;
    this.bytes = other.bytes;
    this.#view = other.#view;
    this.#first = other.#first;
    this.#last = other.#last;
    this.#start = other.#start;
    this.#end = other.#end;
    return this;
  }

  /** Charges the work and the memory for the elements [from, to). Call it before using them. */
  meter(work: WorkMeter, from: number, to: number = from + 1): void {
    if (this.#unitsPerElement > 0) work.spend(this.#unitsPerElement * (to - from));
    if (this.#isHeld) work.memory.hold(ITEM_BYTES * (to - from) + this.bytesOf("names", from, to));
  }

  /**
   * Whether the command's limits allow all elements plus `bytes` of memory. If not, the caller must
   * charge element by element, so that the limit stops the command at the same point on every node.
   */
  fits(work: WorkMeter, bytes: number): boolean {
    const { count } = this;
    const heldBytes = this.#isHeld ? ITEM_BYTES * count + this.bytesOf("names", 0, count) : 0;
    return this.#unitsPerElement * count <= work.unitsLeft && work.memory.allows(heldBytes + bytes);
  }

  /** The total length of some parts of the elements [from, to). */
  bytesOf(parts: ElementParts, from: number, to: number): number {
    return (parts === "values" ? 0 : sumOfLengths(this.nameStarts, this.nameEnds, from, to)) +
      (parts === "names" ? 0 : sumOfLengths(this.valueStarts, this.valueEnds, from, to));
  }

  nameLength(at: number): number {
    return this.nameEnds[at] - this.nameStarts[at];
  }

  valueLength(at: number): number {
    return this.valueEnds[at] - this.valueStarts[at];
  }

  name(at: number): Bytes {
    return sliceWord(this.bytes, this.nameStarts[at], this.nameEnds[at]);
  }

  value(at: number): Bytes {
    return sliceWord(this.bytes, this.valueStarts[at], this.valueEnds[at]);
  }

  /** The value of an element, read as a number. */
  number(at: number): number {
    return this.#view.getFloat64(this.valueStarts[at]);
  }

  /** One string that contains all names, and its offset in `bytes`. */
  namesAsText(): { readonly text: Bytes; readonly offset: number } {
    let start = this.nameStarts[0];
    let end = this.nameEnds[0];
    for (let at = 1; at < this.count; at++) {
      start = Math.min(start, this.nameStarts[at]);
      end = Math.max(end, this.nameEnds[at]);
    }
    return { text: sliceBytes(this.bytes, start, end), offset: start };
  }
}

function sumOfLengths(starts: Int32Array, ends: Int32Array, from: number, to: number): number {
  let sum = 0;
  for (let at = from; at < to; at++) sum += ends[at] - starts[at];
  return sum;
}

/** The single Run instance that all trees fill. */
export const RUN: Run = new Run();
