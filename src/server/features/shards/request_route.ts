import { addressesShard } from "../proxy_sessions/destination.ts";
import type { Bytes } from "../../../base/bytes.ts";
import { keySlot } from "../../../base/slots.ts";
import { resolve } from "../../../commands/table.ts";
import { joinRoutes, type Route, routeIn, routeRefusal } from "../../../commands/sharding/rules.ts";
import { CHANGE_TENANT_NAME } from "../../../commands/tenant_admin/change.ts";
import { ErrorReply } from "../../../resp/reply.ts";
import { DEFAULT_TENANT, type TenantId, tenantOf } from "../../../storage/databases.ts";
import type { ClientRequest } from "../../clients/request.ts";
import type { Pending } from "../../clients/session.ts";
import type { BatchCommand } from "../../entries/batch.ts";
import type { ShardTable } from "../../../storage/metadata/shards.ts";
import { SLOT_DB, VERSION_NAME } from "../../clients/versions.ts";
import { withoutWrappers } from "../../entries/run_as.ts";
import { SOURCE_NAME } from "../replication/source_command.ts";
import { STREAM_NAME } from "../replication/stream_command.ts";
import { MOVED_NAME } from "../../writes/moved_key.ts";
import { decodeTransaction, EXEC_NAME } from "../../writes/transaction_entry.ts";

export const SHARD_ADDED: ErrorReply = new ErrorReply(
  "TRYAGAIN A shard was added: the command was not carried out",
);

type Queue = readonly { readonly argv: readonly Bytes[] }[];

/** The route of a tenant's request, as a client sends it or as the log has it. */
export function routeOfRequest(
  shards: ShardTable,
  tenant: TenantId,
  args: readonly Bytes[],
): Route {
  const argv = withoutWrappers(args);
  switch (argv[0]) {
    case EXEC_NAME:
      return routeOfTransaction(shards, tenant, argv);
    case MOVED_NAME:
    case VERSION_NAME:
      return shards.baseOf(tenant) + keySlot(argv[1]);
    case CHANGE_TENANT_NAME:
      return SHARD_ADDED;
    case SOURCE_NAME:
    case STREAM_NAME:
      return shards.isHomeOf(tenant) ? undefined : SHARD_ADDED;
  }
  // The other internal commands, whose names begin with a zero byte, belong to no slot.
  if (argv.length === 0 || argv[0][0] === "\0") return undefined;
  let request = argv;
  let command = resolve(request);
  if (!(command instanceof ErrorReply) && command.name === "idempotent") {
    request = argv.slice(3);
    command = resolve(request);
  }
  return command instanceof ErrorReply ? undefined : routeIn(shards, tenant, command, request);
}

function routeOfTransaction(shards: ShardTable, tenant: TenantId, argv: readonly Bytes[]): Route {
  const { watched, writes } = decodeTransaction(argv);
  if (!shards.isSpread(tenant) && writes.length === 0) return shards.baseOf(tenant);
  // The entry omits the transaction's reads, so a pseudo-key among the watched ones has the slot.
  const slot = watched.find(({ db }) => db === SLOT_DB)?.key;
  return routeOfQueue(shards, tenant, writes, slot === undefined ? undefined : Number(slot));
}

/**
 * Returns the error if this shard must not run a request. This is the authoritative check, made
 * when a write is applied, and at a read's read index.
 */
export function shardRefusal(
  shards: ShardTable,
  { db, argv }: BatchCommand,
): ErrorReply | undefined {
  if (!shards.isSharded) return undefined;
  const tenant = tenantOf(db);
  if (shards.isHomeOf(tenant) && argv[0] !== CHANGE_TENANT_NAME) return undefined;
  return routeRefusal(shards, routeOfRequest(shards, tenant, argv));
}

/** As `shardRefusal`, for a read that is not in the log. */
export function readRefusal(shards: ShardTable, pending: Pending): ErrorReply | undefined {
  const refusal = shardRefusal(shards, pending);
  return refusal === undefined || concernsOnlyShard(pending) ? undefined : refusal;
}

/**
 * Whether a read is valid on every shard: a step that only waits for the read index, or the DBSIZE
 * with which an administrator checks that a shard serves.
 */
export function concernsOnlyShard({ session, command, argv }: ClientRequest): boolean {
  if (command.path === "local") return false;
  if (command.isStep) return argv[0] !== VERSION_NAME;
  return command.name === "dbsize" && session.tenantId === DEFAULT_TENANT &&
    (!session.isProxied || addressesShard(session)) && session.sender === undefined;
}

/** The route of the commands that a transaction has queued. */
export function routeOfQueue(
  shards: ShardTable,
  tenant: TenantId,
  queue: Queue,
  first?: Route,
): Route {
  const routes = [first, ...queue.map(({ argv }) => routeOfRequest(shards, tenant, argv))];
  return shards.isSpread(tenant)
    ? routes.reduce(joinRoutes)
    : routes.find((route) => route !== undefined);
}

/** As `shardRefusal`, for those commands together. */
export function queueRefusal(
  shards: ShardTable,
  tenant: TenantId,
  queue: Queue,
): ErrorReply | undefined {
  if (shards.isHomeOf(tenant)) return undefined;
  return routeRefusal(shards, routeOfQueue(shards, tenant, queue));
}
