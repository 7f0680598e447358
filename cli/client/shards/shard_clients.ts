import { waitForLookup } from "../../../src/sockets/lookups.ts";
import { answerWithin, ConnectionError, type RespClient } from "../resp_client.ts";
import { connectTo, type Listener, type ServerAddress } from "../server_address.ts";
import { enterTenant } from "../tenant.ts";
import {
  followsTenant,
  identifyAsTool,
  isSharded,
  type ListedShard,
  listShards,
} from "./topology.ts";

/** The timeout of a login, because a suspended node accepts connections but never answers. */
const LOGIN_TIMEOUT_MS = 5000;

/** Connects to a node and logs in. Throws ConnectionError. */
export type Dial = (node: Listener) => Promise<RespClient>;

/** Connects with the credentials and TLS options of `address`, and enters `tenant`. */
export function dialAs(address: ServerAddress, tenant?: string): Dial {
  return async ({ host, port, socket }) => {
    const client = await connectTo({ ...address, host: host || address.host, port, socket });
    await identifyAsTool(client);
    if (tenant !== undefined) await enterTenant(client, address.password, tenant);
    return client;
  };
}

/** Connects to the first of the nodes that answers. Throws the last ConnectionError. */
export async function dialAny(dial: Dial, nodes: readonly Listener[]): Promise<RespClient> {
  let failure = new ConnectionError("no address is known");
  // A node has no port while another cluster listens at its address.
  for (const node of nodes.filter(({ port, socket }) => port !== 0 || socket !== undefined)) {
    const opening = dial(node);
    try {
      // The timeout begins after the DNS lookup.
      await Promise.race([waitForLookup(node.host), opening]);
      return await answerWithin(LOGIN_TIMEOUT_MS, opening);
    } catch (error) {
      if (!(error instanceof ConnectionError)) throw error;
      opening.then((lateClient) => lateClient.close(), () => {});
      failure = error;
    }
  }
  throw failure;
}

/** One connection to each shard, opened on first use and again after its loss. */
export class ShardClients {
  shards: readonly ListedShard[];
  readonly #dial: Dial;
  readonly #clientsByShard = new Map<string, Promise<RespClient>>();
  readonly #nodesByClient = new WeakMap<RespClient, Listener>();
  #isClosed = false;

  constructor(shards: readonly ListedShard[], dial: Dial) {
    this.shards = shards;
    this.#dial = async (node) => {
      const client = await dial(node);
      this.#nodesByClient.set(client, node);
      return client;
    };
  }

  /**
   * Returns clients for all shards of `client`'s cluster; undefined if the cluster is not sharded.
   * Throws ConnectionError.
   */
  static async of(client: RespClient, dial: Dial): Promise<ShardClients | undefined> {
    return await isSharded(client) ? new ShardClients(await listShards(client), dial) : undefined;
  }

  /**
   * As `of`, for the data of `client`'s tenant. Also undefined if `client` reaches all of them
   * through a proxy, whose ports for the shards may be closed to this machine.
   */
  static async ofTenant(client: RespClient, dial: Dial): Promise<ShardClients | undefined> {
    const isRouted = await isSharded(client) && !await followsTenant(client);
    return isRouted ? new ShardClients(await listShards(client), dial) : undefined;
  }

  /** The connection to a shard, if possible to its leader. Throws ConnectionError. */
  to(name: string): Promise<RespClient> {
    if (this.#isClosed) return Promise.reject(new ConnectionError("Connection closed"));
    const known = this.#clientsByShard.get(name);
    if (known !== undefined) return known;
    const nodes = this.shards.find((shard) => shard.name === name)?.nodes ?? [];
    const opening = dialAny(this.#dial, nodes).catch((cause) => {
      if (!(cause instanceof ConnectionError)) throw cause;
      throw new ConnectionError(`Cannot reach shard ${name}. ${cause.message}`, { cause });
    });
    const remove = (): void => void this.#clientsByShard.delete(name);
    opening.then((client) => client.closed.then(remove), remove);
    this.#clientsByShard.set(name, opening);
    return opening;
  }

  /** The node of a connection that `to` has returned. */
  nodeOf(client: RespClient): Listener {
    return this.#nodesByClient.get(client)!;
  }

  close(): void {
    this.#isClosed = true;
    for (const opening of this.#clientsByShard.values()) {
      opening.then((client) => client.close(), () => {});
    }
  }
}
