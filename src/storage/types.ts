import type { Bytes } from "../base/bytes.ts";
import type { PagedArray } from "./arrays/array.ts";
import type { BloomOperations } from "./bloom/filter.ts";
import type { JsonOperations } from "./json/document.ts";
import type { PagedCountMin, PagedCuckoo, PagedTDigest } from "./sketches/sketch.ts";
import type { PagedTopK } from "./sketches/top_k.ts";
import type { PagedSeries } from "./time_series/series.ts";
import type { PagedVectorSet } from "./vectors/vector_set.ts";

/**
 * The overhead that maxmemory counts for a key besides its name and value, and for an element
 * besides its strings. These match the average overhead in redis-server.
 */
export const KEY_BYTES = 64;
export const ELEMENT_BYTES = 32;

/** The operations of each type that has a `ModuleType`, by its name. */
export interface ModuleValues {
  readonly "ReJSON-RL": JsonOperations;
  readonly "MBbloom--": BloomOperations;
  readonly vectorset: PagedVectorSet;
  readonly "TSDB-TYPE": PagedSeries;
  readonly array: PagedArray;
  readonly MBbloomCF: PagedCuckoo;
  readonly "CMSk-TYPE": PagedCountMin;
  readonly "TopK-TYPE": PagedTopK;
  readonly "TDIS-TYPE": PagedTDigest;
}
export type ModuleTypeName = keyof ModuleValues;

/** The value types, with their names from TYPE. `keys/values.ts` has the class of each. */
export const KEY_TYPES = [
  "string",
  "list",
  "set",
  "zset",
  "hash",
  "stream",
  "ReJSON-RL",
  "MBbloom--",
  "vectorset",
  "TSDB-TYPE",
  "array",
  "MBbloomCF",
  "CMSk-TYPE",
  "TopK-TYPE",
  "TDIS-TYPE",
] as const;
export type KeyType = typeof KEY_TYPES[number];

/**
 * A request for a page of an iteration from the newest element to the oldest. Elements that are
 * added later are not visited, so the iteration ends. An element keeps its position while it
 * exists.
 */
export interface PageRequest {
  /** The page starts before this position. Infinity means after the last element. */
  readonly before: number;
  readonly count: number;
  /** The page ends early after this many deleted elements. Infinity gives deterministic pages. */
  readonly gapsMax: number;
}

/** A request for the keys whose positions are in [from, before). */
export interface IdRange extends Omit<PageRequest, "gapsMax"> {
  /** The lowest position. */
  readonly from: number;
}

/** A request for the keys whose names contain `part`. */
export interface SearchRequest extends Omit<PageRequest, "gapsMax"> {
  /** The maximum number of keys to examine. */
  readonly span: number;
  readonly part: Bytes;
}

export interface Page<T> {
  /** The value of `before` for the next page. 0 at the end. */
  readonly next: number;
  readonly found: readonly T[];
}

/** The names in [from, to). Names are compared byte by byte. */
export interface NameRange {
  readonly from: Bytes;
  /** The first name after the range; undefined: it has no end. */
  readonly to: Bytes | undefined;
}

/** A request for keys in the order of their names. */
export interface NamesRequest extends NameRange {
  /** Only names that contain this string are returned. "" matches all. */
  readonly part: Bytes;
  /** The approximate number of names to examine for the page. */
  readonly count: number;
}

/** A request for one level of a tree of names. */
export interface FoldersRequest extends NameRange {
  /** All names of the range begin with it. */
  readonly prefix: Bytes;
  /** A name with the delimiter after the prefix is in a folder. Folder names end with it. */
  readonly delimiter: Bytes;
  /** The maximum number of folders and keys in the page. */
  readonly count: number;
}

export interface NamePage<T> {
  /** The name from which the next page continues; undefined at the end. */
  readonly next: Bytes | undefined;
  readonly found: readonly T[];
}
