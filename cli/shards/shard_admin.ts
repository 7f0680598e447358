import { setTimeout as sleep } from "node:timers/promises";
import { type Bytes, utf8Decode } from "../../src/base/bytes.ts";
import type { ShardId, ShardsStatus } from "../../src/commands/shards_view.ts";
import { shortShardId } from "../../src/base/placement.ts";
import { ErrorReply, type Reply } from "../../src/resp/reply.ts";
import { SEPARATION_TEXTS } from "../../src/server/admission/separation.ts";
import { isTransient } from "../../src/server/features/shards/calls.ts";
import { AnswerError, ClusterClient } from "../admin/cluster_client.ts";
import { answerWithin, ConnectionError, type RespClient } from "../client/resp_client.ts";
import type { ServerAddress } from "../client/server_address.ts";
import { dialAny, dialAs, ShardClients } from "../client/shards/shard_clients.ts";
import {
  isSharded,
  type ListedNode,
  type ListedShard,
  listShards,
} from "../client/shards/topology.ts";

export const POLL_MS = 100;
const ANSWER_MS = 15_000;
/** How long a shard may be without a leader, or out of reach. */
const RETRY_PERIOD_MS = 20_000;
const NOT_AGREED = "UNKNOWN Some nodes do not know the change yet: see balsa status";

/** An error that may go away after an election or a short wait. */
export class TransientError extends AnswerError {}

/** Runs an idempotent step, and retries it after transient errors for up to `RETRY_PERIOD_MS`. */
export async function retryTransient<T>(step: () => Promise<T>): Promise<T> {
  for (let untilMs: number | undefined;; await sleep(POLL_MS)) {
    try {
      return await step();
    } catch (error) {
      untilMs ??= performance.now() + RETRY_PERIOD_MS;
      const isRetryable = error instanceof TransientError || error instanceof ConnectionError;
      if (!isRetryable || performance.now() > untilMs) throw error;
    }
  }
}

/** An administrator's connections to a cluster. Methods throw ConnectionError or AnswerError. */
export class ShardAdmin {
  readonly address: ServerAddress;
  readonly #clients: ShardClients;
  /** The connection to the node that the user has named, or to another node after it has failed. */
  #client: RespClient;

  private constructor(address: ServerAddress, client: RespClient) {
    this.address = address;
    this.#client = client;
    this.#clients = new ShardClients([], dialAs(address));
  }

  static async connect(address: ServerAddress): Promise<ShardAdmin> {
    return new ShardAdmin(address, await dialAny(dialAs(address), [address]));
  }

  /** Runs `use` if the node belongs to a sharded cluster. */
  static async ifSharded<T>(
    address: ServerAddress,
    use: (admin: ShardAdmin) => Promise<T>,
  ): Promise<T | undefined> {
    const { connection } = await ClusterClient.connect(address);
    const admin = new ShardAdmin(address, connection);
    try {
      return await isSharded(connection) ? await use(admin) : undefined;
    } finally {
      admin.close();
    }
  }

  /** Sends a request to the connected node. */
  async call(request: readonly Bytes[], timeoutMs?: number): Promise<Reply> {
    return callOrThrow(await this.#openClient(), request, timeoutMs);
  }

  /** Sends a request to a shard of the latest `status`. */
  async callShard(id: ShardId, request: readonly Bytes[]): Promise<Reply> {
    return callOrThrow(await this.#clients.to(shortShardId(id)), request);
  }

  async status(): Promise<ShardsStatus> {
    const json = await this.call(["RAFT.SHARD", "STATUS"]);
    await this.refreshShards();
    return JSON.parse(utf8Decode(json as Bytes));
  }

  /** The shards with their addresses for clients; none if the cluster was never seen sharded. */
  async refreshShards(): Promise<readonly ListedShard[]> {
    const client = await this.#openClient();
    if (await closeIfLate(client, isSharded(client))) {
      this.#clients.shards = await closeIfLate(client, listShards(client));
    }
    return this.#clients.shards;
  }

  /** Uses a node of another shard from now on, as the connected one may be cut off. */
  leaveNode(): void {
    this.#client.close();
  }

  /** Waits until all reachable nodes, except those of `removed`, serve and list the same shards. */
  awaitAgreement(removed: ShardId = ""): Promise<void> {
    const unreachableNodes = new Set<string>();
    /** The node's list of shards as one text; no text if the node cannot be reached. */
    const viewOf = async (node: ListedNode): Promise<string[]> => {
      let client: RespClient | undefined;
      try {
        client = await dialAny(dialAs(this.address), [node]);
        const view = (await closeIfLate(client, listShards(client))).map(summaryOf).sort().join();
        // A new shard lists itself before it is admitted, and refuses subscribers until then.
        const reply = await closeIfLate(client, client.call("SUBSCRIBE", "balsa-shard"));
        if (reply instanceof ErrorReply && reply.text.endsWith(SEPARATION_TEXTS.shard_removed)) {
          throw new TransientError(NOT_AGREED);
        }
        return [view];
      } catch (error) {
        if (!(error instanceof ConnectionError)) throw error;
        unreachableNodes.add(`${node.id} ${node.port}`);
        return [];
      } finally {
        client?.close();
      }
    };
    return retryTransient(async () => {
      const nodes = (await this.refreshShards())
        .filter(({ name }) => name !== shortShardId(removed))
        .flatMap(({ nodes }) => nodes)
        .filter(({ id, port, isOnline }) => isOnline && !unreachableNodes.has(`${id} ${port}`));
      if (new Set((await Promise.all(nodes.map(viewOf))).flat()).size > 1) {
        throw new TransientError(NOT_AGREED);
      }
    });
  }

  close(): void {
    this.#client.close();
    this.#clients.close();
  }

  async #openClient(): Promise<RespClient> {
    if (this.#client.isOpen) return this.#client;
    // The shard of the former connection is listed first. Try it last.
    const nodes = this.#clients.shards.toReversed().flatMap(({ nodes }) => nodes);
    return this.#client = await dialAny(dialAs(this.address), [...nodes, this.address]);
  }
}

/** Omits the leader of a shard that is down, because nodes may remember different ones. */
function summaryOf({ name, slots, nodes: [{ id, port, isOnline }] }: ListedShard): string {
  return `${name} ${slots} ${isOnline ? `${id} ${port}` : "down"}`;
}

/** Closes the connection if the answer does not come. */
function closeIfLate<T>(client: RespClient, answer: Promise<T>, timeoutMs = ANSWER_MS): Promise<T> {
  return answerWithin(timeoutMs, answer).catch((error) => {
    client.close();
    throw error;
  });
}

async function callOrThrow(
  client: RespClient,
  request: readonly Bytes[],
  timeoutMs?: number,
): Promise<Reply> {
  const [reply] = await closeIfLate(client, client.callAll([request]), timeoutMs);
  if (!(reply instanceof ErrorReply)) return reply;
  const text = utf8Decode(reply.text);
  if (text.startsWith("ERR unknown command")) {
    throw new AnswerError("This server has no shards: upgrade all nodes to this release of Balsa");
  }
  if (!isTransient(reply)) throw new AnswerError(text);
  // The node may be cut off from its shard, so the next attempt chooses again.
  client.close();
  throw new TransientError(text);
}
