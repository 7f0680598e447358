/** The memory overhead of a message besides its text. */
const MESSAGE_BYTES = 128;
/** The memory of a message's entry in one subscriber's queue. */
const HOLDER_BYTES = 16;

/**
 * From this size on, a payload is stored separately from its header, so that subscribers of
 * different patterns share the payload.
 */
export const SEPARATE_PAYLOAD_BYTES_MIN = 1024;

/** An encoded message, or a part of one, that waits for some subscribers. */
export interface SharedMessage {
  readonly text: string;
  /** The reference count. The message is freed when it reaches 0. */
  holders: number;
}

/** A subscriber with unread messages. */
export interface MessageReader {
  /** The size of the unread messages. */
  readonly messageBytes: number;
  /** Disconnects the subscriber, which releases its messages. */
  dropForMemory(): void;
}

/** The account of messages that subscribers have not read yet. Each text is in memory once. */
export class SharedMessages {
  bytes = 0;
  /** Announces the copies that a subscriber makes of a message. Returns whether they fit. */
  onAllocate: (bytes: number) => boolean = () => true;
  /** The limit that `onQueued` applies. */
  bytesMax: () => number = () => Infinity;
  /** Subscribers add and remove themselves. */
  readonly readers: Set<MessageReader> = new Set();
  readonly #byText = new Map<string, SharedMessage>();

  /** Adds a reference to a text, and returns the shared copy. */
  hold(text: string): SharedMessage {
    let message = this.#byText.get(text);
    if (message === undefined) {
      message = { text, holders: 0 };
      this.#byText.set(text, message);
      this.bytes += MESSAGE_BYTES + text.length;
      this.onAllocate(MESSAGE_BYTES + text.length);
    }
    message.holders++;
    this.bytes += HOLDER_BYTES;
    return message;
  }

  release(message: SharedMessage): void {
    this.bytes -= HOLDER_BYTES;
    if (--message.holders > 0) return;
    this.bytes -= MESSAGE_BYTES + message.text.length;
    this.#byText.delete(message.text);
  }

  /**
   * Call after a subscriber has queued a message. The limit is enforced here, because a single
   * command may publish millions of messages.
   */
  onQueued(): void {
    this.onAllocate(HOLDER_BYTES);
    const bytesMax = this.bytesMax();
    if (this.bytes > bytesMax) this.shrink(bytesMax);
  }

  /** Drops the subscribers that are furthest behind, until the messages take at most `bytes`. */
  shrink(bytes: number): void {
    for (const reader of [...this.readers].sort((a, b) => b.messageBytes - a.messageBytes)) {
      if (this.bytes <= bytes || reader.messageBytes === 0) return;
      reader.dropForMemory();
    }
  }
}
