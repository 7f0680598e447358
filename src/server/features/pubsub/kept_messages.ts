import type { Bytes } from "../../../base/bytes.ts";
import { type Clock, within } from "../../../base/clock.ts";
import { endOfEntry, type LogPlace, type MessageCursor } from "../../../base/log_place.ts";
import { memberIds } from "../../../raft/membership.ts";
import { isSoleVoter } from "../../../raft/quorum.ts";
import type { Configuration, NodeId } from "../../../raft/types.ts";
import { SINCE } from "../../../state_versions.ts";
import { DEFAULT_TENANT, type TenantId } from "../../../storage/databases.ts";
import type { Deliveries } from "../../clients/deliveries.ts";
import type { Session } from "../../clients/session.ts";
import type { PeerMessages, PeerRun } from "../../peer_link.ts";
import { ANNOUNCEMENT_MS_MAX } from "./announcements.ts";
import { MessageCopies } from "./message_copies.ts";
import { copyOf, decodeMessages, encodeMessages } from "./message_encoding.ts";
import { bytesOf, type KeptMessage, MessageHistory } from "./message_history.ts";
import { LOG, type PlacedPush, Places, type Source } from "./places.ts";
import type { PublishFlow } from "./publish_flow.ts";
import type { PubSub, Subscriber, Subscription } from "./pubsub.ts";
import { type Publisher, ReceiptQueue } from "./receipt_queue.ts";
import { RecentPublishers } from "./recent_publishers.ts";
import { TenantLeases } from "./tenant_leases.ts";

/** A node that has published nothing for this long may have taken over from another node. */
const QUIET_MS = 500;
/** A move takes at most this many ticks of the leases, unless a member stays unreachable. */
const AWAY_TICKS = 3;
/** After this long without contact, the other nodes may soon confirm subscriptions without it. */
const CONTACT_MS = 0.8 * ANNOUNCEMENT_MS_MAX;
/** Shorter strings of a log entry are copied before they are kept. */
const COPIED_BYTES_MAX = 64 * 1024;

export interface KeptMessagesOptions {
  readonly peers: PeerMessages;
  readonly clock: Clock;
  readonly flow: PublishFlow;
  readonly deliveries: Deliveries;
  readonly hubs: ReadonlyMap<TenantId, PubSub>;
  readonly self: Pick<PeerRun, "nodeId" | "incarnation">;
  readonly configuration: () => Configuration;
  /** When this node last heard from its leader or, as the leader, from a majority. */
  readonly majorityContactMs: () => number;
  /** The position of the last applied entry. */
  readonly position: () => number;
  /** Resolves when this node has applied a position, or has waited for the request timeout. */
  readonly whenReached: (position: number) => Promise<unknown>;
  /** The position at the start of this node. */
  readonly startPosition: number;
  /** See `MessageHistory`. */
  readonly generationBytes: number;
  /** Asks for a call of `endTurn`. */
  readonly scheduleOutput: () => void;
  /** Makes the loop send a publisher's output, and resume its requests. */
  readonly wake: (publisher: Publisher) => void;
  /** Closes all subscribers of these tenants on this node. */
  readonly disconnectSubscribersOf: (tenants: readonly TenantId[]) => void;
  readonly disconnect: (subscribers: ReadonlySet<Subscriber>) => void;
  /** Counts subscribers that were disconnected because they may have missed messages. */
  readonly onMissed: (subscribers: number) => void;
}

/** A message as its publisher has sent it. */
export interface Message {
  readonly tenant: TenantId;
  readonly space: "channel" | "shard";
  readonly channel: Bytes;
  readonly payload: Bytes;
}

/**
 * Keeps the recent messages of the tenants that have subscribers behind a proxy, so that such a
 * subscriber can continue on any node without a gap or a duplicate (protocol.md, N1 to N6).
 *
 * Every message for this node's subscribers passes through `#queue`, and then advances the cursor
 * of its tenant's hub. A proxy holds each subscriber's cursor, and presents it to the next node.
 *
 * The messages between nodes, besides those of `MessageCopies` and `TenantLeases`:
 * - `kept tenant…`: some node has kept a PUBLISH of these tenants, so a gap may concern them.
 * - `publishers numbers texts`: the last PUBLISH of each recent proxy session, without its content.
 */
export class KeptMessages {
  readonly #options: KeptMessagesOptions;
  readonly #history: MessageHistory;
  readonly #copies: MessageCopies;
  readonly #leases: TenantLeases;
  readonly #queue: ReceiptQueue;
  readonly #publishers = new RecentPublishers();
  /** The members that ran 0.9.0 when they were last connected. That release takes no copies. */
  readonly #olderNodes = new Set<NodeId>();
  /** When this node last sent a tenant's `skip` notice, unless it has kept a message since. */
  readonly #skipNoticeMs = new Map<TenantId, number>();
  /** The tenants of which any node has kept a PUBLISH, with or without a lease. */
  readonly #keptTenants = new Set<TenantId>();
  /**
   * - `starting`: the node keeps all messages, because it knows neither the leases nor the other
   *   members' subscriptions yet. That ends when it has met all members, or when the history is
   *   full for the first time.
   * - `sealed`: the only member is stopping, and has promised that it publishes nothing more.
   */
  #phase: "starting" | "running" | "sealed" = "starting";
  #isSeparated = false;
  /** The last known contact with a majority, through Raft or a sync. */
  #contactMs = -Infinity;
  /** For how many more ticks of the leases a subscriber may be on its way to another node. */
  #awayTicks = 0;
  #hasUnsent = false;
  #lastSentMs = -Infinity;
  /** The moved subscribers of this iteration of the event loop that cannot continue. */
  #refusedCount = 0;
  #areCursorsDue = false;
  /** The size of the messages that were kept since the cursors of idle subscribers advanced. */
  #bytesSinceCursors = 0;

  constructor(options: KeptMessagesOptions) {
    const { self: { nodeId, incarnation }, hubs, peers } = this.#options = options;
    const history = this.#history = new MessageHistory(options.generationBytes);
    this.#queue = new ReceiptQueue(options);
    this.#leases = new TenantLeases({
      ...options,
      isNeeded: (tenant) => (hubs.get(tenant)?.movable.size ?? 0) > 0,
      onBegun: (tenant) => {
        if (!this.keeps(tenant)) this.onLoggedMessagesLost(tenant);
      },
      onBegunLater: () => {
        void options.whenReached(this.#leases.begunAt).then(() => this.#advanceCursorsSoon());
      },
      onTick: () => {
        this.#awayTicks--;
        if (this.#leases.isEmpty) history.clear();
        this.#advanceCursorsSoon();
      },
    });
    this.#copies = new MessageCopies({
      ...options,
      history,
      self: nodeId,
      onMessage: (message) => this.#keep(message),
      onGap: () => options.disconnectSubscribersOf([...this.#leases.tenants, ...this.#keptTenants]),
      onNewSource: () => this.#advanceCursorsSoon(),
      onReported: (isUnasked) => {
        if (isUnasked) this.#advanceCursorsSoon();
        if (this.#phase === "starting" && this.#copies.hasMetAll) this.#phase = "running";
      },
      onConfirmed: (ordinal) => this.#queue.release(ordinal),
    });
    peers.on("kept", (_from, args) => {
      for (const tenant of args.slice(1)) this.#keptTenants.add(Number(tenant));
    });
    peers.on("publishers", (_from, [, numbers, texts]) => {
      for (const message of decodeMessages(numbers, texts)) {
        // A message that is still to come must not look like its own retry.
        if (this.#copies.last.covers(message)) this.#publishers.record(message);
      }
    });
    history.markMissing(LOG, endOfEntry(options.startPosition));
    history.markMissing(nodeId, { position: incarnation, ordinal: 0 });
    const place = { position: incarnation, ordinal: 1 };
    this.#copies.last.set(nodeId, place);
    history.add(keptMessage(nodeId, place, "start", NO_MESSAGE));
  }

  /** The memory of the recent messages and publishers. Both are bounded. */
  get bytes(): number {
    return this.#history.bytes + this.#publishers.bytes;
  }

  /** Whether all members number and copy their messages, so that cursors cover PUBLISH. */
  get coversPublished(): boolean {
    if (this.#olderNodes.size === 0) return true;
    return !memberIds(this.#options.configuration()).some((id) => this.#olderNodes.has(id));
  }

  /** The cursor of a subscriber that needs none of the messages so far. */
  get cursor(): MessageCursor {
    const places = this.#copies.lastOfMembers().set(LOG, endOfEntry(this.#options.position()));
    return places.toCursor(this.coversPublished);
  }

  /** Whether the tenant's script messages and keyspace events must go to `deliverLogged`. */
  keeps(tenant: TenantId): boolean {
    return this.#phase === "starting" || this.#leases.has(tenant);
  }

  /** Whether the tenant's messages of PUBLISH must go to `publish`, and not to `skip`. */
  copies(tenant: TenantId): boolean {
    return this.keeps(tenant) && this.coversPublished;
  }

  connected(peer: PeerRun): void {
    const { nodeId, knows } = peer;
    if (knows < SINCE.keptMessages) {
      this.#olderNodes.add(nodeId);
      this.#copies.disconnected(nodeId);
      if (this.#phase === "starting") this.#phase = "running";
    } else {
      this.#olderNodes.delete(nodeId);
      this.#greet(peer);
    }
    this.#advanceCursorsSoon();
  }

  /**
   * A node that has just started skips the messages up to the places that `#copies` reports to it.
   * It needs the tenants before that, to close their subscribers, and the publishers afterwards.
   */
  #greet(peer: PeerRun): void {
    const { nodeId: node } = peer;
    const { peers } = this.#options;
    const tenants = [...this.#keptTenants].map(String);
    this.#leases.sendTo(node);
    if (tenants.length > 0) peers.send(node, ["kept"].concat(tenants));
    this.#copies.connected(peer);
    const messages = this.#publishers.all.map(([id, { source, place, request, receivers }]) =>
      keptMessage(source, place, "channel", NO_MESSAGE, id, request, receivers)
    );
    if (messages.length > 0) peers.send(node, ["publishers"].concat(encodeMessages(messages)));
  }

  disconnected(node: NodeId): void {
    this.#copies.disconnected(node);
    this.onSubscriberLeft();
  }

  /** Called repeatedly during a large transfer to another node, which may delay its receipts. */
  onTransferring(): void {
    this.#queue.noteProgress();
  }

  /** A node that is cut off waits for no receipts. It serves only clients that accept stale data. */
  onSeparationChanged(isSeparated: boolean): void {
    this.#isSeparated = isSeparated;
    if (isSeparated) this.#queue.fail();
  }

  /** A tenant has got its first subscriber behind a proxy on this node. */
  onMovableSubscriber(tenant: TenantId): void {
    this.#leases.renew(tenant);
    this.#advanceCursorsSoon();
  }

  /**
   * Call it when the other nodes have acknowledged a subscription, and so have passed its lease on.
   * Resolves when the tenant's cursor is past the entries whose messages they have not kept, so that
   * the subscriber can move as soon as it is confirmed.
   */
  whenMovable(tenant: TenantId): Promise<void> | undefined {
    const { hubs, clock, whenReached } = this.#options;
    const { movable, places } = hubs.get(tenant)!;
    const { begunAt } = this.#leases;
    const isPast = places.covers({ source: LOG, place: endOfEntry(begunAt) });
    if (isPast || movable.size === 0) return undefined;
    const advanced = whenReached(begunAt).then(() => this.whenDelivered(tenant));
    return within(clock, ANNOUNCEMENT_MS_MAX, advanced, () => {});
  }

  /** A subscriber behind a proxy may have left its node without unsubscribing. */
  onSubscriberLeft(): void {
    this.#awayTicks = AWAY_TICKS;
  }

  /** Whether a message without receivers may be owed to a subscriber that this node does not know. */
  get #mayMissSubscribers(): boolean {
    return this.#awayTicks > 0 || !this.#copies.reachesAll || !this.#isInContact();
  }

  /** Whether this node has heard from a majority recently. If not, it may have missed a lease. */
  #isInContact(): boolean {
    const { clock, configuration, self, majorityContactMs } = this.#options;
    const nowMs = clock.monotonicMs();
    if (nowMs - this.#contactMs < CONTACT_MS) return true;
    const raftContactMs = isSoleVoter(configuration(), self.nodeId) ? nowMs : majorityContactMs();
    this.#contactMs = Math.max(this.#contactMs, raftContactMs);
    return nowMs - this.#contactMs < CONTACT_MS;
  }

  /** Records that the messages of the entries so far are missing, for a tenant or for all. */
  onLoggedMessagesLost(tenant?: TenantId): void {
    this.#history.markMissing(LOG, endOfEntry(this.#options.position()), tenant);
  }

  /** A snapshot has replaced entries. The other nodes then advance their subscribers' cursors. */
  onEntriesSkipped(): void {
    this.onLoggedMessagesLost();
    if (!this.#leases.isEmpty) this.#copies.report();
  }

  /** Notes that a node has a subscriber for the message of the next `publish`. */
  expectAt(node: NodeId): void {
    this.#copies.expectAt(node);
  }

  /** Sends a node the copies that it is owed, so that the next frame to that node follows them. */
  flushTo(node: NodeId): void {
    this.#copies.flushTo(node);
  }

  /** Whether kept messages of a tenant may still wait for receipts, even if its lease has ended. */
  mayHoldMessagesOf(tenant: TenantId): boolean {
    return !this.#queue.isEmpty && this.#keptTenants.has(tenant);
  }

  /** Whether a frame to a node may overtake copies of a tenant's messages, despite `flushTo`. */
  mayBeOvertaken(node: NodeId, tenant: TenantId): boolean {
    return this.#copies.awaitsReportOf(node) && this.#keptTenants.has(tenant);
  }

  /**
   * Numbers a message, and delivers it on all nodes, unless it is a proxy's retry. Holds the
   * publisher's output until a majority has the message. Returns the reply of the PUBLISH.
   */
  publish(message: Message, receivers: number, publisher?: Publisher): number {
    const { self: { nodeId }, configuration, peers } = this.#options;
    if (this.#phase === "sealed") {
      publisher?.abandonOutput();
      return receivers;
    }
    const id = publisher?.attempt?.id ?? "";
    const request = publisher?.attempt?.messageNumber ?? 0;
    const earlier = id === "" ? undefined : this.#publishers.find(id, request);
    const mayBeHeard = receivers > 0 || earlier !== undefined || this.#mayMissSubscribers;
    const needsReceipts = mayBeHeard && this.#leases.has(message.tenant) && !this.#isSeparated &&
      !isSoleVoter(configuration(), nodeId);
    if (earlier === undefined) {
      if (this.#skipNoticeMs.size > 0) this.#skipNoticeMs.delete(message.tenant);
      if (!this.#keptTenants.has(message.tenant)) {
        this.#keptTenants.add(message.tenant);
        peers.broadcast(["kept", `${message.tenant}`]);
      }
      const place = this.#nextPlace();
      const kept = keptMessage(nodeId, place, message.space, message, id, request, receivers);
      this.#keep(kept, needsReceipts);
    }
    // The first copy of a retry may be waiting for its receipts too.
    if (needsReceipts && publisher !== undefined) this.#queue.hold(publisher);
    return earlier?.request === request ? earlier.receivers : receivers;
  }

  /** The reply for a proxy's PUBLISH that was published before; undefined for a new one. */
  receiversOfRetry(publisher: Bytes, request: number): number | undefined {
    return this.#publishers.find(publisher, request)?.receivers;
  }

  /** Records that a message of PUBLISH is not kept, so that no subscriber moves across the gap. */
  skip(tenant: TenantId): void {
    if (!this.coversPublished) return;
    const { self: { nodeId }, clock } = this.#options;
    // Each loss of contact needs a new notice, for the subscribers that are confirmed meanwhile.
    const validSinceMs = this.#isInContact() ? -Infinity : this.#contactMs + CONTACT_MS;
    const noticeMs = this.#skipNoticeMs.get(tenant);
    if (noticeMs !== undefined && noticeMs >= validSinceMs) return;
    this.#skipNoticeMs.set(tenant, clock.monotonicMs());
    this.#keep(keptMessage(nodeId, this.#nextPlace(), "skip", { ...NO_MESSAGE, tenant }));
    this.#copies.sendToAll();
  }

  /** Keeps and delivers a script's message or a keyspace event. */
  deliverLogged({ tenant, space, channel, payload }: Message, place: LogPlace): void {
    // Copy short strings, because a slice would keep its whole log entry in memory.
    const own = (text: Bytes) => text.length < COPIED_BYTES_MAX ? copyOf(text) : text;
    const copy = { tenant, channel: own(channel), payload: own(payload) };
    this.#keep(keptMessage(LOG, place, space, copy));
  }

  /** Runs a delivery to a tenant's subscribers after all earlier ones. See `Deliveries.run`. */
  inOrder(tenant: TenantId, bytes: number, deliver: () => number): void {
    this.#queue.add(tenant, bytes, deliver);
  }

  /**
   * Call it before each PUBLISH of a proxy's client (protocol.md, N3). `which`: among the client's
   * on this node. Resolves when this node knows the leases, and has the messages that the client's
   * application has published elsewhere, so that this one neither repeats nor overtakes them.
   * Returns undefined if there is nothing to wait for.
   */
  syncBeforePublish(
    client: Pick<Session, "tenantId" | "hasChosenStale">,
    which: "first" | "first after a move" | "later",
  ): Promise<void> | undefined {
    if (!this.coversPublished || this.#isSeparated) return undefined;
    const { clock } = this.#options;
    const mayLackMessages = which === "first"
      ? this.#leases.has(client.tenantId) && clock.monotonicMs() - this.#lastSentMs >= QUIET_MS
      : which === "first after a move" && this.keeps(client.tenantId);
    if (!mayLackMessages && (this.#isInContact() || client.hasChosenStale)) return undefined;
    return this.#copies.rounds.run().then(() => void (this.#contactMs = clock.monotonicMs()));
  }

  /**
   * Resolves when a tenant's messages so far were delivered to this node's subscribers, and its
   * cursor covers them. Must not be called while an entry is applied.
   */
  whenDelivered(tenant: TenantId): Promise<void> {
    const { self: { nodeId, incarnation }, position, hubs } = this.#options;
    const places = this.#copies.lastOfMembers().set(LOG, endOfEntry(position()));
    if (this.#phase === "sealed") places.set(nodeId, { position: incarnation + 1, ordinal: 0 });
    const { coversPublished } = this;
    return new Promise((resolve) =>
      this.inOrder(tenant, /* bytes */ 0, () => {
        hubs.get(tenant)?.advanceTo(places, coversPublished);
        resolve();
        return 0;
      })
    );
  }

  /** Resolves when `replay` can be called for a subscriber that has moved here with this cursor. */
  async prepareReplay(tenant: TenantId, cursor: MessageCursor): Promise<void> {
    await this.#copies.rounds.run(this.#copies.ofMembers(Places.fromCursor(cursor)));
    await this.whenDelivered(tenant);
  }

  /**
   * The delivered messages that a subscriber with this cursor has missed. Undefined if a gap or a
   * duplicate cannot be ruled out.
   */
  replay(
    tenant: TenantId,
    subscription: Pick<Subscription, "names" | "has">,
    cursor: MessageCursor,
  ): PlacedPush[] | undefined {
    const start = Places.fromCursor(cursor);
    const end = this.#options.hubs.get(tenant)!.places;
    // If the subscriber has a message that this node has not, it could get that message's retry.
    const isKnown = cursor.published !== undefined && this.coversPublished &&
      [...this.#copies.ofMembers(start)].every(([source, place]) => end.covers({ source, place }));
    const pushes = isKnown ? this.#history.replay(tenant, subscription, start, end) : undefined;
    if (pushes !== undefined) return pushes;
    this.#refusedCount++;
    this.#options.scheduleOutput();
    return undefined;
  }

  /**
   * Call it before a stopping node ends its subscribers. If the node is the only member, their
   * cursors then cover all its messages, so that they can continue after the restart.
   */
  async seal(): Promise<void> {
    if (memberIds(this.#options.configuration()).length > 1 || this.#leases.isEmpty) return;
    this.#phase = "sealed";
    await Promise.all(this.#leases.tenants.map(async (tenant) => {
      await this.whenDelivered(tenant);
      this.#options.hubs.get(tenant)?.reportCursor();
    }));
  }

  /** Sends the messages of this iteration of the event loop, and advances the cursors if due. */
  endTurn(): void {
    if (this.#hasUnsent) {
      this.#hasUnsent = false;
      this.#lastSentMs = this.#options.clock.monotonicMs();
      this.#copies.sendOwn(/* needsReceipts */ !this.#queue.isEmpty);
    }
    if (this.#refusedCount > 0) this.#options.onMissed(this.#refusedCount);
    this.#refusedCount = 0;
    if (!this.#areCursorsDue) return;
    this.#areCursorsDue = false;
    this.#bytesSinceCursors = 0;
    for (const tenant of this.#leases.tenants) {
      const hub = this.#options.hubs.get(tenant);
      if (hub === undefined || hub.movable.size === 0) continue;
      void this.whenDelivered(tenant).then(() => hub.reportCursor());
    }
  }

  /**
   * A cursor reaches the proxy with its subscriber's output. An idle subscriber has no output, so
   * its cursor must be sent before it falls behind what the other nodes keep.
   */
  #advanceCursorsSoon(): void {
    if (this.#leases.isEmpty) return;
    this.#areCursorsDue = true;
    this.#options.scheduleOutput();
  }

  #nextPlace(): LogPlace {
    const { self: { nodeId }, scheduleOutput } = this.#options;
    const { position, ordinal } = this.#copies.last.of(nodeId);
    const place = { position, ordinal: ordinal + 1 };
    this.#copies.last.set(nodeId, place);
    if (!this.#hasUnsent) scheduleOutput();
    this.#hasUnsent = true;
    return place;
  }

  /** Adds a message or notice of any source to the history, and delivers it. */
  #keep(message: KeptMessage, needsReceipts = false): void {
    const { kind, source, place, tenant, publisher } = message;
    const history = this.#history;
    const hub = this.#options.hubs.get(tenant);
    message.isDuplicate = publisher !== "" && !this.#publishers.record(message);
    history.add(message);
    if (kind === "start") this.#advanceCursorsSoon();
    else if (kind === "skip") {
      history.markMissing(source, place, tenant);
      if (hub !== undefined) this.#options.disconnect(hub.confirmedMovable());
      this.#advanceCursorsSoon();
    } else if (hub !== undefined) {
      const { channel, payload } = message;
      const deliver = () =>
        message.isDuplicate ? hub.pass(message) : hub.deliver(kind, channel, payload, message);
      const ordinal = needsReceipts ? place.ordinal : 0;
      this.#queue.add(tenant, channel.length + payload.length, deliver, ordinal);
    }
    this.#bytesSinceCursors += bytesOf(message);
    if (this.#bytesSinceCursors > history.generationBytes / 4) this.#advanceCursorsSoon();
    if (history.isFull) this.#trim();
  }

  #trim(): void {
    this.#copies.sendToAll();
    if (this.#phase === "starting") this.#phase = "running";
    if (this.#leases.isEmpty) this.#history.clear();
    else this.#history.trim();
  }
}

const NO_MESSAGE = { tenant: DEFAULT_TENANT, channel: "", payload: "" };

function keptMessage(
  source: Source,
  place: LogPlace,
  kind: KeptMessage["kind"],
  { tenant, channel, payload }: Omit<Message, "space">,
  publisher: Bytes = "",
  request = 0,
  receivers = 0,
): KeptMessage {
  return {
    source,
    place,
    kind,
    tenant,
    channel,
    payload,
    publisher,
    request,
    receivers,
    isDuplicate: false,
    arrival: 0,
  };
}
