import { PUBLISH_BYTES_MAX } from "../../constants.ts";
import type { Bytes } from "../../base/bytes.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import { globMatches } from "../../commands/glob.ts";
import type { ChannelSpace } from "../../commands/pubsub/view.ts";
import type { NodeId } from "../../raft/types.ts";
import { DEFAULT_TENANT, type TenantId } from "../../storage/databases.ts";
import type { PeerMessages, PeerRun } from "../peer_link.ts";
import { CHANNEL_SPACES, PubSub, type PubSubRelay } from "./pubsub.ts";
import type { Deliveries } from "./deliveries.ts";

/** After this time a subscription is confirmed to its client, even if some node did not answer. */
const ANNOUNCE_MS_MAX = 500;
/** Names per frame when all subscriptions are sent over a new connection. */
const NAMES_PER_FRAME = 10_000;

/** The number of subscribers of each name on another node, by `spaceWord`. */
type RemoteCounts = Map<string, Map<Bytes, number>>;

interface Announcement {
  /** The nodes that have not answered yet. */
  readonly waitsFor: Set<NodeId>;
  readonly settle: () => void;
  readonly timer: Timer;
}

/**
 * The channels of all tenants. Messages go over the connections between nodes and not through the
 * log: they are neither durable nor in order with the writes of others.
 *
 * Each node knows the subscriptions on the others. So PUBLISH counts all receivers at once, and a
 * message goes only to nodes with subscribers. Messages between nodes: `reset` (a new connection:
 * only the subscriptions that follow count), `counts ID space name count …` (answered by
 * `known ID`), `publish space channel payload`.
 */
export class Channels {
  /** The tenants that have used pub/sub on this node. */
  readonly hubs: Map<TenantId, PubSub> = new Map();
  readonly #peers: PeerMessages;
  readonly #clock: Clock;
  readonly #deliveries: Deliveries;
  readonly #nodes = new Map<NodeId, RemoteCounts>();
  readonly #announcements = new Map<string, Announcement>();
  #lastId = 0;

  constructor(peers: PeerMessages, clock: Clock, deliveries: Deliveries) {
    this.#deliveries = deliveries;
    this.#peers = peers;
    this.#clock = clock;
    peers.on("publish", (_from, [, word, channel, payload]) => {
      const [space, tenant = DEFAULT_TENANT] = word.split(" ");
      if (space !== "channel" && space !== "shard") return;
      this.deliver(Number(tenant), space, channel, payload);
    });
    peers.on("reset", (from) => this.#nodes.set(from, new Map()));
    peers.on("counts", (from, words) => {
      const counts = this.#nodes.get(from);
      if (counts !== undefined) setCounts(counts, words);
      if (words[1] !== "") peers.send(from, ["known", words[1]]);
    });
    peers.on("known", (from, [, id]) => this.#known(id, from));
    peers.watch(this);
  }

  /** The channels of a tenant. */
  of(tenant: TenantId): PubSub {
    let hub = this.hubs.get(tenant);
    if (hub === undefined) this.hubs.set(tenant, hub = new PubSub(this.#relayOf(tenant)));
    return hub;
  }

  /** Sends a message to the subscribers on this node, whose number nobody waits for. */
  deliver(tenant: TenantId, space: "channel" | "shard", channel: Bytes, payload: Bytes): void {
    const hub = this.hubs.get(tenant);
    if (hub === undefined) return;
    const bytes = channel.length + payload.length;
    this.#deliveries.run(tenant, bytes, () => hub.deliver(space, channel, payload));
  }

  #relayOf(tenant: TenantId): PubSubRelay {
    const remote = (space: ChannelSpace) =>
      [...this.#nodes.values()].flatMap((counts) => counts.get(spaceWord(tenant, space)) ?? []);
    return {
      announce: (space, names) => this.#announce(tenant, space, names),
      publish: (space, channel, payload) => this.#publish(tenant, space, channel, payload),
      count: (space, name) => remote(space).reduce((sum, each) => sum + (each.get(name) ?? 0), 0),
      *names(space) {
        for (const each of remote(space)) yield* each.keys();
      },
    };
  }

  /** A connection to a node is up. Sends it all subscriptions, as it may know none. */
  connected({ nodeId: node }: PeerRun): void {
    if (!this.#nodes.has(node)) this.#nodes.set(node, new Map());
    this.#peers.send(node, ["reset"]);
    for (const [tenant, hub] of this.hubs) {
      for (const space of CHANNEL_SPACES) {
        const names = [...hub.namesHere(space)];
        for (let at = 0; at < names.length; at += NAMES_PER_FRAME) {
          this.#sendCounts(node, "", tenant, space, names.slice(at, at + NAMES_PER_FRAME));
        }
      }
    }
  }

  disconnected(node: NodeId): void {
    this.#nodes.delete(node);
    for (const id of this.#announcements.keys()) this.#known(id, node);
  }

  #announce(
    tenant: TenantId,
    space: ChannelSpace,
    names: readonly Bytes[],
  ): Promise<void> | undefined {
    if (this.#nodes.size === 0) return undefined;
    const id = String(++this.#lastId);
    const waitsFor = new Set<NodeId>();
    for (const node of this.#nodes.keys()) {
      if (this.#sendCounts(node, id, tenant, space, names)) waitsFor.add(node);
    }
    if (waitsFor.size === 0) return undefined;
    return new Promise((settle) => {
      const timer = this.#clock.after(ANNOUNCE_MS_MAX, () => this.#settle(id));
      this.#announcements.set(id, { waitsFor, settle, timer });
    });
  }

  #publish(tenant: TenantId, space: "channel" | "shard", channel: Bytes, payload: Bytes): number {
    // Only a script sends such a message, as PUBLISH refuses it.
    if (channel.length + payload.length > PUBLISH_BYTES_MAX) return 0;
    let receivers = 0;
    for (const [node, counts] of this.#nodes) {
      const there = receiversOf(counts, tenant, space, channel);
      if (there === 0) continue;
      const words = ["publish", spaceWord(tenant, space), channel, payload];
      if (this.#peers.send(node, words)) receivers += there;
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
    const words: Bytes[] = ["counts", id];
    const hub = this.hubs.get(tenant);
    for (const name of names) {
      words.push(spaceWord(tenant, space), name, String(hub?.countHere(space, name) ?? 0));
    }
    return this.#peers.send(node, words);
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

/** Names a tenant's kind of subscriptions between nodes: "pattern", or "pattern 7" for tenant 7. */
function spaceWord(tenant: TenantId, space: ChannelSpace): string {
  return tenant === DEFAULT_TENANT ? space : `${space} ${tenant}`;
}

function setCounts(counts: RemoteCounts, words: readonly Bytes[]): void {
  for (let at = 2; at + 2 < words.length; at += 3) {
    const names = counts.get(words[at]) ?? new Map();
    const count = Number(words[at + 2]);
    if (count > 0) names.set(words[at + 1], count);
    else names.delete(words[at + 1]);
    if (names.size > 0) counts.set(words[at], names);
    else counts.delete(words[at]);
  }
}

function receiversOf(
  counts: RemoteCounts,
  tenant: TenantId,
  space: "channel" | "shard",
  name: Bytes,
): number {
  let receivers = counts.get(spaceWord(tenant, space))?.get(name) ?? 0;
  if (space === "shard") return receivers;
  const patterns = counts.get(spaceWord(tenant, "pattern")) ?? [];
  for (const [glob, count] of patterns) if (globMatches(glob, name)) receivers += count;
  return receivers;
}
