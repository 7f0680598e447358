import { Buffer } from "node:buffer";
import { type Bytes, sliceBytes } from "../../base/bytes.ts";
import { OUTPUT_CHUNK_BYTES } from "../../constants.ts";
import { NO_SPACE, type Protocol, writeReply } from "../../resp/encoder.ts";
import { MeasuredReply, type Reply } from "../../resp/reply.ts";
import { encodedBytes } from "../../resp/reply_slices.ts";
import {
  LONG_OUTPUT_BYTES,
  type OutputPart,
  textOf,
  writeCopy,
  writeParts,
} from "../socket_writes.ts";
import type { StreamSocket } from "../../sockets/types.ts";

/** The size of the shared buffer. Only the pages that are touched become resident. */
const SHARED_BYTES = 1024 * 1024;

/** The buffer for the replies of all clients. It is reset when no client has bytes in it. */
const shared = { memory: Buffer.allocUnsafeSlow(SHARED_BYTES), used: 0, holders: 0 };

/**
 * A client's replies of one event loop iteration. The replies to a pipeline are consecutive, so
 * they are encoded next to each other in the shared buffer, and written to the socket from there.
 * When that buffer is full, replies are queued unencoded, because encoding would give each client
 * its own copy of the same data.
 */
export class TurnOutput {
  bytes = 0;
  /** The output that precedes this client's bytes in the shared buffer. */
  #parts: OutputPart[] | undefined;
  /** This client's range in the shared buffer; `#end` is 0 if it has none. */
  #start = 0;
  #end = 0;

  /** Adds a reply. Returns false, and adds nothing, if it is longer than OUTPUT_CHUNK_BYTES. */
  add(reply: Reply, protocol: Protocol): boolean {
    // A long string is copied only when it is written.
    const isLong = typeof reply === "string"
      ? reply.length >= LONG_OUTPUT_BYTES
      : reply instanceof MeasuredReply;
    if (isLong) return this.#addUnencoded(reply, protocol);
    const { memory, used } = shared;
    const endMax = Math.min(SHARED_BYTES, used + OUTPUT_CHUNK_BYTES);
    const end = writeReply(memory, used, endMax, reply, protocol);
    if (end === NO_SPACE) {
      const isBufferFull = endMax === SHARED_BYTES;
      return isBufferFull ? this.#addUnencoded(reply, protocol) : false;
    }
    // A client's range must be contiguous, but another client may have written after it.
    if (this.#end !== used) this.#copyOutOfShared();
    if (this.#end === 0) {
      this.#start = used;
      shared.holders++;
    }
    this.#end = shared.used = end;
    this.bytes += end - used;
    return true;
  }

  /** Queues a reply that is encoded only when it is written. Returns false if it is too long. */
  #addUnencoded(reply: Reply, protocol: Protocol): boolean {
    const bytes = encodedBytes(reply, protocol, OUTPUT_CHUNK_BYTES);
    if (bytes > OUTPUT_CHUNK_BYTES) return false;
    this.#addPart({ reply, protocol }, bytes);
    return true;
  }

  /** Adds bytes that are encoded already. */
  addText(text: Bytes): void {
    this.#addPart(text, text.length);
  }

  #addPart(part: OutputPart, bytes: number): void {
    this.#copyOutOfShared();
    this.#parts ??= [];
    this.#parts.push(part);
    this.bytes += bytes;
  }

  /** Writes everything, and keeps nothing. */
  writeTo(socket: StreamSocket): void {
    const { bytes } = this;
    if (this.#parts !== undefined) return writeParts(socket, this.#takeParts(), bytes);
    const start = this.#start;
    this.clear();
    writeCopy(socket, shared.memory, start, start + bytes);
  }

  /** Returns everything, and keeps nothing. */
  take(): readonly Bytes[] {
    return this.#takeParts().map(textOf);
  }

  #takeParts(): readonly OutputPart[] {
    this.#copyOutOfShared();
    const parts = this.#parts ?? [];
    this.clear();
    return parts;
  }

  clear(): void {
    this.#releaseRange();
    this.#parts = undefined;
    this.bytes = 0;
    if (shared.holders === 0) shared.used = 0;
  }

  /** Moves this client's bytes out of the shared buffer into a string. */
  #copyOutOfShared(): void {
    if (this.#end === 0) return;
    this.#parts ??= [];
    this.#parts.push(sliceBytes(shared.memory, this.#start, this.#end));
    this.#releaseRange();
  }

  #releaseRange(): void {
    if (this.#end !== 0) shared.holders--;
    this.#start = this.#end = 0;
  }
}
