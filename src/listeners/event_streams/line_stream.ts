import type { EventSource } from "./event_stream.ts";

/** The most buffered characters for a slow client. Above it the client is dropped. */
const WAITING_CHARS_MAX = 1024 * 1024;

/** The last event for a client that was too slow, as missed events are not stored. */
const TOO_SLOW = "event: dropped\ndata: too slow: unread events were dropped\n\n";

/** A stream of one-line events. The events are not stored, so a slow client is dropped. */
export class LineStream implements EventSource {
  isOver = false;
  isDropped = false;
  readonly #wake: () => void;
  #onClose: () => void = () => {};
  #text = "";

  /** `open` starts the source of the lines and returns a function that stops it. */
  constructor(wake: () => void, open: (stream: LineStream) => () => void) {
    this.#wake = wake;
    this.#onClose = open(this);
    if (this.isOver) this.#onClose();
  }

  sendLine(data: string): void {
    if (this.isOver) return;
    if (this.#text.length + data.length > WAITING_CHARS_MAX && this.#text !== "") {
      // Text that was already passed to the connection is still sent.
      this.#text = this.dropAsTooSlow();
    } else {
      this.#text += `data: ${data}\n\n`;
    }
    this.#wake();
  }

  /** Ends the stream with this event. */
  drop(event: string): void {
    this.dropAsTooSlow();
    this.#text += event;
    this.#wake();
  }

  next(): string {
    const text = this.#text;
    this.#text = "";
    return text;
  }

  heartbeat(): string {
    return ": heartbeat\n\n";
  }

  dropAsTooSlow(): string {
    this.isDropped = true;
    this.close();
    return TOO_SLOW;
  }

  close(): void {
    this.isOver = true;
    this.#onClose();
  }
}
