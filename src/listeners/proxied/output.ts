// Writes the frames between a proxy and a node, at either end. `FrameOutput` batches the frames of
// a connection, and `StreamOutput` applies the flow control of one client's stream. Long payloads
// are cut into slices and sent round-robin, so that one client cannot delay the others for long.
//
// Invariant: except for control frames, the frames of one stream are written in order.

import { Buffer } from "node:buffer";
import { assert } from "../../base/assert.ts";
import { freeMemory, viewOf } from "../../base/bytes.ts";
import type { StreamSocket } from "../../sockets/types.ts";
import { writeCopy } from "../socket_writes.ts";
import { EMPTY_BUFFER, encodeHeader, type Frame, HEADER_BYTES_MAX } from "./frames.ts";
import { FRAME_BYTES } from "./wire.ts";

/** The size of the buffer in which frames are collected for one socket write. */
const BATCH_BYTES = 128 * 1024;
/** How much payload a stream may write each time its place in the round-robin comes. */
const SLICE_BYTES = 32 * 1024 - FRAME_BYTES;
/**
 * Frames up to `SHORT_BYTES` skip the round-robin while the socket has less than `UNSENT_BYTES_MAX`
 * to send.
 */
export const SHORT_BYTES = 2048;
const UNSENT_BYTES_MAX = 2 * BATCH_BYTES;
const NO_NUMBERS: readonly number[] = [];

/** A queued frame. Its payload is the unsent part of `copy`. */
interface QueuedFrame extends Frame {
  readonly copy: Buffer;
}

interface Batch {
  readonly buffer: Buffer;
  readonly view: DataView;
}

/** A pool of batch buffers. A connection holds one only until the event loop iteration ends. */
const spareBatches: Batch[] = [];
const SPARE_BATCHES_MAX = 16;

export interface FrameOutputOptions {
  /** The type of the frames whose payload may be cut into slices. */
  readonly dataType: number;
  /** Calls back at the end of this event loop iteration. */
  readonly defer: (run: () => void) => void;
}

/** Other connections for long frames: see bulk.ts. */
export interface BulkOutput {
  /** Whether a stream may write a long frame. If not, it gets `onAcknowledged` when it may. */
  canWrite(stream: StreamOutput): boolean;
  write(frame: Frame): void;
}

/** The outgoing frames of a connection. Those of one event loop iteration are written together. */
export class FrameOutput {
  readonly options: FrameOutputOptions;
  /** The flow control window: how many unacknowledged bytes each stream may send. */
  windowBytes = Infinity;
  /** The size of the control frames written since the socket became full. */
  excessBytes = 0;
  /** The streams that wait for the socket, in round-robin order. */
  readonly waitingStreams: Set<StreamOutput> = new Set();
  bulk: BulkOutput | undefined;
  readonly #socket: StreamSocket;
  #batch: Batch | undefined;
  #batchBytes = 0;
  #isFlushScheduled = false;
  #isPumping = false;

  constructor(socket: StreamSocket, options: FrameOutputOptions) {
    this.#socket = socket;
    this.options = options;
    socket.on("drain", () => {
      this.excessBytes = 0;
      this.pump();
    });
  }

  /** Whether a payload of this size may be written without waiting in the round-robin. */
  canWrite(bytes: number): boolean {
    if (!this.#socket.writableNeedDrain) {
      return bytes <= SHORT_BYTES || this.waitingStreams.size === 0;
    }
    return bytes <= SHORT_BYTES && this.#socket.writableLength < UNSENT_BYTES_MAX;
  }

  /** Writes a frame that bypasses flow control and the round-robin. */
  writeControl(frame: Partial<Frame> & Pick<Frame, "type">): void {
    const { stream = 0, type, flags = 0, numbers = NO_NUMBERS, payload = EMPTY_BUFFER } = frame;
    if (this.#socket.writableNeedDrain) this.excessBytes += FRAME_BYTES + payload.length;
    this.write({ stream, type, flags, numbers, payload });
  }

  /** Adds a frame to the batch. It copies the payload, so the caller may reuse that buffer. */
  write(frame: Frame): void {
    const { payload } = frame;
    const { defer } = this.options;
    if (this.#batchBytes + HEADER_BYTES_MAX + payload.length > BATCH_BYTES) this.flush();
    const { buffer, view } = this.#batch ??= spareBatches.pop() ?? newBatch();
    this.#batchBytes = encodeHeader(view, this.#batchBytes, frame);
    if (this.#batchBytes + payload.length > BATCH_BYTES) {
      this.flush();
      this.#socket.write(Buffer.from(payload));
      return;
    }
    buffer.set(payload, this.#batchBytes);
    this.#batchBytes += payload.length;
    if (!this.#isFlushScheduled) defer(this.#endTurn);
    this.#isFlushScheduled = true;
  }

  flush(): void {
    const batch = this.#batch;
    const bytes = this.#batchBytes;
    if (batch === undefined) return;
    this.#batch = undefined;
    this.#batchBytes = 0;
    writeCopy(this.#socket, batch.buffer, 0, bytes);
    if (spareBatches.length < SPARE_BATCHES_MAX) spareBatches.push(batch);
  }

  /** Writes a slice of each waiting stream, round-robin, while the socket accepts data. */
  pump(): void {
    if (this.#isPumping) return;
    this.#isPumping = true;
    try {
      for (const stream of this.waitingStreams) {
        if (this.#socket.writableNeedDrain) break;
        this.waitingStreams.delete(stream);
        stream.takeTurn();
      }
    } finally {
      this.#isPumping = false;
    }
  }

  readonly #endTurn = (): void => {
    this.#isFlushScheduled = false;
    this.flush();
  };
}

function newBatch(): Batch {
  const buffer = Buffer.allocUnsafeSlow(BATCH_BYTES);
  return { buffer, view: viewOf(buffer) };
}

/**
 * The outgoing frames of one stream, queued in order until its window and the socket have space.
 */
export class StreamOutput {
  readonly stream: number;
  queuedBytes = 0;
  /** Called when all queued frames have been written. */
  onDrain: (() => void) | undefined;
  readonly #connection: FrameOutput;
  #queue: QueuedFrame[] | undefined;
  /** The bytes written so far, counted for flow control. */
  #sentBytes = 0;
  /** The bytes that the other side has acknowledged. */
  #acknowledgedBytes = 0;

  constructor(connection: FrameOutput, stream: number) {
    this.#connection = connection;
    this.stream = stream;
  }

  /** Writes as much of a frame as is allowed now, and queues a copy of the rest. */
  send(
    type: number,
    flags: number = 0,
    numbers: readonly number[] = NO_NUMBERS,
    payload: Buffer = EMPTY_BUFFER,
  ): void {
    let frame: Frame | undefined = { stream: this.stream, type, flags, numbers, payload };
    while (
      this.#queue === undefined && this.#connection.canWrite(payload.length) &&
      this.#hasSpaceFor(frame)
    ) {
      frame = this.#writeSlice(frame);
      if (frame === undefined) return;
    }
    const copy = Buffer.from(frame.payload);
    (this.#queue ??= []).push({ ...frame, payload: copy, copy });
    this.queuedBytes += FRAME_BYTES + frame.payload.length;
    if (this.#hasSpaceFor(this.#queue[0])) this.#connection.waitingStreams.add(this);
  }

  /** Drops the queued frames, and sends a frame of this type instead. */
  abort(type: number): void {
    this.clear();
    this.#connection.writeControl({ stream: this.stream, type });
  }

  clear(): void {
    this.#queue = undefined;
    this.queuedBytes = 0;
    this.#connection.waitingStreams.delete(this);
  }

  /** Call it when the other side has acknowledged `bytes` in total, or the window has changed. */
  onAcknowledged(bytes: number): void {
    if (bytes > this.#acknowledgedBytes) this.#acknowledgedBytes = bytes;
    if (this.#queue === undefined) return;
    this.#connection.waitingStreams.add(this);
    this.#connection.pump();
  }

  /** Writes about one slice of the queued frames. Called only by the round-robin of FrameOutput. */
  takeTurn(): void {
    const queue = this.#queue;
    assert(queue !== undefined, "only a stream with frames waits");
    const end = this.#sentBytes + SLICE_BYTES;
    let count = 0;
    while (count < queue.length && this.#sentBytes < end && this.#hasSpaceFor(queue[count])) {
      const rest = this.#writeSlice(queue[count]);
      // A failed write has closed the connection.
      if (this.#queue !== queue) return;
      const { length } = queue[count].payload;
      this.queuedBytes -= rest === undefined ? FRAME_BYTES + length : length - rest.payload.length;
      if (rest === undefined) freeMemory(queue[count++].copy);
      else queue[count] = rest;
    }
    queue.splice(0, count);
    if (queue.length > 0) {
      if (this.#hasSpaceFor(queue[0])) this.#connection.waitingStreams.add(this);
      return;
    }
    assert(this.queuedBytes === 0, "frames are uncounted as they were counted");
    this.#queue = undefined;
    this.onDrain?.();
  }

  get #windowLeftBytes(): number {
    return this.#acknowledgedBytes + this.#connection.windowBytes - this.#sentBytes;
  }

  /** Whether the stream's window, and for a long frame the bulk connections, have space. */
  #hasSpaceFor({ payload }: Frame): boolean {
    const { bulk } = this.#connection;
    return this.#windowLeftBytes > 0 &&
      (bulk === undefined || payload.length <= SHORT_BYTES || bulk.canWrite(this));
  }

  /** Returns the rest of the frame, if there is one. */
  #writeSlice<T extends Frame>(frame: T): T | undefined {
    const { payload, type } = frame;
    const bytes = Math.min(SLICE_BYTES, Math.ceil(this.#windowLeftBytes));
    const isCut = payload.length > bytes && type === this.#connection.options.dataType;
    this.#sentBytes += FRAME_BYTES + (isCut ? bytes : payload.length);
    const slice = isCut ? { ...frame, payload: payload.subarray(0, bytes) } : frame;
    const { bulk } = this.#connection;
    if (bulk !== undefined && slice.payload.length > SHORT_BYTES) bulk.write(slice);
    else this.#connection.write(slice);
    return isCut ? { ...frame, payload: payload.subarray(bytes) } : undefined;
  }
}
