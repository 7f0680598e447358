import type { RespClient } from "../client/resp_client.ts";
import type { ServerAddress } from "../client/server_address.ts";
import { type ListedTenant, listTenants } from "./admin_client.ts";
import { dialAs, ShardClients } from "../client/shards/shard_clients.ts";

const SUMMED = ["keys", "used-memory", "connections", "commands", "rejected"];

/** As `listTenants`, with the usage of all shards added up. Also throws if a shard is down. */
export async function listTenantsOfShards(
  client: RespClient,
  address: ServerAddress,
  name?: string,
): Promise<ListedTenant[]> {
  const own = await listTenants(client, name);
  const clients = await ShardClients.of(client, dialAs(address));
  if (clients === undefined) return own;
  const others = await Promise.all(
    clients.shards.slice(1).map(async (shard) => listTenants(await clients.to(shard.name), name)),
  ).finally(() => clients.close());
  const parts = Map.groupBy([own, ...others].flat(), ({ id }) => id);
  return own.map((tenant) => {
    const total = (field: string): number =>
      parts.get(tenant.id)!.reduce((sum, part) => sum + Number(part[field]), 0);
    return {
      ...tenant,
      ...Object.fromEntries(SUMMED.map((field) => [field, total(field)])),
      shards: clients.shards.length,
    };
  });
}
