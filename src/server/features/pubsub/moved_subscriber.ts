import { isAfter, type MessageCursor } from "../../../base/log_place.ts";
import type { PushReply } from "../../../resp/reply.ts";
import { memoryBytes } from "../../../resp/reply_slices.ts";
import { LOG, PlacedPush } from "./places.ts";
import { HELD_BYTES_MAX, type Subscriber, type Subscription } from "./pubsub.ts";

export interface MovedSubscriberOptions extends Required<Pick<Subscriber, "receive" | "missed">> {
  readonly subscription: Pick<Subscription, "delivered" | "prepareReplay" | "replay">;
  /** The subscriber's cursor when its move began. */
  readonly cursor: MessageCursor;
  /** Whether the former node delivers all messages up to the subscription on this node. */
  readonly isHandedOver: boolean;
  /** Called when the subscriber has the messages that it has missed. */
  readonly onResumed: () => void;
}

/**
 * Continues the messages of a subscriber that a proxy has moved to this node: each once and in
 * order, or else the subscriber is closed (protocol.md, N5).
 *
 * Until `takeOver`, the former node may still be delivering. The filter drops kept messages
 * meanwhile, and then replays those after the subscriber's cursor. It stays in place afterwards,
 * because this node may be applying older entries.
 *
 * With a node or a proxy of 0.9.0, the cursor does not cover PUBLISH. Only a planned handover is
 * then free of gaps. The filter holds the messages during it, and may repeat those of PUBLISH.
 */
export class MovedSubscriber {
  /** Whether the subscriber has caught up, and gets messages as they come. */
  isResumed = false;
  readonly #options: MovedSubscriberOptions;
  #cursor: MessageCursor;
  /** Only in a handover without a complete cursor. */
  #heldMessages: PushReply[] | undefined;
  #heldBytes = 0;

  constructor(options: MovedSubscriberOptions) {
    const { cursor, isHandedOver } = this.#options = options;
    this.#cursor = cursor;
    if (isHandedOver && cursor.published === undefined) this.#heldMessages = [];
  }

  /** Up to where the subscriber has its messages; undefined until it has caught up. */
  get delivered(): MessageCursor | undefined {
    if (!this.isResumed) return undefined;
    const here = this.#options.subscription.delivered;
    return isAfter(this.#cursor, here) ? { ...this.#cursor, published: here.published } : here;
  }

  /** Forwards a push, holds it, or drops it. */
  receive(message: PushReply): void {
    const { receive, missed } = this.#options;
    const isKept = message instanceof PlacedPush;
    if (isKept && message.source === LOG && !isAfter(message.place, this.#cursor)) return;
    if (this.#heldMessages === undefined) {
      if (this.isResumed || !isKept) receive(message);
    } else if (this.#heldBytes > HELD_BYTES_MAX) missed();
    else {
      this.#heldMessages.push(message);
      this.#heldBytes += memoryBytes(message);
    }
  }

  /** Called when the former node has stopped delivering, at `cursor`. */
  async takeOver(cursor: MessageCursor): Promise<void> {
    const { subscription, missed, onResumed } = this.#options;
    this.#cursor = cursor;
    if (cursor.published !== undefined) {
      this.#heldMessages = undefined;
      await subscription.prepareReplay(cursor);
    }
    const messages = this.#heldMessages ?? subscription.replay(cursor);
    if (messages === undefined) return missed();
    this.#heldMessages = undefined;
    this.isResumed = true;
    for (const message of messages) this.receive(message);
    onResumed();
  }
}
