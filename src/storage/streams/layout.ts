import type { Buffer, Bytes } from "../../base/bytes.ts";
import { toUint64, type Uint64 } from "../../base/int64.ts";
import { assertStored } from "../errors.ts";
import { type NumberRow, packNumbers, unpackNumbers } from "../pages/numbers.ts";
import type { StreamId } from "./id.ts";
import type { StreamNode } from "./nodes.ts";
import type { EntryInPlace, PendingEntry, StreamCounters } from "./types.ts";

/*
 * The sections of a stream. Groups and consumers have numbers, which are the keys of what belongs
 * to them. Numbers in values are packed by `packNumbers`. An iid is an idempotent id of XADD, and
 * `number` and `newest` are insertion numbers of iids: see produced.ts.
 *
 *   section           key       name              tag       value
 *   COUNTERS          0                                     last id, greatest deleted id, added
 *   GROUPS            0         group             group     last id, entries read
 *   CONSUMERS         group     consumer          consumer  seen at, active at
 *   PENDING           group     idName                      delivered at, deliveries, "c" consumer
 *   CONSUMER_PENDING  consumer  idName
 *   DELIVERIES        group     deliveryName
 *   PRODUCER_LIMITS   0                                     duration, size, added, duplicates
 *   PRODUCED          0         producer, iid     number    id
 *   PRODUCED_IN_ORDER  0         producer, number            iid
 *   PRODUCERS         newest    producer
 *   NODES             idKey     idRest                      live, deleted, bytes, last id, fields
 *   ENTRIES           idKey     idRest                      fields and values as JSON
 */
export const COUNTERS = 0;
export const GROUPS = 1;
export const CONSUMERS = 2;
export const PENDING = 3;
export const CONSUMER_PENDING = 4;
export const DELIVERIES = 5;
export const PRODUCER_LIMITS = 6;
export const PRODUCED = 7;
export const PRODUCED_IN_ORDER = 8;
export const PRODUCERS = 9;
export const NODES = 10;
export const ENTRIES = 11;

/** The key of all ids whose time is a bigint. */
export const WIDE_KEY = 2 ** 53;
/** The length of a number is stored as a letter: "A" for one digit. */
const LETTER_OF_0 = 64;
const DIGIT_0 = 48;
/** A number with more digits may not be a safe integer. */
const SAFE_DIGITS_MAX = 15;
/** Caches the digits of small sequence numbers, which each seek would otherwise build again. */
const SMALL_DIGITS = new Array<Bytes | undefined>(1024).fill(undefined);

/** A number in decimal, prefixed by its length so that byte order is numeric order. */
function digitsOf(number: Uint64): Bytes {
  if (typeof number !== "number" || number >= SMALL_DIGITS.length) return makeDigits(number);
  return SMALL_DIGITS[number] ??= makeDigits(number);
}

function makeDigits(number: Uint64): Bytes {
  const digits = String(number);
  return String.fromCharCode(LETTER_OF_0 + digits.length) + digits;
}

/** The number whose digits are the characters [start, end) of a name. */
function parseDigits(name: Bytes, start: number, end: number): Uint64 {
  if (end - start > SAFE_DIGITS_MAX) return toUint64(BigInt(name.slice(start, end)));
  let number = 0;
  for (let at = start; at < end; at++) number = number * 10 + name.charCodeAt(at) - DIGIT_0;
  return number;
}

/** A name that sorts as the id does. */
export function idName({ ms, seq }: StreamId): Bytes {
  return digitsOf(ms) + digitsOf(seq);
}

export function idOfName(name: Bytes): StreamId {
  const end = 1 + name.charCodeAt(0) - LETTER_OF_0;
  return { ms: parseDigits(name, 1, end), seq: parseDigits(name, end + 1, name.length) };
}

/** The key and the name (`idRest`) of an entry or a node. */
export function idKey({ ms }: StreamId): number {
  return typeof ms === "number" ? ms : WIDE_KEY;
}

export function idRest(id: StreamId): Bytes {
  return typeof id.ms === "number" ? digitsOf(id.seq) : idName(id);
}

export function idAt(key: number, name: Bytes): StreamId {
  return key === WIDE_KEY ? idOfName(name) : { ms: key, seq: parseDigits(name, 1, name.length) };
}

/** The first byte of a `deliveryName`. */
export const DELIVERED = "d";
export const RELEASED = "r";
/** The bytes of a `deliveryName` before the id. */
export const DELIVERY_BYTES = 9;

/** A name that sorts delivered entries by time and id, and released ones in release order. */
export function deliveryName(entry: PendingEntry): Bytes {
  const kind = entry.consumer === undefined ? RELEASED : DELIVERED;
  return kind + orderedTime(entry.deliveredAtMs) + idName(entry);
}

/** The `deliveryName` of the same entry, if it had been delivered `byMs` later. */
export function shiftDeliveryName(name: Bytes, byMs: number): Bytes {
  if (name[0] !== DELIVERED) return name;
  // The stored sign bit is flipped, and flipping again restores the f64.
  const isNegative = name.charCodeAt(1) < 0x80;
  const time = flipForSorting(name.slice(1, DELIVERY_BYTES), isNegative);
  const deliveredAtMs = unpackNumbers(time, 1).numbers[0] as number;
  return DELIVERED + orderedTime(deliveredAtMs + byMs) + name.slice(DELIVERY_BYTES);
}

function orderedTime(ms: number): Bytes {
  // The addition turns -0 into 0.
  return flipForSorting(packNumbers([ms + 0]), ms < 0);
}

/** Flips bits so that f64 bytes sort numerically: all if negative, or else the sign bit. */
function flipForSorting(time: Bytes, isNegative: boolean): Bytes {
  const flip = (byte: Bytes) =>
    String.fromCharCode(byte.charCodeAt(0) ^ (isNegative ? 0xff : 0x80));
  return isNegative ? Array.from(time, flip).join("") : flip(time) + time.slice(1);
}

/** Fields and values are stored as JSON, so that the views of state.db can show them. */
export function packFields(words: readonly Bytes[]): Bytes {
  return JSON.stringify(words);
}

/** Splits a text without escapes at its quotes, which is several times as fast as JSON.parse. */
export function unpackFields(text: Bytes): readonly Bytes[] {
  if (!text.startsWith('["') || text.includes("\\")) return JSON.parse(text) as Bytes[];
  const words: Bytes[] = [];
  for (let at = 2; at < text.length;) {
    const end = text.indexOf('"', at);
    assertStored(end >= 0, "the fields of a stream are JSON");
    words.push(text.slice(at, end));
    at = end + '","'.length;
  }
  return words;
}

/** The runtime searches longer values faster than the loop in `entryInPlace`. */
const IN_PLACE_BYTES_MAX = 256;
const BOUNDS = new Int32Array(IN_PLACE_BYTES_MAX);
const QUOTE = 34;
const BACKSLASH = 92;

/**
 * Finds the fields and values of an entry in its packed value, the bytes [start, end). Returns
 * undefined if the value is long or has escapes.
 */
export function entryInPlace(
  { ms, seq }: StreamId,
  bytes: Buffer,
  start: number,
  end: number,
): EntryInPlace | undefined {
  if (end - start > IN_PLACE_BYTES_MAX) return undefined;
  let quotes = 0;
  let wordBytes = 0;
  for (let at = start; at < end; at++) {
    const byte = bytes[at];
    if (byte === BACKSLASH) return undefined;
    if (byte !== QUOTE) continue;
    const isOpening = (quotes & 1) === 0;
    if (!isOpening) wordBytes += at - BOUNDS[quotes - 1];
    BOUNDS[quotes++] = isOpening ? at + 1 : at;
  }
  assertStored((quotes & 1) === 0, "the fields of a stream are JSON");
  return { ms, seq, bytes, wordCount: quotes >> 1, wordBytes, bounds: BOUNDS };
}

export function packCounters({ lastId, maxDeletedId, entriesAdded }: StreamCounters): NumberRow {
  const numbers = [lastId.ms, lastId.seq, maxDeletedId.ms, maxDeletedId.seq, entriesAdded];
  return { numbers, rest: "" };
}

/** The fields that were packed last: all entries of a node repeat them. */
const lastPackedFields = { fields: [] as readonly Bytes[], text: "[]" };

export function packNode({ live, deleted, bytes, lastId, fields }: StreamNode): NumberRow {
  if (fields !== lastPackedFields.fields) {
    Object.assign(lastPackedFields, { fields, text: packFields(fields) });
  }
  return { numbers: [live, deleted, bytes, lastId.ms, lastId.seq], rest: lastPackedFields.text };
}

export function unpackNode({ ms, seq }: StreamId, value: Bytes): StreamNode {
  const { numbers, rest } = unpackNumbers(value, 5);
  const [live, deleted, bytes] = numbers as number[];
  const lastId = { ms: numbers[3], seq: numbers[4] };
  return { ms, seq, fields: unpackFields(rest), live, deleted, bytes, lastId };
}

export function packPending({ deliveredAtMs, deliveries, consumer }: PendingEntry): Bytes {
  return packNumbers([deliveredAtMs, deliveries]) + (consumer === undefined ? "" : "c" + consumer);
}

export function unpackPending({ ms, seq }: StreamId, value: Bytes): PendingEntry {
  const { numbers: [deliveredAtMs, deliveries], rest } = unpackNumbers(value, 2);
  const consumer = rest === "" ? undefined : rest.slice(1);
  return { ms, seq, consumer, deliveredAtMs: deliveredAtMs as number, deliveries };
}
