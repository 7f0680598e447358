import { type EventSource, HEARTBEAT, lastEvent, NO_EVENT } from "./event_stream.ts";
import {
  SEPARATE_PAYLOAD_BYTES_MIN,
  type SharedMessages,
} from "../../server/memory/shared_messages.ts";
import type { Departure } from "../http/protocol/response.ts";
import { EVENT_END, type EventQueue } from "./event_queue.ts";

const TOO_SLOW = "too slow: unread events were dropped";
const TENANT_MOVED = "the tenant has moved to another shard";

export interface LineStreamOptions {
  readonly messages: SharedMessages;
  readonly queue: EventQueue;
  readonly wake: () => void;
  /** The most characters that may wait for the client. Above it the client is dropped. */
  readonly waitingCharsMax: () => number;
}

/** A stream of one-line events. The events are not stored, so a slow client is dropped. */
export class LineStream implements EventSource {
  isOver = false;
  isDropped = false;
  cursor: EventSource["cursor"];
  departure: Departure | undefined;
  readonly #options: LineStreamOptions;
  readonly #errorEvent: (reason: string) => string;
  #stopSource: () => void = () => {};
  /** What follows the events of a stream that has ended. */
  #lastText = "";

  /**
   * `open` starts the source of the lines and returns a function that stops it. `errorEvent`
   * returns text that precedes the last event.
   */
  constructor(
    options: LineStreamOptions,
    open: (stream: LineStream) => () => void,
    errorEvent: (reason: string) => string = () => "",
  ) {
    this.#options = options;
    this.#errorEvent = errorEvent;
    this.#stopSource = open(this);
    if (this.isOver) this.#stopSource();
  }

  /** Sends `head` and `data` as one line. */
  sendLine(data: string, head = ""): void {
    if (this.isOver) return;
    const { queue, waitingCharsMax, wake } = this.#options;
    if (queue.chars > 0 && queue.chars + data.length > waitingCharsMax()) {
      queue.dropUnsentEvents();
      return this.drop(TOO_SLOW);
    }
    if (data.length < SEPARATE_PAYLOAD_BYTES_MIN) queue.push(`data: ${head}${data}${EVENT_END}`);
    else for (const part of [`data: ${head}`, data, EVENT_END]) queue.push(part);
    wake();
  }

  /** Makes a proxy learn the new cursor of a stream that may have no events. */
  sendCursor(): void {
    const { queue, wake } = this.#options;
    if (this.isOver) return;
    if (queue.chars === 0) queue.push(NO_EVENT);
    wake();
  }

  /** Ends the stream after the queued events, because the client has missed some events. */
  drop(reason: string): void {
    this.#lastText += this.#closeAsDropped(reason);
    this.#options.wake();
  }

  /** Ends the stream after the queued events, because its tenant has moved to another shard. */
  leave(departure?: Departure): void {
    if (this.isOver) return;
    const cursor = this.cursor?.();
    if (cursor === undefined || departure === undefined) {
      this.#lastText = this.lastEvents(TENANT_MOVED);
    } else {
      this.departure = departure;
      this.cursor = () => cursor;
    }
    this.close();
    this.#options.wake();
  }

  next(): string {
    return this.#lastText;
  }

  heartbeat(): string {
    return HEARTBEAT;
  }

  dropAsTooSlow(): string {
    return this.#lastText || this.#closeAsDropped(TOO_SLOW);
  }

  lastEvents(reason: string): string {
    return this.#errorEvent(reason) + lastEvent("end", reason);
  }

  close(): void {
    this.isOver = true;
    this.#stopSource();
  }

  #closeAsDropped(reason: string): string {
    this.isDropped = true;
    this.close();
    return this.#errorEvent(reason) + lastEvent("dropped", reason);
  }
}
