import type { PushReply } from "../../../resp/reply.ts";
import { memoryBytes } from "../../../resp/reply_slices.ts";
import { isAfter, laterOf, type LogPlace } from "../../../base/log_place.ts";
import { LoggedPush } from "./logged_push.ts";
import { HELD_BYTES_MAX, type Subscriber } from "./pubsub.ts";

/**
 * Filters the messages of a subscriber that a proxy has moved to this node, so that the subscriber
 * gets no message of the log that its former node has delivered.
 *
 * The filter holds all messages until `takeOver`, because the former node may still be delivering.
 * It stays in place afterwards, because this node may be applying older entries.
 */
export class MovedSubscriber {
  /** The former nodes have delivered the messages of the log up to here. */
  #deliveredUpTo: LogPlace;
  readonly #subscriber: Required<Pick<Subscriber, "receive" | "missed">>;
  /** Undefined after `takeOver`. */
  #heldMessages: PushReply[] | undefined = [];
  #heldBytes = 0;

  constructor(delivered: LogPlace, subscriber: Required<Pick<Subscriber, "receive" | "missed">>) {
    this.#deliveredUpTo = delivered;
    this.#subscriber = subscriber;
  }

  /** Forwards a message, buffers it, or drops it as a duplicate. */
  receive(message: PushReply): void {
    if (message instanceof LoggedPush && !isAfter(message.place, this.#deliveredUpTo)) return;
    if (this.#heldMessages === undefined) return this.#subscriber.receive(message);
    if (this.#heldBytes > HELD_BYTES_MAX) return this.#subscriber.missed();
    this.#heldMessages.push(message);
    this.#heldBytes += memoryBytes(message);
  }

  /**
   * Called when the former node has stopped delivering, at `delivered`. Forwards the buffered
   * messages after that place.
   */
  takeOver(delivered: LogPlace): void {
    const held = this.#heldMessages ?? [];
    this.#heldMessages = undefined;
    this.#deliveredUpTo = laterOf(delivered, this.#deliveredUpTo);
    for (const message of held) this.receive(message);
  }

  /** The place up to which the subscriber has its messages, given that this node is at `here`. */
  deliveredUpTo(here: LogPlace): LogPlace {
    if (this.#heldMessages !== undefined) return this.#deliveredUpTo;
    return laterOf(here, this.#deliveredUpTo);
  }
}
