// A frame is a header, some f64 and a payload. The header has, by its format:
// shared: `type u8, count of f64 u8, length of the payload u32, flags u16, stream u32`
// single: `type u8, flags u8, length of the payload u32`, and always five f64

import { Buffer } from "node:buffer";
import type { Format, Mark } from "./wire.ts";

const NUMBERS_AT = { shared: 12, single: 6 } as const;
const SINGLE_NUMBERS = 5;
/** The memory of a chunk besides its bytes. */
const CHUNK_BYTES = 256;
export const NOTHING: Buffer = Buffer.alloc(0);
const NO_VIEW = viewOf(NOTHING);

export interface Frame {
  readonly stream: number;
  readonly type: number;
  readonly flags: number;
  readonly numbers: readonly number[];
  readonly payload: Buffer;
}

export function viewOf(buffer: Buffer): DataView {
  return new DataView(buffer.buffer, buffer.byteOffset, buffer.length);
}

/** Encodes all of a frame but its payload. Returns where that begins. */
export function encodeHeader(view: DataView, at: number, format: Format, frame: Frame): number {
  const { numbers } = frame;
  const isShared = format === "shared";
  const count = isShared ? numbers.length : SINGLE_NUMBERS;
  view.setUint8(at, frame.type);
  view.setUint8(at + 1, isShared ? count : frame.flags);
  view.setUint32(at + 2, frame.payload.length);
  if (isShared) {
    view.setUint16(at + 6, frame.flags);
    view.setUint32(at + 8, frame.stream);
  }
  at += isShared ? NUMBERS_AT.shared : NUMBERS_AT.single;
  for (let i = 0; i < count; i++) view.setFloat64(at + 8 * i, i < numbers.length ? numbers[i] : 0);
  return at + 8 * count;
}

/** Cuts a connection's bytes into frames. Its getters describe the frame that `next` has found. */
export class FrameInput {
  isTooLong = false;
  readonly #isShared: boolean;
  readonly #numbersAt: number;
  readonly #payloadBytesMax: number;
  #buffer: Buffer = NOTHING;
  #view = NO_VIEW;
  /** Where the current frame and its payload begin, and where they end. */
  #at = 0;
  #payloadAt = 0;
  #end = 0;
  /** Later chunks. Only a frame that spans several is copied. */
  #chunks: Buffer[] = [];
  #chunksBytes = 0;

  constructor(format: Format, payloadBytesMax: number) {
    this.#isShared = format === "shared";
    this.#numbersAt = NUMBERS_AT[format];
    this.#payloadBytesMax = payloadBytesMax;
  }

  /** The memory of an incomplete frame. */
  get heldBytes(): number {
    return this.#buffer.length + this.#chunksBytes + this.#chunks.length * CHUNK_BYTES;
  }

  /** Call it only when `next` has returned false. */
  push(chunk: Buffer): void {
    if (this.#buffer.length === 0) return this.#read(chunk);
    this.#chunks.push(chunk);
    this.#chunksBytes += chunk.length;
  }

  /** Drops all input. */
  clear(): void {
    this.#read(NOTHING);
    this.#chunksBytes = this.#chunks.length = 0;
  }

  /** Goes to the next frame. Returns false if that is incomplete or too long. */
  next(): boolean {
    if (this.#end === this.#buffer.length) {
      this.#read(this.#chunks.shift() ?? NOTHING);
      this.#chunksBytes -= this.#buffer.length;
    }
    if (!this.#has(this.#numbersAt)) return false;
    const count = this.#isShared ? this.#buffer[this.#end + 1] : SINGLE_NUMBERS;
    const headerBytes = this.#numbersAt + 8 * count;
    const payloadBytes = this.#view.getUint32(this.#end + 2);
    this.isTooLong = payloadBytes > this.#payloadBytesMax;
    if (this.isTooLong || !this.#has(headerBytes + payloadBytes)) return false;
    this.#at = this.#end;
    this.#payloadAt = this.#at + headerBytes;
    this.#end = this.#payloadAt + payloadBytes;
    return true;
  }

  get type(): number {
    return this.#buffer[this.#at];
  }

  get flags(): number {
    return this.#isShared ? this.#view.getUint16(this.#at + 6) : this.#buffer[this.#at + 1];
  }

  get stream(): number {
    return this.#isShared ? this.#view.getUint32(this.#at + 8) : 1;
  }

  /** It shares its memory with the frames of other streams. */
  get payload(): Buffer {
    return this.#payloadAt === this.#end
      ? NOTHING
      : this.#buffer.subarray(this.#payloadAt, this.#end);
  }

  /** The whole frame. It shares its memory, as `payload` does. */
  get encoded(): Buffer {
    return this.#buffer.subarray(this.#at, this.#end);
  }

  get mark(): Mark {
    return {
      flags: this.flags,
      output: this.number(0),
      answered: this.number(1),
      kept: this.number(2),
      window: this.number(3),
      sinceMs: this.number(4),
      position: this.number(5),
    };
  }

  /** 0 if the frame has fewer numbers. */
  number(index: number): number {
    const at = this.#at + this.#numbersAt + 8 * index;
    return at < this.#payloadAt ? this.#view.getFloat64(at) : 0;
  }

  #read(buffer: Buffer): void {
    this.#buffer = buffer;
    this.#view = buffer === NOTHING ? NO_VIEW : viewOf(buffer);
    this.#end = 0;
  }

  #has(bytes: number): boolean {
    const left = this.#buffer.length - this.#end;
    if (left >= bytes) return true;
    if (left + this.#chunksBytes < bytes) return false;
    const last = this.#chunks.at(-1)!;
    this.#read(Buffer.concat([this.#buffer.subarray(this.#end)].concat(this.#chunks), bytes));
    this.#chunksBytes -= bytes - left;
    this.#chunks = this.#chunksBytes === 0 ? [] : [last.subarray(-this.#chunksBytes)];
    return true;
  }
}
