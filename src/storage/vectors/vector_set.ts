import type { Bytes } from "../../base/bytes.ts";
import { word } from "../../base/fixed_integers.ts";
import { assertStored } from "../errors.ts";
import { ITEM_BYTES } from "../meters/memory_meter.ts";
import { packNumbers, unpackNumbers } from "../pages/numbers.ts";
import { type EntryRange, PagedValue } from "../pages/paged_value.ts";
import { ELEMENT_BYTES } from "../types.ts";
import { setCode } from "./code_blocks.ts";
import { CODED_DIMENSIONS_MIN, encodeVector, floatsOf, NORM_BYTES } from "./encoding.ts";
import type { Probe } from "./probe.ts";

/** What all elements of a vector set have in common. */
export interface VectorSetHeader {
  readonly dimensions: number;
  /** As in Redis's dumps: 0 for none, 1 for 8 bits, 2 for 1 bit. */
  readonly quantization: number;
  /** Redis's parameter M. */
  readonly links: number;
  /** The dimensions before the projection of REDUCE; 0 without one. */
  readonly inputDimensions: number;
}

/** A vector of a set: its quantized direction, and the factors that restore the vector. */
export interface SetVector {
  readonly direction: Float32Array;
  readonly norm: number;
  /** The largest component of the direction, with quantization to 8 bits. */
  readonly range: number;
}

/*
 *   section   name  tag  value
 *   HEADER    -     -    the header, and the number of attributes
 *   NAMES     name  id   attribute
 *   ELEMENTS  id    -    norm, range, name
 *   VECTORS   id    id   see encoding.ts
 *   CODES     id    id   see code_blocks.ts
 */
const HEADER = 0;
const NAMES = 1;
const ELEMENTS = 2;
const VECTORS = 3;
const CODES = 4;

/** The units of work for an element, in addition to one for each 8 components. */
const ELEMENT_UNITS = 64;

/** A vector set. An element keeps its id while it exists. */
export class PagedVectorSet extends PagedValue {
  get type(): "vectorset" {
    return "vectorset";
  }

  /** The header, and the number of elements with an attribute. The key must exist. */
  header(): VectorSetHeader & { readonly attributes: number } {
    const { numbers } = unpackNumbers(this.valueAt(HEADER, 0, "") as Bytes, 5);
    const [dimensions, quantization, links, inputDimensions, attributes] = numbers as number[];
    return { dimensions, quantization, links, inputDimensions, attributes };
  }

  /** Writes or replaces the header. In a new key, an element must follow. */
  create(header: VectorSetHeader, attributes = 0): void {
    const { dimensions, quantization, links, inputDimensions } = header;
    const numbers = [dimensions, quantization, links, inputDimensions, attributes];
    this.put(HEADER, 0, "", 0, packNumbers(numbers));
  }

  /** Whether an earlier handle, whose value had `owner`, still refers to this same value. */
  isSameAs(earlier: PagedVectorSet, owner: number): boolean {
    return earlier.host === this.host && this.record?.owner === owner;
  }

  /** The id of an element; 0 if there is none. */
  idOf(name: Bytes): number {
    return this.seek(NAMES, 0, name) ? this.cursor.leaf.tag(this.cursor.index) : 0;
  }

  nameOf(id: number): Bytes | undefined {
    const value = this.valueAt(ELEMENTS, 0, idName(id));
    return value === undefined ? undefined : unpackNumbers(value, 2).rest;
  }

  /** The name at a rank in the order of names. */
  nameAt(rank: number): Bytes {
    // The header has the rank 0.
    assertStored(this.seekRank(1 + rank), "a vector set has as many elements as it counts");
    return this.cursor.leaf.name(this.cursor.index);
  }

  /** The names from `from` on, in order. */
  *names(from: Bytes = ""): Iterable<Bytes> {
    for (const walk = this.walkFrom(NAMES, 0, from); walk.next(); this.work.spend()) {
      yield walk.name;
    }
  }

  /** An element's attribute: "" if it has none, or undefined if the element does not exist. */
  attribute(name: Bytes): Bytes | undefined {
    return this.valueAt(NAMES, 0, name);
  }

  /** The vector of an existing element. */
  vector(id: number): SetVector {
    const [norm, range] = unpackNumbers(this.valueAt(ELEMENTS, 0, idName(id)) as Bytes, 2).numbers;
    const direction = floatsOf((this.valueAt(VECTORS, 0, idName(id)) as Bytes).slice(NORM_BYTES));
    this.work.spend(ELEMENT_UNITS + direction.length / 8);
    return { direction, norm: norm as number, range: range as number };
  }

  /** The distance of an element from a probe; undefined if there is none. */
  distance(id: number, probe: Probe): number | undefined {
    const { cursor } = this;
    return this.seek(VECTORS, 0, idName(id))
      ? probe.distance(cursor.leaf, cursor.index)
      : undefined;
  }

  /** The entries with all vectors. */
  vectors(): EntryRange {
    return { section: VECTORS, key: 0, from: "", to: "\xff" };
  }

  /** The entries with all codes; undefined if the vectors are too short to have any. */
  codes(): EntryRange | undefined {
    const hasCodes = this.header().dimensions >= CODED_DIMENSIONS_MIN;
    return hasCodes ? { ...this.vectors(), section: CODES } : undefined;
  }

  /** Adds an element or replaces its vector. Returns whether it is new. */
  set(name: Bytes, { direction, norm, range }: SetVector): boolean {
    const oldId = this.idOf(name);
    const isNew = oldId === 0;
    const id = isNew ? ++this.edit().lastInsertion : oldId;
    const bytes = sizeOf(name, direction.length);
    this.work.spend(ELEMENT_UNITS + direction.length / 8);
    this.work.memory.keep(ITEM_BYTES + bytes);
    if (isNew) this.put(NAMES, 0, name, id, "");
    this.put(ELEMENTS, 0, idName(id), 0, packNumbers([norm, range]) + name);
    this.put(VECTORS, 0, idName(id), id, encodeVector(direction));
    this.#setCode(id, direction.length, direction);
    this.changed(/* elements */ isNew ? 1 : 0, isNew ? bytes : 0);
    return isNew;
  }

  /**
   * Sets the attribute of an element, or removes it with "". Returns whether the element exists.
   */
  setAttribute(name: Bytes, attribute: Bytes): boolean {
    const oldAttribute = this.attribute(name);
    if (oldAttribute === undefined) return false;
    this.work.memory.keep(ITEM_BYTES + attribute.length);
    this.put(NAMES, 0, name, this.idOf(name), attribute);
    const added = Number(attribute !== "") - Number(oldAttribute !== "");
    if (added !== 0) this.create(this.header(), this.header().attributes + added);
    this.changed(/* elements */ 0, attribute.length - oldAttribute.length);
    return true;
  }

  /** Returns whether the element existed. Removing the last element deletes the key. */
  remove(name: Bytes): boolean {
    const id = this.idOf(name);
    if (id === 0) return false;
    if (this.attribute(name) !== "") this.setAttribute(name, "");
    this.work.spend(ELEMENT_UNITS);
    this.delete(NAMES, 0, name);
    for (const section of [ELEMENTS, VECTORS]) this.delete(section, 0, idName(id));
    const { dimensions } = this.header();
    this.#setCode(id, dimensions);
    this.changed(/* elements */ -1, -sizeOf(name, dimensions));
    return true;
  }

  #setCode(id: number, dimensions: number, direction?: Float32Array): void {
    if (dimensions < CODED_DIMENSIONS_MIN) return;
    setCode(this, { section: CODES, key: 0, dimensions, nameOf: idName }, id, direction);
  }
}

/** What maxmemory counts for an element: three entries, two with its name, and f32 components. */
function sizeOf(name: Bytes, dimensions: number): number {
  return 3 * ELEMENT_BYTES + 2 * name.length + 4 * dimensions;
}

/** Encodes an id as bytes that sort in numeric order. */
export function idName(id: number): Bytes {
  return word(Math.floor(id / 2 ** 32)) + word(id % 2 ** 32);
}
