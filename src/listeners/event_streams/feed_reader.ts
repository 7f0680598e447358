import type { MessageCursor } from "../../base/log_place.ts";
import type { Departure } from "../http/protocol/response.ts";
import { HttpProblem } from "../http/types.ts";
import { problemEvent, TOO_SLOW_EVENT } from "./change_stream.ts";
import type { EventQueue } from "./event_queue.ts";
import { type EventSource, HEARTBEAT, lastEvent } from "./event_stream.ts";
import type { Finding } from "./local_sources.ts";

export interface FeedReaderOptions {
  readonly wake: () => void;
  readonly queue: EventQueue;
  /** Finds the source of the changes after a departure. */
  readonly findNext: (departure: Departure) => Promise<Finding>;
  /** Whether a proxy may move the stream. */
  readonly isMovable: boolean;
}

/**
 * A client's change feed. It reads from one source after another, as its tenant moves between
 * shards, and as their nodes fail. It departs itself only if its proxy is to follow the tenant.
 */
export class FeedReader implements EventSource {
  isOver = false;
  isDropped = false;
  departure: Departure | undefined;
  readonly cursor: EventSource["cursor"];
  readonly #options: FeedReaderOptions;
  /** Undefined between two sources. */
  #source: EventSource | undefined;
  /** The cursor at which the last source has ended. */
  #cursor: MessageCursor;
  /** The last event of a stream for which no further source was found. */
  #lastText = "";

  /** `first`: the result of the search for the changes after `cursor`. */
  constructor(options: FeedReaderOptions, first: Finding, cursor: MessageCursor) {
    this.#options = options;
    this.#cursor = cursor;
    if (options.isMovable) this.cursor = () => this.#source?.cursor?.() ?? this.#cursor;
    this.#continueWith(first);
  }

  next(): string {
    const source = this.#source;
    if (source === undefined) return this.#lastText;
    const text = source.next();
    const { isOver, isDropped, departure } = source;
    this.isDropped = isDropped;
    if (departure === undefined) this.isOver = isOver;
    else {
      source.close();
      this.#source = undefined;
      this.#cursor = departure.cursor;
      void this.#findNext(departure);
    }
    return text;
  }

  heartbeat(): string {
    return this.#source?.heartbeat() ?? HEARTBEAT;
  }

  dropAsTooSlow(): string {
    this.isOver = this.isDropped = true;
    return TOO_SLOW_EVENT;
  }

  lastEvents(reason: string): string {
    return lastEvent("end", reason);
  }

  close(): void {
    this.isOver = true;
    this.#source?.close();
  }

  async #findNext(departure: Departure): Promise<void> {
    const found = await this.#options.findNext(departure);
    if (this.isOver) return "make" in found ? found.discard?.() : undefined;
    this.#continueWith(found);
    this.#options.wake();
  }

  #continueWith(found: Finding): void {
    if ("make" in found) {
      this.#source = found.make(this.#options.wake, this.#options.queue);
      return;
    }
    this.isOver = true;
    if (found instanceof HttpProblem) this.#lastText = problemEvent(found);
    else this.departure = { shard: found.shard, cursor: this.#cursor };
  }
}
