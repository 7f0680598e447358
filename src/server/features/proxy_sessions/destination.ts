// Which shard serves a proxy's client (docs/internals/protocol.md, H3).

import { DEFAULT_TENANT } from "../../../storage/databases.ts";
import { TOOLS_LIBRARY_NAME } from "../../../commands/shards_view.ts";
import type { RunnableCommand } from "../../../commands/command.ts";
import type { ShardId } from "../../../storage/metadata/shard_state.ts";
import type { ShardTable } from "../../../storage/metadata/shards.ts";
import type { Session } from "../../clients/session.ts";

/** The commands that log in, or that administer the cluster. */
const ANY_SHARD_COMMANDS = /^(auth$|hello$|reset$|quit$|tenant\||raft\.)/;

/** Whether a command is answered even if its client belongs to another shard, which may be down. */
export function runsOnAnyShard({ path, name }: RunnableCommand): boolean {
  return path === "local" && ANY_SHARD_COMMANDS.test(name);
}

/**
 * The other shard to which the proxy must move a client: the home of its whole tenant, or for a
 * spread tenant and for the administration of shards, the shard of the proxy's port. Undefined if
 * the client stays.
 */
export function destinationOf(shards: ShardTable, session: Session): ShardId | undefined {
  const { proxyFront: front, tenantId } = session;
  if (front === undefined || !shards.isSharded || !session.authenticated) return undefined;
  if (!shards.isSpread(tenantId) && !addressesShard(session)) {
    if (shards.isHomeOf(tenantId) || shards.isArriving(shards.baseOf(tenantId))) return undefined;
    return shards.homeOf(tenantId) || undefined;
  }
  const { port, isShardPort, shardPorts } = front;
  if (!isShardPort || shardPorts[shards.state.self] === port) return undefined;
  return Object.keys(shardPorts).find((id) => shardPorts[id] === port);
}

/** Whether a client is Balsa's command line, which has chosen a shard by its port at the proxy. */
export function addressesShard({ libName, tenantId, proxyFront }: Session): boolean {
  return libName === TOOLS_LIBRARY_NAME && tenantId === DEFAULT_TENANT &&
    proxyFront?.isShardPort === true;
}
