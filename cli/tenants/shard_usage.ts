import { AnswerError } from "../admin/cluster_client.ts";
import { ConnectionError, type RespClient } from "../client/resp_client.ts";
import type { ServerAddress } from "../client/server_address.ts";
import { within } from "../client/within.ts";
import { type ListedTenant, listTenants } from "./admin_client.ts";
import { dialAs, ShardClients } from "../client/shards/shard_clients.ts";

const SUMMED = ["keys", "used-memory", "connections", "commands", "rejected"];

const ANSWER_MS = 5000;

/**
 * As `listTenants`, with the usage of all shards added up. `missing-shards` names those that have
 * not answered, if any.
 */
export async function listTenantsOfShards(
  client: RespClient,
  address: ServerAddress,
  name?: string,
): Promise<ListedTenant[]> {
  const own = await listTenants(client, name);
  const clients = await ShardClients.of(client, dialAs(address));
  if (clients === undefined) return own;
  const missing: string[] = [];
  const others = await Promise.all(
    clients.shards.slice(1).map(async (shard) => {
      try {
        if (!shard.nodes.some(({ isOnline }) => isOnline)) throw new ConnectionError("it is down");
        return await within(ANSWER_MS, clients.to(shard.name).then((to) => listTenants(to, name)));
      } catch (error) {
        const isDown = error instanceof ConnectionError ||
          (error instanceof AnswerError && /^(CLUSTERDOWN|LOADING|SHUTDOWN) /.test(error.message));
        if (!isDown) throw error;
        missing.push(shard.name);
        return [];
      }
    }),
  ).finally(() => clients.close());
  const parts = Map.groupBy([own, ...others].flat(), ({ id }) => id);
  return own.map((tenant) => {
    const total = (field: string): number =>
      parts.get(tenant.id)!.reduce((sum, part) => sum + Number(part[field]), 0);
    return {
      ...tenant,
      ...Object.fromEntries(SUMMED.map((field) => [field, total(field)])),
      shards: clients.shards.length - missing.length,
      ...missing.length > 0 && { "missing-shards": missing.sort().join(" ") },
    };
  });
}
