import { type EventSource, lastEvent, PIECE_CHARS } from "./event_stream.ts";

const TOO_SLOW = "too slow: unread events were dropped";

export interface LineStreamOptions {
  readonly wake: () => void;
  /** The most characters that may wait for the client. Above it the client is dropped. */
  readonly waitingCharsMax: () => number;
}

/** A stream of one-line events. The events are not stored, so a slow client is dropped. */
export class LineStream implements EventSource {
  isOver = false;
  isDropped = false;
  readonly #options: LineStreamOptions;
  readonly #errorEvent: (reason: string) => string;
  #onClose: () => void = () => {};
  /** The waiting events are those from `#first` on. Streams of one channel share their strings. */
  #events: string[] = [];
  #first = 0;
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
    this.#onClose = open(this);
    if (this.isOver) this.#onClose();
  }

  sendLine(data: string): void {
    if (this.isOver) return;
    const { waitingCharsMax, wake } = this.#options;
    const isTooSlow = this.#waitingChars > 0 &&
      this.#waitingChars + data.length > waitingCharsMax();
    // Text that was already passed to the connection is still sent.
    this.#add(isTooSlow ? this.dropAsTooSlow() : `data: ${data}\n\n`);
    wake();
  }

  /** Ends the stream after the waiting events, as it has missed some. */
  drop(reason: string): void {
    this.#add(this.#dropped(reason));
    this.#options.wake();
  }

  next(): string {
    return this.#take(this.isOver ? Infinity : PIECE_CHARS);
  }

  heartbeat(): string {
    return ": heartbeat\n\n";
  }

  dropAsTooSlow(): string {
    this.#events = [];
    this.#first = this.#waitingChars = 0;
    return this.#dropped(TOO_SLOW);
  }

  ending(reason: string): string {
    return this.#take(Infinity) + this.#errorEvent(reason) + lastEvent("end", reason);
  }

  close(): void {
    this.isOver = true;
    this.#onClose();
  }

  #dropped(reason: string): string {
    this.isDropped = true;
    this.close();
    return this.#errorEvent(reason) + lastEvent("dropped", reason);
  }

  #add(event: string): void {
    this.#events.push(event);
    this.#waitingChars += event.length;
  }

  /** Removes the oldest events, until they have at least this many characters. */
  #take(chars: number): string {
    let text = "";
    while (text.length < chars && this.#first < this.#events.length) {
      text += this.#events[this.#first++];
    }
    this.#waitingChars -= text.length;
    if (this.#first * 2 >= this.#events.length) {
      this.#events = this.#events.slice(this.#first);
      this.#first = 0;
    }
    return text;
  }
}
