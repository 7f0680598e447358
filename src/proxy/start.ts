import { totalmem } from "node:os";
import process from "node:process";
import { sleep, SYSTEM_CLOCK } from "../base/clock.ts";
import { type HostPort, splitAddress } from "../transport/address.ts";
import {
  type ClientPort,
  type ClientPortOptions,
  openClientPort,
  type OtherHosts,
} from "../listeners/client_port.ts";
import { CertificateFiles } from "../node/certificate_files.ts";
import { type MetricsAddress, openMetricsPort } from "./metrics_port.ts";
import { errorResponse } from "./refusals.ts";
import { listenerStatus, type ProxyCertificates, speaksTls } from "./tls.ts";
import { nextTurn } from "../runtime/next_turn.ts";
import { MAXCLIENTS_REACHED } from "../resp/errors.ts";
import { ConnectionLimit } from "../listeners/connection_limit.ts";
import type { Nodes } from "./nodes.ts";
import { messageOf } from "../base/errors.ts";
import { connectTcp } from "../sockets/tcp.ts";
import { removeUnusedSocket, setSocketMode } from "../listeners/unix_socket.ts";
import { connectTls } from "../sockets/tls.ts";
import { RepeatedLines } from "../base/repeated_lines.ts";
import { ProxyCore, type ProxySettings } from "./proxy.ts";
import type { ClientInfo } from "./relay.ts";
import { serveShardPorts, type ShardListeners } from "./shard_ports.ts";
import type { StreamSocket } from "../sockets/types.ts";
import { REQUEST_TIMEOUT_MS } from "../constants.ts";
import type { Logger } from "../base/log.ts";
import { isLoopback } from "../runtime/addresses.ts";
import { SYSTEM_NAMES } from "../transport/names.ts";
import { descriptorLimit, openDescriptors, raiseDescriptorLimit } from "../runtime/descriptors.ts";

const KEEP_ALIVE_MS = 15_000;
const DNS_INTERVAL_MS = 5000;
/** How long a stop waits for the commands in progress. */
const STOP_MS = 5000;
/** A drain ends early after this long without a client. */
const UNUSED_MS = 3000;
const DRAIN_STEP_MS = 100;
/** How many connections beyond the client limit may be open to receive their error reply. */
const REFUSED_MAX = 8;
/** File descriptors reserved for listeners, connections to nodes, probes and refused clients. */
const SPARE_DESCRIPTORS = 64;

/** The ports with TLS, and their certificate. */
type ListenerTls = Omit<ConstructorParameters<typeof CertificateFiles>[0], "peers">;

type PortOptions = Pick<ClientPortOptions, "path" | "tls"> & { readonly isShardPort?: boolean };

export interface ProxyConfig extends ProxySettings {
  /** Each as HOST:PORT, or as dns:NAME:PORT for all addresses of a name. */
  readonly nodes: readonly string[];
  readonly host: string;
  readonly otherHosts?: OtherHosts;
  /** An absent port is not opened. 0 picks a free port. */
  readonly port?: number;
  readonly httpPort?: number;
  /** With several shards: the first of the ports for Cluster clients. Default: any free ports. */
  readonly shardPort?: number;
  readonly shardTlsPort?: number;
  readonly unixSocket?: { readonly path: string; readonly mode: string };
  readonly listenerTls?: ListenerTls;
  readonly metrics?: MetricsAddress;
  /** Default: as many as the file descriptors allow. */
  readonly clientsMax?: number;
  /** For the connections to the nodes. */
  readonly tls?: ProxyCertificates;
}

export const PROXY_DEFAULTS = {
  host: "127.0.0.1",
  requestTimeoutMs: REQUEST_TIMEOUT_MS,
  route: "leader",
  bufferBytes: Math.min(2 ** 30, totalmem() / 4, (process.constrainedMemory() || Infinity) / 4),
} as const;

export interface RunningProxy {
  readonly port: number | undefined;
  readonly httpPort: number | undefined;
  readonly tlsPort: number | undefined;
  readonly httpsPort: number | undefined;
  readonly metricsPort: number | undefined;
  /**
   * Fails /ready but keeps serving for up to `drainMs`. Then closes each connection between two
   * commands.
   */
  stop(drainMs?: number): Promise<void>;
}

/**
 * Starts a proxy. It listens immediately, and requests wait for a node. Rejects with a ListenError
 * or a CertificateError.
 */
export async function startProxy(config: ProxyConfig, logger: Logger): Promise<RunningProxy> {
  const { host, otherHosts, port, httpPort, unixSocket, tls, listenerTls, metrics } = config;
  const ports: ClientPort[] = [];
  const listenerFiles = listenerTls && new CertificateFiles(
    { ...listenerTls, peers: "off" },
    logger,
    (material) =>
      [...ports, ...shardPorts.tls?.opened ?? []].forEach((each) => each.renew?.(material)),
  );
  const core = new ProxyCore({
    clock: SYSTEM_CLOCK,
    logger,
    randomName: () => crypto.randomUUID(),
    defer: nextTurn,
    speaksTls: tls === undefined ? speaksTls : undefined,
    connect: ({ host, port }) =>
      tls === undefined ? connectTcp(host, port, KEEP_ALIVE_MS) : connectTls(
        { servername: names.get(host), ...tls.options, host, port },
        KEEP_ALIVE_MS,
      ),
  }, config);
  core.certificates = [tls, listenerFiles && listenerStatus(listenerFiles)].flatMap((each) =>
    each ?? []
  );
  core.hasMetricsPort = metrics !== undefined;
  const reconnect = () => core.allNodes.forEach((node) => node.tryNewConnection(/* ageMs */ 0));
  const stopWatching = tls?.watch(logger, reconnect);
  const { names, stop: stopResolving } = resolveNodes(config.nodes, core.shards.given, logger);
  const clientsMax = clientLimit(config.clientsMax, logger);
  const limits = {
    served: new ConnectionLimit(() => clientsMax),
    refused: new ConnectionLimit(() => REFUSED_MAX),
  };
  const failed = ({ message }: Error) => logger.error("a listener failed", { error: message });
  const register = (opened: ClientPort): number => {
    ports.push(opened);
    return opened.port;
  };
  const open = (
    protocol: "resp" | "http",
    port: number,
    more: PortOptions = {},
  ): Promise<ClientPort> =>
    openClientPort({ host, otherHosts, port, failed, logger, ...more }, {
      limits,
      accept: (socket) => core.accept(socket, clientInfoOf(socket, protocol, more)),
      refusal: () => errorResponse(protocol, MAXCLIENTS_REACHED),
      servesEvents: protocol === "http",
    });
  const listen = async (
    protocol: "resp" | "http",
    port: number | "off" | undefined,
    more?: PortOptions,
  ) =>
    port === undefined || port === "off" ? undefined : register(await open(protocol, port, more));
  const hasTlsPort = (listenerTls?.port ?? "off") !== "off";
  const shardPorts: ShardListeners = serveShardPorts(core, logger, {
    plain: port === undefined ? undefined : {
      firstPort: config.shardPort ?? 0,
      open: (each) => open("resp", each, { isShardPort: true }),
    },
    tls: !hasTlsPort ? undefined : {
      firstPort: config.shardTlsPort ?? 0,
      open: (each) => open("resp", each, { isShardPort: true, tls: listenerFiles!.material }),
    },
  });
  const stop = async (drainMs = 0): Promise<void> => {
    core.isDraining = true;
    let unusedMs = 0;
    for (let leftMs = drainMs; leftMs > 0 && unusedMs < UNUSED_MS; leftMs -= DRAIN_STEP_MS) {
      await sleep(SYSTEM_CLOCK, DRAIN_STEP_MS);
      unusedMs = core.mayHaveWorkers ? 0 : unusedMs + DRAIN_STEP_MS;
    }
    stopWatching?.();
    listenerFiles?.stop();
    stopResolving();
    for (const each of ports.splice(0)) each.close();
    shardPorts.stop();
    const endMs = SYSTEM_CLOCK.monotonicMs() + STOP_MS;
    core.finish();
    while (core.clients > 0 && SYSTEM_CLOCK.monotonicMs() < endMs) await sleep(SYSTEM_CLOCK, 10);
    core.stop();
  };
  try {
    if (unixSocket !== undefined) {
      await removeUnusedSocket(unixSocket.path);
      await listen("resp", /* port */ 0, { path: unixSocket.path });
      setSocketMode(unixSocket.path, unixSocket.mode);
    }
    return {
      port: await listen("resp", port),
      httpPort: await listen("http", httpPort),
      tlsPort: await listen("resp", listenerTls?.port, { tls: listenerFiles?.material }),
      httpsPort: await listen("http", listenerTls?.httpPort, { tls: listenerFiles?.material }),
      metricsPort: metrics && register(await openMetricsPort({ ...metrics, failed }, core)),
      stop,
    };
  } catch (error) {
    await stop();
    throw error;
  }
}

function clientInfoOf(
  { remoteAddress = "unknown", remotePort = 0, localAddress, localPort = 0 }: StreamSocket,
  protocol: ClientInfo["protocol"],
  { path, tls, isShardPort = false }: PortOptions,
): ClientInfo {
  const reachedHost = path === undefined
    ? localAddress?.replace(/^::ffff:(?=\d+\.)/, "")
    : undefined;
  const host = reachedHost || PROXY_DEFAULTS.host;
  const front = { host, port: localPort, isShardPort, isSecure: tls !== undefined };
  return path !== undefined || isLoopback(remoteAddress)
    ? { protocol, front, port: remotePort || undefined }
    : { protocol, front, client: { host: remoteAddress, port: remotePort } };
}

/** The most clients that the process has file descriptors for. */
function clientLimit(wanted: number | undefined, logger: Logger): number {
  raiseDescriptorLimit();
  const free = descriptorLimit() - (openDescriptors() ?? 0) - SPARE_DESCRIPTORS;
  const maxclients = Math.max(1, free);
  if (wanted === undefined) return maxclients;
  if (maxclients < wanted) {
    logger.warn("too few file descriptors for --maxclients: raise ulimit -n", { maxclients });
  }
  return Math.min(wanted, maxclients);
}

/** Keeps the given addresses up to date. `names` maps each resolved address to its DNS name. */
function resolveNodes(
  given: readonly string[],
  nodes: Nodes,
  logger: Logger,
): { names: ReadonlyMap<string, string>; stop(): void } {
  const dnsNames = given.filter((each) => each.startsWith("dns:")).map((each) =>
    splitAddress(each.slice(4))
  );
  const fixed = given.filter((each) => !each.startsWith("dns:")).map(splitAddress);
  const addressesByName = new Map<HostPort, readonly HostPort[]>();
  const names = new Map<string, string>();
  const repeated = new RepeatedLines(logger, SYSTEM_CLOCK);
  let isStopped = false;
  const keepResolving = async (name: HostPort): Promise<void> => {
    for (; !isStopped; await sleep(SYSTEM_CLOCK, DNS_INTERVAL_MS)) {
      try {
        const hosts = await SYSTEM_NAMES.addresses(name.host);
        for (const host of hosts) names.set(host, name.host);
        addressesByName.set(name, hosts.map((host) => ({ host, port: name.port })));
        if (!isStopped) nodes.setGiven(fixed.concat([...addressesByName.values()].flat()));
      } catch (error) {
        repeated.log("warn", "cannot resolve a name of --nodes", {
          name: name.host,
          error: messageOf(error),
        });
      }
    }
  };
  nodes.setGiven(fixed);
  dnsNames.forEach(keepResolving);
  return { names, stop: () => isStopped = true };
}
