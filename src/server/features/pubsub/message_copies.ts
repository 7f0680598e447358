import type { Bytes } from "../../../base/bytes.ts";
import type { Clock, Timer } from "../../../base/clock.ts";
import { isAfter, type LogPlace } from "../../../base/log_place.ts";
import { memberIds } from "../../../raft/membership.ts";
import { isMajority } from "../../../raft/quorum.ts";
import type { Configuration, NodeId } from "../../../raft/types.ts";
import type { PeerMessages } from "../../peer_link.ts";
import { decodeMessages, encodeMessages } from "./message_encoding.ts";
import { bytesOf, type KeptMessage, type MessageHistory } from "./message_history.ts";
import { Places, type Source } from "./places.ts";
import { type PublishFlow, UNCONFIRMED_BYTES_MAX } from "./publish_flow.ts";
import { NO_ROUND, type Run, SyncRounds } from "./sync_rounds.ts";

/** A node that no client waits for gets its copies in batches, at this interval. */
const BATCH_MS = 20;
/** A frame ends with the message that reaches this size. */
const FRAME_BYTES = 256 * 1024;

/** A connected member. */
interface Peer {
  readonly id: NodeId;
  readonly incarnation: number;
  /** The messages that the peer has, or that are on their way to it. */
  readonly has: Places;
  /** Whether the peer has reported its places on this connection. Until then it gets no copies. */
  hasReported: boolean;
  /** The number of this node's last message for which the peer has sent a receipt. */
  confirmed: number;
  sentBytes: number;
  confirmedBytes: number;
  /** Whether the peer's receipt completed the last majority. It then gets copies immediately. */
  isWitness: boolean;
  /** The number of this node's last message for which the peer has a subscriber. */
  awaited: number;
}

/** Whether the peer has a subscriber for a message that it has not confirmed. */
function isAwaited({ awaited, confirmed }: Peer): boolean {
  return awaited > confirmed;
}

function isFarBehind({ sentBytes, confirmedBytes }: Peer): boolean {
  return sentBytes - confirmedBytes > UNCONFIRMED_BYTES_MAX;
}

export interface MessageCopiesOptions {
  readonly peers: PeerMessages;
  readonly clock: Clock;
  readonly flow: PublishFlow;
  readonly history: MessageHistory;
  readonly self: NodeId;
  readonly configuration: () => Configuration;
  /** Receives each message of another node once, in the order of its source. */
  readonly onMessage: (message: KeptMessage) => void;
  /** This node will never get some messages, which its subscribers may have been owed. */
  readonly onGap: () => void;
  /** This node has learned of a source, whose earlier messages it does not get. */
  readonly onNewSource: () => void;
  /**
   * A peer has reported its places, and before them its leases. `isUnasked`: not for a round, but
   * because the peer is new or has missed messages.
   */
  readonly onReported: (isUnasked: boolean) => void;
  /** A majority has this node's messages up to this number. */
  readonly onConfirmed: (ordinal: number) => void;
}

/**
 * Copies the kept messages of PUBLISH to all members (protocol.md, N2 to N4). A node sends a peer
 * all messages that the peer may be missing, also those of other sources, in the order in which the
 * node got them. So a message survives its source, and never overtakes one that preceded it.
 *
 * The messages between nodes:
 * - `copies sent-bytes stable unreached numbers texts`: kept messages (message_encoding.ts).
 *   `unreached` lists the members that the sender cannot send to. All other members have the
 *   sender's own messages up to the number `stable`.
 * - `receipt sent-bytes incarnation number`: answers `copies`, with the last place of its sender.
 * - `sync ID places…`: asks for all messages after these places.
 * - `synced ID places…`: follows these messages, and has the places of its sender.
 */
export class MessageCopies {
  /** The last place of each node that this node has received, or has given up on. */
  readonly last: Places = new Places();
  readonly rounds: SyncRounds;
  readonly #options: MessageCopiesOptions;
  readonly #peers = new Map<NodeId, Peer>();
  /** The number of this node's last message that a majority has. */
  #confirmed = 0;
  #batchTimer: Timer | undefined;
  /** The result of `#unreached` for a configuration; undefined after a change of `#peers`. */
  #unreachedIn: { readonly configuration: Configuration; readonly ids: NodeId[] } | undefined;

  constructor(options: MessageCopiesOptions) {
    const { peers } = this.#options = options;
    this.rounds = new SyncRounds({
      ...options,
      last: this.last,
      connected: () => [...this.#peers.keys()],
      ask: (node, id) => this.#sendPlaces(node, "sync", id),
      giveUp: (source, place) => this.#giveUp(source, place),
    });
    peers.on("copies", (from, args) => this.#onCopies(from, args));
    peers.on("receipt", (from, args) => this.#onReceipt(from, args));
    peers.on("sync", (from, args) => {
      if (this.#onPlaces(from, args) !== undefined) this.#sendPlaces(from, "synced", +args[1]);
    });
    peers.on("synced", (from, args) => {
      const places = this.#onPlaces(from, args);
      if (places === undefined) return;
      // The peer has sent all its own messages that it still has.
      if (isAfter(places.of(from), this.last.of(from))) this.#giveUp(from, places.of(from));
      this.rounds.onAnswer(from, +args[1], places);
    });
  }

  /** Whether all other members are connected, and have reported their places. */
  get hasMetAll(): boolean {
    return this.reachesAll && [...this.#peers.values()].every((peer) => peer.hasReported);
  }

  /** Whether a node is connected, but gets no copies yet because it has not reported its places. */
  awaitsReportOf(node: NodeId): boolean {
    return this.#peers.get(node)?.hasReported === false;
  }

  /** Whether all other members are connected. */
  get reachesAll(): boolean {
    return this.#unreached().length === 0;
  }

  /** `last`, without the nodes that have left the cluster. */
  lastOfMembers(): Places {
    return this.ofMembers(this.last);
  }

  /** A copy of `places` with only the nodes that are members or connected. */
  ofMembers(places: Places): Places {
    const { self, configuration } = this.#options;
    const members = memberIds(configuration());
    return new Places(
      [...places].filter(([id]) => id === self || members.includes(id) || this.#peers.has(id)),
    );
  }

  connected({ nodeId: id, incarnation }: Run): void {
    if (this.#peers.has(id)) this.disconnected(id);
    this.#peers.set(id, {
      id,
      incarnation,
      // A peer that does not know a source starts from the place in the following `sync`.
      has: new Places(this.last),
      hasReported: false,
      confirmed: 0,
      sentBytes: 0,
      confirmedBytes: 0,
      isWitness: true,
      awaited: 0,
    });
    this.#unreachedIn = undefined;
    this.rounds.onConnected(id);
  }

  disconnected(id: NodeId): void {
    const peer = this.#peers.get(id);
    if (peer === undefined) return;
    this.#peers.delete(id);
    this.#unreachedIn = undefined;
    this.#options.flow.report(peer, 0);
    for (const other of this.#peers.values()) other.isWitness ||= peer.isWitness;
    this.rounds.onDisconnected({ nodeId: id, incarnation: peer.incarnation });
  }

  /** Tells all peers the places of this node. */
  report(): void {
    for (const id of this.#peers.keys()) this.#sendPlaces(id, "sync", NO_ROUND);
  }

  /** Notes that a node has a subscriber for the next message of this node. */
  expectAt(node: NodeId): void {
    const peer = this.#peers.get(node);
    if (peer !== undefined) peer.awaited = this.last.of(this.#options.self).ordinal + 1;
  }

  /**
   * Sends this node's new messages to the peers that clients wait for, and soon to the others.
   * `needsReceipts`: whether a client waits for a majority.
   */
  sendOwn(needsReceipts: boolean): void {
    for (const peer of this.#peers.values()) {
      if ((needsReceipts && peer.isWitness) || isAwaited(peer)) this.#send(peer);
      else {
        this.#batchTimer ??= this.#options.clock.after(BATCH_MS, () => {
          this.#batchTimer = undefined;
          this.sendToAll();
        });
      }
    }
  }

  /** Sends each peer what it is missing, if that includes a message of this node. */
  sendToAll(): void {
    for (const peer of this.#peers.values()) if (this.#isOwed(peer)) this.#sendPaced(peer);
  }

  /** Sends a node this node's messages, so that the next frame to that node follows them. */
  flushTo(node: NodeId): void {
    const peer = this.#peers.get(node);
    if (peer !== undefined && this.#isOwed(peer)) this.#send(peer);
  }

  #isOwed({ has }: Peer): boolean {
    const { self } = this.#options;
    return isAfter(this.last.of(self), has.of(self));
  }

  /**
   * Skips a peer that is far behind, unless a client waits for it. So a frozen node without
   * subscribers does not slow publishers down.
   */
  #sendPaced(peer: Peer): void {
    if (!isFarBehind(peer) || peer.isWitness || isAwaited(peer)) this.#send(peer);
  }

  #send(peer: Peer): void {
    if (!peer.hasReported) return;
    const { peers, history, self } = this.#options;
    const sources = [...this.last.keys()].filter((source) => source !== peer.id);
    const messages = history.after(peer.has, sources);
    const isDiscarded = this.#isOwed(peer) && !messages.some(({ source }) => source === self);
    for (const [source, place] of this.last) peer.has.raise(source, place);
    for (let at = 0; at < messages.length;) {
      const [first, endBytes] = [at, peer.sentBytes + FRAME_BYTES];
      while (at < messages.length && peer.sentBytes < endBytes) {
        peer.sentBytes += bytesOf(messages[at++]);
      }
      const head = [
        "copies",
        `${peer.sentBytes}`,
        `${this.#stable()}`,
        this.#unreached().join(" "),
      ];
      const args = head.concat(encodeMessages(messages.slice(first, at)));
      if (!peers.send(peer.id, args)) return;
    }
    // Without a message of this node, the peer would neither notice the gap nor confirm it.
    if (isDiscarded) {
      for (const name of ["synced", "sync"] as const) this.#sendPlaces(peer.id, name, NO_ROUND);
    }
    this.#reportBacklog(peer);
  }

  /** The number of this node's last message that all connected members have. */
  #stable(): number {
    let stable = Infinity;
    for (const { confirmed } of this.#peers.values()) stable = Math.min(stable, confirmed);
    return stable;
  }

  /** The other members that are not connected. */
  #unreached(): readonly NodeId[] {
    const configuration = this.#options.configuration();
    if (this.#unreachedIn?.configuration !== configuration) {
      const isUnreached = (id: NodeId) => id !== this.#options.self && !this.#peers.has(id);
      this.#unreachedIn = { configuration, ids: memberIds(configuration).filter(isUnreached) };
    }
    return this.#unreachedIn.ids;
  }

  #reportBacklog(peer: Peer): void {
    this.#options.flow.report(peer, isAwaited(peer) ? peer.sentBytes - peer.confirmedBytes : 0);
  }

  #onCopies(from: NodeId, args: readonly Bytes[]): void {
    const [, sentBytes, stable, unreachedIds, numbers, texts] = args;
    const sender = this.#peers.get(from);
    if (sender === undefined) return;
    for (const message of decodeMessages(numbers, texts)) {
      if (message.source !== from) sender.has.raise(message.source, message.place);
      this.#receive(from, message);
    }
    const { position, ordinal } = this.last.of(from);
    this.#options.peers.send(from, ["receipt", sentBytes, `${position}`, `${ordinal}`]);
    const unreached = unreachedIds === "" ? [] : unreachedIds.split(" ").map(Number);
    for (const peer of this.#peers.values()) {
      if (unreached.includes(peer.id)) this.#sendPaced(peer);
      else if (peer.hasReported) peer.has.raise(from, { position, ordinal: +stable });
    }
  }

  #receive(from: NodeId, message: KeptMessage): void {
    const { source, place } = message;
    const last = this.last.get(source);
    if (source === this.#options.self || (last !== undefined && !isAfter(place, last))) return;
    const previous = { position: place.position, ordinal: place.ordinal - 1 };
    if (last === undefined) this.#adopt(source, previous);
    else if (message.kind === "start") {
      // The nodes that had the last messages of the former incarnation may have restarted too.
      const run = { nodeId: source, incarnation: place.position };
      if (this.rounds.mayLackMessagesBefore(run)) this.#giveUp(source, previous);
    } else if (isAfter(previous, last)) {
      // The source itself may still send the messages in between.
      if (from !== source) return;
      this.#giveUp(source, previous);
    }
    this.last.set(source, place);
    this.#options.onMessage(message);
  }

  #onReceipt(from: NodeId, [, sentBytes, incarnation, ordinal]: readonly Bytes[]): void {
    const peer = this.#peers.get(from);
    if (peer === undefined) return;
    const wasBehind = isFarBehind(peer);
    peer.confirmedBytes = +sentBytes;
    this.#confirm(peer, { position: +incarnation, ordinal: +ordinal });
    if (wasBehind && this.#isOwed(peer)) this.#sendPaced(peer);
  }

  /** Records that a peer has this node's messages up to a place. */
  #confirm(peer: Peer, { position, ordinal }: LogPlace): void {
    const { self, configuration, onConfirmed } = this.#options;
    if (position === this.last.of(self).position) {
      peer.confirmed = Math.max(peer.confirmed, ordinal);
    }
    this.#reportBacklog(peer);
    if (peer.confirmed <= this.#confirmed) return;
    const all = [...this.#peers.values()];
    for (const { confirmed } of all) {
      if (confirmed <= this.#confirmed) continue;
      const holders = all.filter((each) => each.confirmed >= confirmed).map(({ id }) => id);
      if (!isMajority(configuration(), holders.concat(self))) continue;
      this.#confirmed = confirmed;
      for (const each of all) each.isWitness = each.confirmed >= confirmed;
    }
    onConfirmed(this.#confirmed);
  }

  /** Handles the places of `sync` or `synced`, and sends the peer what it is missing. */
  #onPlaces(from: NodeId, args: readonly Bytes[]): Places | undefined {
    const peer = this.#peers.get(from);
    if (peer === undefined) return undefined;
    const places = Places.fromNumbers(args.slice(2).map(Number));
    for (const [source, place] of places) {
      if (!this.last.has(source)) this.#adopt(source, place);
      if (peer.hasReported) peer.has.raise(source, place);
      else peer.has.set(source, place);
    }
    peer.hasReported = true;
    this.#send(peer);
    this.#confirm(peer, places.of(this.#options.self));
    this.#options.onReported(/* isUnasked */ +args[1] === NO_ROUND);
    return places;
  }

  #sendPlaces(node: NodeId, name: "sync" | "synced", id: number): void {
    const numbers = [id].concat(this.lastOfMembers().toNumbers());
    this.#options.peers.send(node, [name as Bytes].concat(numbers.map(String)));
  }

  /** Begins to follow a source after a place. */
  #adopt(source: Source, place: LogPlace): void {
    // The first place of an incarnation is its `start` notice.
    if (place.ordinal > 1) this.#giveUp(source, place);
    else this.#skipTo(source, place);
    this.#options.onNewSource();
  }

  /** Continues after a place, although messages up to there are missing. */
  #giveUp(source: Source, place: LogPlace): void {
    this.#skipTo(source, place);
    this.#options.onGap();
  }

  #skipTo(source: Source, place: LogPlace): void {
    this.last.set(source, place);
    this.#options.history.markMissing(source, place);
  }
}
