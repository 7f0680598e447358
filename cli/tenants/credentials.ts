import { type ListedNode, listShards } from "../client/shards/topology.ts";
import { pathToFileURL } from "node:url";
import { ErrorReply } from "../../src/resp/reply.ts";
import { hostPort } from "../../src/runtime/addresses.ts";
import { statusOf } from "../admin/cluster_client.ts";
import { answerWithin, ConnectionError, type RespClient } from "../client/resp_client.ts";
import { readInfo } from "../client/retry.ts";
import { connectTo, type ServerAddress } from "../client/server_address.ts";
import { isLoopback, parseAddress } from "../peer_address.ts";
import { callTenant } from "./admin_client.ts";
import { fieldsOf } from "../client/reply_fields.ts";

const PROBE_TIMEOUT_MS = 2000;

/** What an application needs to connect to its tenant. */
export interface Credentials {
  readonly name: string;
  readonly password: string;
  readonly url: string;
  /** Absent if the node has no HTTP listener, or is reached through a proxy. */
  readonly restUrl?: string;
  readonly token: string;
}

/** Runs TENANT ADD or ROTATE, and adds the node's addresses to the new password. */
export async function issueCredentials(
  client: RespClient,
  address: ServerAddress,
  args: readonly string[],
): Promise<Credentials> {
  // The password is returned only once, so nothing may fail after it.
  const info = await readInfo(client, "server");
  const isProxied = info.proxied === "1";
  const boundHost = /bind=([^,]*)/.exec(info.listener0 ?? "")?.[1] ?? "localhost";
  // The application may run on another machine, so replace a loopback address where possible.
  const host = isLoopback(address.host) && !isProxied && !isLoopback(boundHost)
    ? await advertisedHost(client, address) ?? address.host
    : address.host;
  const restScheme = (address.tls ? ["https", "http"] : ["http", "https"])
    .find((each) => !isProxied && Number(info[`${each}_port`]) > 0);
  const fields = fieldsOf(await callTenant(client, args));
  const password = String(fields.get("password"));
  // With an empty user, `redis-cli -u` fails to log in, and continues as the default user.
  const login = `default:${password}`;
  const isDirectToShard = info.balsa_sharded === "1" && !isProxied;
  const home = isDirectToShard ? await otherHome({ ...address, user: "", password }) : undefined;
  if (isDirectToShard) {
    console.error("With a proxy's host and port, the URL stays valid when the tenant moves.");
  }
  return {
    name: String(fields.get("name")),
    password,
    url: address.socket === undefined || home !== undefined
      ? `${address.tls ? "rediss" : "redis"}://${login}@${
        hostPort(home?.host || host, home?.port ?? address.port)
      }`
      : `unix://${login}@${pathToFileURL(address.socket).pathname}`,
    restUrl: restScheme && `${restScheme}://${hostPort(host, Number(info[`${restScheme}_port`]))}`,
    token: String(fields.get("token")),
  };
}

/** A node of the home of this password's tenant, unless the connected shard has slots of it. */
async function otherHome(address: ServerAddress): Promise<ListedNode | undefined> {
  const listed = connectTo(address).then((client) =>
    listShards(client).finally(() => client.close())
  );
  const shards = await answerWithin(PROBE_TIMEOUT_MS, listed).catch(() => []);
  const home = shards.find(({ slots }) => slots.length > 0);
  return home === shards[0] ? undefined : home?.nodes[0];
}

/** The host by which other machines reach the connected node; undefined if it would not work. */
async function advertisedHost(
  client: RespClient,
  address: ServerAddress,
): Promise<string | undefined> {
  const { members, nodeId } = statusOf(await client.call("RAFT.CLUSTER", "STATUS"));
  const own = members.find(({ id }) => id === nodeId);
  const host = parseAddress(own?.address ?? "")?.host;
  if (host === undefined || address.socket !== undefined) return host;
  // A forwarded port is only known to work with the given host.
  if (address.port !== (address.tls ? own?.clientTlsPort : own?.clientPort)) return undefined;
  return address.tls && await hasOtherName({ ...address, host }) ? undefined : host;
}

/** Whether the certificate is not for this host. A node may be unable to reach its own address. */
async function hasOtherName(address: ServerAddress): Promise<boolean> {
  const connected = connectTo(address).then((client) => client.close());
  return await answerWithin(PROBE_TIMEOUT_MS, connected)
    .then(() => false, (error: Error) => /altname|certificate/i.test(error.message));
}

/** The lines for an application's settings. A missing REST URL is explained on stderr. */
export function credentialLines({ url, restUrl, token }: Credentials): string[] {
  if (restUrl === undefined) {
    console.error(
      "No REST URL is printed: this is a proxy, or a node with no HTTP listener (--http-port). " +
        "For a proxy's REST URL, use the proxy's --http-port.",
    );
  }
  const rest = restUrl === undefined ? [] : [`UPSTASH_REDIS_REST_URL=${restUrl}`];
  return [url, ...rest, `UPSTASH_REDIS_REST_TOKEN=${token}`];
}

/** Warns if a client without a password can administer tenants. */
export async function warnIfUnprotected(address: ServerAddress): Promise<void> {
  let client: RespClient | undefined;
  try {
    client = await connectTo({ ...address, user: "", password: "" });
    if (await client.call("TENANT", "LIST") instanceof ErrorReply) return;
    console.error(
      "warning: this cluster has no administrator password, so anybody who can connect reaches " +
        "all tenants. Start its nodes with --password.",
    );
  } catch (error) {
    if (!(error instanceof ConnectionError)) throw error;
  } finally {
    client?.close();
  }
}
