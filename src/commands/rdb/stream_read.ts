import type { Bytes } from "../../base/bytes.ts";
import { addUint64, parseInt64, toUint64, type Uint64 } from "../../base/int64.ts";
import { LISTPACK_EMPTY_BYTES, listpackIntegerBytes } from "../../storage/listpack_size.ts";
import { compareIds, ID_ZERO, idOf, type StreamId } from "../../storage/streams/id.ts";
import type { StreamNode } from "../../storage/streams/nodes.ts";
import {
  PRODUCED_LIMITS,
  type ProducedContents,
  type ProducedId,
} from "../../storage/streams/produced.ts";
import {
  type PendingEntry,
  RELEASED_FIRST,
  type StreamConsumer,
  type StreamContents,
  type StreamCounters,
  type StreamEntry,
} from "../../storage/streams/types.ts";
import { estimatedReadCount, signedOf } from "../streams/counters.ts";
import { readListpack } from "./packed.ts";
import { BadDump, Reader } from "./reader.ts";
import { SAME_FIELDS } from "./stream_write.ts";
import { RDB_TYPE } from "./value.ts";

type DumpedGroup = StreamContents["groups"][number];

/** The flag of a deleted entry in a node's listpack. */
const DELETED = 1;
export const RAW_ID_BYTES = 16;

/** Reads a stream in any of its formats. */
export function readStream(reader: Reader, type: number): StreamContents {
  const nodes: StreamNode[] = [];
  const entries: StreamEntry[] = [];
  for (let left = reader.length(); left > 0; left--) {
    const key = reader.string();
    if (key.length !== RAW_ID_BYTES) throw new BadDump();
    nodes.push(readNode(readRawId(new Reader(key)), reader, entries));
  }
  checkOrder(nodes);
  if (reader.length() !== entries.length) throw new BadDump();
  const counters = readCounters(reader, type, entries.length);
  const last = entries.at(-1);
  if (last !== undefined && compareIds(last, counters.lastId) > 0) throw new BadDump();
  const streamSummary = { ...counters, firstEntryId: entries[0], length: entries.length };
  const groups: DumpedGroup[] = [];
  for (let left = reader.length(); left > 0; left--) {
    const name = reader.string();
    const lastId = readId(reader);
    const entriesRead = type === RDB_TYPE.streamListpacks
      ? estimatedReadCount(streamSummary, lastId)
      : signedOf(reader.wideLength());
    groups.push({ name, lastId, entriesRead, ...readConsumers(reader, type) });
  }
  if (new Set(groups.map(({ name }) => name)).size < groups.length) throw new BadDump();
  const produced = type >= RDB_TYPE.streamListpacks4 ? readProduced(reader) : undefined;
  return { ...counters, entries, nodes, groups, produced };
}

/** The ids that producers gave XADD. Undefined if there were never any. */
function readProduced(reader: Reader): ProducedContents | undefined {
  const durationS = reader.length();
  const sizeMax = reader.length();
  const ids: ProducedId[] = [];
  for (let left = reader.length(); left > 0; left--) {
    const producer = reader.string();
    for (let remaining = reader.length(); remaining > 0; remaining--) {
      ids.push({ producer, iid: reader.string(), ...readId(reader), place: ids.length });
    }
  }
  const names = new Set(ids.map(({ producer, iid }) => `${producer.length}:${producer}${iid}`));
  if (names.size < ids.length || ids.some(({ producer }) => producer === "")) throw new BadDump();
  const added = Number(reader.wideLength());
  const duplicates = Number(reader.wideLength());
  // Redis 8.8 writes all streams in this format.
  const isUsed = added + duplicates + ids.length > 0 ||
    durationS !== PRODUCED_LIMITS.durationS || sizeMax !== PRODUCED_LIMITS.sizeMax;
  return isUsed ? { durationS, sizeMax, ids, added, duplicates } : undefined;
}

function readCounters(reader: Reader, type: number, length: number): StreamCounters {
  const lastId = readId(reader);
  if (type === RDB_TYPE.streamListpacks) {
    return { lastId, maxDeletedId: ID_ZERO, entriesAdded: length };
  }
  // Skip the first entry's ID, which is known from the entries.
  readId(reader);
  return { lastId, maxDeletedId: readId(reader), entriesAdded: reader.wideLength() };
}

/** Reads a node and adds its entries that are not deleted to `entries`. */
function readNode(id: StreamId, reader: Reader, entries: StreamEntry[]): StreamNode {
  const listpack = reader.string();
  const items = readListpack(listpack, reader.readsShortForm);
  let at = 0;
  const next = () => {
    if (at >= items.length) throw new BadDump();
    return items[at++];
  };
  const live = parseCount(next());
  const deleted = parseCount(next());
  const fields: Bytes[] = [];
  for (let left = parseCount(next()); left > 0; left--) fields.push(next());
  if (next() !== "0") throw new BadDump(); // The terminator of the node's header.
  const firstAt = entries.length;
  let lastId = id;
  for (let left = live + deleted; left > 0; left--) {
    const start = at;
    const flags = parseCount(next());
    lastId = { ms: addOffset(id.ms, next()), seq: addOffset(id.seq, next()) };
    const hasSameFields = (flags & SAME_FIELDS) !== 0;
    const size = hasSameFields ? fields.length : parseCount(next());
    const words: Bytes[] = [];
    for (let i = 0; i < size; i++) words.push(hasSameFields ? fields[i] : next(), next());
    // An entry ends with the number of its other listpack items.
    const itemCount = at - start;
    if (parseCount(next()) !== itemCount) throw new BadDump();
    if ((flags & DELETED) === 0) entries.push({ ...lastId, words });
  }
  if (at !== items.length || entries.length - firstAt !== live) throw new BadDump();
  const counts = listpackIntegerBytes(live) + listpackIntegerBytes(deleted);
  const bytes = listpack.length - LISTPACK_EMPTY_BYTES - counts;
  for (const { words } of entries.slice(firstAt)) if (words.length === 0) throw new BadDump();
  checkOrder(entries.slice(firstAt));
  return { ...idOf(id), fields, live, deleted, bytes, lastId };
}

/** Checks that each ID is greater than the one before. */
function checkOrder(ids: readonly (StreamId & { readonly lastId?: StreamId })[]): void {
  for (let i = 1; i < ids.length; i++) {
    const previous = ids[i - 1];
    if (compareIds(previous.lastId ?? previous, ids[i]) >= 0) throw new BadDump();
  }
}

function readConsumers(reader: Reader, type: number): Pick<DumpedGroup, "consumers" | "pending"> {
  const unowned = new Map<Bytes, Omit<PendingEntry, "consumer">>();
  for (let left = reader.length(); left > 0; left--) {
    const raw = reader.take(RAW_ID_BYTES);
    const id = readRawId(new Reader(raw));
    if (unowned.has(raw)) throw new BadDump();
    unowned.set(raw, { ...id, deliveredAtMs: readTime(reader), deliveries: reader.wideLength() });
  }
  /** Reads the ID of a pending entry, and takes that entry out of `unowned`. */
  const takeEntry = () => {
    const raw = reader.take(RAW_ID_BYTES);
    const entry = unowned.get(raw);
    if (entry === undefined) throw new BadDump();
    unowned.delete(raw);
    return entry;
  };
  const consumers: Omit<StreamConsumer, "pendingCount">[] = [];
  const pending: PendingEntry[] = [];
  for (let left = reader.length(); left > 0; left--) {
    const name = reader.string();
    const seenAtMs = readTime(reader);
    const activeAtMs = type >= RDB_TYPE.streamListpacks3 ? readTime(reader) : seenAtMs;
    consumers.push({ name, seenAtMs, activeAtMs });
    for (let remaining = reader.length(); remaining > 0; remaining--) {
      pending.push({ ...takeEntry(), consumer: name });
    }
  }
  if (type >= RDB_TYPE.streamListpacks5) {
    const releasedCount = reader.length();
    for (let at = 0; at < releasedCount; at++) {
      pending.push({ ...takeEntry(), consumer: undefined, deliveredAtMs: RELEASED_FIRST + at });
    }
  }
  const names = new Set(consumers.map(({ name }) => name));
  if (unowned.size > 0 || names.size < consumers.length) throw new BadDump();
  return { consumers, pending };
}

function readId(reader: Reader): StreamId {
  return { ms: reader.wideLength(), seq: reader.wideLength() };
}

function readRawId(reader: Reader): StreamId {
  return { ms: reader.wide(), seq: reader.wide() };
}

function readTime(reader: Reader): number {
  return Number(reader.signed(8));
}

/** Reads a count from a listpack. */
function parseCount(item: Bytes): number {
  const value = parseInt64(item);
  if (typeof value !== "number" || value < 0) throw new BadDump();
  return value;
}

/** Adds the offset that a listpack stores for a part of an ID to the node's own ID part. */
function addOffset(part: Uint64, item: Bytes): Uint64 {
  const value = parseInt64(item);
  if (value === undefined) throw new BadDump();
  return addUint64(part, value < 0 ? toUint64(BigInt(value)) : value);
}
