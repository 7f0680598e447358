import { type EventSource, lastEvent } from "./event_stream.ts";
import type {
  MessageReader,
  SharedMessage,
  SharedMessages,
} from "../../server/memory/shared_messages.ts";

const TOO_SLOW = "too slow: unread events were dropped";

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
  /** The waiting events are those from `#first` on. Streams of one channel share their strings. */
  #events: (SharedMessage | undefined)[] = [];
  #first = 0;
  /** The number of characters of the first one that are sent. */
  #at = 0;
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

  sendLine(data: string): void {
    if (this.isOver) return;
    const { waitingCharsMax, wake } = this.#options;
    const isTooSlow = this.#waitingChars > 0 &&
      this.#waitingChars + data.length > waitingCharsMax();
    // Text that was already passed to the connection is still sent.
    if (isTooSlow) return this.dropForMemory();
    const event = this.#options.messages.hold(data, "event", eventOf);
    this.#events.push(event);
    this.#waitingChars += event.text.length;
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
    return this.isOver ? this.#lastText : this.#take(SLICE_CHARS);
  }

  heartbeat(): string {
    return ": heartbeat\n\n";
  }

  dropAsTooSlow(): string {
    if (this.#lastText !== "") return this.#lastText;
    const begun = this.#at === 0 ? "" : this.#events[this.#first]!.text.slice(this.#at);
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

function eventOf(data: string): string {
  return `data: ${data}\n\n`;
}
