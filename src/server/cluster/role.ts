import { DEFAULT_TENANT } from "../../storage/databases.ts";
import { splitAddress } from "../../commands/discovery/endpoints.ts";
import type { RoleView } from "../../commands/local_context.ts";
import { isReplica, memberIds } from "../../raft/membership.ts";
import type { NodeId } from "../../raft/types.ts";
import type { TenantId } from "../../storage/databases.ts";
import type { RaftGroup } from "../group.ts";
import { isLoading } from "./membership_requests.ts";

/** The current leader, as far as this node knows. */
export interface Leadership {
  readonly isLeader: boolean;
  readonly term: number;
  /** 0 when unknown. */
  readonly leader: NodeId;
}

/** A member that has been silent this long is not listed as a replica. */
const SILENT_SECONDS_MAX = 2;

/**
 * This node's replication role, as ROLE and INFO report it to a tenant.
 * - Every node accepts every command, so "slave" only means that another node leads.
 * - Ports are RESP client ports. The peer port is shown for a node that has not reported its client
 *   port.
 * - Offsets are log indexes, or offsets in the replication stream while Redis replicas exist.
 * - While the tenant follows another server, each node is a replica of that server, and shows its
 *   offset.
 */
export function roleOf(group: RaftGroup, tenant: TenantId): RoleView {
  const { configuration, peers, applied } = group.raft.status();
  // The leader of a second cluster, or one whose disk has stalled, is not shown as master.
  const isCutOff = group.isIsolated && group.leadership.isLeader;
  const { isLeader, leader } = isCutOff ? { isLeader: false, leader: 0 } : group.leadership;
  const source = group.sources.table.of(tenant);
  if (source.isFollowing) {
    const { host, port, link, offset } = source.state;
    return {
      role: "slave",
      leaderHost: host,
      leaderPort: port,
      state: link === "stopped" ? "connect" : link,
      offset,
    };
  }
  const addressOf = (id: NodeId) => {
    const { host, port } = splitAddress(configuration.addresses[id] ?? "");
    const reported = group.clientPorts.get(id);
    const { replicaIp, replicaPort } = reported?.announcement ?? {};
    return { host: replicaIp || host, port: replicaPort || (reported?.port ?? port) };
  };
  if (isLeader) {
    const { id: streamId, offset: streamOffset } = group.replicas.of(tenant);
    // With a stream, a node is shown one byte behind for each entry that it is missing.
    const offsetAt = (index: number) =>
      streamId === undefined ? index : streamOffset - Math.max(0, applied - index);
    // List only the peers that can acknowledge, because a client may WAIT for all listed replicas.
    const followingPeers = peers.filter(({ id, match, state, heardMs, isFed }) =>
      (state === "replicate" || isFed) && !isLoading(id, match) &&
      secondsSince(group, heardMs) < SILENT_SECONDS_MAX
    );
    const nodes = followingPeers.map(({ id, match, heardMs }) => ({
      ...addressOf(id),
      isAwaited: !isReplica(configuration, id),
      offset: offsetAt(match),
      silentSeconds: secondsSince(group, heardMs),
    }));
    // The awaited replicas come first.
    const replicas = [...nodes, ...redisReplicasOf(group, tenant)]
      .sort((a, b) => Number(b.isAwaited) - Number(a.isAwaited));
    return { role: "master", offset: offsetAt(applied), replicas };
  }
  const { nodeId } = group.identity;
  const { isAlwaysMaster } = group.clientPorts.get(nodeId)?.announcement ?? {};
  if (isAlwaysMaster && !isReplica(configuration, nodeId) && !group.isIsolated) {
    return { role: "master", offset: applied, replicas: [] };
  }
  const { host, port } = addressOf(leader);
  const linkState = group.isReceivingSnapshot ? "sync" : "connected";
  const state = leader === 0 ? "connect" : linkState;
  return { role: "slave", leaderHost: host, leaderPort: port, state, offset: applied };
}

function secondsSince(group: RaftGroup, monotonicMs: number): number {
  return Math.max(0, Math.floor((group.monotonicMs() - monotonicMs) / 1000));
}

type Replicas = Extract<RoleView, { role: "master" }>["replicas"];

function redisReplicasOf(group: RaftGroup, tenant: TenantId): Replicas {
  return group.replicas.of(tenant).online.map(({ session, port, offset }) => ({
    host: splitAddress(session.remoteAddress).host,
    port,
    offset: Math.max(0, offset),
    silentSeconds: secondsSince(group, session.lastActiveMs),
    isAwaited: true,
  }));
}

/**
 * The role behind a proxy: a primary whose only replicas are Redis servers, unless the tenant
 * follows another server.
 */
export function proxiedRoleOf(group: RaftGroup, tenant: TenantId): RoleView {
  if (group.sources.table.isFollowing(tenant)) return roleOf(group, tenant);
  const replicas = redisReplicasOf(group, tenant);
  const offset = replicas.length > 0 ? group.replicas.of(tenant).offset : group.ops.applied.index;
  return { role: "master", offset, replicas };
}

/**
 * Whether this node has other members that are one server with it to a client: with
 * --always-master, or behind a proxy. Direct Cluster clients address each node themselves.
 */
export function isOneServer(group: RaftGroup, isProxied: boolean): boolean {
  const { raft, clientPorts, identity, ops } = group;
  if (!isProxied && !clientPorts.get(identity.nodeId)?.announcement?.isAlwaysMaster) return false;
  const { voters, learners } = raft.configuration;
  return voters.length + learners.length > 1 && (isProxied || !ops.shards.isSpread(DEFAULT_TENANT));
}

/** The other members if `isOneServer`, and otherwise none. */
export function otherNodesOfServer(group: RaftGroup, isProxied: boolean): NodeId[] {
  if (!isOneServer(group, isProxied)) return [];
  return memberIds(group.raft.configuration).filter((id) => id !== group.identity.nodeId);
}
