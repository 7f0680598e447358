import { tenantOf } from "../storage/databases.ts";
import type { ClusterMode } from "./client_view.ts";
import type { LocalContext } from "./local_context.ts";

export function clusterModeOf({ node, client }: LocalContext): ClusterMode {
  const isSpread = node.shards.table.isSpread(tenantOf(client.db));
  const isEnabled = client.isProxied
    ? client.proxyFront !== undefined && (isSpread || client.proxyFront.isShardPort)
    : isSpread || node.configGet("cluster-enabled")[0]?.[1] !== "no";
  return { isSpread, isEnabled };
}
