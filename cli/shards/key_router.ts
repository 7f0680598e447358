import { setTimeout as sleep } from "node:timers/promises";
import type { Bytes } from "../../src/base/bytes.ts";
import { hasSlot, inSlotOf, keySlot } from "../../src/base/slots.ts";
import { Reader } from "../../src/commands/rdb/reader.ts";
import { ErrorReply, OK, type Reply } from "../../src/resp/reply.ts";
import { fieldsOf } from "../client/reply_fields.ts";
import type { RespClient } from "../client/resp_client.ts";
import type { ServerAddress } from "../client/server_address.ts";
import { dialAs, ShardClients } from "../client/shards/shard_clients.ts";
import { isSpread, listShards, redirectOf } from "../client/shards/topology.ts";
import type { RestorePipeline } from "../data/restorer.ts";

const REDIRECTS_MAX = 50;
const REDIRECT_BACKOFF_MS = 10;

type Request = readonly Bytes[];

/**
 * The pipeline for a Restorer: `client` itself, or in a sharded cluster a router with its own
 * connections, which enter `tenant` as `client` has. The caller closes both. Throws
 * ConnectionError.
 */
export async function routedPipeline(
  client: RespClient,
  address: ServerAddress,
  tenant?: string,
): Promise<RestorePipeline> {
  const clients = await ShardClients.ofTenant(client, dialAs(address, tenant));
  return clients === undefined ? client : new KeyRouter(clients);
}

/**
 * Sends each request to the shard of its first argument, which for a whole tenant is always its
 * home. A spread tenant's FUNCTION RESTORE goes to all shards. The requests of one call may run in
 * any order.
 */
class KeyRouter implements RestorePipeline {
  readonly #clients: ShardClients;
  /** The database that each connection has selected. */
  readonly #selectedDb = new WeakMap<RespClient, Bytes>();
  #db: Bytes = "0";

  constructor(clients: ShardClients) {
    this.#clients = clients;
  }

  async callAll(requests: readonly Request[]): Promise<Reply[]> {
    const replies: Reply[] = [];
    let unanswered: number[] = [];
    for (const [at, request] of requests.entries()) {
      if (request[0] === "FUNCTION" && await isSpread(await this.#firstClient())) {
        replies[at] = await this.#restoreLibrary(request);
      } else if (request[0] === "SELECT") replies[at] = await this.#select(request);
      else unanswered.push(at);
    }
    for (let hops = 0; unanswered.length > 0 && hops < REDIRECTS_MAX; hops++) {
      if (hops > 0) await sleep(hops * REDIRECT_BACKOFF_MS);
      const groups = Map.groupBy(unanswered, (at) => this.#ownerOf(requests[at][1]));
      await Promise.all(Array.from(groups, async ([name, positions]) => {
        const answers = await this.#send(name, positions.map((at) => requests[at]));
        positions.forEach((at, i) => replies[at] = answers[i]);
      }));
      unanswered = unanswered.filter((at) => redirectOf(replies[at]) !== undefined);
    }
    return replies;
  }

  readonly inSlotOf = inSlotOf;

  close(): void {
    this.#clients.close();
  }

  #ownerOf(key: Bytes): string {
    const { shards } = this.#clients;
    const slot = keySlot(key);
    return (shards.find(({ slots }) => hasSlot(slots, slot)) ?? shards[0]).name;
  }

  #firstClient(): Promise<RespClient> {
    return this.#clients.to(this.#clients.shards[0].name);
  }

  /** Tries a SELECT on the first shard. The other connections repeat it when they are used. */
  async #select(request: Request): Promise<Reply> {
    const client = await this.#firstClient();
    const [reply] = await client.callAll([request]);
    if (!(reply instanceof ErrorReply)) {
      this.#db = request[1];
      this.#selectedDb.set(client, this.#db);
    }
    return reply;
  }

  /** Sends requests to a shard, and refreshes the slot table after a redirection. */
  async #send(name: string, requests: readonly Request[]): Promise<Reply[]> {
    const client = await this.#clients.to(name);
    if ((this.#selectedDb.get(client) ?? "0") !== this.#db) {
      const reply = await client.call("SELECT", this.#db);
      if (reply instanceof ErrorReply) return requests.map(() => reply);
      this.#selectedDb.set(client, this.#db);
    }
    const replies = await client.callAll(requests);
    if (replies.some(redirectOf)) this.#clients.shards = await listShards(client);
    return replies;
  }

  /** A shard may have the same library already, as each dump of a Redis Cluster contains it. */
  async #restoreLibrary(request: Request): Promise<Reply> {
    const replies = await Promise.all(this.#clients.shards.map(async ({ name }) => {
      const [reply] = await this.#send(name, [request]);
      if (!(reply instanceof ErrorReply && reply.text.endsWith("already exists"))) return reply;
      const [libraries] = await this.#send(name, [["FUNCTION", "LIST", "WITHCODE"]]);
      if (!Array.isArray(libraries)) return libraries;
      // The dump has one byte for its type, and then the library's code.
      const code = new Reader(request[2], 1).string();
      return libraries.some((each) => fieldsOf(each).get("library_code") === code) ? OK : reply;
    }));
    return replies.find((reply) => reply instanceof ErrorReply) ?? OK;
  }
}
