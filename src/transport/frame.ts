import { Buffer } from "node:buffer";
import { growBuffer } from "../base/bytes.ts";

/** The type of a frame, its second field. Add new types only at the end. */
export const FRAME = {
  hello: 1,
  challenge: 2,
  proof: 3,
  welcome: 4,
  refusal: 5,
  /** An encoded Raft message. */
  raft: 6,
  /** `term f64`, then a batch of encoded commands (a segment), which the leader is to propose. */
  forward: 7,
  /**
   * `id f64`: asks the leader for a read index (Raft's ReadIndex). If another f64 with the value 1
   * follows, the leader may answer from its lease.
   */
  readRequest: 8,
  /** `id f64, index f64, term f64`: the read index; index -1 if the sender is not the leader. */
  readPoint: 9,
  /** JSON: a request to another node. */
  request: 10,
  /** JSON: the response to a `request`. */
  response: 11,
  /** JSON: the sender offers a snapshot. */
  snapshotOffer: 12,
  /** JSON: how much of the snapshot the receiver has. */
  snapshotState: 13,
  /** A part of the snapshot's data. */
  snapshotChunk: 14,
  /** Shows that a quiet connection is alive. The payload, if any, has the sender's log time. */
  ping: 15,
  /** `index f64, digest f64`: the digest of the sender's state at that index. */
  digest: 16,
  /** JSON: the sender's records of other nodes, which show whether one has lost data. */
  records: 17,
  /** An argument list, encoded as in a segment. The first argument names the message. */
  named: 18,
  /**
   * `port f64, tlsPort f64`: the sender's ports for RESP clients, tlsPort 0 if there is none. Only
   * for nodes that know state version 2.
   */
  clientPort: 19,
  /** `report f64`: whether the sender's disk is nearly full. */
  freeSpace: 20,
  /** `hash u32 …`: keys that clients of the sender have read. */
  reads: 21,
  /**
   * `sentMs f64`: a request, with the sender's time, and the response, with the same time negated.
   * Only for nodes that know state version 2.
   */
  echo: 22,
  /**
   * A learner's request to another node for the committed entries after `after f64`, or the answer,
   * which is an encoded append.
   */
  feed: 23,
  /**
   * `index f64, forMs f64`: a learner that replicates from another node tells the leader that it
   * has the log up to `index`, and needs no entries for `forMs`.
   */
  fed: 24,
  /**
   * `lagMs f64, term f64, timeoutMs f64`: the sender's lag, and the term in which it leads with a
   * short lease (0: none).
   */
  timing: 25,
  /** As `forward`, for commands of `memory` durability. */
  forwardMemory: 40,
  /** `bytes f64`, on a control connection: how much has arrived on the message connection. */
  delivered: 41,
  /** On a control connection: the sender's event loop is too busy to send pings. */
  busy: 42,
  /** `ageMs f64`, on a control connection: the age of the sender's backlog. */
  backlog: 43,
} as const;

export interface Frame {
  readonly type: number;
  readonly payload: Buffer;
  /** Whether the payload has its own memory, and so stays valid after the next `push`. */
  readonly ownsPayload?: boolean;
}

/** The bytes are not a valid frame, or the frame exceeds the limit. */
export class FrameError extends Error {
  override name = "FrameError";
}

export const HEADER_BYTES = 5;

/** Encodes `length u32` (of all that follows), `type u8` and the payload, big-endian. */
export function encodeFrame(type: number, payload: Uint8Array): Buffer {
  const frame = Buffer.allocUnsafe(HEADER_BYTES + payload.length);
  writeFrame(frame, type, payload);
  return frame;
}

/** Writes the encoded frame at the start of a buffer. Returns its length. */
export function writeFrame(buffer: Buffer, type: number, payload: Uint8Array): number {
  writeHeader(buffer, type, payload);
  buffer.set(payload, HEADER_BYTES);
  return HEADER_BYTES + payload.length;
}

/** Encodes a frame as header and payload, to avoid copying a large payload. */
export function frameInParts(type: number, payload: Uint8Array): readonly Uint8Array[] {
  const header = Buffer.allocUnsafe(HEADER_BYTES);
  writeHeader(header, type, payload);
  return [header, payload];
}

function writeHeader(frame: Buffer, type: number, payload: Uint8Array): void {
  frame.writeUInt32BE(payload.length + 1, 0);
  frame[4] = type;
}

/** Splits a byte stream into frames. Buffers at most the received part of one frame. */
export class FrameReader {
  /** Larger payloads are refused. */
  payloadBytesMax: number;
  /** The start of a frame whose rest has not arrived. */
  #partialFrame: Buffer | undefined;
  #partialBytes = 0;
  #chunk: Buffer | undefined;
  #at = 0;

  constructor(payloadBytesMax: number) {
    this.payloadBytesMax = payloadBytesMax;
  }

  /** Adds received bytes, which must not be changed until `next` has returned undefined. */
  push(chunk: Buffer): void {
    this.#chunk = chunk;
    this.#at = 0;
  }

  /** The next complete frame, with a payload valid until the next `push`. Throws FrameError. */
  next(): Frame | undefined {
    const chunk = this.#chunk;
    if (chunk === undefined) return undefined;
    if (this.#partialBytes > 0) return this.#finishPartial(chunk);
    const restBytes = chunk.length - this.#at;
    const frameBytes = restBytes >= HEADER_BYTES ? this.#frameBytes(chunk, this.#at) : HEADER_BYTES;
    if (restBytes < frameBytes) return this.#bufferPartial(chunk, chunk.length);
    const start = this.#at;
    this.#at += frameBytes;
    return toFrame(chunk, start, this.#at, /* ownsPayload */ false);
  }

  #frameBytes(buffer: Buffer, at: number): number {
    const length = buffer.readUInt32BE(at);
    if (length < 1 || length - 1 > this.payloadBytesMax) {
      throw new FrameError(`a frame of ${length} bytes, at most ${this.payloadBytesMax} expected`);
    }
    return 4 + length;
  }

  /** Keeps chunk[at, end) until more bytes arrive. */
  #bufferPartial(chunk: Buffer, end: number): undefined {
    const bytes = end - this.#at;
    if (bytes > 0) {
      const needed = this.#partialBytes + bytes;
      const bytesMax = Math.max(needed, this.#expectedBytes());
      this.#partialFrame = growBuffer(this.#partialFrame, this.#partialBytes, needed, bytesMax);
      chunk.copy(this.#partialFrame, this.#partialBytes, this.#at, end);
      this.#partialBytes = needed;
      this.#at = end;
    }
    if (this.#at >= chunk.length) this.#chunk = undefined;
    return undefined;
  }

  /** The size of the held frame, or of a header while that size is unknown. */
  #expectedBytes(): number {
    const partial = this.#partialFrame;
    return partial === undefined || this.#partialBytes < HEADER_BYTES
      ? HEADER_BYTES
      : this.#frameBytes(partial, 0);
  }

  #finishPartial(chunk: Buffer): Frame | undefined {
    if (this.#partialBytes < HEADER_BYTES) {
      const headerEnd = this.#at + HEADER_BYTES - this.#partialBytes;
      this.#bufferPartial(chunk, Math.min(chunk.length, headerEnd));
      if (this.#partialBytes < HEADER_BYTES) return undefined;
    }
    const frameBytes = this.#frameBytes(this.#partialFrame!, 0);
    this.#bufferPartial(chunk, Math.min(chunk.length, this.#at + frameBytes - this.#partialBytes));
    if (this.#partialBytes < frameBytes) return undefined;
    const frame = toFrame(this.#partialFrame!, 0, frameBytes, /* ownsPayload */ true);
    this.#partialFrame = undefined;
    this.#partialBytes = 0;
    return frame;
  }
}

function toFrame(bytes: Buffer, start: number, end: number, ownsPayload: boolean): Frame {
  const payload = bytes.subarray(start + HEADER_BYTES, end);
  return { type: bytes[start + 4], payload, ownsPayload };
}
