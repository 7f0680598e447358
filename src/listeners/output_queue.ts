import type { Bytes } from "../base/bytes.ts";
import { OUTPUT_CHUNK_BYTES } from "../constants.ts";
import type { Protocol } from "../resp/encoder.ts";
import { ReplySlices } from "../resp/reply_slices.ts";
import type { HeldReply } from "../server/clients/unread_replies.ts";
import { LONG_OUTPUT_BYTES, writeParts } from "./socket_writes.ts";
import type { Outflow, OutputScheduler } from "./output_scheduler.ts";
import type { StreamSocket } from "../sockets/types.ts";
import type { SharedMessage, SharedMessages } from "../server/memory/shared_messages.ts";

/** A long reply that is being written. */
interface LongReply {
  readonly slices: ReplySlices;
  readonly bytes: number;
  readonly held: HeldReply;
}

/** Consecutive messages, shared with other queues. Those from `first` on are not written yet. */
interface MessageRun {
  readonly account: SharedMessages;
  readonly messages: (SharedMessage | undefined)[];
  first: number;
}

type Part = Bytes | LongReply | MessageRun;

/**
 * The most messages in one run. The array slots of written messages are freed only with the run.
 */
const RUN_MESSAGES_MAX = 1024;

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
  /** The part of `bytes` that belongs to shared messages. */
  messageBytes = 0;
  /** The slice size for shared messages. A full socket holds a copy of one slice. */
  messageSliceBytes: number = OUTPUT_CHUNK_BYTES;
  /** Whether nothing may be written for now. Call `pump` after clearing it. */
  isHeld = false;
  readonly #socket: StreamSocket;
  readonly #scheduler: OutputScheduler;
  readonly #onSpace: () => void;
  #parts: Part[] = [];
  /** The number of written bytes of the first part, if it is a text or a message. */
  #firstPartOffset = 0;
  /** Whether the queue is waiting in the scheduler. */
  #isScheduled = false;

  /** `onSpace` is called after a write when the socket accepts more data. */
  constructor(
    socket: StreamSocket,
    scheduler: OutputScheduler,
    onSpace: () => void,
  ) {
    this.#socket = socket;
    this.#scheduler = scheduler;
    this.#onSpace = onSpace;
  }

  push(text: Bytes): void {
    if (text === "") return;
    this.#parts.push(text);
    this.bytes += text.length;
    this.pump();
  }

  /** Adds parts. Short parts are joined, because each queued string costs a separate write. */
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
   * Adds a reply that is too long to be encoded in one step. `bytes` is its encoded size. The reply
   * is released when it has been written.
   */
  pushReply(held: HeldReply, protocol: Protocol, bytes: number): void {
    this.#parts.push({ slices: new ReplySlices(held.reply, protocol), bytes, held });
    this.bytes += bytes;
    this.replyBytes += bytes;
    this.pump();
  }

  /** Adds a message, which is released when it has been written. */
  pushMessage(account: SharedMessages, message: SharedMessage): void {
    const last = this.#parts.at(-1);
    if (isRun(last) && last.messages.length < RUN_MESSAGES_MAX) last.messages.push(message);
    else this.#parts.push({ account, messages: [message], first: 0 });
    this.bytes += message.text.length;
    this.messageBytes += message.text.length;
    this.pump();
  }

  /** Writes short messages without the scheduler, so that subscribers keep up with publishers. */
  writeMessages(): void {
    const socket = this.#socket;
    if (this.isHeld) return;
    while (!socket.writableNeedDrain || socket.writableLength < this.messageSliceBytes / 2) {
      const run = this.#parts[0];
      if (!isRun(run) || run.messages[run.first]!.text.length > OUTPUT_CHUNK_BYTES) return;
      this.#write([this.#sliceOfRun(run)]);
    }
  }

  #write(slice: readonly Bytes[]): void {
    const bytes = slice.reduce((sum, { length }) => sum + length, 0);
    this.bytes -= bytes;
    this.writeNow(slice, bytes);
  }

  /** Writes parts with a total size of `bytes`, ahead of anything that is queued. */
  writeNow(parts: readonly Bytes[], bytes: number): void {
    this.#scheduler.onWrite(bytes);
    writeParts(this.#socket, parts, bytes);
  }

  #sliceOfRun(run: MessageRun): Bytes {
    const bytesMax = Math.min(this.messageSliceBytes, OUTPUT_CHUNK_BYTES);
    let slice = "";
    while (slice.length < bytesMax && run.first < run.messages.length) {
      const message = run.messages[run.first]!;
      const from = this.#firstPartOffset;
      const chunk = message.text.slice(from, from + bytesMax - slice.length);
      slice += chunk;
      this.#firstPartOffset += chunk.length;
      if (this.#firstPartOffset < message.text.length) break;
      this.#firstPartOffset = 0;
      run.messages[run.first++] = undefined;
      run.account.release(message);
    }
    if (run.first === run.messages.length) this.#parts.shift();
    this.messageBytes -= slice.length;
    return slice;
  }

  /** Joins the scheduler's queue if the socket accepts data. Call it again after a drain. */
  pump(): void {
    if (this.isHeld) return;
    if (this.#isScheduled || this.#parts.length === 0 || this.#socket.writableNeedDrain) return;
    this.#isScheduled = true;
    this.#scheduler.add(this);
  }

  /** Called by the scheduler. Returns whether the queue stays scheduled. */
  writeSlice(): boolean {
    if (this.isHeld) return this.#isScheduled = false;
    this.#write(this.#nextSlice());
    const hasSpace = !this.#socket.writableNeedDrain;
    const hasMore = hasSpace && this.#parts.length > 0;
    this.#isScheduled = hasMore;
    if (hasSpace) this.#onSpace();
    return hasMore;
  }

  clear(): void {
    for (const part of this.#parts) this.#release(part);
    this.#parts = [];
    this.#firstPartOffset = 0;
    this.bytes = this.messageBytes = 0;
  }

  #release(part: Part): void {
    if (typeof part === "string") return;
    if (isRun(part)) return part.messages.forEach((each) => each && part.account.release(each));
    this.replyBytes -= part.bytes;
    part.held.release();
  }

  /** Returns the texts of the next slice; none when the queue is empty. */
  #nextSlice(): readonly Bytes[] {
    for (;;) {
      const [part] = this.#parts;
      if (part === undefined) return [];
      if (isRun(part)) return [this.#sliceOfRun(part)];
      if (typeof part === "string") return [this.#sliceOfText(part)];
      const slice = part.slices.nextParts(OUTPUT_CHUNK_BYTES);
      if (slice.length > 0) return slice;
      this.#release(part);
      this.#parts.shift();
    }
  }

  #sliceOfText(text: Bytes): Bytes {
    const slice = text.slice(this.#firstPartOffset, this.#firstPartOffset + OUTPUT_CHUNK_BYTES);
    this.#firstPartOffset += slice.length;
    if (this.#firstPartOffset === text.length) {
      this.#parts.shift();
      this.#firstPartOffset = 0;
    }
    return slice;
  }
}

function isRun(part: Part | undefined): part is MessageRun {
  return typeof part === "object" && "messages" in part;
}
