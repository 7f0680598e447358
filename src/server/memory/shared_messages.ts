/** The memory of a message besides its text, and of its place in the queue of a subscriber. */
const MESSAGE_BYTES = 96;
export const HOLDER_BYTES = 16;

/** An encoded message that waits for some subscribers. */
export interface SharedMessage {
  readonly text: string;
  holders: number;
}

/** A subscriber for which messages wait. */
export interface MessageReader {
  /** The size of those messages. */
  readonly messageBytes: number;
  /** Ends the subscriber, which releases its messages. */
  dropForMemory(): void;
}

/** The account of messages that subscribers have not read yet. Each is in memory once per format. */
export class SharedMessages {
  bytes = 0;
  /** Subscribers add and remove themselves. */
  readonly readers: Set<MessageReader> = new Set();
  /** The latest message of each format: all its subscribers get it before the next one. */
  readonly #latest = new Map<unknown, { source: unknown; message: SharedMessage }>();

  /** Adds a holder to the message that `encode` makes of `source`. */
  hold<Source, Format>(
    source: Source,
    format: Format,
    encode: (source: Source, format: Format) => string,
  ): SharedMessage {
    let latest = this.#latest.get(format);
    if (latest === undefined || latest.source !== source) {
      latest = { source, message: { text: encode(source, format), holders: 0 } };
      this.#latest.set(format, latest);
    }
    const { message } = latest;
    if (message.holders++ === 0) this.bytes += MESSAGE_BYTES + message.text.length;
    this.bytes += HOLDER_BYTES;
    return message;
  }

  release(message: SharedMessage): void {
    this.bytes -= HOLDER_BYTES;
    if (--message.holders === 0) this.bytes -= MESSAGE_BYTES + message.text.length;
    if (this.bytes === 0) this.#latest.clear();
  }

  /** Drops the subscribers that are furthest behind, until the messages take at most `bytes`. */
  shrink(bytes: number): void {
    for (const reader of [...this.readers].sort((a, b) => b.messageBytes - a.messageBytes)) {
      if (this.bytes <= bytes || reader.messageBytes === 0) return;
      reader.dropForMemory();
    }
  }
}
