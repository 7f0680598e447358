import type { Bytes } from "../../../base/bytes.ts";
import type { Clock } from "../../../base/clock.ts";
import type { ChannelSpace } from "../../../commands/pubsub/view.ts";
import type { NodeId } from "../../../raft/types.ts";
import { DEFAULT_TENANT, type TenantId } from "../../../storage/databases.ts";
import type { PeerMessages, PeerRun, Transfer } from "../../peer_link.ts";
import { Announcements } from "./announcements.ts";
import { CHANNEL_SPACES, PubSub, type PubSubRelay, type Subscriber } from "./pubsub.ts";
import { type ExchangeLimits, Exchanges } from "./exchanges.ts";
import { ALL_SPACES } from "./missed_messages.ts";
import type { PublishFlow } from "./publish_flow.ts";
import { KeptMessages, type KeptMessagesOptions, type Message } from "./kept_messages.ts";
import type { Publisher } from "./receipt_queue.ts";
import { RemoteNames } from "./remote_names.ts";
import { SentMessages } from "./sent_messages.ts";
import { ITEM_BYTES } from "../../../storage/meters/memory_meter.ts";
import { INDEXED_PATTERN_BYTES, PUBLISH_BYTES_MAX } from "../../../constants.ts";

/** Names per frame when all subscriptions are sent over a new connection. */
const NAMES_PER_FRAME = 10_000;

export type ChannelsOptions = Omit<
  KeptMessagesOptions,
  "hubs" | "disconnect" | "disconnectSubscribersOf"
>;

/**
 * The channels of all tenants. Messages travel over the connections between nodes and not through
 * the log, so they are neither durable nor ordered with the writes of other clients.
 *
 * Each node knows the subscriptions on the other nodes. So PUBLISH can count all receivers
 * immediately, and a message goes only to nodes with subscribers. While a tenant has subscribers
 * behind a proxy, `kept` carries its messages instead, to all nodes.
 *
 * The messages between nodes:
 * - `reset`: starts a new connection. The receiver forgets the sender's subscriptions.
 * - `counts ID space name count …`: updates subscriber counts. Without names, it only asks the
 *   receiver to confirm the messages before it. An empty ID asks for no answer.
 * - `known ID [ms since a message was not forwarded]`: answers `counts`.
 * - `publish space channel payload`: forwards a message.
 * - `missed (tenant space channel age-ms) …`: reports lost messages (see MissedMessages).
 * - `expect ID`: overtakes a delayed `counts`. The receiver forwards all messages until that
 *   `counts` arrives. `expect 0` serves as a ping.
 * - `expects`: answers `expect`, with the same arguments as `known`.
 */
export class Channels {
  /** The `PubSub`, or _hub_, of each tenant that has used pub/sub on this node. */
  readonly hubs: Map<TenantId, PubSub> = new Map();
  readonly flow: PublishFlow;
  readonly kept: KeptMessages;
  readonly #onMissed: (subscribers: number) => void;
  /** The messages sent to each member that has ever been connected. */
  readonly #sentByNode = new Map<NodeId, SentMessages>();
  /** When each tenant's last message was forwarded. A member that connects later has missed it. */
  readonly #forwardedAtMs = new Map<TenantId, number>();
  readonly #peers: PeerMessages;
  readonly #clock: Clock;
  readonly #connectedNodes = new Set<NodeId>();
  /** The subscriptions on the other members, by `scopedSpaceOf`. */
  readonly #remoteNames = new Map<string, RemoteNames>();
  /**
   * The newly connected nodes whose subscriptions may not have arrived yet, each with the request
   * whose answer will follow those subscriptions.
   */
  readonly #unsyncedNodes = new Map<NodeId, { readonly id: string; readonly sinceMs: number }>();
  /** By node: the ID of its last `counts`. */
  readonly #countedIds = new Map<NodeId, number>();
  /** By node: the ID of a later `counts` that the node has announced with `expect`. */
  readonly #expectedIds = new Map<NodeId, number>();
  /** When a working connection to each node last ended, or was replaced. */
  readonly #connectionLostAtMs = new Map<NodeId, number>();
  readonly #announcements: Announcements;
  readonly #exchanges: Exchanges;
  #lastId = 0;
  #remoteBytes = 0;

  constructor(options: ChannelsOptions) {
    const { peers, clock, flow, onMissed } = options;
    this.flow = flow;
    this.kept = new KeptMessages({
      ...options,
      hubs: this.hubs,
      disconnect: (subscribers) => this.#disconnect(subscribers),
      disconnectSubscribersOf: (tenants) => this.disconnectSubscribersOf(tenants),
    });
    this.#onMissed = onMissed;
    this.#peers = peers;
    this.#clock = clock;
    this.#announcements = new Announcements(clock);
    this.#exchanges = new Exchanges(
      clock,
      (node) => peers.send(node, ["expect", "0"], "immediate"),
    );
    peers.on("publish", (_from, [, scopedSpace, channel, payload]) => {
      const [space, tenant = DEFAULT_TENANT] = scopedSpace.split(" ");
      if (space !== "channel" && space !== "shard") return;
      this.deliver(Number(tenant), space, channel, payload);
    });
    peers.on("reset", (from) => {
      this.#forgetSubscriptions(from);
      this.#connectedNodes.add(from);
    });
    peers.on("counts", (from, args) => this.#onCounts(from, args));
    peers.on("known", (from, args) => this.#onKnown(from, args));
    peers.on("expect", (from, [, id]) => {
      const lastId = this.#expectedIds.get(from) ?? this.#countedIds.get(from) ?? 0;
      if (Number(id) > lastId) this.#expectedIds.set(from, Number(id));
      peers.send(from, ["expects", id].concat(this.#skippedAgo(from)), "immediate");
    });
    peers.on("expects", (from, [, id, skippedAgoMs = Infinity]) => {
      this.#exchanges.onPingAnswered(from);
      this.#disconnect(this.#announcements.onAnswer(from, Number(id), Number(skippedAgoMs)));
    });
    peers.on("missed", (from, args) => {
      this.#disconnectAffected(args.slice(1), this.#connectionLostAtMs.get(from));
    });
    peers.watch(this);
  }

  #onCounts(from: NodeId, args: readonly Bytes[]): void {
    for (let at = 2; at + 2 < args.length && this.#connectedNodes.has(from); at += 3) {
      this.#setCount(from, args[at], args[at + 1], Number(args[at + 2]));
    }
    const id = args[1];
    if (id === "") return;
    this.#countedIds.set(from, Number(id));
    if (Number(id) >= (this.#expectedIds.get(from) ?? 0)) this.#expectedIds.delete(from);
    this.kept.flushTo(from);
    this.#peers.send(from, ["known", id].concat(this.#skippedAgo(from)));
  }

  #onKnown(from: NodeId, [, id, skippedAgoMs = "Infinity"]: readonly Bytes[]): void {
    const unsynced = this.#unsyncedNodes.get(from);
    if (unsynced?.id === id) {
      this.#unsyncedNodes.delete(from);
      // Forget the losses only now, because the `missed` report might not have arrived before.
      this.#sentByNode.get(from)?.missed.forgetBefore(unsynced.sinceMs);
    }
    this.#disconnect(this.#announcements.onAnswer(from, Number(id), Number(skippedAgoMs)));
    this.#exchanges.onAnswer(from, Number(id));
    this.#sentByNode.get(from)?.onConfirmed(id);
  }

  /** The number of connected members. */
  get peerCount(): number {
    return this.#connectedNodes.size;
  }

  /** Whether this node has a subscriber of a channel or pattern. */
  get hasSubscribers(): boolean {
    for (const { hasSubscribers } of this.hubs.values()) if (hasSubscribers) return true;
    return false;
  }

  /** The memory of the other nodes' subscriptions. */
  get remoteBytes(): number {
    return this.#remoteBytes;
  }

  /** Handles another shard's report of messages that this shard has missed (see MissedMessages). */
  onMissedByShard(args: readonly Bytes[]): void {
    this.#disconnectAffected(args);
    this.#peers.broadcast(["missed"].concat(args));
  }

  /** This node has skipped entries, whose scripts and keyspace events may have sent messages. */
  onEntriesSkipped(): void {
    this.kept.onEntriesSkipped();
    this.disconnectSubscribersOf([...this.hubs.keys()]);
  }

  /** Disconnects this node's subscribers of some tenants, because they may have missed messages. */
  disconnectSubscribersOf(tenants: readonly TenantId[]): void {
    this.#disconnectAffected(tenants.flatMap((id) => [String(id), ALL_SPACES, "", "0"]));
  }

  /**
   * Disconnects the subscribers that a `missed` report affects. Subscribers from before `lostAtMs`
   * are disconnected whatever age the report gives, because the clock of a frozen sender may have
   * stopped.
   */
  #disconnectAffected(args: readonly Bytes[], lostAtMs: number = -Infinity): void {
    const nowMs = this.#clock.monotonicMs();
    const subscribers = new Set<Subscriber>();
    for (let at = 0; at + 3 < args.length; at += 4) {
      const [tenant, space, channel, ageMs] = args.slice(at, at + 4);
      if (space !== "channel" && space !== "shard" && space !== ALL_SPACES) continue;
      const hub = this.hubs.get(Number(tenant));
      const atMs = Math.max(nowMs - Number(ageMs), lostAtMs);
      for (const each of hub?.receiversAt(atMs, space, channel) ?? []) subscribers.add(each);
    }
    this.#disconnect(subscribers);
  }

  /** The milliseconds since a message was last not forwarded to a node; empty if all were. */
  #skippedAgo(node: NodeId): Bytes[] {
    const skippedMs = this.#sentByNode.get(node)?.skippedMs;
    return skippedMs === undefined ? [] : [`${Math.floor(this.#clock.monotonicMs() - skippedMs)}`];
  }

  #disconnect(subscribers: ReadonlySet<Subscriber>): void {
    for (const subscriber of subscribers) subscriber.missed?.();
    if (subscribers.size > 0) this.#onMissed(subscribers.size);
  }

  /**
   * Resolves when all messages so far between this node and the others have arrived, or when one of
   * the `limits` is reached.
   */
  async exchanged(limits: ExchangeLimits = {}): Promise<void> {
    const exchange = (node: NodeId) =>
      this.#exchanges.wait(node, Number(this.#askToConfirm(node)), limits);
    await Promise.all([...this.#connectedNodes].map(exchange));
  }

  /** The channels of a tenant. */
  of(tenant: TenantId): PubSub {
    let hub = this.hubs.get(tenant);
    if (hub !== undefined) return hub;
    hub = new PubSub(this.#relayOf(tenant), () => this.#clock.monotonicMs());
    this.hubs.set(tenant, hub);
    return hub;
  }

  /** Queues a message for this node's subscribers, without counting the receivers. */
  deliver(tenant: TenantId, space: "channel" | "shard", channel: Bytes, payload: Bytes): void {
    const hub = this.hubs.get(tenant);
    if (hub === undefined) return;
    const bytes = channel.length + payload.length;
    this.kept.inOrder(tenant, bytes, () => hub.deliver(space, channel, payload));
  }

  /** Sends a message that another shard has published to the subscribers on the other nodes. */
  forward(tenant: TenantId, channel: Bytes, payload: Bytes): void {
    this.#forward({ tenant, space: "channel", channel, payload });
  }

  #relayOf(tenant: TenantId): PubSubRelay {
    const remote = (space: ChannelSpace) => this.#remoteNames.get(scopedSpaceOf(tenant, space));
    return {
      announce: (space, names) => this.#announce(tenant, space, names, /* isNew */ true),
      withdraw: (space, names) => void this.#announce(tenant, space, names, /* isNew */ false),
      publish: (space, channel, payload, by) =>
        this.#publish({ tenant, space, channel, payload }, by),
      receivers: (space, channel) =>
        [...this.#connectedNodes].map(this.#receiversOf({ tenant, space, channel }))
          .reduce((sum, count) => sum + count, 0),
      onMovable: () => this.kept.onMovableSubscriber(tenant),
      onMovableLeft: () => this.kept.onSubscriberLeft(),
      prepareReplay: (cursor) => this.kept.prepareReplay(tenant, cursor),
      replay: (subscription, cursor) => this.kept.replay(tenant, subscription, cursor),
      count: (space, name) => remote(space)?.count(name) ?? 0,
      names: (space) => remote(space)?.names() ?? [],
      nameCount: (space) => remote(space)?.size ?? 0,
    };
  }

  #setCount(node: NodeId, scopedSpace: string, name: Bytes, count: number): void {
    let names = this.#remoteNames.get(scopedSpace);
    if (names === undefined) {
      const [kind, tenant = DEFAULT_TENANT] = scopedSpace.split(" ");
      const space = CHANNEL_SPACES.find((each) => each === kind);
      if (space === undefined) return;
      const indexBytes = space === "pattern" ? INDEXED_PATTERN_BYTES : 0;
      names = new RemoteNames(space, (name, change) => {
        this.#remoteBytes += change * (2 * ITEM_BYTES + name.length + indexBytes);
        this.hubs.get(Number(tenant))?.onRemoteNameChanged(space, name, change);
      });
      this.#remoteNames.set(scopedSpace, names);
    }
    names.set(node, name, count);
    if (names.size === 0) this.#remoteNames.delete(scopedSpace);
  }

  #forgetSubscriptions(node: NodeId): void {
    this.#countedIds.delete(node);
    for (const [scopedSpace, names] of this.#remoteNames) {
      names.forget(node);
      if (names.size === 0) this.#remoteNames.delete(scopedSpace);
    }
  }

  /** Called when a connection to a node is up. Sends all subscriptions, since it may know none. */
  connected(peer: PeerRun): void {
    const { nodeId: node } = peer;
    this.kept.connected(peer);
    this.#recordConnectionLoss(node);
    this.#expectedIds.delete(node);
    this.#connectedNodes.add(node);
    this.#peers.send(node, ["reset"]);
    this.#reportMissed(node);
    for (const [tenant, hub] of this.hubs) {
      for (const space of CHANNEL_SPACES) {
        const names = [...hub.namesHere(space)];
        for (let at = 0; at < names.length; at += NAMES_PER_FRAME) {
          this.#sendCounts(node, /* id */ "", tenant, space, names.slice(at, at + NAMES_PER_FRAME));
        }
      }
    }
    const id = this.#askToConfirm(node);
    this.#unsyncedNodes.set(node, { id, sinceMs: this.#clock.monotonicMs() });
  }

  /** Asks a node to confirm all messages sent to it so far. Returns the ID of the request. */
  #askToConfirm(node: NodeId): string {
    this.kept.flushTo(node);
    this.#peers.send(node, ["counts", String(++this.#lastId)]);
    return String(this.#lastId);
  }

  #reportMissed(node: NodeId): void {
    const sent = this.#sentByNode.get(node) ?? this.#addMember(node);
    sent.onDisconnected();
    if (sent.missed.isEmpty) return;
    this.#peers.send(node, ["missed"].concat(sent.missed.toArgs(this.#clock.monotonicMs())));
  }

  /** Begins the record of a member at its first connection. It has missed all earlier messages. */
  #addMember(node: NodeId): SentMessages {
    const askToConfirm = () => this.#askToConfirm(node);
    const sent = new SentMessages({ clock: this.#clock, flow: this.flow, askToConfirm });
    for (const [tenant, atMs] of this.#forwardedAtMs) sent.missed.addAll(tenant, atMs);
    this.#sentByNode.set(node, sent);
    return sent;
  }

  /** Only a working connection counts: one over which the node's subscriptions have arrived. */
  #recordConnectionLoss(node: NodeId): void {
    if (!this.#connectedNodes.has(node) || this.#unsyncedNodes.has(node)) return;
    this.#connectionLostAtMs.set(node, this.#clock.monotonicMs());
  }

  transferring(_node: NodeId, { isInbound }: Transfer): void {
    if (!isInbound) this.kept.onTransferring();
  }

  disconnected(node: NodeId): void {
    this.kept.disconnected(node);
    this.#recordConnectionLoss(node);
    this.#sentByNode.get(node)?.onDisconnected();
    this.#connectedNodes.delete(node);
    this.#forgetSubscriptions(node);
    this.#unsyncedNodes.delete(node);
    this.#announcements.onDisconnected(node);
    this.#exchanges.onDisconnected(node);
  }

  #announce(
    tenant: TenantId,
    space: ChannelSpace,
    names: readonly Bytes[],
    isNew: boolean,
  ): Promise<void> | undefined {
    if (this.#connectedNodes.size === 0) return undefined;
    const id = ++this.#lastId;
    const nodes = [...this.#connectedNodes].filter((node) =>
      this.#sendCounts(node, String(id), tenant, space, names)
    );
    if (nodes.length === 0 || !isNew) return undefined;
    const hub = this.of(tenant);
    // Names with several subscribers are already forwarded, or are in an earlier announcement.
    const newNames = names.filter((name) => hub.countHere(space, name) === 1);
    const overtake = (node: NodeId) =>
      void this.#peers.send(node, ["expect", String(id)], "immediate");
    return this.#announcements.add(id, { hub, space, names: newNames, overtake }, nodes)
      .then(() => this.kept.whenMovable(tenant));
  }

  /** Sends a message to all subscribers in the cluster. Returns their number. */
  #publish(message: Message, publisher: Publisher | undefined): number {
    const { tenant, space, channel, payload } = message;
    const hub = this.of(tenant);
    if (!this.kept.copies(tenant) || isTooLong(message)) {
      if (!isTooLong(message)) this.kept.skip(tenant);
      if (!this.kept.mayHoldMessagesOf(tenant)) {
        return hub.publishHere(space, channel, payload) + this.#forward(message);
      }
      this.deliver(tenant, space, channel, payload);
      return hub.receiversHere(space, channel) + this.#forward(message);
    }
    let receivers = hub.receiversHere(space, channel);
    if (this.#remoteNames.size > 0) {
      const receiversAt = this.#receiversOf(message);
      for (const node of this.#connectedNodes) {
        const receiversThere = receiversAt(node);
        if (receiversThere > 0) this.kept.expectAt(node);
        receivers += receiversThere;
      }
    }
    return this.kept.publish(message, receivers, publisher);
  }

  /** Returns a function that counts the receivers of a message on another node. */
  #receiversOf({ tenant, space, channel }: Omit<Message, "payload">): (node: NodeId) => number {
    const remote = this.#remoteNames;
    const channels = remote.get(scopedSpaceOf(tenant, space));
    const patterns = space === "shard" ? undefined : remote.get(scopedSpaceOf(tenant, "pattern"));
    const matching = patterns?.patterns?.matching(channel) ?? [];
    return (node) => {
      let receivers = channels?.countAt(node, channel) ?? 0;
      for (const pattern of matching) receivers += patterns!.countAt(node, pattern);
      return receivers;
    };
  }

  /**
   * Forwards a message to the nodes that have a subscriber, or whose subscriptions are not known
   * yet. Records the message as missed for unreachable nodes. Returns the number of receivers on
   * other nodes.
   */
  #forward(message: Message): number {
    if (isTooLong(message)) return 0;
    const { tenant, space, channel, payload } = message;
    const nowMs = this.#clock.monotonicMs();
    this.#forwardedAtMs.set(tenant, nowMs);
    if (this.#sentByNode.size === 0) return 0;
    const receiversAt = this.#receiversOf(message);
    let receivers = 0;
    for (const [node, sent] of this.#sentByNode) {
      const isConnected = this.#connectedNodes.has(node);
      const receiversThere = receiversAt(node);
      // Skip a node without receivers, unless some of its subscriptions are still on their way.
      if (
        isConnected && receiversThere === 0 && !this.#unsyncedNodes.has(node) &&
        !this.#expectedIds.has(node)
      ) {
        sent.skippedMs = nowMs;
        continue;
      }
      const args = ["publish", scopedSpaceOf(tenant, space), channel, payload];
      this.kept.flushTo(node);
      // The subscribers must not get this message ahead of earlier ones.
      if (this.kept.mayBeOvertaken(node, tenant)) {
        this.#peers.send(node, ["missed", `${tenant}`, space, channel, /* age */ "0"]);
      }
      if (isConnected && this.#peers.send(node, args)) {
        receivers += receiversThere;
        sent.recordSent(tenant, space, channel, payload);
      } else sent.missed.add(tenant, space, channel, nowMs);
    }
    return receivers;
  }

  #sendCounts(
    node: NodeId,
    id: string,
    tenant: TenantId,
    space: ChannelSpace,
    names: readonly Bytes[],
  ): boolean {
    const args: Bytes[] = ["counts", id];
    const hub = this.hubs.get(tenant);
    for (const name of names) {
      args.push(scopedSpaceOf(tenant, space), name, String(hub?.countHere(space, name) ?? 0));
    }
    return this.#peers.send(node, args);
  }
}

/** Only a script or a key miss can cause such a large message, because PUBLISH rejects it. */
function isTooLong({ channel, payload }: Message): boolean {
  return channel.length + payload.length > PUBLISH_BYTES_MAX;
}

/** Names a tenant's kind of subscriptions between nodes: "pattern", or "pattern 7" for tenant 7. */
function scopedSpaceOf(tenant: TenantId, space: ChannelSpace): string {
  return tenant === DEFAULT_TENANT ? space : `${space} ${tenant}`;
}
