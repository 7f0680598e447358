import type { Bytes } from "../../base/bytes.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import type { ChannelSpace } from "../../commands/pubsub/view.ts";
import type { NodeId } from "../../raft/types.ts";
import type { PubSub, Subscriber } from "./pubsub.ts";

/** After this time a subscription is confirmed to its client, even if some node did not answer. */
const WAIT_MS_MAX = 500;

/** New subscriptions on this node. */
export interface Announced {
  readonly hub: PubSub;
  readonly space: ChannelSpace;
  readonly names: readonly Bytes[];
}

interface Announcement extends Announced {
  /** The nodes that have not answered, and those of them that are connected. */
  readonly unaware: Set<NodeId>;
  readonly waitsFor: Set<NodeId>;
  readonly settle: () => void;
  readonly timer: Timer;
  /** When the clients got their confirmation, on the monotonic clock. */
  confirmedMs: number;
}

/**
 * The subscriptions that other nodes have not confirmed. Clients do not wait for a node that is
 * slow or cut off, and that node forwards no messages to them until it has heard of them.
 */
export class Announcements {
  readonly #clock: Clock;
  /** By the id of the request, in ascending order. */
  readonly #open = new Map<number, Announcement>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The request `id` was sent to `nodes`. Resolves when the clients need not wait any more. */
  add(id: number, announced: Announced, nodes: readonly NodeId[]): Promise<void> {
    return new Promise((settle) => {
      const announcement: Announcement = {
        ...announced,
        unaware: new Set(nodes),
        waitsFor: new Set(nodes),
        settle,
        timer: this.#clock.after(WAIT_MS_MAX, () => this.#confirm(announcement)),
        confirmedMs: Infinity,
      };
      this.#open.set(id, announcement);
    });
  }

  /**
   * A node has answered all requests up to `id`. It last published a message without forwarding it
   * `skippedAgoMs` ago. Returns the subscribers that may have missed that message.
   */
  answered(node: NodeId, id: number, skippedAgoMs: number): Set<Subscriber> {
    const skippedMs = this.#clock.monotonicMs() - skippedAgoMs;
    const affected = new Set<Subscriber>();
    for (const [own, announcement] of this.#open) {
      if (own > id) break;
      const { hub, space, names, unaware, confirmedMs } = announcement;
      if (!unaware.delete(node)) continue;
      if (unaware.size === 0) this.#open.delete(own);
      this.#stopWaiting(announcement, node);
      if (skippedMs < confirmedMs) continue;
      for (const each of hub.subscribersAt(skippedMs, space, names)) affected.add(each);
    }
    return affected;
  }

  disconnected(node: NodeId): void {
    for (const announcement of this.#open.values()) this.#stopWaiting(announcement, node);
  }

  #stopWaiting(announcement: Announcement, node: NodeId): void {
    announcement.waitsFor.delete(node);
    if (announcement.waitsFor.size === 0) this.#confirm(announcement);
  }

  #confirm(announcement: Announcement): void {
    announcement.confirmedMs = Math.min(announcement.confirmedMs, this.#clock.monotonicMs());
    announcement.timer.cancel();
    announcement.settle();
  }
}
