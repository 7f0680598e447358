import { utf8Decode, utf8Encode } from "../../src/base/bytes.ts";
import { ErrorReply, type Reply } from "../../src/resp/reply.ts";
import { AnswerError } from "../admin/cluster_client.ts";
import { fieldsOf } from "../client/reply_fields.ts";
import { answerWithin, ConnectionError, type RespClient } from "../client/resp_client.ts";
import type { ServerAddress } from "../client/server_address.ts";
import { dialAs, ShardClients } from "../client/shards/shard_clients.ts";

/** A tenant as TENANT LIST describes it. */
type ListedTenant = Readonly<Record<string, string | number>> & { readonly name: string };

/** What to do if the outcome of a subcommand is unknown. The others can be repeated. */
const REMEDIES: Readonly<Record<string, string>> = {
  ADD: "if balsa tenant list shows the tenant, balsa tenant rotate gives it a password",
  ROTATE: "the old password may be invalid now, so run the command again",
  REMOVE: "if balsa tenant list still shows the tenant, run the command again",
};

/** Runs a subcommand of TENANT. Throws AnswerError or ConnectionError. */
export async function callTenant(client: RespClient, args: readonly string[]): Promise<Reply> {
  const [reply] = await client.callAll([["TENANT", ...args.map(utf8Encode)]]).catch((error) => {
    if (!(error instanceof ConnectionError) || args[0] === "LIST") throw error;
    return [new ErrorReply(`UNKNOWN ${error.message}`)];
  });
  if (!(reply instanceof ErrorReply)) return reply;
  const text = utf8Decode(reply.text);
  if (text.startsWith("ERR unknown command")) {
    throw new AnswerError("This server has no tenants: upgrade all nodes to this release of Balsa");
  }
  if (!text.startsWith("UNKNOWN ")) throw new AnswerError(text);
  const remedy = REMEDIES[args[0]] ?? "run the command again";
  throw new AnswerError(`${text}. The change may have been made: ${remedy}`);
}

/** All tenants, or the one with this name. Throws like `callTenant`. */
export async function listTenants(client: RespClient, name?: string): Promise<ListedTenant[]> {
  const reply = await callTenant(client, name === undefined ? ["LIST"] : ["LIST", name]);
  return (reply as Reply[]).map((each) => Object.fromEntries(fieldsOf(each)) as ListedTenant);
}

const SUMMED_FIELDS = ["keys", "used-memory", "indexes", "connections", "commands", "rejected"];

const ANSWER_TIMEOUT_MS = 5000;

/**
 * As `listTenants`, with the usage of all shards added up. `missing-shards` names those that have
 * not answered, if any.
 */
export async function listTenantsOfShards(
  client: RespClient,
  address: ServerAddress,
  name?: string,
): Promise<ListedTenant[]> {
  // This comes first, because it may take a proxy's connection to another shard.
  const clients = await ShardClients.of(client, dialAs(address));
  const own = await listTenants(client, name);
  if (clients === undefined) return own;
  const missingShards: string[] = [];
  // The first shard is that of `client`, whose tenants are in `own`.
  const others = await Promise.all(
    clients.shards.slice(1).map(async (shard) => {
      try {
        if (!shard.nodes.some(({ isOnline }) => isOnline)) throw new ConnectionError("it is down");
        return await answerWithin(
          ANSWER_TIMEOUT_MS,
          clients.to(shard.name).then((shardClient) => listTenants(shardClient, name)),
        );
      } catch (error) {
        const isDown = error instanceof ConnectionError ||
          (error instanceof AnswerError && /^(CLUSTERDOWN|LOADING|SHUTDOWN) /.test(error.message));
        if (!isDown) throw error;
        missingShards.push(shard.name);
        return [];
      }
    }),
  ).finally(() => clients.close());
  const partsByTenant = Map.groupBy([own, ...others].flat(), ({ id }) => id);
  return own.map((tenant) => {
    const total = (field: string): number =>
      partsByTenant.get(tenant.id)!.reduce((sum, part) => sum + Number(part[field]), 0);
    return {
      ...tenant,
      ...Object.fromEntries(SUMMED_FIELDS.map((field) => [field, total(field)])),
      shards: clients.shards.length - missingShards.length,
      ...missingShards.length > 0 && { "missing-shards": missingShards.sort().join(" ") },
    };
  });
}
