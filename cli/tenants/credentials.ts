import { pathToFileURL } from "node:url";
import { ErrorReply } from "../../src/resp/reply.ts";
import { hostPort } from "../../src/runtime/addresses.ts";
import { statusOf } from "../admin/cluster_client.ts";
import { ConnectionError, type RespClient } from "../client/resp_client.ts";
import { readInfo } from "../client/retry.ts";
import { connectTo, type ServerAddress } from "../client/server_address.ts";
import { isLoopback, parseAddress } from "../peer_address.ts";
import { callTenant } from "./admin_client.ts";
import { fieldsOf } from "../client/reply_fields.ts";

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
  const boundHost = /bind=([^,]*)/.exec(info.listener0 ?? "")?.[1] ?? "localhost";
  const isProxied = info.proxied === "1";
  // A forwarded port, or the name in a certificate, is only known to work with the given host.
  const isDirect = !isProxied && address.tls === undefined &&
    Number(info.tcp_port) === address.port;
  // The application may run on another machine, so replace a loopback address where possible.
  const host = isLoopback(address.host) && isDirect && !isLoopback(boundHost)
    ? await advertisedHost(client) ?? address.host
    : address.host;
  const restScheme = (address.tls ? ["https", "http"] : ["http", "https"])
    .find((each) => !isProxied && Number(info[`${each}_port`]) > 0);
  const fields = fieldsOf(await callTenant(client, args));
  const password = String(fields.get("password"));
  return {
    name: String(fields.get("name")),
    password,
    url: address.socket === undefined
      ? `${address.tls ? "rediss" : "redis"}://:${password}@${hostPort(host, address.port)}`
      : `unix://:${password}@${pathToFileURL(address.socket).pathname}`,
    restUrl: restScheme && `${restScheme}://${hostPort(host, Number(info[`${restScheme}_port`]))}`,
    token: String(fields.get("token")),
  };
}

/** The host by which other machines reach the connected node. */
async function advertisedHost(client: RespClient): Promise<string | undefined> {
  const { members, nodeId } = statusOf(await client.call("RAFT.CLUSTER", "STATUS"));
  return parseAddress(members.find(({ id }) => id === nodeId)?.address ?? "")?.host;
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
