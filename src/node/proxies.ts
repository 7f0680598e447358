import { endpointsOf, type Viewpoint } from "../commands/discovery/endpoints.ts";
import { type ProxiedNode, Proxies } from "../listeners/proxied/proxies.ts";
import type { MemberAddress, RosterReport } from "../listeners/proxied/wire.ts";
import { DEFAULT_TENANT } from "../storage/databases.ts";
import type { ShardTable } from "../storage/metadata/shards.ts";
import type { Metadata } from "../server/metadata.ts";
import { CatchUpCheck } from "../server/features/proxy_sessions/catch_up_check.ts";
import { standingOf } from "../server/features/proxy_sessions/standing.ts";
import type { NodeCore } from "./core.ts";

/** Makes the registry of a node's proxies, which are told of each change of the node's status. */
export function serveProxies(
  core: NodeCore,
  metadata: Metadata,
  acceptHttp: ProxiedNode["acceptHttp"],
): Proxies {
  const catchUp = new CatchUpCheck({
    monotonicMs: () => core.group!.monotonicMs(),
    appliedIndex: () => core.group!.ops.applied.index,
    read: () => core.connections!.ownProxySessions.catchUp(),
  });
  const proxies = new Proxies({
    standing: () => {
      const { separation } = core.server!.admission.separation;
      const { idleTimeoutMs } = core.connections!.limits;
      const standing = { ...standingOf(core.group!, metadata, separation), idleTimeoutMs };
      // A starting proxy that is given the nodes of all shards must not follow this cluster.
      const isFutureShard = core.shards!.gate.waitsToBeAdded &&
        core.group!.ops.shards.state.self === "";
      if (!isFutureShard) return catchUp.review(standing);
      return {
        ...standing,
        standing: "down",
        reason: "it waits for balsa shard add",
        isFutureShard,
      };
    },
    members: (viewpoint) => addressesOf(core.clusterView!.status(), viewpoint),
    roster: (viewpoint) => rosterReport(metadata.settings.shards, viewpoint),
    acceptHttp,
    onProxyTooOld: (host) => core.cluster.olderPeers.recordProxyRefusal(host),
  });
  core.deadlines.add((nowMs) => proxies.reportChanges(nowMs));
  core.onBusy = (stalledMs) =>
    proxies.sendBusy(core.group?.reads.runningSession?.attempt, stalledMs);
  return proxies;
}

function addressesOf(
  cluster: Parameters<typeof endpointsOf>[0],
  viewpoint: Viewpoint,
): MemberAddress[] {
  return endpointsOf(cluster, "sentinel", viewpoint)
    .map(({ member: { id }, host, port }) => ({ id, host, port }));
}

/** This node's own shard is listed without members, which the rest of its report has. */
function rosterReport(shards: ShardTable, viewpoint: Viewpoint): RosterReport | undefined {
  const { self, roster: { id, version, shards: listed }, nodes } = shards.state;
  if (self === "") return undefined;
  return {
    id,
    version,
    shards: listed.map(({ id: clusterId }) => {
      const members = nodes[clusterId]?.members ?? [];
      return { id: clusterId, members: addressesOf({ clusterId, nodeId: 0, members }, viewpoint) };
    }),
    defaultHome: shards.homeOf(DEFAULT_TENANT),
  };
}
