/**
 * The commands that describe the server, as scripts call them. A script that runs as a read gets
 * the replies of its node. A script in the log gets only values that are the same on every node.
 */

import type { Bytes } from "../../base/bytes.ts";
import { keySlot } from "../../base/slots.ts";
import { REDIS_VERSION } from "../../constants.ts";
import { type Reply, VerbatimReply } from "../../resp/reply.ts";
import { SINCE } from "../../state_versions.ts";
import { databaseNumber } from "../../storage/databases.ts";
import type { LocalCommand } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { optionName } from "../parse.ts";
import { answerFromCounts } from "../pubsub/logged_counts.ts";
import type { ScriptOutlets } from "./surroundings.ts";

/** The commands that every script may call, even one that runs from the log. */
const ALLOWED_IN_LOG = /^(info|cluster\|keyslot|pubsub\|(?!help).*)$/;
/**
 * The additional commands for scripts that run as reads. Each is allowed for every tenant, and
 * replies synchronously.
 */
const ALLOWED_IN_READS =
  /^(lastsave|lolwut|command(\|(?!help).*)?|cluster\|(info|myid|myshardid|nodes|shards|slots))$/;

/** The work units for a call that is answered without collecting the node's state. */
const CALL_UNITS = 40;
/** The work units for a call that collects the node's state. */
const NODE_CALL_UNITS = 5000;

/** Whether the running script may call this local command to inspect the server. */
export function mayIntrospect({ isLocal, version }: DataContext, { name }: LocalCommand): boolean {
  if (isLocal) return ALLOWED_IN_LOG.test(name) || ALLOWED_IN_READS.test(name);
  return version >= SINCE.introspectionInScripts && ALLOWED_IN_LOG.test(name);
}

/** Runs a command that `mayIntrospect` allows. */
export function introspect(
  context: DataContext,
  outlets: ScriptOutlets,
  command: LocalCommand,
  argv: readonly Bytes[],
): Reply {
  const { ops: { work }, callObserver, isLocal } = context;
  if (command.name === "cluster|keyslot") return keySlot(argv[2]);
  const caller = isLocal ? callObserver?.caller : undefined;
  if (caller !== undefined && outlets.runLocal !== undefined) {
    work.spend(command.name === "pubsub|numsub" ? CALL_UNITS : NODE_CALL_UNITS);
    return outlets.runLocal(caller, command, argv);
  }
  work.spend(CALL_UNITS);
  if (command.name === "info") return replicatedInfo(context, argv.slice(1).map(optionName));
  return answerFromCounts(context.subscribers, command.name, argv, {
    work,
    asked: (name) => outlets.onSubscriberCountRequest?.(context.tenantId, name),
  });
}

/** The fields of INFO that follow from the replicated state. */
function replicatedInfo(context: DataContext, names: readonly string[]): Reply {
  const { ops, tenantId, isReplica } = context;
  const isSpread = ops.shards.isSpread(tenantId);
  const sections: Record<string, () => string[]> = {
    Server: () => [
      `redis_version:${REDIS_VERSION}`,
      `redis_mode:${isSpread ? "cluster" : "standalone"}`,
      "arch_bits:64",
      `server_time_usec:${Math.floor(context.wallUs)}`,
    ],
    Persistence: () => ["loading:0", "aof_enabled:1"],
    Replication: () => [`role:${isReplica ? "slave" : "master"}`],
    Cluster: () => [`cluster_enabled:${Number(isSpread)}`],
    Keyspace: () =>
      ops.databases(tenantId).filter((db) => ops.size(db) > 0).sort((a, b) => a - b).map((db) =>
        `db${databaseNumber(db)}:keys=${ops.size(db)},expires=${ops.sizeWithExpiry(db)},avg_ttl=0`
      ),
  };
  const isAll = names.length === 0 || names.some((name) => /^(default|all|everything)$/.test(name));
  const text = Object.entries(sections)
    .filter(([title]) => isAll || names.includes(title.toLowerCase()))
    .map(([title, lines]) => [`# ${title}`, ...lines(), ""].join("\r\n"))
    .join("\r\n");
  return new VerbatimReply("txt", text);
}
