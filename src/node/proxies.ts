import { endpointsOf } from "../commands/discovery/endpoints.ts";
import { type ProxiedNode, Proxies } from "../listeners/proxied/proxies.ts";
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
      return catchUp.review({ ...standingOf(core.group!, metadata, separation), idleTimeoutMs });
    },
    members: (viewpoint) =>
      endpointsOf(core.clusterView!.status(), "sentinel", viewpoint)
        .map(({ member: { id }, host, port }) => ({ id, host, port })),
    acceptHttp,
    onProxyTooOld: (host) => core.cluster.olderPeers.recordProxyRefusal(host),
  });
  core.deadlines.add((nowMs) => proxies.reportChanges(nowMs));
  core.onBusy = (stalledMs) =>
    proxies.sendBusy(core.group?.reads.runningSession?.attempt, stalledMs);
  return proxies;
}
