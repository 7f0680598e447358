import { countSlots, merged, type SlotRange, SLOTS } from "../../../src/base/slots.ts";
import { TOOLS_LIBRARY_NAME } from "../../../src/commands/shards_view.ts";
import { shortShardId } from "../../../src/base/placement.ts";
import { ErrorReply, type Reply } from "../../../src/resp/reply.ts";
import { fieldsOf } from "../reply_fields.ts";
import { rawReply } from "../format_reply.ts";
import { ConnectionError, type Pipeline } from "../resp_client.ts";
import { readInfo, retryIfBusy } from "../retry.ts";
import type { PeerAddress } from "../../peer_address.ts";

/** A node with its client address. The host is "" if it equals the queried node's host. */
export interface ListedNode extends PeerAddress {
  readonly id: string;
  readonly isOnline: boolean;
}

/** A shard as CLUSTER SHARDS lists it. */
export interface ListedShard {
  /** The shard's short id, which is the prefix of its nodes' ids. */
  readonly name: string;
  readonly slots: readonly SlotRange[];
  /** The leader is the first. */
  readonly nodes: readonly ListedNode[];
}

/** Whether the server is a node of a Balsa cluster with several shards. */
export async function isSharded(client: Pipeline): Promise<boolean> {
  const info = await retryIfBusy(client, [["INFO", "server"]]);
  // A Redis Cluster has the mode "cluster" too. If INFO is refused, assume Balsa.
  if (info instanceof ErrorReply) return await isSpread(client);
  const text = rawReply(info);
  return text.includes("balsa_version:") && /^(balsa_sharded:1|redis_mode:cluster)/m.test(text);
}

/** Whether the client's tenant follows the rules of Redis Cluster. Needs no permission. */
export async function isSpread(client: Pipeline): Promise<boolean> {
  return fieldsOf(await retryIfBusy(client, [["HELLO"]])).get("mode") === "cluster";
}

/** Whether a proxy takes the connection to the only shard of its tenant, wherever that moves. */
export async function followsTenant(client: Pipeline): Promise<boolean> {
  return (await readInfo(client, "server")).proxied === "1" && !await isSpread(client);
}

/** Marks a connection as the command line's, which may use any shard. */
export async function identifyAsTool(client: Pipeline): Promise<void> {
  // Behind a proxy, the PING takes the connection to the shard of its port.
  await client.callAll([["CLIENT", "SETINFO", "LIB-NAME", TOOLS_LIBRARY_NAME], ["PING"]]);
}

/**
 * The shards that a node knows. The node's own shard is first, and only that shard's slots are
 * authoritative. Throws ConnectionError, even for an error reply.
 */
export async function listShards(client: Pipeline): Promise<ListedShard[]> {
  await identifyAsTool(client);
  const reply = await retryIfBusy(client, [["CLUSTER", "SHARDS"]]);
  if (reply instanceof ErrorReply) {
    throw new ConnectionError(`The server refuses to list its shards: ${reply.text}`);
  }
  return (reply as Reply[]).map(fieldsOf).map((shard) => {
    const bounds = shard.get("slots") as number[];
    const nodes = (shard.get("nodes") as Reply[]).map(fieldsOf).map((node) => ({
      id: String(node.get("id")),
      host: String(node.get("endpoint")),
      port: Number(node.get("port")),
      isOnline: node.get("health") === "online",
    }));
    // The bounds are pairs in a flat list: first slot, last slot.
    const slots: SlotRange[] = [];
    for (let at = 0; at < bounds.length; at += 2) slots.push([bounds[at], bounds[at + 1]]);
    return { name: shortShardId(nodes[0].id), slots, nodes };
  });
}

/** Where a MOVED or ASK error sends the client; undefined for other replies. */
export function redirectOf(reply: Reply): PeerAddress & { readonly isAsk: boolean } | undefined {
  const match = reply instanceof ErrorReply && /^(MOVED|ASK) \d+ (.*):(\d+)$/.exec(reply.text);
  if (!match) return undefined;
  const [, code, host, port] = match;
  return { host, port: Number(port), isAsk: code === "ASK" };
}

/** `count`: the number of slots; by default, those of one tenant. */
export function hasEachSlotOnce(ranges: readonly SlotRange[], count: number = SLOTS): boolean {
  return countSlots(ranges) === count && countSlots(merged(ranges)) === count;
}
