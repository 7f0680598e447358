import type { Bytes } from "../../../base/bytes.ts";
import type { Clock, Timer } from "../../../base/clock.ts";
import { DETECTOR_SCALE } from "../../../base/test_switch.ts";
import type { ChannelSpace } from "../../../commands/pubsub/view.ts";
import type { NodeId } from "../../../raft/types.ts";
import type { PubSub, Subscriber } from "./pubsub.ts";

/** After this time a subscription is confirmed to its client, even if some node did not answer. */
export const ANNOUNCEMENT_MS_MAX: number = 500 * DETECTOR_SCALE;
/** A request that is unanswered for this long may be behind a backlog, so it is sent again. */
const OVERTAKE_MS = 200;

/** New subscriptions on this node. */
export interface NewSubscriptions {
  readonly hub: PubSub;
  readonly space: ChannelSpace;
  readonly names: readonly Bytes[];
  /** Repeats the request to a node on the control connection, which bypasses a backlog. */
  readonly overtake: (node: NodeId) => void;
}

interface Announcement extends NewSubscriptions {
  readonly id: number;
  /** The connected nodes that have not answered. */
  readonly waitsFor: Set<NodeId>;
  readonly settle: () => void;
  timer: Timer;
  /** When the clients got their confirmation, on the monotonic clock. */
  confirmedAtMs: number;
}

/** The requests that one node has not answered. */
interface UnansweredRequests {
  /** By the id of the request, in ascending order. */
  readonly open: Map<number, Announcement>;
  /** The newest request. The answer to a request covers all earlier requests. */
  newest?: Announcement;
  /** The ID of the last request that was repeated with `overtake`. */
  overtakenId: number;
}

/**
 * The subscriptions that other nodes have not acknowledged. Clients do not wait indefinitely for a
 * slow or partitioned node, although that node forwards no messages to them until it knows their
 * subscriptions.
 */
export class Announcements {
  readonly #clock: Clock;
  readonly #byNode = new Map<NodeId, UnansweredRequests>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Records that request `id` was sent to `nodes`. Resolves when the clients may be confirmed. */
  add(id: number, subscriptions: NewSubscriptions, nodes: readonly NodeId[]): Promise<void> {
    return new Promise((settle) => {
      const announcement: Announcement = {
        ...subscriptions,
        id,
        waitsFor: new Set(nodes),
        settle,
        timer: this.#clock.after(OVERTAKE_MS, () => this.#askAgain(announcement)),
        confirmedAtMs: Infinity,
      };
      for (const node of nodes) {
        const unanswered = this.#unansweredBy(node);
        unanswered.open.set(id, announcement);
        unanswered.newest = announcement;
      }
    });
  }

  /**
   * A node has answered all requests up to `id`. It last published a message without forwarding it
   * `skippedAgoMs` ago. Returns the subscribers that may have missed that message.
   */
  onAnswer(node: NodeId, id: number, skippedAgoMs: number): Set<Subscriber> {
    const skippedAtMs = this.#clock.monotonicMs() - skippedAgoMs;
    const affected = new Set<Subscriber>();
    const { open } = this.#unansweredBy(node);
    for (const [requestId, announcement] of open) {
      if (requestId > id) break;
      const { hub, space, names, confirmedAtMs } = announcement;
      open.delete(requestId);
      this.#stopWaiting(announcement, node);
      if (skippedAtMs < confirmedAtMs) continue;
      for (const each of hub.subscribersAt(skippedAtMs, space, names)) affected.add(each);
    }
    return affected;
  }

  onDisconnected(node: NodeId): void {
    const { open } = this.#unansweredBy(node);
    for (const announcement of open.values()) this.#stopWaiting(announcement, node);
  }

  #unansweredBy(node: NodeId): UnansweredRequests {
    if (!this.#byNode.has(node)) this.#byNode.set(node, { open: new Map(), overtakenId: 0 });
    return this.#byNode.get(node)!;
  }

  #askAgain(announcement: Announcement): void {
    const confirm = () => this.#confirm(announcement);
    announcement.timer = this.#clock.after(ANNOUNCEMENT_MS_MAX - OVERTAKE_MS, confirm);
    for (const node of announcement.waitsFor) {
      const unanswered = this.#unansweredBy(node);
      if (unanswered.overtakenId >= announcement.id) continue;
      unanswered.overtakenId = unanswered.newest!.id;
      unanswered.newest!.overtake(node);
    }
  }

  #stopWaiting(announcement: Announcement, node: NodeId): void {
    announcement.waitsFor.delete(node);
    if (announcement.waitsFor.size === 0) this.#confirm(announcement);
  }

  #confirm(announcement: Announcement): void {
    announcement.confirmedAtMs = Math.min(announcement.confirmedAtMs, this.#clock.monotonicMs());
    announcement.timer.cancel();
    announcement.settle();
  }
}
