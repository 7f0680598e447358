import { type Bytes, utf8Encode } from "../../base/bytes.ts";
import { isWildcard } from "../../base/wildcard.ts";
import type { LocalContext } from "../local_context.ts";
import type { ClusterStatus, MemberView } from "../server/cluster_view.ts";

/** A member of the cluster, with the address that one client is given for it. */
export interface Endpoint {
  /** 40 hexadecimal digits, the same on every node. Redis calls this a run ID or a node ID. */
  readonly id: string;
  readonly host: Bytes;
  readonly port: number;
  readonly peerPort: number;
  readonly member: MemberView;
  readonly isThisNode: boolean;
}

/** The properties of a connection that decide which addresses it is given. */
export interface Viewpoint {
  readonly isSecure?: boolean;
  /** The "host:port" at which the client reached this node. */
  readonly localAddress?: string;
}

/** The protocol by which a client asks. Each has its own announce settings. */
export type Protocol = "sentinel" | "cluster";

/** The digits of a node ID that come from the cluster's ID. */
const CLUSTER_DIGITS = 26;
/** The digits of a node ID that come from the member's ID. */
const MEMBER_DIGITS = 14;
const LOOPBACK = /^(127\.[\d.]+|::1|localhost)$/;

/** Returns the members with a known port for clients: the leader first, the others sorted by ID. */
export function endpointsOf(
  status: Pick<ClusterStatus, "clusterId" | "nodeId" | "members">,
  protocol: Protocol,
  viewpoint: Viewpoint,
): readonly Endpoint[] {
  return status.members
    .map((member): Endpoint => ({
      id: idOf(status, member.id),
      host: announcedHost(member, protocol) || defaultHost(member, viewpoint),
      port: portOf(member, protocol, viewpoint.isSecure === true),
      peerPort: member.announcement?.clusterBusPort || splitAddress(member.address).port,
      member,
      isThisNode: member.id === status.nodeId,
    }))
    .filter(({ port }) => port !== 0)
    .sort((a, b) => Number(b.member.isLeader) - Number(a.member.isLeader));
}

/** `endpointsOf` for the client of a command. */
export function endpointsFor(
  { client, node }: LocalContext,
  protocol: Protocol,
): readonly Endpoint[] {
  return endpointsOf(node.cluster.status(), protocol, client);
}

/** The host that a member announces for this protocol, or else for the other one; "" if none. */
function announcedHost({ announcement }: MemberView, protocol: Protocol): Bytes {
  const { replicaIp, clusterIp, clusterHostname } = announcement ?? {};
  const clusterHost = clusterIp || clusterHostname;
  return (protocol === "sentinel" ? replicaIp || clusterHost : clusterHost || replicaIp) ?? "";
}

/**
 * The host of the member's peer address. A loopback peer address only means that the member is on
 * this machine. In that case, return the member's listen address or, if that is a wildcard, the
 * address at which the client has reached this node.
 */
function defaultHost({ address, announcement }: MemberView, { localAddress }: Viewpoint): Bytes {
  const host = utf8Encode(splitAddress(address).host);
  const listenHost = announcement?.listenHost;
  if (!LOOPBACK.test(host) || listenHost === undefined) return host;
  if (!isWildcard(listenHost)) return LOOPBACK.test(listenHost) ? host : listenHost;
  const reached = splitAddress(localAddress ?? "");
  // A Unix socket has no port.
  return reached.port === 0 ? host : reached.host;
}

/**
 * The port that a client is given for a member, with or without TLS; 0 if it has no such listener.
 */
function portOf(member: MemberView, protocol: Protocol, isSecure: boolean): number {
  const { clientPort = 0, clientTlsPort = 0 } = member;
  const { replicaPort, clusterPort, clusterTlsPort } = member.announcement ?? {};
  const announced = protocol === "sentinel"
    ? replicaPort || clusterPort
    : clusterPort || replicaPort;
  if (!isSecure) return clientPort === 0 ? 0 : announced || clientPort;
  // A TLS-only node reports its TLS port as both ports.
  const ifTlsOnly = clientPort === clientTlsPort ? announced : undefined;
  const tls = protocol === "sentinel" ? ifTlsOnly || clusterTlsPort : clusterTlsPort || ifTlsOnly;
  return clientTlsPort === 0 ? 0 : tls || clientTlsPort;
}

/** Splits "host:port". The host has no brackets, and a missing port is 0. */
export function splitAddress(address: string): { host: string; port: number } {
  const at = address.lastIndexOf(":");
  const host = address.slice(0, Math.max(0, at)).replace(/^\[(.*)\]$/, "$1");
  return { host, port: Number(address.slice(at + 1)) || 0 };
}

/** The ID of a member, by default this node, as Sentinel and Cluster clients see it. */
export function idOf(
  { clusterId, nodeId }: Pick<ClusterStatus, "clusterId" | "nodeId">,
  memberId: number = nodeId,
): string {
  return clusterId.slice(0, CLUSTER_DIGITS).padEnd(CLUSTER_DIGITS, "0") +
    memberId.toString(16).padStart(MEMBER_DIGITS, "0");
}

/**
 * This node as clients on other machines reach it; undefined if it listens only on loopback, or has
 * no such port.
 */
export function remoteEndpoint(
  status: Pick<ClusterStatus, "clusterId" | "nodeId" | "members">,
  isSecure: boolean,
): Endpoint | undefined {
  const own = endpointsOf(status, "cluster", { isSecure }).find(({ isThisNode }) => isThisNode);
  return LOOPBACK.test(own?.member.announcement?.listenHost ?? "") ? undefined : own;
}
