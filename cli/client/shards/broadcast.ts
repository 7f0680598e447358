import { type Bytes, utf8Encode } from "../../../src/base/bytes.ts";
import { FOR_ALL_SHARDS } from "../../../src/commands/sharding/all_shards.ts";
import { ErrorReply, type Reply, unknownOutcome } from "../../../src/resp/reply.ts";
import { ConnectionError } from "../resp_client.ts";
import type { ShardClients } from "./shard_clients.ts";

/** The part of a command that changes users, and so must be repeated on all shards. */
export function userChangeOf(args: readonly Bytes[]): readonly Bytes[] | undefined {
  const name = nameOf(args);
  if (FOR_ALL_SHARDS.get(name)?.cli !== "repeat") return undefined;
  if (name !== "config|set") return args;
  const at = args.findIndex((arg, i) => i % 2 === 0 && arg.toLowerCase() === "requirepass");
  return at < 0 ? undefined : ["CONFIG", "SET", ...args.slice(at, at + 2)];
}

/** Whether a command seems to cover the cluster, but covers one shard. */
export function coversOneShard(args: readonly Bytes[]): boolean {
  return FOR_ALL_SHARDS.get(nameOf(args))?.cli === "note";
}

/** The name of a command in FOR_ALL_SHARDS, if it is listed there. */
function nameOf(args: readonly Bytes[]): string {
  const name = args[0].toLowerCase();
  return FOR_ALL_SHARDS.has(name) ? name : `${name}|${args[1]?.toLowerCase()}`;
}

/**
 * Repeats a change that the first shard has made on the other shards, and closes `clients`. Returns
 * an UNKNOWN error unless all shards have made the change.
 */
export async function broadcast(
  clients: ShardClients,
  change: readonly Bytes[],
): Promise<Reply | undefined> {
  const failures = await Promise.all(
    clients.shards.slice(1).map(async ({ name }) => {
      try {
        const [reply] = await (await clients.to(name)).callAll([change]);
        return reply instanceof ErrorReply ? [`${name}: ${reply.text}`] : [];
      } catch (error) {
        if (!(error instanceof ConnectionError)) throw error;
        return [`${name}: ${utf8Encode(error.message)}`];
      }
    }),
  ).finally(() => clients.close());
  const reasons = failures.flat().join("; ");
  if (reasons === "") return undefined;
  return unknownOutcome(
    `Not all shards were changed (${reasons}). When all are up, run balsa shard sync on this node`,
  );
}
