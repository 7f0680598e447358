import { type EventSource, lastEvent } from "./event_stream.ts";
import {
  APART_BYTES_MIN,
  type MessageReader,
  type SharedMessage,
  type SharedMessages,
} from "../../server/memory/shared_messages.ts";

const TOO_SLOW = "too slow: unread events were dropped";
const EVENT_END = "\n\n";

/** A connection that does not read keeps a copy of this much. */
const SLICE_CHARS = 16 * 1024;

export interface LineStreamOptions {
  readonly messages: SharedMessages;
  readonly wake: () => void;
  /** The most characters that may wait for the client. Above it the client is dropped. */
  readonly waitingCharsMax: () => number;
}

/** A stream of one-line events. The events are not stored, so a slow client is dropped. */
export class LineStream implements EventSource, MessageReader {
  isOver = false;
  isDropped = false;
  readonly #options: LineStreamOptions;
  readonly #errorEvent: (reason: string) => string;
  #onClose: () => void = () => {};
  /** The waiting events, long ones in three parts, are those from `#first` on. */
  #events: (SharedMessage | undefined)[] = [];
  #first = 0;
  /** The number of characters of the first one that are sent. */
  #at = 0;
  /** Whether only a part of an event is sent. */
  #isInEvent = false;
  /** What follows the events of a stream that has ended. */
  #lastText = "";
  #waitingChars = 0;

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
    options.messages.readers.add(this);
    this.#onClose = open(this);
    if (this.isOver) this.#onClose();
  }

  /** Sends `head` and `data` as one line. */
  sendLine(data: string, head = ""): void {
    if (this.isOver) return;
    const { waitingCharsMax, wake } = this.#options;
    const isTooSlow = this.#waitingChars > 0 &&
      this.#waitingChars + data.length > waitingCharsMax();
    // Text that was already passed to the connection is still sent.
    if (isTooSlow) return this.dropForMemory();
    const parts = data.length < APART_BYTES_MIN
      ? [`data: ${head}${data}${EVENT_END}`]
      : [`data: ${head}`, data, EVENT_END];
    for (const part of parts) {
      this.#events.push(this.#options.messages.hold(part));
      this.#waitingChars += part.length;
    }
    wake();
  }

  get messageBytes(): number {
    return this.#waitingChars;
  }

  dropForMemory(): void {
    this.#lastText = this.dropAsTooSlow();
    this.#options.wake();
  }

  /** Ends the stream after the waiting events, as it has missed some. */
  drop(reason: string): void {
    this.#lastText += this.#take(Infinity) + this.#dropped(reason);
    this.#options.wake();
  }

  next(): string {
    this.#options.messages.onCopy(2 * Math.min(this.#waitingChars, SLICE_CHARS));
    return this.isOver ? this.#lastText : this.#take(SLICE_CHARS);
  }

  heartbeat(): string {
    return ": heartbeat\n\n";
  }

  dropAsTooSlow(): string {
    if (this.#lastText !== "") return this.#lastText;
    let begun = "";
    while (this.#isInEvent) begun += this.#take(this.#events[this.#first]!.text.length - this.#at);
    return begun + this.#dropped(TOO_SLOW);
  }

  ending(reason: string): string {
    return this.#lastText + this.#take(Infinity) + this.#errorEvent(reason) +
      lastEvent("end", reason);
  }

  close(): void {
    this.isOver = true;
    this.#take(Infinity);
    this.#options.messages.readers.delete(this);
    this.#onClose();
  }

  #dropped(reason: string): string {
    this.isDropped = true;
    this.close();
    return this.#errorEvent(reason) + lastEvent("dropped", reason);
  }

  /** Removes about this many characters of the oldest events. */
  #take(chars: number): string {
    let text = "";
    while (text.length < chars && this.#first < this.#events.length) {
      const event = this.#events[this.#first]!;
      let end = Math.min(event.text.length, this.#at + chars - text.length);
      // A surrogate pair stays together.
      if (event.text.codePointAt(end - 1)! > 0xffff) end++;
      text += event.text.slice(this.#at, end);
      this.#at = end % event.text.length;
      this.#isInEvent = this.#at > 0 || !event.text.endsWith(EVENT_END);
      if (this.#at > 0) break;
      this.#events[this.#first++] = undefined;
      this.#options.messages.release(event);
    }
    this.#waitingChars -= text.length;
    if (this.#first * 2 >= this.#events.length) {
      this.#events = this.#events.slice(this.#first);
      this.#first = 0;
    }
    return text;
  }
}
