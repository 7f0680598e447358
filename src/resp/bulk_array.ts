// Reads a BulkArray: as RESP for a socket, or as values for Lua, JSON and other consumers.
import { Buffer } from "node:buffer";
import { copyRange } from "../base/byte_ranges.ts";
import { type Bytes, sliceBytes, writeBytes } from "../base/bytes.ts";
import type { Protocol } from "./contents.ts";
import {
  type BulkArray,
  type BulkChunk,
  DoubleReply,
  MapReply,
  PairsReply,
  type Reply,
  SetReply,
} from "./reply.ts";

const CR = 13;
const LF = 10;
const STAR = 42;
const COMMA = 44;
const ZERO = 48;

/** A chunk ends after the element with which it reaches this size. */
export const CHUNK_BYTES: number = 64 * 1024;

/** The memory for a chunk with scores in RESP3, which is less than twice as large as in RESP2. */
const CONVERSION_BUFFER = Buffer.allocUnsafeSlow(2 * CHUNK_BYTES);

/** The type byte and the number in the header of the reply. */
export function bulkHead(
  { shape, length }: BulkArray,
  protocol: Protocol,
): { readonly sigil: Bytes; readonly count: number } {
  const isFlattened = protocol === 2 && (shape === "map" || shape === "scored");
  let sigil = "*";
  if (protocol !== 2 && shape === "map") sigil = "%";
  else if (protocol !== 2 && shape === "set") sigil = "~";
  return { sigil, count: isFlattened ? 2 * length : length };
}

/** The size of the encoded reply without its header. */
export function bulkBytes({ sizes }: BulkArray, protocol: Protocol): number {
  return protocol === 2 ? sizes.resp2Bytes : sizes.resp3Bytes;
}

/** The encoded reply without its header, in parts. Some parts may be empty. */
export function* bulkParts(reply: BulkArray, protocol: Protocol): Generator<Bytes, void> {
  for (const chunk of reply.chunks) {
    yield encodedPart(reply, chunk, protocol);
    yield chunk.long;
  }
}

/** The encoded part of a chunk in a RESP version. Only scores differ between the versions. */
export function encodedPart({ shape }: BulkArray, chunk: BulkChunk, protocol: Protocol): Bytes {
  return protocol === 3 && shape === "scored" ? scoredInResp3(chunk.encoded) : chunk.encoded;
}

/** Puts each member and its score into an array of two, and encodes the score as a double. */
function scoredInResp3(encoded: Bytes): Bytes {
  const out = CONVERSION_BUFFER;
  // The conversion works in place. The input is at the end, so the output never overtakes it.
  let from = out.length - encoded.length;
  writeBytes(out, encoded, from);
  let to = 0;
  // After a long member, a chunk begins with the line end of that member, and then has its score.
  let isScore = out[from] === CR;
  if (isScore) {
    to = copyRange(out, from, from + 2, out, to);
    from += 2;
  }
  // Each item is `$length CR LF text CR LF`. A score's header is replaced by a comma, and a member
  // gets the prefix `*2 CR LF`.
  for (; from < out.length; isScore = !isScore) {
    let length = 0;
    let start = from + 1;
    for (; out[start] !== CR; start++) length = length * 10 + out[start] - ZERO;
    if (isScore) {
      out[to++] = COMMA;
      from = start + 2;
    } else {
      out[to++] = STAR;
      out[to++] = ZERO + 2;
      out[to++] = CR;
      out[to++] = LF;
    }
    const end = Math.min(out.length, start + 2 + length + 2);
    to = copyRange(out, from, end, out, to);
    from = end;
  }
  return sliceBytes(out, 0, to);
}

/** Returns the reply that a BulkArray stands for. */
export function decodeBulkArray(reply: BulkArray): Reply {
  const { shape, length } = reply;
  const reader = new BulkReader(reply);
  if (shape === "array" || shape === "set") {
    const items = reader.items(length);
    return shape === "set" ? new SetReply(items) : items;
  }
  const pairs: (readonly [Reply, Reply])[] = [];
  while (pairs.length < length) {
    const name = reader.string();
    const text = reader.string();
    pairs.push([name, shape === "map" ? text : new DoubleReply(text)]);
  }
  return shape === "map" ? new MapReply(pairs) : new PairsReply(pairs);
}

/** The items of the reply in RESP2, which are strings and arrays of them. */
export function bulkItems(reply: BulkArray): Reply[] {
  return new BulkReader(reply).items(bulkHead(reply, 2).count);
}

/** The elements of an array or a set that contains only strings. */
export function* bulkStrings(reply: BulkArray): Iterable<Bytes> {
  const reader = new BulkReader(reply);
  for (let left = reply.length; left > 0; left--) yield reader.string();
}

/** Decodes the items of a BulkArray in order, across its chunks. */
class BulkReader {
  readonly #chunks: readonly BulkChunk[];
  /** The current chunk, its encoded part, and the position in that part. */
  #chunkIndex = 0;
  #text: Bytes;
  #at = 0;

  constructor({ chunks }: BulkArray) {
    this.#chunks = chunks;
    this.#text = chunks[0].encoded;
  }

  items(count: number): Reply[] {
    const items: Reply[] = [];
    while (items.length < count) {
      if (this.#at === this.#text.length) this.#nextChunk();
      const isArray = this.#text.charCodeAt(this.#at) === STAR;
      items.push(isArray ? this.items(this.#readHeader()) : this.string());
    }
    return items;
  }

  string(): Bytes {
    if (this.#at === this.#text.length) this.#nextChunk();
    const length = this.#readHeader();
    const start = this.#at;
    if (start < this.#text.length) {
      this.#at = start + length + 2;
      return this.#text.slice(start, start + length);
    }
    // The chunk ends with the header of a long string. The next chunk begins with its CR LF.
    const { long } = this.#chunks[this.#chunkIndex];
    this.#nextChunk(/* skippedBytes */ 2);
    return long;
  }

  /** Reads a header line, and returns its number. */
  #readHeader(): number {
    const text = this.#text;
    let number = 0;
    let at = this.#at + 1;
    for (let code; (code = text.charCodeAt(at)) !== CR; at++) number = number * 10 + code - ZERO;
    this.#at = at + 2;
    return number;
  }

  #nextChunk(skippedBytes = 0): void {
    this.#text = this.#chunks[++this.#chunkIndex].encoded;
    this.#at = skippedBytes;
  }
}
