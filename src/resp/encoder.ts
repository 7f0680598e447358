import { Buffer } from "node:buffer";
import { type Bytes, sliceBytes, writeBytes } from "../base/bytes.ts";
import { bulkBytes, bulkHead, encodedPart } from "./bulk_array.ts";
import { type Contents, contentsOf, countOf, type Protocol } from "./contents.ts";
import {
  BigNumberReply,
  BooleanReply,
  BulkArray,
  DoubleReply,
  ErrorReply,
  MapReply,
  NilArray,
  type PushReply,
  type Reply,
  Status,
  VerbatimReply,
} from "./reply.ts";

export type { Protocol } from "./contents.ts";

/** What the write functions return instead of an end offset if the bytes do not fit. */
export const NO_SPACE = -1;

const CR = 13;
const LF = 10;
const DOLLAR = 36;
const STAR = 42;
const PLUS = 43;
const COLON = 58;
const ZERO = 48;
/** The maximum size of a header plus the line end after a string. */
const FRAME_BYTES_MAX = 15;
/** The minimum size of a reply. */
const REPLY_BYTES_MIN = 3;
/** With this many items, the size is measured first, as the reply may not fit. */
const MEASURED_ITEMS_MIN = 512;

/**
 * Writes a reply into the range [at, end) of `out`. Returns the end offset of the reply, or
 * NO_SPACE. The check is conservative: a reply that would fit with only a few bytes to spare may
 * get NO_SPACE too.
 *
 * Source: the RESP2 and RESP3 specifications (redis.io/docs/reference/protocol-spec).
 */
export function writeReply(
  out: Buffer,
  at: number,
  end: number,
  reply: Reply,
  protocol: Protocol,
): number {
  if (typeof reply === "string") return writeBulk(out, at, end, reply);
  if (reply instanceof Status) return writeStatus(out, at, end, reply.text);
  if (at + FRAME_BYTES_MAX > end) return NO_SPACE;
  if (typeof reply === "number" && reply >= 0 && (reply | 0) === reply) {
    return writeHead(out, at, COLON, reply);
  }
  if (isArray(reply)) {
    return writeItems(out, writeHead(out, at, STAR, reply.length), end, reply, protocol);
  }
  if (protocol === 2 && reply instanceof DoubleReply) return writeBulk(out, at, end, reply.text);
  if (reply instanceof BulkArray) return writeBulkArray(out, at, end, reply, protocol);
  const contents = contentsOf(reply, protocol);
  return contents === undefined
    ? writeText(out, at, end, encodeScalar(reply, protocol))
    : writeContents(out, at, end, contents, protocol);
}

/** Array.isArray does not narrow readonly arrays. */
function isArray(reply: Reply): reply is readonly Reply[] {
  return Array.isArray(reply);
}

function writeText(out: Buffer, at: number, end: number, text: Bytes): number {
  if (at + text.length > end) return NO_SPACE;
  writeBytes(out, text, at);
  return at + text.length;
}

function writeStatus(out: Buffer, at: number, end: number, text: Bytes): number {
  if (at + text.length + FRAME_BYTES_MAX > end) return NO_SPACE;
  out[at] = PLUS;
  writeBytes(out, text, at + 1);
  return writeLineEnd(out, at + 1 + text.length);
}

function writeBulk(out: Buffer, at: number, end: number, text: Bytes): number {
  const { length } = text;
  if (at + length + FRAME_BYTES_MAX > end) return NO_SPACE;
  const start = writeHead(out, at, DOLLAR, length);
  writeBytes(out, text, start);
  return writeLineEnd(out, start + length);
}

function writeBulkArray(
  out: Buffer,
  at: number,
  end: number,
  reply: BulkArray,
  protocol: Protocol,
): number {
  if (at + bulkBytes(reply, protocol) + FRAME_BYTES_MAX > end) return NO_SPACE;
  const { sigil, count } = bulkHead(reply, protocol);
  at = writeHead(out, at, sigil.charCodeAt(0), count);
  for (const chunk of reply.chunks) {
    at = writeText(out, at, end, encodedPart(reply, chunk, protocol));
    at = writeText(out, at, end, chunk.long);
  }
  return at;
}

/** Writes a line with a type and a number from 0 to 2^31 - 1. Returns its end. */
export function writeHead(out: Buffer, at: number, sigil: number, number: number): number {
  out[at] = sigil;
  if (number < 10) {
    out[at + 1] = ZERO + number;
    return writeLineEnd(out, at + 2);
  }
  let last = at + 2;
  for (let left = number / 100 | 0; left > 0; left = left / 10 | 0) last++;
  for (let place = last, left = number | 0; place > at; place--) {
    const tens = left / 10 | 0;
    out[place] = ZERO + left - tens * 10;
    left = tens;
  }
  return writeLineEnd(out, last + 1);
}

/** Writes CR and LF. Returns their end. */
export function writeLineEnd(out: Buffer, at: number): number {
  out[at] = CR;
  out[at + 1] = LF;
  return at + 2;
}

function writeItems(
  out: Buffer,
  at: number,
  end: number,
  items: readonly Reply[],
  protocol: Protocol,
): number {
  if (items.length >= MEASURED_ITEMS_MIN && surelyExceeds(items, end - at)) return NO_SPACE;
  for (let i = 0; i < items.length && at !== NO_SPACE; i++) {
    const item = items[i];
    at = typeof item === "string"
      ? writeBulk(out, at, end, item)
      : writeReply(out, at, end, item, protocol);
  }
  return at;
}

/** Whether the items are sure to take more than this many bytes. */
function surelyExceeds(items: readonly Reply[], bytes: number): boolean {
  let left = bytes - items.length * REPLY_BYTES_MIN;
  for (let i = 0; i < items.length && left >= 0; i++) {
    const item = items[i];
    if (typeof item === "string") left -= item.length + REPLY_BYTES_MIN;
  }
  return left < 0;
}

function writeContents(
  out: Buffer,
  at: number,
  end: number,
  contents: Contents,
  protocol: Protocol,
): number {
  const { sigil, items, pairs, protocols, before } = contents;
  if (before !== undefined) at = writeText(out, at, end, encodeAnnouncement(before));
  else if (sigil !== "") at = writeHead(out, at, sigil.charCodeAt(0), countOf(contents));
  if (at === NO_SPACE) return at;
  if (items === undefined) return writePairs(out, at, end, pairs ?? [], protocol);
  if (protocols === undefined) return writeItems(out, at, end, items, protocol);
  for (let i = 0; i < items.length && at !== NO_SPACE; i++) {
    at = writeReply(out, at, end, items[i], protocols[i]);
  }
  return at;
}

function writePairs(
  out: Buffer,
  at: number,
  end: number,
  pairs: readonly (readonly Reply[])[],
  protocol: Protocol,
): number {
  if (at + pairs.length * 2 * REPLY_BYTES_MIN > end) return NO_SPACE;
  for (let i = 0; i < pairs.length && at !== NO_SPACE; i++) {
    at = writeReply(out, at, end, pairs[i][0], protocol);
    if (at !== NO_SPACE) at = writeReply(out, at, end, pairs[i][1], protocol);
  }
  return at;
}

/** A scratch buffer for encoding replies to strings. Only the touched pages become resident. */
const SCRATCH_BYTES = 320 * 1024;
const scratch = Buffer.allocUnsafeSlow(SCRATCH_BYTES);

/**
 * Encodes a reply as a byte string. Returns "" when the result would be much longer than
 * `bytesMax`; the caller can then write the reply in slices.
 */
export function encodeReply(reply: Reply, protocol: Protocol, bytesMax = Infinity): Bytes {
  if (typeof reply === "string" && reply.length > bytesMax) return "";
  const hasItems = reply instanceof BulkArray || contentsOf(reply, protocol) !== undefined;
  if (!hasItems) return encodeScalar(reply, protocol);
  const endMax = bytesMax + FRAME_BYTES_MAX;
  for (let out = scratch;; out = Buffer.allocUnsafeSlow(Math.min(endMax, out.length * 4))) {
    const end = writeReply(out, 0, Math.min(out.length, endMax), reply, protocol);
    if (end !== NO_SPACE) return sliceBytes(out, 0, end);
    if (out.length >= endMax) return "";
  }
}

/**
 * Encodes as many items from index `from` on as fit into `bytesMax`. `next` is the index of the
 * first item that was not encoded.
 */
export function encodeFitting(
  items: readonly Reply[],
  from: number,
  protocol: Protocol,
  bytesMax: number,
): { readonly text: Bytes; readonly next: number } {
  const end = Math.min(SCRATCH_BYTES, bytesMax);
  let at = 0;
  let next = from;
  for (; next < items.length; next++) {
    const after = writeReply(scratch, at, end, items[next], protocol);
    if (after === NO_SPACE) break;
    at = after;
  }
  return { text: sliceBytes(scratch, 0, at), next };
}

/**
 * Encodes the attributes or the push message that precede a reply in RESP3. Does not use `scratch`,
 * which may hold the preceding output.
 */
export function encodeAnnouncement(before: MapReply | PushReply): Bytes {
  const contents = before instanceof MapReply
    ? { sigil: "|", pairs: before.entries }
    : { sigil: ">", items: before.items };
  for (let bytes = 256;; bytes *= 4) {
    const out = Buffer.allocUnsafe(bytes);
    const end = writeContents(out, 0, bytes, contents, 3);
    if (end !== NO_SPACE) return sliceBytes(out, 0, end);
  }
}

/** Encodes a reply that contains no others. */
function encodeScalar(reply: Reply, protocol: Protocol): Bytes {
  const isResp2 = protocol === 2;
  if (typeof reply === "string") return "$" + reply.length + "\r\n" + reply + "\r\n";
  if (reply === null) return isResp2 ? "$-1\r\n" : "_\r\n";
  if (typeof reply !== "object") return ":" + reply + "\r\n";
  if (reply instanceof Status) return "+" + reply.text + "\r\n";
  if (reply instanceof ErrorReply) return "-" + reply.text + "\r\n";
  if (reply instanceof NilArray) return isResp2 ? "*-1\r\n" : "_\r\n";
  if (reply instanceof DoubleReply) {
    return isResp2 ? encodeScalar(reply.text, 2) : "," + reply.text + "\r\n";
  }
  if (reply instanceof BooleanReply) {
    if (isResp2) return reply.value ? ":1\r\n" : ":0\r\n";
    return reply.value ? "#t\r\n" : "#f\r\n";
  }
  if (reply instanceof BigNumberReply) {
    return isResp2 ? encodeScalar(reply.digits, 2) : "(" + reply.digits + "\r\n";
  }
  if (!(reply instanceof VerbatimReply)) throw new TypeError("Cannot encode an unknown reply");
  if (isResp2) return encodeScalar(reply.text, 2);
  return "=" + (reply.text.length + 4) + "\r\n" + reply.format + ":" + reply.text + "\r\n";
}

/** Encodes a request as an array of bulk strings. */
export function encodeRequest(argv: readonly Bytes[]): Bytes {
  let text = `*${argv.length}\r\n`;
  for (const argument of argv) text += `$${argument.length}\r\n${argument}\r\n`;
  return text;
}
