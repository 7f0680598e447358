import type { Bytes } from "../../base/bytes.ts";
import type { ClientView } from "../client_view.ts";

/**
 * The kinds of subscriptions. Shard channels are separate from channels, and patterns match
 * channels only.
 */
export type ChannelSpace = "channel" | "pattern" | "shard";

/** The subscriptions of a client. */
export interface SubscriptionView {
  /** In the order of subscription. */
  names(space: ChannelSpace): readonly Bytes[];
  count(space: ChannelSpace): number;
  add(space: ChannelSpace, name: Bytes): void;
  remove(space: ChannelSpace, name: Bytes): void;
  /**
   * Settles when other nodes know the new subscriptions; undefined when there are no other nodes.
   */
  whenAnnounced(): Promise<void> | undefined;
}

/** Subscribers as PUBSUB reports them. */
export interface SubscriberCounts {
  /** The names with subscribers, without duplicates. */
  names(space: ChannelSpace): Iterable<Bytes>;
  /** The number of these names. */
  nameCount(space: ChannelSpace): number;
  /** The number of subscribers of a name. */
  count(space: ChannelSpace, name: Bytes): number;
}

/** The channels of all nodes of this shard. */
export interface PubSubView extends SubscriberCounts {
  /** The subscribers of this node only. */
  readonly here: SubscriberCounts;
  subscription(client: ClientView): SubscriptionView;
  /** Sends a message and returns the number of its receivers. */
  publish(space: "channel" | "shard", channel: Bytes, payload: Bytes, by: ClientView): number;
}
