import type { Bytes } from "../base/bytes.ts";
import { OUTPUT_CHUNK_BYTES } from "../constants.ts";
import type { Protocol } from "../resp/encoder.ts";
import { ReplySlices } from "../resp/reply_slices.ts";
import type { HeldReply } from "../server/clients/unread_replies.ts";
import { LONG_OUTPUT_BYTES, writeParts } from "./socket_writes.ts";
import type { Outflow, OutputScheduler } from "./output_scheduler.ts";
import type { StreamSocket } from "../sockets/types.ts";

/** A long reply that is being written. */
interface LongReply {
  readonly slices: ReplySlices;
  readonly bytes: number;
  readonly held: HeldReply;
}

/**
 * A queue for the long output of a socket, which is written in slices. A queued reply shares its
 * strings with the data and is encoded only when the socket has space, so it needs no additional
 * memory.
 */
export class OutputQueue implements Outflow {
  /** Bytes that have not been written to the socket yet. */
  bytes = 0;
  /**
   * The total size of the queued replies, including written parts, as a reply stays in memory until
   * its end.
   */
  replyBytes = 0;
  readonly #socket: StreamSocket;
  readonly #scheduler: OutputScheduler;
  readonly #hasSpace: () => void;
  #parts: (Bytes | LongReply)[] = [];
  /** The number of written bytes of the first part, if it is a text. */
  #at = 0;
  /** Whether the queue waits for its turn. */
  #isWaiting = false;

  /** `hasSpace` is called after a write when the socket accepts more data. */
  constructor(
    socket: StreamSocket,
    scheduler: OutputScheduler,
    hasSpace: () => void,
  ) {
    this.#socket = socket;
    this.#scheduler = scheduler;
    this.#hasSpace = hasSpace;
  }

  push(text: Bytes): void {
    if (text === "") return;
    this.#parts.push(text);
    this.bytes += text.length;
    this.pump();
  }

  /** Adds parts. Short ones are joined, as each text takes a write of its own. */
  pushAll(parts: readonly Bytes[]): void {
    let joined = "";
    for (const part of parts) {
      if (part.length < LONG_OUTPUT_BYTES) joined += part;
      else {
        this.push(joined);
        this.push(part);
        joined = "";
      }
    }
    this.push(joined);
  }

  /**
   * Adds a reply that is too long to be encoded at once. `bytes` is its encoded size. The reply is
   * released when it has been written.
   */
  pushReply(held: HeldReply, protocol: Protocol, bytes: number): void {
    this.#parts.push({ slices: new ReplySlices(held.reply, protocol), bytes, held });
    this.bytes += bytes;
    this.replyBytes += bytes;
    this.pump();
  }

  /** Requests a turn if the socket accepts data. To be called again when the socket has drained. */
  pump(): void {
    if (this.#isWaiting || this.#parts.length === 0 || this.#socket.writableNeedDrain) return;
    this.#isWaiting = true;
    this.#scheduler.add(this);
  }

  writeSlice(): boolean {
    const slice = this.#nextSlice();
    this.bytes -= slice.length;
    writeParts(this.#socket, [slice], slice.length);
    const hasSpace = !this.#socket.writableNeedDrain;
    const goesOn = hasSpace && this.#parts.length > 0;
    this.#isWaiting = goesOn;
    if (hasSpace) this.#hasSpace();
    return goesOn;
  }

  clear(): void {
    for (const part of this.#parts) this.#release(part);
    this.#parts = [];
    this.#at = 0;
    this.bytes = 0;
  }

  #release(part: Bytes | LongReply): void {
    if (typeof part === "string") return;
    this.replyBytes -= part.bytes;
    part.held.release();
  }

  /** Returns the next slice; "" when the queue is empty. */
  #nextSlice(): Bytes {
    for (;;) {
      const [part] = this.#parts;
      if (part === undefined) return "";
      const slice = typeof part === "string"
        ? part.slice(this.#at, this.#at + OUTPUT_CHUNK_BYTES)
        : part.slices.next(OUTPUT_CHUNK_BYTES);
      this.#at += slice.length;
      const isOver = typeof part === "string" ? this.#at === part.length : slice === "";
      if (isOver) {
        this.#release(part);
        this.#parts.shift();
        this.#at = 0;
      }
      if (slice !== "") return slice;
    }
  }
}
