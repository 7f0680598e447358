import { utf8Decode } from "../../src/base/bytes.ts";
import { hostPort } from "../../src/runtime/addresses.ts";
import type { RunningServer, ServeConfig } from "../../src/server/config.ts";
import { clientHost } from "../peer_address.ts";

/** The line printed when the node accepts connections. */
export const READY_TEXT = "balsa is ready to accept connections";

/** The start of a line that every node prints once it listens. */
export const PEERS_TEXT = "peers on";

/** Printed just before `READY_TEXT`, because Testcontainers and Redis scripts wait for it. */
export const REDIS_READY_TEXT = "* Ready to accept connections tcp";

/**
 * Returns the lines printed at the start: one for each listener, then example commands. They
 * contain no secrets.
 */
export function listenerLines(
  config: ServeConfig,
  server: Pick<
    RunningServer,
    "respAddress" | "httpAddress" | "peerAddress" | "tlsAddress" | "httpsAddress"
  >,
): string[] {
  const resp = server.respAddress;
  const { httpAddress } = server;
  const http = config.isHttpForProbes ? undefined : httpAddress;
  const hasPlainPort = config.port !== "off";
  const lines = hasPlainPort ? [`RESP on ${hostPort(resp.host, resp.port)}`] : [];
  if (httpAddress !== undefined) {
    const label = config.isHttpForProbes ? "only /health and /ready" : "HTTP";
    lines.push(`${label} on http://${hostPort(httpAddress.host, httpAddress.port)}`);
  }
  const { tlsAddress: tls, httpsAddress: https } = server;
  if (tls !== undefined) lines.push(`RESP with TLS on ${hostPort(tls.host, tls.port)}`);
  if (https !== undefined) lines.push(`HTTPS on https://${hostPort(https.host, https.port)}`);
  if (config.sentinelPort) lines.push(`Sentinel on ${hostPort(resp.host, config.sentinelPort)}`);
  const socket = config.parameters?.unixsocket;
  if (socket) lines.push(`Unix socket at ${utf8Decode(socket)}`);
  const { host, port } = server.peerAddress;
  lines.push(`${PEERS_TEXT} ${hostPort(host, port)}`);
  const consoleAddress = http ?? https;
  if (config.hasConsole && consoleAddress !== undefined) {
    const scheme = consoleAddress === http ? "http" : "https";
    const { host, port } = consoleAddress;
    lines.push(`console on ${scheme}://${hostPort(clientHost(host), port)}/console`);
  }
  const auth = config.password === "" ? "" : " -a PASSWORD";
  const tlsFlags = hasPlainPort ? "" : " --tls --cacert FILE";
  const target = hasPlainPort || tls !== undefined
    ? `-h ${clientHost(resp.host)} -p ${resp.port}${tlsFlags}`
    : `-s ${utf8Decode(socket ?? "")}`;
  const client = `redis-cli ${target}${auth}`;
  lines.push("");
  if (hasPlainPort || tls !== undefined || socket) lines.push(`  ${client} SET hello world`);
  if (http !== undefined) {
    const bearer = config.token === "" ? "" : "-H 'Authorization: Bearer TOKEN' ";
    lines.push(`  curl ${bearer}http://${hostPort(clientHost(http.host), http.port)}/get/hello`);
  }
  lines.push("");
  return lines;
}
