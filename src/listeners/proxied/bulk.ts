// Bulk connections carry the long frames of a shared connection. With packet loss, TCP limits the
// throughput of each connection, and a short frame cannot overtake the bytes in its buffer. For
// each long frame, the shared connection carries a reference instead. The receiver uses the
// references to restore the order of each stream.

import { Buffer } from "node:buffer";
import type { StreamSocket } from "../../sockets/types.ts";
import { type Frame, FrameInput } from "./frames.ts";
import { type BulkOutput, type FrameOutput, SHORT_BYTES, type StreamOutput } from "./output.ts";
import { BULK, FRAME_BYTES } from "./wire.ts";

export const BULK_CONNECTIONS_MAX = 32;
/** How many bytes of long frames the shared connection carries until a bulk connection is open. */
const SHARED_BYTES_MAX = 64 * 1024;
/** Reading a bulk connection pauses while this much of its data awaits references. */
const EARLY_BYTES_MAX = 128 * 1024;

/** A position in the order of a stream. `bytes` is undefined until the frame has arrived. */
interface Slot {
  readonly stream: number;
  bytes: Buffer | undefined;
}

/** One bulk connection, with the frames and references that are not matched to each other yet. */
export class BulkConnection {
  readonly id: number;
  readonly socket: StreamSocket;
  readonly output: FrameOutput;
  /** `ending`: this side has stopped writing. `ended`: both sides have. */
  phase: "new" | "open" | "ending" | "ended" = "new";
  /** The stream that last wrote to this connection. */
  stream = 0;
  /** The sequence number of that write, to find the least recently used connection. */
  lastWrite = 0;
  /** Frames that arrived before their reference. This list or `awaitedSlots` is always empty. */
  readonly earlyFrames: Buffer[] = [];
  /** References that arrived before their frame. */
  readonly awaitedSlots: Slot[] = [];
  earlyBytes = 0;

  constructor(id: number, socket: StreamSocket, output: FrameOutput) {
    this.id = id;
    this.socket = socket;
    this.output = output;
  }
}

export interface BulkEvents {
  /** Handles a delayed frame, which is now next in its stream. */
  handle(frame: FrameInput): void;
  /**
   * The other side has ended a connection, and all its frames have arrived. It has been removed.
   */
  onFinished(connection: BulkConnection): void;
  /** Frames are lost, so the shared connection must close. */
  onFailed(): void;
  /** A stream sends or receives a long frame. */
  onLongFrame?(stream: number): void;
}

/** The bulk connections that belong to one shared connection, at either end. */
export class BulkConnections implements BulkOutput {
  readonly all: Map<number, BulkConnection> = new Map();
  /** The memory of the frames that wait for earlier ones of their streams. */
  heldBytes = 0;
  readonly #shared: FrameOutput;
  readonly #events: BulkEvents;
  /** For each stream that is missing a frame: the slot of that frame, and all later slots. */
  readonly #slots = new Map<number, Slot[]>();
  /** The streams that wait for a bulk connection to open or to drain. */
  readonly #blockedStreams = new Set<StreamOutput>();
  #isOffered = false;
  #sharedBytes = 0;
  #writeCount = 0;

  constructor(shared: FrameOutput, events: BulkEvents) {
    this.#shared = shared;
    this.#events = events;
    shared.bulk = this;
  }

  /**
   * Sets whether long frames should wait for a bulk connection, because the proxy will open one.
   */
  offer(isOffered: boolean): void {
    this.#isOffered = isOffered;
    this.#onConnectionsChanged();
  }

  /** Marks a connection in `all` as open, once both sides know it. */
  markOpen(connection: BulkConnection): void {
    connection.phase = "open";
    connection.socket.on("drain", () => this.#resumeBlockedStreams());
    this.#onConnectionsChanged();
  }

  /** Tells the other side that this side has stopped writing to a connection. */
  end(connection: BulkConnection): void {
    if (connection.phase === "open") connection.phase = "ending";
    this.#shared.writeControl({ type: BULK.end, flags: connection.id });
    this.#onConnectionsChanged();
  }

  close(): void {
    const all = [...this.all.values()];
    this.all.clear();
    this.#slots.clear();
    this.#blockedStreams.clear();
    for (const { socket } of all) socket.destroy();
  }

  canWrite(stream: StreamOutput): boolean {
    const connection = this.#connectionOf(stream.stream);
    // Without an open bulk connection, the shared connection carries a limited amount.
    const isFull = connection?.socket.writableNeedDrain ??
      (this.#isOffered && this.#sharedBytes >= SHARED_BYTES_MAX);
    if (isFull) this.#blockedStreams.add(stream);
    return !isFull;
  }

  write(frame: Frame): void {
    const { stream } = frame;
    const connection = this.#connectionOf(stream);
    this.#events.onLongFrame?.(stream);
    if (connection === undefined) {
      this.#sharedBytes += frame.payload.length;
      return this.#shared.write(frame);
    }
    connection.stream = stream;
    connection.lastWrite = ++this.#writeCount;
    this.#shared.writeControl({ stream, type: BULK.reference, flags: connection.id });
    connection.output.write(frame);
    connection.output.flush();
  }

  /**
   * Takes a frame of the shared connection if it is a reference or an `end`, or must wait behind a
   * missing frame of its stream. Returns false if the caller should handle the frame now.
   */
  intercepts(frame: FrameInput): boolean {
    const { type, stream } = frame;
    if (type !== BULK.reference && type !== BULK.end) {
      if (stream === 0) return false;
      if (frame.payload.length > SHORT_BYTES) this.#events.onLongFrame?.(stream);
      if (!this.#slots.has(stream)) return false;
      this.#fill(this.#addSlot(stream), Buffer.from(frame.encoded));
      return true;
    }
    const connection = this.all.get(/* id */ frame.flags);
    if (connection === undefined) this.#events.onFailed();
    else if (type === BULK.reference) this.#onReference(connection, stream);
    else {
      connection.phase = "ended";
      this.#finishIfDone(connection);
    }
    return true;
  }

  /** Receives a stream's frame from a bulk connection. */
  receive(connection: BulkConnection, { encoded }: FrameInput): void {
    const slot = connection.awaitedSlots.shift();
    if (slot !== undefined) {
      this.#fill(slot, encoded);
      return this.#finishIfDone(connection);
    }
    connection.earlyFrames.push(encoded);
    connection.earlyBytes += encoded.length;
    if (connection.earlyBytes > EARLY_BYTES_MAX) connection.socket.pause();
  }

  /** A stream keeps its connection, or takes the least recently used one that is not full. */
  #connectionOf(stream: number): BulkConnection | undefined {
    let best: BulkConnection | undefined;
    for (const each of this.all.values()) {
      if (each.phase !== "open") continue;
      if (each.stream === stream) return each;
      if (best === undefined || costOf(each) < costOf(best)) best = each;
    }
    return best;
  }

  #onConnectionsChanged(): void {
    this.#sharedBytes = 0;
    this.#resumeBlockedStreams();
  }

  #resumeBlockedStreams(): void {
    const blocked = [...this.#blockedStreams];
    this.#blockedStreams.clear();
    // Acknowledging nothing only makes a stream try to write again.
    for (const stream of blocked) stream.onAcknowledged(0);
  }

  #onReference(connection: BulkConnection, stream: number): void {
    const slot = this.#addSlot(stream);
    const bytes = connection.earlyFrames.shift();
    this.#events.onLongFrame?.(stream);
    if (bytes === undefined) {
      connection.awaitedSlots.push(slot);
      return;
    }
    const wasPaused = connection.earlyBytes > EARLY_BYTES_MAX;
    connection.earlyBytes -= bytes.length;
    this.#fill(slot, bytes);
    if (wasPaused && connection.earlyBytes <= EARLY_BYTES_MAX) connection.socket.resume();
  }

  #addSlot(stream: number): Slot {
    const slot: Slot = { stream, bytes: undefined };
    this.#slots.getOrInsert(stream, []).push(slot);
    this.heldBytes += FRAME_BYTES;
    return slot;
  }

  /** Stores a frame in its slot, and handles the frames of the stream that are now in order. */
  #fill(slot: Slot, bytes: Buffer): void {
    slot.bytes = bytes;
    this.heldBytes += bytes.length;
    // A frame may close the connection, which removes all slots.
    const slots = this.#slots.get(slot.stream) ?? [];
    while (slots[0]?.bytes !== undefined && this.#slots.has(slot.stream)) {
      const next = slots.shift()!.bytes!;
      if (slots.length === 0) this.#slots.delete(slot.stream);
      this.heldBytes -= FRAME_BYTES + next.length;
      const frame = new FrameInput(Infinity);
      frame.push(next);
      frame.next();
      this.#events.handle(frame);
    }
  }

  #finishIfDone(connection: BulkConnection): void {
    if (connection.phase !== "ended" || connection.awaitedSlots.length > 0) return;
    if (this.all.delete(connection.id)) this.#events.onFinished(connection);
  }
}

function costOf({ socket, lastWrite }: BulkConnection): number {
  return socket.writableNeedDrain ? Infinity : lastWrite;
}
