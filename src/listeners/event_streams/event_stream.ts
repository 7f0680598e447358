import { type Bytes, utf8Encode } from "../../base/bytes.ts";
import type { MessageCursor } from "../../base/log_place.ts";
import type { BodyStream, Departure, MovableBody } from "../http/protocol/response.ts";
import { Checkpoints } from "./checkpoints.ts";
import type { MessageReader, SharedMessages } from "../../server/memory/shared_messages.ts";
import { EventQueue } from "./event_queue.ts";

/** The size of one write. A connection that does not read holds a copy of this much. */
const SLICE_CHARS = 16 * 1024;

/** Sources return their text in chunks of about this size. */
export const CHUNK_CHARS = 128 * 1024;

/** The most memory of one character in a string. */
const CHAR_BYTES = 2;

/** A comment, which clients ignore. It carries a new cursor to the proxy. */
export const NO_EVENT = ":\n\n";

export const HEARTBEAT = ": heartbeat\n\n";

export const NOT_MOVED = "the stream cannot continue on another node: events may have been lost";

/** The event with which a stream ends. After "dropped", its client has missed events. */
export function lastEvent(type: "end" | "dropped", data: string): string {
  return `event: ${type}\ndata: ${data}\n\n`;
}

/** The source of an event stream. All text is in the format of server-sent events, in UTF-8. */
export interface EventSource {
  /**
   * Returns the available events, at most some hundred KB; "" without events. Called when the
   * client can take more, and the queue of its stream is empty.
   */
  next(): string;
  /** Whether the stream ends after the last result of `next` is sent. */
  readonly isOver: boolean;
  /** Whether it ends because the client was too slow. */
  readonly isDropped: boolean;
  /** Set if the source is over because its events continue on another shard. */
  readonly departure?: Departure;
  /** Returns the text to send after a period without events. */
  heartbeat(): string;
  /** Returns the last event for a client that did not read for too long. */
  dropAsTooSlow(): string;
  /** Returns the last events, for a stream that the server ends after the available ones. */
  lastEvents(reason: string): string;
  /**
   * Only for a stream that a proxy may move: the cursor after the events that the source has
   * returned or queued. Undefined while the stream has not begun.
   */
  readonly cursor?: () => MessageCursor | undefined;
  /** The stream has ended, on either side. */
  close(): void;
}

/** Makes a source. The source calls `wake` when it has new events, or has added some to `queue`. */
export type SourceMaker = (wake: () => void, queue: EventQueue) => EventSource;

/** The callbacks to the owner of a stream. */
interface StreamOwner {
  readonly onSent: (bytes: number) => void;
  readonly onClosed: (stream: EventStream, isDropped: boolean) => void;
}

/**
 * The body of a text/event-stream response. It pulls events from its source only when the client
 * can take more, and holds the unsent text in a queue that is charged to the memory budget.
 */
export class EventStream implements BodyStream, MessageReader {
  readonly isEndless = true;
  readonly movable: MovableBody | undefined;
  /** Only if the stream is movable. */
  readonly #checkpoints: Checkpoints | undefined;
  #isCheckpointDue = false;
  /** Set if the stream continues on another shard, with its last cursor on this one. */
  #leaving: { readonly departure: Departure; readonly cursor?: MessageCursor } | undefined;
  readonly #source: EventSource;
  readonly #owner: StreamOwner;
  readonly #messages: SharedMessages;
  readonly #queue: EventQueue;
  /** Set while the client waits for more events. */
  #resolveNext: ((text: Bytes | undefined) => void) | undefined;
  /** Whether the source has ended. The queue is still sent. */
  #isClosed = false;
  /** Whether the queue was discarded too, perhaps within an event. */
  #isAborted = false;
  /** The calls of `beat` since something was sent. Several calls make one heartbeat interval. */
  #silentBeats = 0;
  /** The consecutive calls of `beat` at which the client had unread events and had read nothing. */
  #stalledBeats = 0;
  /** Whether there are events that the client has not read. */
  #isBehind = false;

  constructor(makeSource: SourceMaker, messages: SharedMessages, owner: StreamOwner) {
    this.#owner = owner;
    this.#messages = messages;
    this.#queue = new EventQueue(messages);
    this.#source = makeSource(() => this.wake(), this.#queue);
    messages.readers.add(this);
    if (this.#source.cursor === undefined) return;
    const checkpoints = this.#checkpoints = new Checkpoints();
    const lastChunk = utf8Encode(this.#source.lastEvents(NOT_MOVED));
    this.movable = {
      cursor: () => checkpoints.cursor,
      lastChunk,
      departure: () => this.#leaving?.departure,
    };
    this.wake();
  }

  next(): Bytes | undefined | Promise<Bytes | undefined> {
    this.#isBehind = false;
    this.#stalledBeats = 0;
    if (this.#isAborted) {
      return Promise.reject(new Error("The client of an event stream is too slow"));
    }
    const chunk = this.#nextChunk();
    if (chunk !== "") return chunk;
    return new Promise((resolve) => {
      this.#resolveNext = resolve;
    });
  }

  cancel(): void {
    this.#resolveNext = undefined;
    this.#close();
    this.#queue.clear();
    this.#messages.readers.delete(this);
  }

  get messageBytes(): number {
    return this.#queue.chars;
  }

  /**
   * Ends the stream after the current event. If the stream has already ended, aborts its
   * connection.
   */
  dropForMemory(): void {
    if (!this.#isClosed) return this.#dropAsTooSlow();
    this.#isAborted = true;
    this.cancel();
  }

  /** Called by the source when there are new events. */
  wake(): void {
    if (this.#checkpoints === undefined) this.#wakeClient();
    else if (!this.#isCheckpointDue) {
      // The cursor covers a message only after the message's delivery to all subscribers.
      this.#isCheckpointDue = true;
      queueMicrotask(() => {
        this.#isCheckpointDue = false;
        // The proxy passes the events on only when a checkpoint follows, also if they are sent.
        const isUnmarked = this.#queue.takenChars > 0 && this.#checkpoints!.cursor === undefined;
        if (isUnmarked && this.#queue.chars === 0 && !this.#isClosed) this.#queue.push(NO_EVENT);
        this.#addCheckpoint();
        this.#wakeClient();
      });
    }
    this.#messages.onQueued();
  }

  #wakeClient(): void {
    if (this.#resolveNext === undefined) this.#isBehind = true;
    else this.#send("");
  }

  /** Lets a proxy move the stream after the events that are queued now. */
  #addCheckpoint(): void {
    const cursor = this.#source.cursor?.();
    if (cursor === undefined || this.#queue.chars === 0) return;
    this.#checkpoints!.add(this.#queue.takenChars + this.#queue.chars, cursor);
  }

  /**
   * Called at regular intervals. Sends a heartbeat after `silentBeatsMax` calls without events.
   * Ends the stream after `stalledBeatsMax` calls in which the client has read nothing.
   */
  beat(silentBeatsMax: number, stalledBeatsMax: number): void {
    if (this.#isClosed) return;
    if (this.#resolveNext !== undefined) {
      this.#stalledBeats = 0;
      if (++this.#silentBeats >= silentBeatsMax) {
        this.#queue.push(this.#source.heartbeat());
        this.wake();
      }
      return;
    }
    this.#stalledBeats = this.#isBehind ? this.#stalledBeats + 1 : 0;
    if (this.#stalledBeats >= stalledBeatsMax) this.#dropAsTooSlow();
  }

  /** Ends the stream with the available events and one that gives the reason. */
  finish(reason: string): void {
    if (!this.#isClosed) {
      const text = this.#source.next();
      const hasLastEvent = this.#source.isOver && this.#source.departure === undefined;
      this.#end(hasLastEvent ? text : text + this.#source.lastEvents(reason));
    }
  }

  #dropAsTooSlow(): void {
    this.#queue.dropUnsentEvents();
    this.#end(this.#source.dropAsTooSlow());
  }

  #end(lastText: string): void {
    this.#close();
    this.#send(lastText);
  }

  /** Queues a text, and gives a waiting client its next chunk. */
  #send(text: string): void {
    this.#queue.push(text);
    const resolveNext = this.#resolveNext;
    if (resolveNext === undefined) return;
    const chunk = this.#nextChunk();
    if (chunk === "") return;
    this.#resolveNext = undefined;
    resolveNext(chunk);
  }

  /** Returns "" without events, and undefined at the end. */
  #nextChunk(): Bytes | undefined {
    if (this.#queue.chars === 0 && !this.#isClosed) this.#pull();
    if (this.#queue.chars > 0) return this.#encodeAndCount(this.#takeSlice());
    if (!this.#isClosed) return "";
    if (this.#leaving !== undefined) this.#checkpoints!.cursor = this.#leaving.cursor;
    this.cancel();
    return undefined;
  }

  /** Queues the source's next events. */
  #pull(): void {
    this.#queue.push(this.#source.next());
    this.#messages.onAllocate(CHAR_BYTES * this.#queue.chars);
    const { isOver, departure } = this.#source;
    if (!isOver) return this.#addCheckpoint();
    if (departure !== undefined) this.#leaving = { departure, cursor: this.#source.cursor!() };
    this.#close();
  }

  #takeSlice(): string {
    const queue = this.#queue;
    const checkpoints = this.#checkpoints;
    if (this.#isClosed || this.#source.isOver) checkpoints?.clear();
    const text = queue.take(checkpoints?.chunkChars(queue.takenChars, SLICE_CHARS) ?? SLICE_CHARS);
    checkpoints?.advance(queue.takenChars);
    return text;
  }

  #encodeAndCount(text: string): Bytes {
    this.#silentBeats = 0;
    this.#messages.onAllocate(CHAR_BYTES * text.length);
    const bytes = utf8Encode(text);
    this.#owner.onSent(bytes.length);
    return bytes;
  }

  #close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#source.close();
    this.#owner.onClosed(this, this.#source.isDropped);
  }
}
