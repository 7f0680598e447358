// The framing between `balsa proxy` and a node. One connection carries many clients, each as a
// numbered stream. This file encodes and splits frames; wire.ts defines their types and meaning.
//
// A frame is a header, a list of numbers (f64, such as stream offsets) and a payload, big-endian.
// The header is: type u8, count of numbers u8, payload length u32, flags u16, stream u32.

import { Buffer } from "node:buffer";
import { viewOf } from "../../base/bytes.ts";
import type { MessageCursor } from "../../base/log_place.ts";
import type { Mark } from "./wire.ts";

/** The size of the header, and so the offset of the numbers. */
const NUMBERS_AT = 12;
/** The size of the header and the most numbers that a frame can have. */
export const HEADER_BYTES_MAX: number = NUMBERS_AT + 8 * 255;
/** The estimated memory overhead of a chunk. */
const CHUNK_OVERHEAD_BYTES = 256;
export const EMPTY_BUFFER: Buffer = Buffer.alloc(0);
const NO_VIEW = viewOf(EMPTY_BUFFER);

export interface Frame {
  readonly stream: number;
  readonly type: number;
  readonly flags: number;
  readonly numbers: readonly number[];
  readonly payload: Buffer;
}

/** Encodes a frame without its payload. Returns the offset where the payload begins. */
export function encodeHeader(view: DataView, at: number, frame: Frame): number {
  const { numbers } = frame;
  view.setUint8(at, frame.type);
  view.setUint8(at + 1, numbers.length);
  view.setUint32(at + 2, frame.payload.length);
  view.setUint16(at + 6, frame.flags);
  view.setUint32(at + 8, frame.stream);
  at += NUMBERS_AT;
  for (let i = 0; i < numbers.length; i++) view.setFloat64(at + 8 * i, numbers[i]);
  return at + 8 * numbers.length;
}

/** Appends a cursor to the numbers of a frame. `FrameInput.cursor` is the inverse. */
export function pushCursor(
  numbers: number[],
  { position, ordinal, published }: MessageCursor,
): void {
  numbers.push(position, ordinal);
  if (published === undefined) return;
  numbers.push(published.length);
  for (const each of published) numbers.push(each);
}

/**
 * Splits a connection's bytes into frames: `push` a chunk, then call `next` until it returns false.
 * It is a cursor, to avoid an object for each frame: the getters describe the current frame, and
 * are valid until the following `next`.
 *
 * Invariants:
 * - The current frame is complete, and contiguous in `#buffer`.
 * - A payload above the limit is detected from its header, before it is buffered.
 */
export class FrameInput {
  /** Whether `next` has met a payload above the limit. No further frame can be read. */
  isTooLong = false;
  readonly #payloadBytesMax: number;
  #buffer: Buffer = EMPTY_BUFFER;
  #view = NO_VIEW;
  /** The offset in `#buffer` at which the current frame begins. */
  #frameAt = 0;
  #payloadAt = 0;
  #frameEnd = 0;
  /** Later chunks. Only a frame that spans several is copied. */
  #chunks: Buffer[] = [];
  #chunksBytes = 0;

  constructor(payloadBytesMax: number) {
    this.#payloadBytesMax = payloadBytesMax;
  }

  /** The memory of an incomplete frame. */
  get heldBytes(): number {
    return this.#buffer.length + this.#chunksBytes + this.#chunks.length * CHUNK_OVERHEAD_BYTES;
  }

  /** Call it only when `next` has returned false. */
  push(chunk: Buffer): void {
    if (this.#buffer.length === 0) return this.#setBuffer(chunk);
    this.#chunks.push(chunk);
    this.#chunksBytes += chunk.length;
  }

  /** Drops all input. */
  clear(): void {
    this.#setBuffer(EMPTY_BUFFER);
    this.#chunksBytes = this.#chunks.length = 0;
  }

  /** Advances to the next frame. Returns false if that frame is incomplete or too long. */
  next(): boolean {
    if (this.#frameEnd === this.#buffer.length) {
      this.#setBuffer(this.#chunks.shift() ?? EMPTY_BUFFER);
      this.#chunksBytes -= this.#buffer.length;
    }
    if (!this.#makeContiguous(NUMBERS_AT)) return false;
    const numberCount = this.#buffer[this.#frameEnd + 1];
    const headerBytes = NUMBERS_AT + 8 * numberCount;
    const payloadBytes = this.#view.getUint32(this.#frameEnd + 2);
    this.isTooLong = payloadBytes > this.#payloadBytesMax;
    if (this.isTooLong || !this.#makeContiguous(headerBytes + payloadBytes)) return false;
    this.#frameAt = this.#frameEnd;
    this.#payloadAt = this.#frameAt + headerBytes;
    this.#frameEnd = this.#payloadAt + payloadBytes;
    return true;
  }

  get type(): number {
    return this.#buffer[this.#frameAt];
  }

  get flags(): number {
    return this.#view.getUint16(this.#frameAt + 6);
  }

  get stream(): number {
    return this.#view.getUint32(this.#frameAt + 8);
  }

  /** A view of the received chunk. Keeping it keeps the whole chunk in memory. */
  get payload(): Buffer {
    return this.#payloadAt === this.#frameEnd
      ? EMPTY_BUFFER
      : this.#buffer.subarray(this.#payloadAt, this.#frameEnd);
  }

  /** The whole frame. It shares its memory, as `payload` does. */
  get encoded(): Buffer {
    return this.#buffer.subarray(this.#frameAt, this.#frameEnd);
  }

  /** The flags and numbers of a `data` or `state` frame from a node, by name. */
  get mark(): Mark {
    return {
      flags: this.flags,
      output: this.number(0),
      answered: this.number(1),
      kept: this.number(2),
      window: this.number(3),
      sinceMs: this.number(4),
      position: this.number(5),
      delivered: this.cursor(6),
    };
  }

  /** The cursor in the numbers from this index on; undefined if the frame has fewer numbers. */
  cursor(index: number): MessageCursor | undefined {
    const count = this.#buffer[this.#frameAt + 1];
    if (count < index + 2) return undefined;
    // A third number, the length of `published`, tells an empty list from a missing one.
    const published: number[] | undefined = count > index + 2 ? [] : undefined;
    for (let at = index + 3; at < count; at++) published!.push(this.number(at));
    return { position: this.number(index), ordinal: this.number(index + 1), published };
  }

  /** 0 if the frame has fewer numbers. */
  number(index: number): number {
    const at = this.#frameAt + NUMBERS_AT + 8 * index;
    return at < this.#payloadAt ? this.#view.getFloat64(at) : 0;
  }

  #setBuffer(buffer: Buffer): void {
    this.#buffer = buffer;
    this.#view = buffer === EMPTY_BUFFER ? NO_VIEW : viewOf(buffer);
    this.#frameEnd = 0;
  }

  /**
   * Makes the next `bytes` contiguous in `#buffer`. Returns false if they have not all arrived.
   * Only the last chunk can extend beyond them, because `next` is called after each `push`.
   */
  #makeContiguous(bytes: number): boolean {
    const unreadBytes = this.#buffer.length - this.#frameEnd;
    if (unreadBytes >= bytes) return true;
    if (unreadBytes + this.#chunksBytes < bytes) return false;
    const last = this.#chunks.at(-1)!;
    this.#setBuffer(
      Buffer.concat([this.#buffer.subarray(this.#frameEnd)].concat(this.#chunks), bytes),
    );
    this.#chunksBytes -= bytes - unreadBytes;
    this.#chunks = this.#chunksBytes === 0 ? [] : [last.subarray(-this.#chunksBytes)];
    return true;
  }
}
