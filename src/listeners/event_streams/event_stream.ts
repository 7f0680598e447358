import { type Bytes, utf8Encode } from "../../base/bytes.ts";
import type { BodyStream } from "../http/protocol/response.ts";

/** Sources return their text in pieces of about this size. */
export const PIECE_CHARS = 128 * 1024;

/** The event with which a stream ends. After "dropped", its client has missed events. */
export function lastEvent(type: "end" | "dropped", data: string): string {
  return `event: ${type}\ndata: ${data}\n\n`;
}

/** The source of an event stream. All text is in the format of server-sent events, in UTF-8. */
export interface EventSource {
  /**
   * Returns the available events, at most some hundred KB; "" without events. Called when the
   * client can take more, so slow clients need no buffer.
   */
  next(): string;
  /** Whether the stream ends after the last result of `next` is sent. */
  readonly isOver: boolean;
  /** Whether it ends because the client was too slow. */
  readonly isDropped: boolean;
  /** Returns the text to send after a period without events. */
  heartbeat(): string;
  /** Returns the last event for a client that did not read for too long. */
  dropAsTooSlow(): string;
  /** Returns the available events, and the last one, for a stream that the server ends. */
  ending(reason: string): string;
  /** The stream has ended, on either side. */
  close(): void;
}

/** The callbacks to the owner of a stream. */
interface Keeper {
  readonly sent: (bytes: number) => void;
  readonly closed: (stream: EventStream, isDropped: boolean) => void;
}

/** The body of a text/event-stream response. */
export class EventStream implements BodyStream {
  readonly isEndless = true;
  readonly #source: EventSource;
  readonly #keeper: Keeper;
  /** Set while the client waits for more events. */
  #supply: ((text: Bytes | undefined) => void) | undefined;
  /** The text that the client has not read when the stream ends. */
  #lastWords = "";
  #isClosed = false;
  /** The number of beats since something was sent. Several beats make a heartbeat interval. */
  #silentBeats = 0;
  #stalledBeats = 0;
  /** Whether there are events that the client has not read. */
  #isBehind = false;

  constructor(source: EventSource, keeper: Keeper) {
    this.#source = source;
    this.#keeper = keeper;
  }

  next(): Bytes | undefined | Promise<Bytes | undefined> {
    this.#isBehind = false;
    this.#stalledBeats = 0;
    if (this.#isClosed) return this.#takeLastWords();
    const text = this.#source.next();
    if (text !== "" || this.#source.isOver) return this.#given(text);
    return new Promise((resolve) => {
      this.#supply = resolve;
    });
  }

  cancel(): void {
    this.#close();
  }

  /** Called by the source when there are new events. */
  wake(): void {
    if (this.#supply === undefined) this.#isBehind = true;
    else this.#supplyWith(this.#source.next());
  }

  /**
   * Called at regular intervals. After `beats` without events a heartbeat is sent; after `stalls`
   * without reading the stream ends.
   */
  beat(beats: number, stalls: number): void {
    if (this.#isClosed) return;
    if (this.#supply !== undefined) {
      this.#stalledBeats = 0;
      if (++this.#silentBeats >= beats) this.#supplyWith(this.#source.heartbeat());
      return;
    }
    this.#stalledBeats = this.#isBehind ? this.#stalledBeats + 1 : 0;
    if (this.#stalledBeats >= stalls) this.end(this.#source.dropAsTooSlow());
  }

  /** Ends the stream with the available events and one that gives the reason. */
  finish(reason: string): void {
    if (!this.#isClosed) this.end(this.#source.ending(reason));
  }

  /** Ends the stream with a last text. */
  end(words: string): void {
    if (this.#isClosed) return;
    this.#lastWords = words;
    const supply = this.#supply;
    this.#close();
    supply?.(this.#takeLastWords());
  }

  #supplyWith(text: string): void {
    if (text === "" && !this.#source.isOver) return;
    const supply = this.#supply;
    this.#supply = undefined;
    supply?.(this.#given(text));
  }

  #given(text: string): Bytes | undefined {
    this.#silentBeats = 0;
    if (!this.#source.isOver) return this.#encoded(text);
    this.end(text);
    return this.#takeLastWords();
  }

  #takeLastWords(): Bytes | undefined {
    const words = this.#lastWords;
    this.#lastWords = "";
    return words === "" ? undefined : this.#encoded(words);
  }

  #encoded(text: string): Bytes {
    const bytes = utf8Encode(text);
    this.#keeper.sent(bytes.length);
    return bytes;
  }

  #close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#supply = undefined;
    this.#source.close();
    this.#keeper.closed(this, this.#source.isDropped);
  }
}
