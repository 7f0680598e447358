import type { Buffer } from "node:buffer";
import { type Bytes, freeMemory, growBuffer, joinBuffers, sliceBytes } from "../base/bytes.ts";
import { InputChunks } from "../base/input_chunks.ts";
import { pushJoined } from "../base/joined_bytes.ts";
import { sliceWord } from "../base/recent_words.ts";
import {
  BULK_BYTES_MAX,
  INLINE_BYTES_MAX,
  INPUT_HIGH_WATER_BYTES,
  REQUEST_BYTES_MAX,
  UNAUTHENTICATED_ARGUMENTS_MAX,
  UNAUTHENTICATED_BULK_BYTES_MAX,
} from "../constants.ts";
import { splitInline } from "./inline.ts";

/**
 * Thrown for invalid input. The server replies `-ERR Protocol error: message` and closes the
 * connection.
 */
export class ProtocolError extends Error {
  override name = "ProtocolError";
}

/** The error for a request beyond `requestBytesMax`. */
export const TOO_BIG = "too big request";
/** Added to the request's size for each argument, for its overhead in memory. */
export const ARGUMENT_OVERHEAD_BYTES = 32;
const ARGUMENTS_MAX = 2 ** 31 - 1;
/** Requests with more arguments skip the fast path, `#readWhole`. */
const WHOLE_ARGUMENTS_MAX = 128;
const SHORT_LINE_BYTES = 8;
const CR = 13;
const LF = 10;
const STAR = 42;
const DOLLAR = 36;
const MINUS = 45;
const ZERO = 48;

/**
 * Decodes the requests of a connection from its chunks. It holds at most one incomplete request,
 * limited by `requestBytesMax`, and allocates memory only for bytes that have arrived, whatever a
 * header claims.
 *
 * Source: networking.c of Redis 7.0, which has the same limits and error texts.
 */
export class RequestDecoder {
  /** Requests of unauthenticated clients have a low size limit. */
  authenticated = true;
  /** proto-max-bulk-len: bulk strings of this many bytes or more are refused. */
  bulkBytesMax = BULK_BYTES_MAX;
  requestBytesMax = REQUEST_BYTES_MAX;

  #buffer: Buffer | undefined;
  #at = 0;
  readonly #queuedChunks = new InputChunks();
  /** The arguments of the incomplete multibulk request, and the number of missing ones. */
  #argv: Bytes[] | undefined;
  #missingArguments = 0;
  /** The length of the current bulk string; -1 before its header. */
  #bulkLength = -1;
  /** The current bulk string, if it spans several chunks. */
  #longBulk: LongBulk | undefined;
  #requestBytes = 0;

  /** The bytes of the incomplete request that are held in memory. */
  get heldBytes(): number {
    const rest = this.#buffer === undefined ? 0 : this.#buffer.length - this.#at;
    return this.#requestBytes + (this.#longBulk?.bytes ?? 0) + rest + this.#queuedChunks.bytes;
  }

  /**
   * The received arguments of the incomplete request, and its size including the announced length
   * of the next argument.
   */
  get incomplete(): { readonly argv: readonly Bytes[]; readonly bytes: number } {
    return { argv: this.#argv ?? [], bytes: this.#requestBytes + Math.max(0, this.#bulkLength) };
  }

  /** `heldBytes` plus the unused space of the buffers. */
  get memoryBytes(): number {
    const decodedBytes = this.#buffer === undefined ? 0 : this.#at;
    return this.heldBytes + decodedBytes + (this.#longBulk?.spareBytes ?? 0);
  }

  /** `heldBytes` plus the missing part of the current bulk string. */
  get expectedBytes(): number {
    return this.heldBytes +
      (this.#longBulk === undefined ? 0 : this.#bulkLength - this.#longBulk.bytes);
  }

  /** Whether all input so far has been decoded into complete requests. */
  get isBetweenRequests(): boolean {
    return this.#argv === undefined && this.heldBytes === 0;
  }

  /** Drops all input. Nothing more can be decoded. */
  clear(): void {
    this.#buffer = this.#argv = this.#longBulk = undefined;
    this.#queuedChunks.clear();
    this.#requestBytes = 0;
  }

  /** Adds received bytes. The chunk must not change until `next` has returned undefined. */
  push(chunk: Buffer): void {
    const unreadBytes = (this.#buffer?.length ?? 0) - this.#at;
    if (!this.#queuedChunks.tryQueue(chunk, unreadBytes)) this.#append(chunk);
  }

  #append(chunk: Buffer): void {
    this.#buffer = this.#buffer === undefined
      ? chunk
      : joinBuffers([this.#buffer.subarray(this.#at), chunk]);
    this.#at = 0;
  }

  /**
   * Returns the arguments of the next complete request (at least one); undefined when more bytes
   * are needed. Throws ProtocolError, after which nothing more can be decoded.
   */
  next(): Bytes[] | undefined {
    for (;;) {
      const argv = this.#nextInBuffer();
      if (argv !== undefined || this.#queuedChunks.bytes === 0) return argv;
      this.#append(this.#queuedChunks.shift());
    }
  }

  /**
   * Returns the complete requests in about the next `bytes` of buffered input, up to an invalid one.
   * Consumes nothing. Call it only after `next` has returned a request.
   */
  peek(bytes: number): Bytes[][] {
    const copy = new RequestDecoder();
    if (this.#buffer !== undefined) copy.push(this.#buffer.subarray(this.#at));
    for (const chunk of this.#queuedChunks.chunks) if (copy.heldBytes < bytes) copy.push(chunk);
    const requests: Bytes[][] = [];
    try {
      for (let argv; (argv = copy.next()) !== undefined;) requests.push(argv);
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
    }
    return requests;
  }

  #nextInBuffer(): Bytes[] | undefined {
    while (this.#buffer !== undefined) {
      if (this.#at >= this.#buffer.length) {
        this.#buffer = undefined;
        return undefined;
      }
      let argv: Bytes[] | undefined;
      if (this.#argv !== undefined) argv = this.#readArguments(this.#buffer);
      else if (this.#buffer[this.#at] !== STAR) argv = this.#readInline(this.#buffer);
      else argv = this.#readWhole(this.#buffer) ?? this.#readMultibulk(this.#buffer);
      if (argv === undefined) {
        this.#keepRest();
        return undefined;
      }
      if (argv.length > 0) return argv;
    }
    return undefined;
  }

  /** Releases decoded input, if it makes up more than a third of its chunk. */
  compact(): void {
    if (3 * this.#at > (this.#buffer?.length ?? Infinity)) this.#keepRest();
  }

  /** Copies the rest of a chunk, so that a few bytes do not keep the whole chunk in memory. */
  #keepRest(): void {
    const buffer = this.#buffer;
    if (buffer === undefined) return;
    this.#buffer = this.#at >= buffer.length ? undefined : joinBuffers([buffer.subarray(this.#at)]);
    this.#at = 0;
  }

  #readInline(buffer: Buffer): Bytes[] | undefined {
    const end = buffer.indexOf(LF, this.#at);
    if (end < 0) {
      if (buffer.length - this.#at > INLINE_BYTES_MAX) {
        throw new ProtocolError("too big inline request");
      }
      return undefined;
    }
    const lineEnd = end > this.#at && buffer[end - 1] === CR ? end - 1 : end;
    const argv = splitInline(sliceBytes(buffer, this.#at, lineEnd));
    if (argv === undefined) throw new ProtocolError("unbalanced quotes in request");
    this.#at = end + 1;
    return argv;
  }

  /**
   * The fast path for a request that has arrived completely; it takes half the time. Returns
   * undefined, and consumes nothing, if the request is incomplete or unusual in any way.
   */
  #readWhole(buffer: Buffer): Bytes[] | undefined {
    const start = this.#at;
    const count = this.authenticated ? this.#readHeader(buffer, STAR) : -1;
    const argv: Bytes[] = new Array(count > 0 && count <= WHOLE_ARGUMENTS_MAX ? count : 0);
    let read = 0;
    for (; read < argv.length; read++) {
      const length = this.#readHeader(buffer, DOLLAR);
      const at = this.#at;
      if (length < 0 || at + length + 2 > buffer.length || length >= this.bulkBytesMax) break;
      argv[read] = sliceWord(buffer, at, at + length);
      this.#at = at + length + 2;
    }
    const bytes = this.#at - start + count * ARGUMENT_OVERHEAD_BYTES;
    if (read === count && count > 0 && bytes <= this.requestBytesMax) return argv;
    this.#at = start;
    return undefined;
  }

  /**
   * Reads a line with the type byte `sign` and a number. Returns -1 for any other or incomplete
   * line.
   */
  #readHeader(buffer: Buffer, sign: number): number {
    let at = this.#at;
    if (buffer[at] !== sign) return -1;
    let number = buffer[at + 1] - ZERO;
    if (!(number >= 0 && number <= 9) || (number === 0 && buffer[at + 2] !== CR)) return -1;
    for (at += 2; buffer[at] !== CR; at++) {
      const digit = buffer[at] - ZERO;
      if (!(digit >= 0 && digit <= 9)) return -1;
      number = number * 10 + digit;
    }
    this.#at = at + 2;
    return number;
  }

  #readMultibulk(buffer: Buffer): Bytes[] | undefined {
    const end = this.#lineEnd(buffer, "too big mbulk count string");
    if (end < 0) return undefined;
    const count = parseLength(buffer, this.#at + 1, end);
    if (Number.isNaN(count) || count > ARGUMENTS_MAX) {
      throw new ProtocolError("invalid multibulk length");
    }
    if (count > UNAUTHENTICATED_ARGUMENTS_MAX && !this.authenticated) {
      throw new ProtocolError("unauthenticated multibulk length");
    }
    this.#at = end + 2;
    if (count <= 0) return [];
    this.#argv = [];
    this.#missingArguments = count;
    this.#requestBytes = 0;
    return this.#readArguments(buffer);
  }

  #readArguments(buffer: Buffer): Bytes[] | undefined {
    const argv = this.#argv!;
    while (this.#missingArguments > 0) {
      if (this.#bulkLength < 0 && !this.#readBulkHeader(buffer)) return undefined;
      const length = this.#bulkLength;
      if (this.#longBulk !== undefined || buffer.length - this.#at < length + 2) {
        if (!this.#readLongBulk(buffer, argv)) return undefined;
      } else {
        argv.push(sliceBytes(buffer, this.#at, this.#at + length));
        this.#at += length + 2;
      }
      this.#requestBytes += length + ARGUMENT_OVERHEAD_BYTES;
      this.#bulkLength = -1;
      this.#missingArguments--;
    }
    this.#argv = undefined;
    this.#requestBytes = 0;
    return argv;
  }

  #readBulkHeader(buffer: Buffer): boolean {
    const end = this.#lineEnd(buffer, "too big bulk count string");
    if (end < 0) return false;
    if (buffer[this.#at] !== DOLLAR) {
      const got = sliceBytes(buffer, this.#at, this.#at + 1).replace(/[\r\n]/, " ");
      throw new ProtocolError(`expected '$', got '${got}'`);
    }
    const length = parseLength(buffer, this.#at + 1, end);
    if (!(length >= 0 && length < this.bulkBytesMax)) {
      throw new ProtocolError("invalid bulk length");
    }
    if (length > UNAUTHENTICATED_BULK_BYTES_MAX && !this.authenticated) {
      throw new ProtocolError("unauthenticated bulk length");
    }
    if (this.#requestBytes > this.requestBytesMax) throw new ProtocolError(TOO_BIG);
    this.#at = end + 2;
    this.#bulkLength = length;
    return true;
  }

  /** Reads a bulk string that the buffer does not fully contain, with its CR LF. */
  #readLongBulk(buffer: Buffer, argv: Bytes[]): boolean {
    const long = this.#longBulk ??= new LongBulk(this.#bulkLength);
    this.#at += long.add(buffer, this.#at);
    // Check the received bytes, not the length in the header.
    if (this.#requestBytes + long.bytes > this.requestBytesMax) throw new ProtocolError(TOO_BIG);
    if (!long.isComplete || buffer.length - this.#at < 2) return false;
    this.#at += 2;
    long.pushTo(argv);
    this.#longBulk = undefined;
    return true;
  }

  /** Returns the index of the CR that ends the current line; -1 before its LF has arrived. */
  #lineEnd(buffer: Buffer, tooBig: string): number {
    // Most lines are so short that a loop is faster than a call into the runtime.
    const nearEnd = Math.min(buffer.length, this.#at + SHORT_LINE_BYTES);
    let end = this.#at;
    while (end < nearEnd && buffer[end] !== CR) end++;
    if (end === nearEnd) end = buffer.indexOf(CR, end);
    if (end < 0 && buffer.length - this.#at > INLINE_BYTES_MAX) throw new ProtocolError(tooBig);
    return end < 0 || end + 1 >= buffer.length ? -1 : end;
  }
}

/** Parses the decimal integer in [start, end) as strictly as Redis's string2ll; NaN if invalid. */
function parseLength(buffer: Buffer, start: number, end: number): number {
  const negative = buffer[start] === MINUS;
  let at = negative ? start + 1 : start;
  const digits = end - at;
  if (digits > 15) return parseLong(buffer, start, end);
  if (digits <= 0 || (buffer[at] === ZERO && (digits > 1 || negative))) return NaN;
  let value = 0;
  for (; at < end; at++) {
    const digit = buffer[at] - ZERO;
    if (digit < 0 || digit > 9) return NaN;
    value = value * 10 + digit;
  }
  return negative ? -value : value;
}

/**
 * `parseLength` for integers with more digits than a double can hold: any 64-bit integer, rounded.
 */
function parseLong(buffer: Buffer, start: number, end: number): number {
  const text = sliceBytes(buffer, start, end);
  if (!/^-?[1-9]\d{15,18}$/.test(text)) return NaN;
  const value = BigInt(text);
  return BigInt.asIntN(64, value) === value ? Number(value) : NaN;
}

/** A bulk string above `WHOLE_BYTES_MAX` is kept in parts of this size. */
const PART_BYTES = 256 * 1024;
/** Up to this size, one string is better. */
const WHOLE_BYTES_MAX = 1024 * 1024;

/**
 * A bulk string that arrives in several chunks. Memory is used only for bytes that have arrived,
 * whatever the header claims.
 */
class LongBulk {
  /** The bytes so far. */
  bytes = 0;
  readonly #length: number;
  readonly #parts: Bytes[] = [];
  #buffer: Buffer | undefined;
  #usedBytes = 0;

  constructor(length: number) {
    this.#length = length;
  }

  get isComplete(): boolean {
    return this.bytes === this.#length;
  }

  /** The unused space of the buffer. */
  get spareBytes(): number {
    return (this.#buffer?.length ?? 0) - this.#usedBytes;
  }

  /**
   * Adds this string's bytes from a chunk, starting at `at`. Returns how many bytes it consumed.
   */
  add(chunk: Buffer, at: number): number {
    const end = Math.min(chunk.length, at + this.#length - this.bytes);
    const bufferBytes = this.#length > WHOLE_BYTES_MAX ? PART_BYTES : this.#length;
    for (let from = at; from < end;) {
      const count = Math.min(end - from, bufferBytes - this.#usedBytes);
      // Allocate no spare space for the first chunk, because a large request may then have to wait.
      const bytesMax = this.bytes === 0 && this.#length > INPUT_HIGH_WATER_BYTES
        ? count
        : bufferBytes;
      this.#buffer = growBuffer(this.#buffer, this.#usedBytes, this.#usedBytes + count, bytesMax);
      chunk.copy(this.#buffer, this.#usedBytes, from, from + count);
      this.#usedBytes += count;
      this.bytes += count;
      from += count;
      if (this.#usedBytes === bufferBytes) this.#finishPart();
    }
    return end - at;
  }

  /** Adds the complete string to a list of arguments. */
  pushTo(argv: Bytes[]): void {
    if (this.#usedBytes > 0) this.#finishPart();
    if (this.#buffer !== undefined) freeMemory(this.#buffer);
    if (this.#parts.length > 1) pushJoined(argv, this.#parts);
    else argv.push(this.#parts[0] ?? "");
  }

  #finishPart(): void {
    this.#parts.push(sliceBytes(this.#buffer!, 0, this.#usedBytes));
    this.#usedBytes = 0;
  }
}
