import { type Bytes, utf8Encode } from "../../../src/base/bytes.ts";
import { ErrorReply, type Reply, unknownOutcome } from "../../../src/resp/reply.ts";
import { ConnectionError } from "../resp_client.ts";
import type { ShardClients } from "./shard_clients.ts";

/** The part of a command that changes users, and so belongs on all shards. */
export function userChangeOf(args: readonly Bytes[]): readonly Bytes[] | undefined {
  const name = args.slice(0, 2).join(" ").toUpperCase();
  if (name === "ACL SETUSER" || name === "ACL DELUSER") return args;
  if (name !== "CONFIG SET") return undefined;
  const at = args.findIndex((word, i) => i % 2 === 0 && word.toLowerCase() === "requirepass");
  return at < 0 ? undefined : ["CONFIG", "SET", ...args.slice(at, at + 2)];
}

/** Whether a command seems to cover the cluster, but covers one shard. */
export function coversOneShard(args: readonly Bytes[]): boolean {
  return /^(dbsize|keys|scan|flushdb|flushall|save|bgsave|function (load|delete|flush|restore)) /i
    .test(`${args[0]} ${args[1]} `);
}

/**
 * Repeats on the other shards a change that the first has made, and closes `clients`. Returns an
 * UNKNOWN error unless all have made it.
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
