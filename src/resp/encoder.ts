import { asBuffer, type Bytes, sliceBytes } from "../base/bytes.ts";
import { type Contents, contentsOf, headOf, type Protocol } from "./contents.ts";
import {
  BigNumberReply,
  BooleanReply,
  DoubleReply,
  ErrorReply,
  MapReply,
  NilArray,
  OK,
  type PushReply,
  type Reply,
  Status,
  VerbatimReply,
} from "./reply.ts";

export type { Protocol } from "./contents.ts";

/**
 * Encodes a reply as a byte string. Returns "" when the result would be much longer than
 * `bytesMax`; the caller can then write the reply in slices.
 *
 * Source: the RESP2 and RESP3 specifications (redis.io/docs/reference/protocol-spec).
 */
export function encodeReply(reply: Reply, protocol: Protocol, bytesMax = Infinity): Bytes {
  if (typeof reply === "string") {
    return reply.length > bytesMax ? "" : bulkHead(reply.length) + reply + "\r\n";
  }
  if (reply === 0 || reply === 1) return reply === 0 ? ":0\r\n" : ":1\r\n";
  if (typeof reply === "number" || typeof reply === "bigint") return ":" + reply + "\r\n";
  if (reply === null) return protocol === 2 ? "$-1\r\n" : "_\r\n";
  if (reply instanceof Status) return reply === OK ? "+OK\r\n" : "+" + reply.text + "\r\n";
  if (reply instanceof ErrorReply) return "-" + reply.text + "\r\n";
  if (isArray(reply)) return encodeItems("*", reply, protocol, bytesMax);
  const contents = contentsOf(reply, protocol);
  return contents === undefined
    ? encodeScalar(reply, protocol)
    : encodeContents(contents, protocol, bytesMax);
}

/** The headers of short strings, by their length. */
const BULK_HEADS = Array.from({ length: 512 }, (_, length) => `$${length}\r\n`);

function bulkHead(length: number): Bytes {
  return length < BULK_HEADS.length ? BULK_HEADS[length] : `$${length}\r\n`;
}

/** Array.isArray does not narrow readonly arrays. */
function isArray(reply: Reply): reply is readonly Reply[] {
  return Array.isArray(reply);
}

function encodeItems(
  sigil: Bytes,
  items: readonly Reply[],
  protocol: Protocol,
  bytesMax: number,
): Bytes {
  if (items.length >= STRINGS_MIN) {
    const bytes = bytesOfStrings(items);
    if (bytes > bytesMax) return "";
    if (bytes >= 0) {
      return `${sigil}${items.length}\r\n${encodeStrings(items as readonly Bytes[], bytes)}`;
    }
  }
  return encodeRow(sigil + items.length + "\r\n", items, protocol, bytesMax);
}

/** Encodes replies one after the other, after a header. */
function encodeRow(
  head: Bytes,
  items: readonly Reply[],
  protocol: Protocol,
  bytesMax: number,
  protocols?: readonly Protocol[],
): Bytes {
  let out = head;
  for (let i = 0; i < items.length; i++) {
    const item = encodeReply(items[i], protocols === undefined ? protocol : protocols[i], bytesMax);
    out += item;
    if (item === "" || out.length > bytesMax) return "";
  }
  return out;
}

/** From this number of strings on, the separate path for strings is faster. */
const STRINGS_MIN = 8;

/** The bytes between an item and a following string, by the length of the string. */
const HEADS = Array.from({ length: 512 }, (_, length) => `\r\n$${length}\r\n`);

function headOfString(item: Bytes): Bytes {
  return item.length < HEADS.length ? HEADS[item.length] : `\r\n$${item.length}\r\n`;
}

/** Returns the total length of the strings; -1 if not all items are strings. */
function bytesOfStrings(items: readonly Reply[]): number {
  let bytes = 0;
  for (let i = 0; i < items.length; i++) {
    const item = items[i];
    if (typeof item !== "string") return -1;
    bytes += item.length;
  }
  return bytes;
}

/** Strings of up to this length on average are copied byte by byte, in half the time. */
const TINY_LENGTH_MAX = 12;
/** The most bytes around a string that fits into `tiny`. */
const FRAME_BYTES_MAX = 10;
const tiny = asBuffer(new Uint8Array(32 * 1024));

/** Encodes one or more strings of so many `bytes` in all, one after the other. */
export function encodeStrings(items: readonly Bytes[], bytes: number): Bytes {
  const isTiny = bytes <= items.length * TINY_LENGTH_MAX &&
    bytes + items.length * FRAME_BYTES_MAX <= tiny.length;
  if (isTiny) return encodeTiny(items);
  // Joining several at a time creates fewer intermediate strings.
  let out = bulkHead(items[0].length) + items[0];
  let i = 1;
  for (; i + 4 <= items.length; i += 4) {
    const a = items[i], b = items[i + 1], c = items[i + 2], d = items[i + 3];
    out += `${headOfString(a)}${a}${headOfString(b)}${b}${headOfString(c)}${c}` +
      `${headOfString(d)}${d}`;
  }
  for (; i < items.length; i++) out += headOfString(items[i]) + items[i];
  return out + "\r\n";
}

const [CR, LF, DOLLAR, ZERO] = [13, 10, 36, 48];

function encodeTiny(items: readonly Bytes[]): Bytes {
  const out = tiny;
  let at = 0;
  for (let i = 0; i < items.length; i++) {
    const item = items[i];
    const { length } = item;
    out[at++] = DOLLAR;
    if (length >= 100) at += out.write(String(Math.floor(length / 10)), at, "latin1");
    else if (length >= 10) out[at++] = ZERO + (length / 10 | 0);
    out[at++] = ZERO + length % 10;
    out[at++] = CR;
    out[at++] = LF;
    for (let k = 0; k < length; k++) out[at++] = item.charCodeAt(k);
    out[at++] = CR;
    out[at++] = LF;
  }
  return sliceBytes(out, 0, at);
}

function encodeContents(contents: Contents, protocol: Protocol, bytesMax: number): Bytes {
  const { sigil, items, pairs, protocols, before } = contents;
  if (items === undefined) return encodePairs(contents, pairs ?? [], protocol, bytesMax);
  if (sigil !== "" && protocols === undefined) return encodeItems(sigil, items, protocol, bytesMax);
  const head = before === undefined ? headOf(contents) : encodeAnnouncement(before);
  return encodeRow(head, items, protocol, bytesMax, protocols);
}

function encodePairs(
  contents: Contents,
  pairs: readonly (readonly Reply[])[],
  protocol: Protocol,
  bytesMax: number,
): Bytes {
  if (pairs.length > bytesMax) return "";
  let out = headOf(contents);
  const strings = pairs.length * 2 >= STRINGS_MIN ? stringsOf(pairs, protocol) : undefined;
  if (strings !== undefined) {
    const bytes = bytesOfStrings(strings);
    return bytes > bytesMax ? "" : out + encodeStrings(strings, bytes);
  }
  for (const [key, value] of pairs) {
    const first = encodeReply(key, protocol, bytesMax);
    const second = encodeReply(value, protocol, bytesMax);
    out += first + second;
    if (first === "" || second === "" || out.length > bytesMax) return "";
  }
  return out;
}

/** The items of all pairs, if each is encoded as a string. */
function stringsOf(pairs: readonly (readonly Reply[])[], protocol: Protocol): Bytes[] | undefined {
  const strings: Bytes[] = [];
  for (let at = 0; at < pairs.length; at++) {
    const key = pairs[at][0];
    const value = pairs[at][1];
    const text = protocol === 2 && value instanceof DoubleReply ? value.text : value;
    if (typeof key !== "string" || typeof text !== "string") return undefined;
    strings.push(key, text);
  }
  return strings;
}

/** Encodes the attributes or the push message that precede a reply in RESP3. */
export function encodeAnnouncement(before: MapReply | PushReply): Bytes {
  if (!(before instanceof MapReply)) return encodeReply(before, 3);
  const contents: Contents = { sigil: "|", pairs: before.entries };
  return encodePairs(contents, before.entries, 3, Infinity);
}

/**
 * Encodes a reply that contains no others. Such replies are short, so `bytesMax` does not matter.
 */
function encodeScalar(reply: Reply, protocol: Protocol): Bytes {
  const isOld = protocol === 2;
  if (reply instanceof NilArray) return isOld ? "*-1\r\n" : "_\r\n";
  if (reply instanceof DoubleReply) {
    return isOld ? encodeReply(reply.text, 2) : "," + reply.text + "\r\n";
  }
  if (reply instanceof BooleanReply) {
    return isOld ? (reply.value ? ":1\r\n" : ":0\r\n") : reply.value ? "#t\r\n" : "#f\r\n";
  }
  if (reply instanceof BigNumberReply) {
    return isOld ? encodeReply(reply.digits, 2) : "(" + reply.digits + "\r\n";
  }
  if (!(reply instanceof VerbatimReply)) throw new TypeError("Cannot encode an unknown reply");
  if (isOld) return encodeReply(reply.text, 2);
  return "=" + (reply.text.length + 4) + "\r\n" + reply.format + ":" + reply.text + "\r\n";
}
