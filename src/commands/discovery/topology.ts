import { clusterModeOf } from "../cluster_mode.ts";
import type { Bytes } from "../../base/bytes.ts";
import { type SlotRange, SLOTS } from "../../base/slots.ts";
import { ErrorReply } from "../../resp/reply.ts";
import { DEFAULT_TENANT, tenantOf } from "../../storage/databases.ts";
import type { ProxyFront } from "../client_view.ts";
import {
  runsInBlock,
  type ShardId,
  type ShardNode,
  type ShardState,
  type SlotRun,
  slotsOf,
} from "../../storage/metadata/shard_state.ts";
import type { LocalContext } from "../local_context.ts";
import {
  type Endpoint,
  endpointsFor,
  endpointsOf,
  type Protocol,
  type Viewpoint,
} from "./endpoints.ts";

/** A shard as one client sees it. */
export interface ListedShard {
  readonly id: ShardId;
  readonly slots: readonly SlotRange[];
  /** At least one. The first is the master. */
  readonly endpoints: readonly Endpoint[];
  readonly epoch: number;
  /** The log index that the shard is known to have applied. */
  readonly applied: number;
  readonly isUp: boolean;
}

/**
 * The sum of the epochs of all slots; a run is a range of slots with one owner and epoch. A shard's
 * epoch is this sum plus its term, so it grows with each election and each move. It must grow,
 * because clients treat an unchanged epoch as proof that a node still has the same slots.
 */
function slotEpochs(runs: readonly SlotRun[]): number {
  return runs.reduce((sum, [first, last, , epoch]) => sum + (last - first + 1) * epoch, 0);
}

/** The owners of the slots of the client's tenant, by hash slot. */
function tenantRuns({ node: { shards: { table } }, client }: LocalContext): SlotRun[] {
  const base = table.baseOf(tenantOf(client.db));
  return runsInBlock(table.state.runs, base)
    .map(([first, last, ...claim]) => [first - base, last - base, ...claim]);
}

export function ownEpoch(context: LocalContext): number {
  return context.node.cluster.status().term + slotEpochs(tenantRuns(context));
}

/**
 * The shards with a known address, this node's first. Of the other shards, a whole tenant sees only
 * its home, unless it is the default tenant, which administers the cluster.
 */
export function listShards(context: LocalContext): readonly ListedShard[] {
  const { table: { isSharded, state }, waitsToBeAdded } = context.node.shards;
  const { clusterId, term, applied } = context.node.cluster.status();
  const { proxyFront, db } = context.client;
  const runs = tenantRuns(context);
  const slotEpochSum = slotEpochs(runs);
  const endpoints = proxyFront
    ? proxyEndpoints(proxyFront, clusterId, /* isThisNode */ true)
    : ownEndpoints(context);
  let slots: readonly SlotRange[] = [];
  if (!waitsToBeAdded) slots = isSharded ? slotsOf(runs, state.self) : [[0, SLOTS - 1]];
  const own: ListedShard = {
    id: isSharded ? state.self : clusterId,
    slots,
    endpoints,
    epoch: term + slotEpochSum,
    applied,
    isUp: !waitsToBeAdded && endpoints[0]?.member.isLeader,
  };
  const others = state.roster.shards.filter(({ id }) => id !== state.self).map(({ id }) => ({
    id,
    slots: slotsOf(runs, id),
    endpoints: proxyFront
      ? proxyEndpoints(proxyFront, id)
      : endpointsOfShard(state, id, context.client),
    epoch: (state.nodes[id]?.term ?? 0) + slotEpochSum,
    applied: state.nodes[id]?.applied ?? 0,
    isUp: !state.nodes[id]?.isDown,
  })).filter(({ slots }) =>
    slots.length > 0 || tenantOf(db) === DEFAULT_TENANT || clusterModeOf(context).isSpread
  );
  return [own, ...others].filter(({ endpoints }) => endpoints.length > 0);
}

/** A shard as a proxy's client sees it: one master that never fails. Empty if it has no port. */
export function proxyEndpoints(
  { host, shardPorts }: ProxyFront,
  id: ShardId,
  isThisNode = false,
): readonly Endpoint[] {
  const address = `${host}:0`;
  const master = { id: 0, address, role: "voter", isLeader: true, isConnected: true } as const;
  const members = [{ ...master, clientPort: shardPorts[id] }];
  return endpointsOf({ clusterId: id, nodeId: isThisNode ? 0 : -1, members }, "cluster", {});
}

/**
 * During an election the last leader stays the master, as in Redis Cluster: some clients never
 * recover from an empty map of slots. A node that has not seen a leader yet names itself.
 */
function ownEndpoints(context: LocalContext): readonly Endpoint[] {
  const endpoints = endpointsFor(context, "cluster");
  const { lastLeader } = context.node.sentinel;
  const master = endpoints.find(({ member }) => member.isLeader) ??
    endpoints.find(({ member }) => member.id === lastLeader) ??
    endpoints.find(({ isThisNode }) => isThisNode);
  return master === undefined ? [] : [master, ...endpoints.filter((each) => each !== master)];
}

/**
 * The nodes of another shard, with its last known leader first. A node whose address now belongs to
 * another cluster is listed last, without an address.
 */
export function endpointsOfShard(
  state: ShardState,
  id: ShardId,
  viewpoint: Viewpoint,
  protocol: Protocol = "cluster",
): readonly Endpoint[] {
  const { members = [], isDown = false } = state.nodes[id] ?? {};
  const shown = isDown ? members.map((member) => ({ ...member, isConnected: false })) : members;
  const all = endpointsOf({ clusterId: id, nodeId: 0, members: shown }, protocol, viewpoint);
  const foreign = all.filter(({ member }) => (member as ShardNode).isForeign);
  if (foreign.length === 0) return all;
  return all.filter((each) => !foreign.includes(each)).concat(foreign.map((each) => {
    const member = { ...each.member, isConnected: false, announcement: undefined };
    return { ...each, host: "", port: 0, peerPort: 0, member };
  }));
}

export function hostnameOf({ member }: Endpoint): Bytes {
  return member.announcement?.clusterHostname ?? "";
}

/**
 * The host that a client should connect to; null: the one to which it sent the request. `type` is
 * `cluster-preferred-endpoint-type`.
 */
export function preferredHost(type: Bytes | undefined, endpoint: Endpoint): Bytes | null {
  if (type === "unknown-endpoint") return null;
  return (type === "hostname" && hostnameOf(endpoint)) || endpoint.host;
}

/** The reply that sends a client to the master of a slot. */
export function movedReply(slot: number, master: Endpoint | undefined, type: Bytes): ErrorReply {
  if (master === undefined) return new ErrorReply("CLUSTERDOWN Hash slot not served");
  return new ErrorReply(
    `MOVED ${slot % SLOTS} ${preferredHost(type, master) ?? ""}:${master.port}`,
  );
}
