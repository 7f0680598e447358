import { PUBLISH_BYTES_MAX } from "../../constants.ts";
import type { Bytes } from "../../base/bytes.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import { globMatches } from "../../commands/glob.ts";
import type { ChannelSpace } from "../../commands/pubsub/view.ts";
import type { NodeId } from "../../raft/types.ts";
import { BatchFormatError, decodeArguments, encodeArguments } from "../entries/batch.ts";
import type { PeerLink } from "../cluster/peer_link.ts";
import { CHANNEL_SPACES, type PubSub, type PubSubRelay } from "./pubsub.ts";

/** After this time a subscription is confirmed to its client, even if some node did not answer. */
const ANNOUNCE_MS_MAX = 500;
/** Names per frame when all subscriptions are sent over a new connection. */
const NAMES_PER_FRAME = 10_000;

/** The number of subscribers of each name on another node. */
type RemoteCounts = Readonly<Record<ChannelSpace, Map<Bytes, number>>>;

interface Announcement {
  /** The nodes that have not answered yet. */
  readonly waitsFor: Set<NodeId>;
  readonly settle: () => void;
  readonly timer: Timer;
}

/**
 * Pub/sub across the cluster, over the connections between nodes and not through the log: messages
 * are neither durable nor in order with the writes of others.
 *
 * Each node knows the subscriptions on the others. So PUBLISH counts all receivers at once, and a
 * message goes only to nodes with subscribers. Messages between nodes: `reset` (a new connection:
 * only the subscriptions that follow count), `counts ID space name count …` (answered by
 * `known ID`), `publish space channel payload`. Each node also sends the others its metrics for GET
 * /history: `figures value …`, and its health report: `health JSON`. `run` and `ran` belong to
 * `PeerCommands`. Earlier releases ignore unknown messages.
 */
export class PubSubPeers implements PubSubRelay {
  readonly #hub: PubSub;
  readonly #link: PeerLink;
  readonly #clock: Clock;
  readonly #nodes = new Map<NodeId, RemoteCounts>();
  readonly #announcements = new Map<string, Announcement>();
  #lastId = 0;
  /** Called with the metrics of another node. */
  onMetrics: (from: NodeId, row: readonly number[]) => void = () => {};
  /** Called with the health report of another node. */
  onHealth: (from: NodeId, json: Bytes) => void = () => {};
  /** Called with the messages of `PeerCommands`. */
  onCommand: (from: NodeId, words: readonly Bytes[]) => void = () => {};

  constructor(hub: PubSub, link: PeerLink, clock: Clock) {
    this.#hub = hub;
    this.#link = link;
    this.#clock = clock;
  }

  /** A connection to a node is up. Sends it all subscriptions, as it may know none. */
  connected(node: NodeId): void {
    if (!this.#nodes.has(node)) this.#nodes.set(node, noCounts());
    this.#link.sendPubSub(node, encodeArguments(["reset"]));
    for (const space of CHANNEL_SPACES) {
      const names = [...this.#hub.namesHere(space)];
      for (let at = 0; at < names.length; at += NAMES_PER_FRAME) {
        this.#sendCounts(node, "", space, names.slice(at, at + NAMES_PER_FRAME));
      }
    }
  }

  disconnected(node: NodeId): void {
    this.#nodes.delete(node);
    for (const id of this.#announcements.keys()) this.#known(id, node);
  }

  sendMetrics(row: readonly number[]): void {
    this.#broadcast(["figures", ...row.map(String)]);
  }

  sendHealth(json: Bytes): void {
    this.#broadcast(["health", json]);
  }

  /** Sends a message to one node. Returns false if it is not connected. */
  send(to: NodeId, words: readonly Bytes[]): boolean {
    return this.#link.sendPubSub(to, encodeArguments(words));
  }

  #broadcast(argv: readonly Bytes[]): void {
    if (this.#nodes.size === 0) return;
    const words = encodeArguments(argv);
    for (const node of this.#nodes.keys()) this.#link.sendPubSub(node, words);
  }

  /** Handles a message from another node. */
  receive(from: NodeId, data: Uint8Array): void {
    let words: Bytes[];
    try {
      words = decodeArguments(data);
    } catch (error) {
      if (error instanceof BatchFormatError) return;
      throw error;
    }
    const [verb, second, third, fourth] = words;
    if (verb === "publish" && (second === "channel" || second === "shard")) {
      this.#hub.publishHere(second, third, fourth);
    } else if (verb === "reset") {
      this.#nodes.set(from, noCounts());
    } else if (verb === "counts") {
      const counts = this.#nodes.get(from);
      if (counts !== undefined) setCounts(counts, words);
      if (second !== "") this.#link.sendPubSub(from, encodeArguments(["known", second]));
    } else if (verb === "known") {
      this.#known(second, from);
    } else if (verb === "figures") {
      this.onMetrics(from, words.slice(1).map(Number));
    } else if (verb === "health") {
      this.onHealth(from, second ?? "");
    } else if (verb === "run" || verb === "ran") {
      this.onCommand(from, words);
    }
  }

  announce(space: ChannelSpace, names: readonly Bytes[]): Promise<void> | undefined {
    if (this.#nodes.size === 0) return undefined;
    const id = String(++this.#lastId);
    const waitsFor = new Set<NodeId>();
    for (const node of this.#nodes.keys()) {
      if (this.#sendCounts(node, id, space, names)) waitsFor.add(node);
    }
    if (waitsFor.size === 0) return undefined;
    return new Promise((settle) => {
      const timer = this.#clock.after(ANNOUNCE_MS_MAX, () => this.#settle(id));
      this.#announcements.set(id, { waitsFor, settle, timer });
    });
  }

  publish(space: "channel" | "shard", channel: Bytes, payload: Bytes): number {
    // Only a script sends such a message, as PUBLISH refuses it.
    if (channel.length + payload.length > PUBLISH_BYTES_MAX) return 0;
    let receivers = 0;
    let words: Bytes | undefined;
    for (const [node, counts] of this.#nodes) {
      const there = receiversOf(counts, space, channel);
      if (there === 0) continue;
      words ??= encodeArguments(["publish", space, channel, payload]);
      if (this.#link.sendPubSub(node, words)) receivers += there;
    }
    return receivers;
  }

  count(space: ChannelSpace, name: Bytes): number {
    let count = 0;
    for (const counts of this.#nodes.values()) count += counts[space].get(name) ?? 0;
    return count;
  }

  *names(space: ChannelSpace): Iterable<Bytes> {
    for (const counts of this.#nodes.values()) yield* counts[space].keys();
  }

  #sendCounts(node: NodeId, id: string, space: ChannelSpace, names: readonly Bytes[]): boolean {
    const words: Bytes[] = ["counts", id];
    for (const name of names) words.push(space, name, String(this.#hub.countHere(space, name)));
    return this.#link.sendPubSub(node, encodeArguments(words));
  }

  #known(id: string, node: NodeId): void {
    const announcement = this.#announcements.get(id);
    announcement?.waitsFor.delete(node);
    if (announcement?.waitsFor.size === 0) this.#settle(id);
  }

  #settle(id: string): void {
    const announcement = this.#announcements.get(id);
    this.#announcements.delete(id);
    announcement?.timer.cancel();
    announcement?.settle();
  }
}

function noCounts(): RemoteCounts {
  return { channel: new Map(), pattern: new Map(), shard: new Map() };
}

function setCounts(counts: RemoteCounts, words: readonly Bytes[]): void {
  for (let at = 2; at + 2 < words.length; at += 3) {
    const names = counts[words[at] as ChannelSpace];
    const count = Number(words[at + 2]);
    if (count > 0) names?.set(words[at + 1], count);
    else names?.delete(words[at + 1]);
  }
}

function receiversOf(
  { channel, pattern, shard }: RemoteCounts,
  space: "channel" | "shard",
  name: Bytes,
): number {
  if (space === "shard") return shard.get(name) ?? 0;
  let receivers = channel.get(name) ?? 0;
  for (const [glob, count] of pattern) if (globMatches(glob, name)) receivers += count;
  return receivers;
}
