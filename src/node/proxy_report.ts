import type { Report } from "../listeners/proxied/wire.ts";
import { standingOf } from "../server/sessions/standing.ts";
import { endpointsOf, type Viewpoint } from "../commands/discovery/endpoints.ts";
import type { NodeCore } from "./core.ts";
import type { Metadata } from "../server/metadata.ts";

/** What a node that has started answers to a proxy's probe. With a viewpoint, it lists the members. */
export function proxyReport(core: NodeCore, metadata: Metadata, viewpoint?: Viewpoint): Report {
  const standing = standingOf(
    core.group!,
    metadata,
    core.server!.admission.separationGate.separation,
  );
  if (viewpoint === undefined) return standing;
  const members = endpointsOf(core.clusterView!.status(), "sentinel", viewpoint)
    .map(({ member: { id }, host, port }) => ({ id, host, port }));
  return { ...standing, members };
}
