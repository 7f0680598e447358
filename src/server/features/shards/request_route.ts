import type { Bytes } from "../../../base/bytes.ts";
import { keySlot } from "../../../base/slots.ts";
import { resolve } from "../../../commands/table.ts";
import { joinRoutes, type Route, routeIn, routeRefusal } from "../../../commands/sharding/rules.ts";
import { CHANGE_TENANT_NAME } from "../../../commands/tenant_admin/change.ts";
import { ErrorReply } from "../../../resp/reply.ts";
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

/** The route of a request, as a client sends it or as the log has it. */
export function routeOfRequest(shards: ShardTable, args: readonly Bytes[]): Route {
  const argv = withoutWrappers(args);
  switch (argv[0]) {
    case EXEC_NAME:
      return routeOfTransaction(shards, argv);
    case MOVED_NAME:
    case VERSION_NAME:
      return keySlot(argv[1]);
    // These are valid only while the cluster has one shard.
    case CHANGE_TENANT_NAME:
    case SOURCE_NAME:
    case STREAM_NAME:
      return SHARD_ADDED;
  }
  // The other internal commands, whose names begin with a zero byte, belong to no slot.
  if (argv.length === 0 || argv[0][0] === "\0") return undefined;
  let request = argv;
  let command = resolve(request);
  if (!(command instanceof ErrorReply) && command.name === "idempotent") {
    request = argv.slice(3);
    command = resolve(request);
  }
  return command instanceof ErrorReply ? undefined : routeIn(shards, command, request);
}

function routeOfTransaction(shards: ShardTable, argv: readonly Bytes[]): Route {
  const { watched, writes } = decodeTransaction(argv);
  // The entry omits the transaction's reads, so a pseudo-key among the watched ones has the slot.
  const slot = watched.find(({ db }) => db === SLOT_DB)?.key;
  return routeOfQueue(shards, writes, slot === undefined ? undefined : Number(slot));
}

/**
 * Returns the error if this shard must not run a request. This is the authoritative check, made
 * when a write is applied, and at a read's read index.
 */
export function shardRefusal(shards: ShardTable, argv: readonly Bytes[]): ErrorReply | undefined {
  return shards.isSharded ? routeRefusal(shards, routeOfRequest(shards, argv)) : undefined;
}

/** The route of the commands that a transaction has queued. */
export function routeOfQueue(shards: ShardTable, queue: Queue, first?: Route): Route {
  return queue.reduce((route, { argv }) => joinRoutes(route, routeOfRequest(shards, argv)), first);
}

/** As `shardRefusal`, for those commands together. */
export function queueRefusal(shards: ShardTable, queue: Queue): ErrorReply | undefined {
  return shards.isSharded ? routeRefusal(shards, routeOfQueue(shards, queue)) : undefined;
}
