import {
  INDEXED_PATTERN_BYTES,
  LISTED_NAME_BYTES,
  PIPELINE_DEPTH_MAX,
} from "../../../constants.ts";
import type { Bytes } from "../../../base/bytes.ts";
import type {
  ChannelSpace,
  SubscriberCounts,
  SubscriptionView,
} from "../../../commands/pubsub/view.ts";
import { PushReply } from "../../../resp/reply.ts";
import { LOG_START, type MessageCursor } from "../../../base/log_place.ts";
import { type Placed, PlacedPush, Places } from "./places.ts";
import type { Publisher } from "./receipt_queue.ts";
import { Patterns } from "./patterns.ts";
import { memoryBytes } from "../../../resp/reply_slices.ts";

/** Receives messages: a connection, or a stream of server-sent events. */
export interface Subscriber {
  /** Whether the subscriber is connected by TLS. Default: false. */
  readonly isSecure?: boolean;
  /** The "host:port" at which the subscriber has reached this node. */
  readonly localAddress?: string;
  /**
   * Gets a message. Its items are `message channel payload`, `pmessage pattern channel payload` or
   * `smessage channel payload`.
   */
  receive(message: PushReply): void;
  /** Called when the subscriber has missed a message. Ends its connection or stream to tell it. */
  missed?(): void;
  /**
   * Only for a _movable_ subscriber, which is behind a proxy: its cursor has advanced without a
   * message, and must be sent to the proxy.
   */
  readonly onCursor?: () => void;
  /** Whether the subscriber has come from another node, and so is older than its subscription. */
  readonly hasMoved?: boolean;
}

/** A subscriber as `PubSub` stores it. */
interface Listener extends Subscriber {
  /** When the subscriber first subscribed, on the monotonic clock. */
  readonly sinceMs: number;
}

/** Passes this node's subscriptions and messages on to the other nodes. */
export interface PubSubRelay {
  /**
   * Tells the other nodes that these names have a new subscriber on this node. Resolves when they
   * have acknowledged; undefined if there are no other nodes.
   */
  announce(space: ChannelSpace, names: readonly Bytes[]): Promise<void> | undefined;
  /** Tells the other nodes that these names have lost a subscriber. */
  withdraw(space: ChannelSpace, names: readonly Bytes[]): void;
  /** Sends a message to the subscribers on all nodes. Returns their number. */
  publish(space: "channel" | "shard", channel: Bytes, payload: Bytes, by?: Publisher): number;
  /** The number of receivers on other nodes that a message would have. */
  receivers(space: "channel" | "shard", channel: Bytes): number;
  /** Called when this node gets its first movable subscriber, before that is announced. */
  onMovable(): void;
  /** Called when a movable subscriber ends without unsubscribing, as it does in a move. */
  onMovableLeft(): void;
  /** As the methods of `KeptMessages` with these names. */
  prepareReplay(cursor: MessageCursor): Promise<void>;
  replay(subscription: Subscription, cursor: MessageCursor): readonly PushReply[] | undefined;
  /** The number of subscribers of a name on other nodes. */
  count(space: ChannelSpace, name: Bytes): number;
  /** The names with subscribers on other nodes. */
  names(space: ChannelSpace): Iterable<Bytes>;
  /** The number of distinct names with subscribers on other nodes. */
  nameCount(space: ChannelSpace): number;
}

export const CHANNEL_SPACES: readonly ChannelSpace[] = ["channel", "pattern", "shard"];

/** The channels of Sentinel's events and of CLIENT TRACKING, to which only the node publishes. */
const NODE_OWN_CHANNEL = /^([+-][a-z-]+|__redis__:invalidate)$/;

/** The relay of a hub without a cluster. */
function localRelayOf(hub: PubSub): PubSubRelay {
  return {
    announce: () => undefined,
    withdraw: () => {},
    publish: (space, channel, payload) => hub.publishHere(space, channel, payload),
    receivers: () => 0,
    onMovable: () => {},
    onMovableLeft: () => {},
    prepareReplay: () => Promise.resolve(),
    replay: () => undefined,
    count: () => 0,
    names: () => [],
    nameCount: () => 0,
  };
}

/**
 * A tenant's subscriptions on this node and, through the relay, on other nodes.
 *
 * To subscribe, call `pubsub.open(subscriber)`, then `add` and `whenAnnounced` on the result, and
 * finally `close`. A client that is not connected misses messages.
 */
export class PubSub {
  /** The connection to other nodes. */
  readonly relay: PubSubRelay;
  /** The subscriptions of the movable subscribers. */
  readonly movable: Set<Subscription> = new Set();
  /** The kept messages up to these places were delivered. */
  places: Places = new Places();
  #coversPublished = false;
  /** `places` as a cursor; undefined after a change. */
  #cursor: MessageCursor | undefined;
  readonly #spaces: Readonly<Record<ChannelSpace, Map<Bytes, Set<Listener>>>> = {
    channel: new Map(),
    pattern: new Map(),
    shard: new Map(),
  };
  readonly #patterns = new Patterns();
  /** The number of names with subscribers both on this node and on others. */
  readonly #sharedNameCounts: Record<ChannelSpace, number> = { channel: 0, pattern: 0, shard: 0 };

  /** The subscribers of this node. */
  readonly here: SubscriberCounts = {
    names: (space) => this.namesHere(space),
    nameCount: (space) => this.#spaces[space].size,
    count: (space, name) => this.countHere(space, name),
  };
  /** Reads the monotonic clock. */
  readonly nowMs: () => number;

  constructor(relay?: PubSubRelay, nowMs: () => number = () => 0) {
    this.relay = relay ?? localRelayOf(this);
    this.nowMs = nowMs;
  }

  /**
   * The subscribers on this node that would have received a message on this channel at `atMs`. With
   * "all": on any channel that clients publish to.
   */
  receiversAt(atMs: number, space: ChannelSpace | "all", channel: Bytes): Subscriber[] {
    if (space === "all") {
      const allOf = (each: ChannelSpace) => [...this.namesHere(each)];
      return CHANNEL_SPACES.flatMap((each) => this.subscribersAt(atMs, each, allOf(each)));
    }
    const sets = [this.#spaces[space].get(channel)];
    const patterns = space === "channel" ? this.#patterns.matching(channel) : [];
    for (const pattern of patterns) sets.push(this.#spaces.pattern.get(pattern));
    return sets.flatMap((set) => [...set ?? []]).filter(({ sinceMs }) => sinceMs <= atMs);
  }

  /** The subscribers of these names since `atMs` or earlier, except for the node's own channels. */
  subscribersAt(atMs: number, space: ChannelSpace, names: readonly Bytes[]): Subscriber[] {
    return names.filter((name) => !NODE_OWN_CHANNEL.test(name))
      .flatMap((name) => [...this.#spaces[space].get(name) ?? []])
      .filter(({ sinceMs }) => sinceMs <= atMs);
  }

  /** Returns an empty subscription. `onCountChanged` is called with the number of its channels. */
  open(subscriber: Subscriber, onCountChanged: (total: number) => void = () => {}): Subscription {
    return new Subscription(this, subscriber, onCountChanged);
  }

  /** Sends a message to all subscribers in the cluster. Returns their number. */
  publish(space: "channel" | "shard", channel: Bytes, payload: Bytes, by?: Publisher): number {
    return this.relay.publish(space, channel, payload, by);
  }

  /** What `publish` would return. */
  receivers(space: "channel" | "shard", channel: Bytes): number {
    return this.receiversHere(space, channel) + this.relay.receivers(space, channel);
  }

  /** What `publishHere` would return. */
  receiversHere(space: "channel" | "shard", channel: Bytes): number {
    let receivers = this.countHere(space, channel);
    if (space === "shard") return receivers;
    for (const pattern of this.#patterns.matching(channel)) {
      receivers += this.countHere("pattern", pattern);
    }
    return receivers;
  }

  /** Sends a message to the subscribers on this node, or to some. Returns their number. */
  publishHere(
    space: "channel" | "shard",
    channel: Bytes,
    payload: Bytes,
    isFor: (subscriber: Subscriber) => boolean = isForAll,
    place?: Placed,
  ): number {
    let receivers = 0;
    const listeners = this.#spaces[space].get(channel);
    if (listeners !== undefined) {
      const kind = space === "channel" ? "message" : "smessage";
      receivers += send(listeners, pushOf([kind, channel, payload], place), isFor);
    }
    if (space === "shard") return receivers;
    for (const pattern of this.#patterns.matching(channel)) {
      const subscribers = this.#spaces.pattern.get(pattern);
      // An earlier delivery may have disconnected the pattern's last subscriber.
      if (subscribers === undefined) continue;
      receivers += send(subscribers, pushOf(["pmessage", pattern, channel, payload], place), isFor);
    }
    return receivers;
  }

  /**
   * Like `publishHere`, but returns the cost for `Deliveries`: one for each receiver, and an eighth
   * for each pattern tried.
   */
  deliver(space: "channel" | "shard", channel: Bytes, payload: Bytes, place?: Placed): number {
    const triesBefore = this.#patterns.tries;
    const receivers = this.publishHere(space, channel, payload, isForAll, place);
    if (place !== undefined) this.pass(place);
    return receivers + (this.#patterns.tries - triesBefore) / 8;
  }

  /** Advances the cursor past a kept message. Returns the cost for `Deliveries`. */
  pass({ source, place }: Placed): number {
    this.places.raise(source, place);
    this.#cursor = undefined;
    return 0;
  }

  /**
   * Advances the cursor to these places, up to which no message remains to be delivered.
   * `coversPublished`: see `Places.toCursor`.
   */
  advanceTo(places: Places, coversPublished: boolean): void {
    const before = JSON.stringify(this.cursor);
    this.places = places;
    this.#coversPublished = coversPublished;
    const cursor = places.toCursor(coversPublished);
    // An unchanged cursor keeps its identity, and so is not sent to the proxies again.
    if (JSON.stringify(cursor) !== before) this.#cursor = cursor;
  }

  /** Up to where the subscribers on this node have their messages. */
  get cursor(): MessageCursor {
    return this.#cursor ??= this.places.toCursor(this.#coversPublished);
  }

  /** Makes the movable subscribers send their cursors. */
  reportCursor(): void {
    for (const { subscriber } of this.movable) subscriber.onCursor!();
  }

  /** The movable subscribers, except those that await the confirmation of their first channel. */
  confirmedMovable(): Set<Subscriber> {
    const confirmed = [...this.movable].filter(({ isNew }) => !isNew);
    return new Set(confirmed.map(({ subscriber }) => subscriber));
  }

  /** Whether this node has subscribers to anything but shard channels. */
  get hasSubscribers(): boolean {
    return this.#spaces.channel.size > 0 || this.#spaces.pattern.size > 0;
  }

  /** The number of subscribers of a name in the cluster. */
  count(space: ChannelSpace, name: Bytes): number {
    return this.countHere(space, name) + this.relay.count(space, name);
  }

  countHere(space: ChannelSpace, name: Bytes): number {
    return this.#spaces[space].get(name)?.size ?? 0;
  }

  /** The names with subscribers in the cluster, each once. */
  names(space: ChannelSpace): Set<Bytes> {
    return new Set(this.eachName(space));
  }

  /** Like `names`, but yields a name once for each node that has subscribers. */
  *eachName(space: ChannelSpace): Iterable<Bytes> {
    yield* this.#spaces[space].keys();
    yield* this.relay.names(space);
  }

  /** The size of `names`. */
  nameCount(space: ChannelSpace): number {
    return this.#spaces[space].size + this.relay.nameCount(space) - this.#sharedNameCounts[space];
  }

  /** A name has got its first subscriber on other nodes (1), or lost its last (-1). */
  onRemoteNameChanged(space: ChannelSpace, name: Bytes, change: 1 | -1): void {
    if (this.#spaces[space].has(name)) this.#sharedNameCounts[space] += change;
  }

  namesHere(space: ChannelSpace): Iterable<Bytes> {
    return this.#spaces[space].keys();
  }

  /** Only for Subscription. */
  addListener(space: ChannelSpace, name: Bytes, subscriber: Listener): void {
    const subscribers = this.#spaces[space].get(name);
    if (subscribers !== undefined) return void subscribers.add(subscriber);
    this.#spaces[space].set(name, new Set([subscriber]));
    if (space === "pattern") this.#patterns.add(name);
    if (this.relay.count(space, name) > 0) this.#sharedNameCounts[space]++;
  }

  /** Only for Subscription. */
  removeListener(space: ChannelSpace, names: readonly Bytes[], subscriber: Listener): void {
    for (const name of names) {
      const subscribers = this.#spaces[space].get(name);
      subscribers?.delete(subscriber);
      if (subscribers?.size !== 0) continue;
      this.#spaces[space].delete(name);
      if (space === "pattern") this.#patterns.delete(name);
      if (this.relay.count(space, name) > 0) this.#sharedNameCounts[space]--;
    }
    if (names.length > 0) this.relay.withdraw(space, names);
  }
}

const isForAll = () => true;

function pushOf(items: readonly Bytes[], place: Placed | undefined): PushReply {
  return place === undefined ? new PushReply(items) : new PlacedPush(items, place);
}

function send(
  subscribers: ReadonlySet<Subscriber>,
  message: PushReply,
  isFor: (subscriber: Subscriber) => boolean,
): number {
  let receivers = 0;
  for (const subscriber of subscribers) {
    if (!isFor(subscriber)) continue;
    subscriber.receive(message);
    receivers++;
  }
  return receivers;
}

function bytesOf(space: ChannelSpace, name: Bytes): number {
  return LISTED_NAME_BYTES + name.length + (space === "pattern" ? INDEXED_PATTERN_BYTES : 0);
}

/** A new or moved subscriber is disconnected if more bytes of messages must be buffered for it. */
export const HELD_BYTES_MAX = 32 * 1024 * 1024;

/** The channels and patterns that one subscriber listens to. */
export class Subscription implements SubscriptionView {
  /** The memory of the names. */
  bytes = 0;
  readonly subscriber: Subscriber;
  readonly #hub: PubSub;
  readonly #subscriber: Listener;
  readonly #onCountChanged: (total: number) => void;
  readonly #names: Readonly<Record<ChannelSpace, Set<Bytes>>> = {
    channel: new Set(),
    pattern: new Set(),
    shard: new Set(),
  };
  /** Names that were added, but not announced to other nodes yet. */
  #unannounced: (readonly [ChannelSpace, Bytes])[] = [];
  /** Whether messages are buffered, from `whenAnnounced` until `confirmed`. */
  #isWaiting = false;
  /**
   * The waits that `join` has added to the announcement in progress. Undefined once that
   * announcement's own wait is over.
   */
  #joinedWaits: Promise<void>[] | undefined;
  #isJoining = false;
  #held: (PushReply | (() => void))[] = [];
  #heldBytes = 0;
  /** The hub's cursor when the wait began. */
  #deliveredBeforeWait: MessageCursor = LOG_START;
  #wasConfirmed = false;

  constructor(hub: PubSub, subscriber: Subscriber, onCountChanged: (total: number) => void) {
    this.#hub = hub;
    this.subscriber = subscriber;
    this.#onCountChanged = onCountChanged;
    this.#subscriber = {
      isSecure: subscriber.isSecure,
      localAddress: subscriber.localAddress,
      sinceMs: subscriber.hasMoved ? -Infinity : hub.nowMs(),
      missed: subscriber.missed,
      receive: (message) => {
        if (this.#isWaiting) this.#hold(message);
        else subscriber.receive(message);
      },
    };
  }

  names(space: ChannelSpace): readonly Bytes[] {
    return [...this.#names[space]];
  }

  count(space: ChannelSpace): number {
    return this.#names[space].size;
  }

  has(space: ChannelSpace, name: Bytes): boolean {
    return this.#names[space].has(name);
  }

  /** Up to where the subscriber has received its messages. */
  get delivered(): MessageCursor {
    return this.#isWaiting ? this.#deliveredBeforeWait : this.#hub.cursor;
  }

  /** Resolves when `replay` can be called for a subscriber that has moved here with this cursor. */
  prepareReplay(cursor: MessageCursor): Promise<void> {
    return this.#hub.relay.prepareReplay(cursor);
  }

  /** The messages that the subscriber has missed since `cursor`; undefined if they are unknown. */
  replay(cursor: MessageCursor): readonly PushReply[] | undefined {
    return this.#hub.relay.replay(this, cursor);
  }

  /** Whether the subscriber awaits its first confirmation. */
  get isNew(): boolean {
    return this.#isWaiting && !this.#wasConfirmed;
  }

  get #total(): number {
    const { channel, pattern, shard } = this.#names;
    return channel.size + pattern.size + shard.size;
  }

  add(space: ChannelSpace, name: Bytes): void {
    if (this.#names[space].has(name)) return;
    this.#names[space].add(name);
    this.bytes += bytesOf(space, name);
    this.#hub.addListener(space, name, this.#subscriber);
    this.#unannounced.push([space, name]);
    if (this.subscriber.onCursor !== undefined && this.#total === 1) {
      if (this.#hub.movable.add(this).size === 1) this.#hub.relay.onMovable();
    }
    this.#onCountChanged(this.#total);
  }

  remove(space: ChannelSpace, name: Bytes): void {
    if (!this.#names[space].delete(name)) return;
    this.bytes -= bytesOf(space, name);
    this.#hub.removeListener(space, [name], this.#subscriber);
    if (this.#total === 0) this.#hub.movable.delete(this);
    this.#onCountChanged(this.#total);
  }

  /**
   * Announces the added names to the other nodes, so that they forward their messages. Resolves
   * when they have acknowledged. Messages are buffered until `confirmed` is called. Returns
   * undefined if there are no other nodes, or within `join`.
   */
  whenAnnounced(): Promise<void> | undefined {
    const waits: Promise<void>[] = [];
    for (const space of CHANNEL_SPACES) {
      const names = this.#unannounced.filter(([each]) => each === space).map(([, name]) => name);
      const wait = names.length === 0 ? undefined : this.#hub.relay.announce(space, names);
      if (wait !== undefined) waits.push(wait);
    }
    this.#unannounced = [];
    this.#wasConfirmed ||= waits.length === 0 && !this.#isWaiting;
    if (waits.length === 0) return undefined;
    if (this.#isJoining) {
      this.#joinedWaits!.push(Promise.all(waits).then(() => {}));
      return undefined;
    }
    const joinedWaits: Promise<void>[] = this.#joinedWaits = [];
    this.#deliveredBeforeWait = this.delivered;
    this.#isWaiting = true;
    return Promise.all(waits).then(async () => {
      this.#joinedWaits = undefined;
      if (joinedWaits.length > 0) await Promise.all(joinedWaits);
    });
  }

  /** Whether a further pipelined (UN)SUBSCRIBE may share the wait in progress, through `join`. */
  get isJoinable(): boolean {
    return this.#joinedWaits !== undefined && this.#held.length < PIPELINE_DEPTH_MAX;
  }

  /** Runs `change`, and makes the announcement in progress wait for the added names too. */
  join(change: () => void): void {
    this.#isJoining = true;
    change();
    this.#isJoining = false;
  }

  /** Makes `confirmed` call `run`, after the messages buffered so far. */
  afterHeld(run: () => void): void {
    this.#held.push(run);
  }

  #hold(message: PushReply): void {
    if (this.#heldBytes > HELD_BYTES_MAX) return this.#subscriber.missed?.();
    this.#held.push(message);
    this.#heldBytes += memoryBytes(message);
  }

  /** Called once the client has its SUBSCRIBE reply. Delivers the messages buffered meanwhile. */
  confirmed(): void {
    if (!this.#isWaiting) return;
    this.#isWaiting = false;
    this.#wasConfirmed = true;
    const held = this.#held;
    this.#held = [];
    this.#heldBytes = 0;
    for (const each of held) {
      if (typeof each === "function") each();
      else this.#subscriber.receive(each);
    }
  }

  /** Unsubscribes the client from channels that have left the shard. */
  endShardChannels(hasLeft: (name: Bytes) => boolean): void {
    for (const name of this.names("shard").filter(hasLeft)) {
      this.remove("shard", name);
      this.#subscriber.receive(new PushReply(["sunsubscribe", name, this.count("shard")]));
    }
  }

  /** Ends all subscriptions. */
  close(): void {
    for (const space of CHANNEL_SPACES) {
      const names = [...this.#names[space]];
      this.#names[space].clear();
      this.#hub.removeListener(space, names, this.#subscriber);
    }
    if (this.#hub.movable.delete(this)) this.#hub.relay.onMovableLeft();
    this.#held = [];
    this.bytes = 0;
    this.#onCountChanged(0);
  }
}
