import type { Bytes } from "../../base/bytes.ts";
import { PagedArray } from "../arrays/array.ts";
import { PagedBloom } from "../bloom/filter.ts";
import { type CacheRecord, TREE } from "../cache/record.ts";
import { PagedHash } from "../collections/hash.ts";
import { PagedList } from "../collections/list.ts";
import { PagedString } from "../collections/long_string.ts";
import { PagedSet } from "../collections/set.ts";
import { PagedSortedSet } from "../collections/sorted_set.ts";
import { PagedJson } from "../json/document.ts";
import type { PagedValue, ValueHost } from "../pages/paged_value.ts";
import { type KeyRecord, NO_EXPIRY } from "../redis_operations.ts";
import { PagedCountMin, PagedCuckoo, PagedTDigest } from "../sketches/sketch.ts";
import { PagedTopK } from "../sketches/top_k.ts";
import { PagedStream } from "../streams/stream.ts";
import { PagedSeries } from "../time_series/series.ts";
import type { KeyType } from "../types.ts";
import { PagedVectorSet } from "../vectors/vector_set.ts";

/** The class of each type of value that is a tree. */
const CLASSES = {
  string: PagedString,
  hash: PagedHash,
  set: PagedSet,
  list: PagedList,
  zset: PagedSortedSet,
  stream: PagedStream,
  "ReJSON-RL": PagedJson,
  "MBbloom--": PagedBloom,
  vectorset: PagedVectorSet,
  "TSDB-TYPE": PagedSeries,
  array: PagedArray,
  MBbloomCF: PagedCuckoo,
  "CMSk-TYPE": PagedCountMin,
  "TopK-TYPE": PagedTopK,
  "TDIS-TYPE": PagedTDigest,
} as const satisfies Record<KeyType, new (host: ValueHost, key: Bytes) => PagedValue>;

/** A handle of the value at a key. */
export function valueOf(host: ValueHost, key: Bytes, type: KeyType): PagedValue {
  return new CLASSES[type](host, key);
}

/** A key as it was at a lookup. Only the value of a long string is read later. */
export class FoundKey implements KeyRecord {
  declare readonly type: KeyType;
  declare readonly expireAtMs: number;
  declare readonly nextExpiryMs: number;
  declare readonly version: number;
  declare readonly encoding: Bytes | undefined;
  declare readonly size: number;
  declare readonly dataBytes: number;
  declare readonly long: PagedString | undefined;
  #value: Bytes | undefined;

  constructor(host: ValueHost, key: Bytes, record: CacheRecord) {
    const isTree = record.has(TREE);
    this.type = record.type;
    this.expireAtMs = record.expireAtMs;
    this.nextExpiryMs = isTree ? record.nextExpiryMs : NO_EXPIRY;
    this.version = record.version;
    this.encoding = record.encoding;
    this.size = isTree && this.type !== "string" ? record.size : 0;
    this.dataBytes = record.dataBytes;
    this.long = isTree && this.type === "string" ? new PagedString(host, key) : undefined;
    if (this.long === undefined) this.#value = isTree ? "" : record.text;
  }

  get value(): Bytes {
    return this.#value ??= this.long!.read(0, Infinity);
  }
}
