// `balsa tenant move` and `balsa tenant spread`.

import { shortShardId, slotsOfBlock } from "../../src/base/placement.ts";
import { AnswerError } from "../admin/cluster_client.ts";
import type { ServerAddress } from "../client/server_address.ts";
import { findShard } from "../shards/find_shard.ts";
import { Rebalancer } from "../shards/rebalancer.ts";
import { retryTransient, ShardAdmin } from "../shards/shard_admin.ts";
import { locateTenant, spreadTenant } from "../shards/spread.ts";

async function withAdmin<T>(
  address: ServerAddress,
  use: (admin: ShardAdmin) => Promise<T>,
): Promise<T> {
  const admin = await ShardAdmin.connect(address);
  try {
    return await use(admin);
  } finally {
    admin.close();
  }
}

/** Moves a whole tenant. Resolves to the short ID of its shard. */
export function moveTenant(address: ServerAddress, name: string, shard: string): Promise<string> {
  return withAdmin(address, async (admin) => {
    const status = await retryTransient(() => admin.status());
    const { block, home } = locateTenant(status, name);
    const target = await findShard(status.shards, shard, address);
    if (home === undefined && status.placement?.spread.includes(block) !== false) {
      throw new AnswerError(`Tenant ${name} is spread: balsa shard rebalance moves its slots`);
    }
    await new Rebalancer(admin, console.error).moveTo(target.id, slotsOfBlock(block));
    // The tenant may have been removed meanwhile.
    locateTenant(await retryTransient(() => admin.status()), name);
    return shortShardId(target.id);
  });
}

/** Spreads a tenant, and evens out its slots among the shards. */
export function spread(address: ServerAddress, name: string, yes: boolean): Promise<void> {
  return withAdmin(address, async (admin) => {
    const { block, home } = locateTenant(await retryTransient(() => admin.status()), name);
    if (home !== undefined) await spreadTenant(admin, name, { yes });
    await new Rebalancer(admin, console.error).run({ block });
  });
}
