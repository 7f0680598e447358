import { setTimeout as sleep } from "node:timers/promises";
import { utf8Decode } from "../src/base/bytes.ts";
import { readFileSync } from "node:fs";
import { get } from "node:http";
import process from "node:process";
import { SYSTEM_CLOCK, within } from "../src/base/clock.ts";
import { ErrorReply } from "../src/resp/reply.ts";
import { readPemBlocks } from "../src/runtime/text_file.ts";
import { connectTls, type TlsDial } from "../src/sockets/tls.ts";
import { RespClient } from "./client/resp_client.ts";
import { parseCommandLine } from "./flags.ts";
import { clientHost } from "./peer_address.ts";
import { HTTP_PORT_DEFAULT, SERVE_FLAGS } from "./serve/flags.ts";
import { type Listeners, recordedListeners } from "./serve/listeners_file.ts";
import { isLoading, isRunning, recordedVolume, wasRemoved } from "./serve/marker_files.ts";
import { givenParameters, NODE_FLAGS } from "./serve/parameter_flags.ts";
import { dataDirectoryIn, importDirectoryIn } from "./serve/volume.ts";
import { UsageError } from "./usage_error.ts";
import * as kinds from "./value_kinds.ts";
import { messageOf } from "../src/base/errors.ts";
import { NOT_STARTED } from "../src/server/errors.ts";

const FLAGS = {
  data: SERVE_FLAGS.data,
  config: SERVE_FLAGS.config,
  wait: {
    kind: kinds.duration(),
    default: 0,
    help: "wait up to this long until the node answers",
    notInEnvironment: true,
  },
  pid: {
    kind: kinds.integer("PID", 1, 2 ** 31 - 1),
    help: "the node's process: fail as soon as it has ended",
    notInEnvironment: true,
  },
};
const HELP = `Usage: balsa healthcheck [FLAGS]

Exits with 0 if the node on this machine answers clients, waits for its peers,
or is still importing or converting its data. A removed node is unhealthy.
Needs no password. Finds the ports in the node's data directory, or else in
the settings of balsa serve.`;
const TIMEOUT_MS = 10_000;
const POLL_MS = 200;

interface Health {
  readonly state: "serving" | "loading" | "joining" | "silent" | "ended";
  readonly reason?: string;
}

/**
 * `balsa healthcheck`. Returns 0 if the node on this machine is a member that answers clients,
 * waits for its peers or makes progress in loading its data, and else 1.
 */
export async function healthcheck(args: readonly string[]): Promise<number> {
  const { settings, positionals } = parseCommandLine(FLAGS, { args, helpText: HELP });
  if (positionals.length > 0) {
    throw new UsageError(`healthcheck takes flags only: ${positionals[0]}`);
  }
  const { wait, pid } = settings;
  const pathFlags = (["data", "config"] as const)
    .filter((name) => args.some((arg) => arg.split("=")[0] === `--${name}`))
    .map((name) => `--${name}=${settings[name]}`);
  const endMs = performance.now() + wait;
  let health = await checkHealth(pathFlags, pid);
  if (isStarting(health) && wait > 0) console.log(`waiting for the node: ${health.reason}`);
  while (isStarting(health) && performance.now() < endMs) {
    await sleep(POLL_MS);
    health = await checkHealth(pathFlags, pid);
  }
  if (health.state === "silent" || health.state === "ended") {
    console.error(`unhealthy: ${health.reason}`);
    return 1;
  }
  console.log(health.state === "serving" ? "healthy" : `alive, but not ready: ${health.reason}`);
  return 0;
}

function isStarting({ state }: Health): boolean {
  return state === "loading" || state === "silent";
}

/** `pathFlags` has the flags that say where the node's files are. */
async function checkHealth(pathFlags: readonly string[], pid: number | undefined): Promise<Health> {
  if (pid !== undefined && !isRunning(pid)) {
    return { state: "ended", reason: `process ${pid} has ended` };
  }
  const volume = pathFlags.length === 0 ? recordedVolume() : undefined;
  const { data, listeners } = findNode(volume === undefined ? pathFlags : [`--data=${volume}`]);
  if ([dataDirectoryIn(data), importDirectoryIn(data)].some(isLoading)) {
    return { state: "loading", reason: "loading data" };
  }
  if (wasRemoved(dataDirectoryIn(data))) {
    return { state: "ended", reason: "the node was removed from its cluster" };
  }
  try {
    await within(SYSTEM_CLOCK, TIMEOUT_MS, probe(listeners), () => {
      throw new Error("no answer");
    });
    return { state: "serving" };
  } catch (error) {
    const reason = messageOf(error);
    // Count a joining node as healthy, because Docker Swarm lists only healthy tasks in DNS, where
    // the peers look for this node.
    return reason === NOT_STARTED.text
      ? { state: "joining", reason: "waiting for its peers" }
      : { state: "silent", reason };
  }
}

function findNode(args: readonly string[]): { data: string; listeners: Listeners } {
  const { settings } = parseCommandLine(NODE_FLAGS, {
    args,
    environment: process.env,
    readFile: readFileSync,
  });
  const httpPort = settings["http-port"] ?? HTTP_PORT_DEFAULT;
  const listeners = recordedListeners(dataDirectoryIn(settings.data)) ?? {
    host: settings.host,
    port: settings.port || undefined,
    socket: utf8Decode(givenParameters(settings).unixsocket ?? "") || undefined,
    httpPort: httpPort === "auto" ? undefined : httpPort || undefined,
    tlsPort: settings["tls-port"] || undefined,
    httpsPort: settings["https-port"] || undefined,
    certFile: settings["tls-cert-file"],
    keyFile: settings["tls-key-file"],
  };
  return { data: settings.data, listeners };
}

/** Tries TLS last, because the node's certificate may not be valid for a client. */
async function probe(listeners: Listeners): Promise<void> {
  const { port, socket, httpPort, tlsPort, httpsPort, certFile, keyFile } = listeners;
  const host = clientHost(listeners.host);
  if (port !== undefined) return await ping(await RespClient.connect(host, port));
  if (socket !== undefined) return await ping(await RespClient.connectToSocket(socket));
  if (httpPort !== undefined) return await getHealth(host, httpPort);
  const cert = certFile ? readPemBlocks(certFile, "CERTIFICATE") : undefined;
  const key = keyFile ? readPemBlocks(keyFile, "PRIVATE KEY") : undefined;
  // No secret is sent, so the server's identity does not matter.
  if (tlsPort !== undefined) {
    return await ping(await RespClient.connect(host, tlsPort, { cert, key, verifies: "nothing" }));
  }
  if (httpsPort === undefined) throw new Error("the node's ports are unknown: set --data");
  await getHealthByTls({ host, port: httpsPort, cert, key, verifies: "nothing" });
}

async function ping(client: RespClient): Promise<void> {
  const reply = await client.call("PING");
  client.close();
  // NOAUTH and NOPERM count as healthy, because only a serving node checks permissions.
  if (reply instanceof ErrorReply && !/^(NOAUTH|NOPERM)/.test(reply.text)) {
    throw new Error(reply.text);
  }
}

/** Requests /health. It avoids `fetch`, which would use an HTTP proxy from the environment. */
function getHealth(host: string, port: number): Promise<void> {
  return new Promise((resolve, reject) => {
    get({ host, port, path: "/health" }, ({ statusCode }) => {
      if (statusCode === 200) resolve();
      else reject(new Error(`GET /health returned ${statusCode}`));
    }).on("error", reject);
  });
}

function getHealthByTls(dial: TlsDial): Promise<void> {
  return new Promise((resolve, reject) => {
    const socket = connectTls(dial, TIMEOUT_MS);
    socket.on("error", reject);
    socket.on("data", (chunk) => {
      const [status] = String(chunk).split("\r\n");
      if (status.startsWith("HTTP/1.1 200")) resolve();
      else reject(new Error(`GET /health returned ${status}`));
    });
    socket.write("GET /health HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
  });
}
