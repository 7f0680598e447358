import { resolve } from "node:path";
import { isIP } from "node:net";
import type { ServeConfig, SourceTls, TlsConfig } from "../../src/server/config.ts";
import { isWildcard } from "../../src/base/wildcard.ts";
import { heapLimitBytes, memoryBytes } from "../../src/runtime/memory.ts";
import { hostOf, isLoopback, parseAddress, PEER_PORT_OFFSET, PORT_MAX } from "../peer_address.ts";
import { HTTP_PORT_DEFAULT, type ServeSettings } from "./flags.ts";
import { givenParameters } from "./parameter_flags.ts";
import { listenerFiles, TLS_FILES, tlsFiles } from "../tls_files.ts";
import { UsageError } from "../usage_error.ts";
import { backupConfig } from "./backup_config.ts";
import { boundAddresses } from "./bind.ts";
import { refuseRedisTls, tlsPolicy } from "./restrictions.ts";
import { parseNetwork } from "../../src/runtime/addresses.ts";
import { planMemory } from "../../src/server/memory/plan.ts";

const MIB = 1024 * 1024;

/**
 * Converts the settings to the server's configuration. Throws UsageError if they conflict.
 * `isLibrary`: the ports 0 and auto ask for free ports, and were not chosen by the user.
 */
export function serveConfig(given: ServeSettings, isLibrary = false): ServeConfig {
  const settings = { ...given, host: boundAddresses(given.host).main };
  const { password } = settings;
  refuseUnprotected(settings);
  const tls = tlsConfig(settings);
  const policy = tls || hasTlsSource(settings) ? tlsPolicy(givenParameters(settings)) : undefined;
  const port = isPlainRespOff(settings, isLibrary) ? "off" : settings.port;
  const isHttpPortChosen = settings["http-port"] !== undefined &&
    !(isLibrary && settings["http-port"] === "auto");
  // A node without plaintext RESP serves only probes over plaintext HTTP, unless the user asks.
  const plainHttp = settings["plain-http"] ??
    (port !== "off" || isHttpPortChosen ? "all" : "probes");
  const totalBytes = Math.min(memoryBytes(), (settings["memory-mb"] ?? Infinity) * MIB);
  const memory = planMemory(totalBytes, heapLimitBytes(), {
    cacheMb: settings["cache-mb"],
    repliesMb: settings["replies-mb"],
  });
  const config: ServeConfig = {
    dataDirectory: resolve(settings.data),
    host: settings.host,
    port,
    httpPort: httpPort(settings["http-port"] ?? HTTP_PORT_DEFAULT),
    isHttpForProbes: plainHttp === "probes",
    peerPort: settings["peer-port"] ?? defaultPeerPort(port === "off" ? tls?.port ?? 0 : port),
    tls: tls && { ...tls, policy },
    sourceTls: tls === undefined && hasTlsSource(settings)
      ? { ...sourceTls(settings), policy }
      : undefined,
    password: password ?? "",
    token: settings.token ?? password ?? "",
    readonlyToken: settings["readonly-token"] ?? "",
    metricsToken: settings["metrics-token"] || undefined,
    isInsecure: settings.insecure,
    trustedProxies: trustedProxies(settings["trusted-proxies"]),
    corsOrigin: settings["cors-origin"] ?? "",
    sentinelName: settings["sentinel-name"] ?? "",
    sentinelPort: settings["sentinel-port"] || undefined,
    sentinelAnnouncePort: settings["sentinel-announce-port"] || undefined,
    isAlwaysMaster: settings["always-master"],
    hasConsole: settings.console === "on",
    httpHostNames: (settings["http-host-names"] ?? "").split(","),
    memory,
    commandMemoryBytes: memory.commandBytes,
    cacheBytes: memory.limits.cache,
    changesBytes: settings["changes-mb"] * MIB,
    clientsMax: settings.maxclients,
    clientIdleTimeoutMs: settings.timeout,
    logLevel: settings["log-level"],
    logFormat: settings["log-format"],
    sqliteDriver: settings["sqlite-driver"],
    logWriter: settings["log-writer"],
    isPeerPortFixed: settings["peer-port"] !== undefined,
    peerHost: peerHost(settings),
    advertise: settings.advertise ?? "",
    replicaOf: settings.replicaof?.[0] ? settings.replicaof : undefined,
    join: settings.join ?? [],
    dnsServers: settings["dns-server"],
    bootstrapExpect: settings["bootstrap-expect"] ?? 0,
    replica: settings.replica,
    preferLeader: settings["prefer-leader"],
    holdUpgrade: settings["hold-upgrade"],
    futureShard: settings["future-shard"],
    feedFrom: feedFrom(settings),
    clusterSecrets: clusterSecrets(settings),
    requestTimeoutMs: settings["request-timeout"],
    drainMs: settings.drain,
    backup: backupConfig(settings),
  };
  refuseReadonlyToken(config);
  refuseMetricsToken(config);
  refuseSamePort(config);
  refuseRedisTls(settings, config);
  refuseInvalidClusterSettings(config);
  return config;
}

function httpPort(port: number | "auto"): number | "off" {
  if (port === "auto") return 0;
  return port === 0 ? "off" : port;
}

/** Whether the plaintext RESP port is off. As in Redis, 0 means that if clients have another way in. */
function isPlainRespOff(settings: ServeSettings, isLibrary: boolean): boolean {
  if (settings.port !== 0) return false;
  if (settings["tls-port"]) return true;
  return !isLibrary && Boolean(settings["https-port"] || givenParameters(settings).unixsocket);
}

/** Returns overrides that unset unused TLS files, because Redis starts despite such settings. */
export function unusedTlsFiles(
  settings: ServeSettings,
  warnings: string[],
): Partial<Record<typeof TLS_FILES[number], undefined>> {
  const isUsed = settings["tls-port"] || settings["https-port"] ||
    settings["tls-peers"] !== "off" || hasTlsSource(settings);
  const unused = isUsed ? [] : TLS_FILES.filter((name) => settings[name] !== undefined);
  for (const name of unused) warnings.push(`${name} has no effect: there is no tls-port`);
  return Object.fromEntries(unused.map((name) => [name, undefined]));
}

/** TLS for clients and other nodes; undefined without both. */
function tlsConfig(settings: ServeSettings): TlsConfig | undefined {
  const port = settings["tls-port"] || "off";
  const httpPort = settings["https-port"] || "off";
  const peers = settings["tls-peers"];
  const isForClients = port !== "off" || httpPort !== "off";
  if (!isForClients && peers === "off") {
    const givenFile = TLS_FILES.find((name) => settings[name] !== undefined);
    if (givenFile === undefined || hasTlsSource(settings)) return undefined;
    throw new UsageError(
      `--${givenFile} needs a port for TLS, --tls-port or --https-port, or --tls-peers, or ` +
        "--tls-replication yes",
    );
  }
  const files = listenerFiles(settings, "tls-ca-cert-dir" in givenParameters(settings));
  if (peers !== "off" && files.caFile === "") {
    throw new UsageError(
      `--tls-peers ${peers} needs --tls-ca-cert-file: the CA that signs the certificates ` +
        "of all nodes",
    );
  }
  return { port, httpPort, peers, ...files };
}

/** Whether replication from a Redis server uses TLS at startup. */
function hasTlsSource(settings: ServeSettings): boolean {
  return givenParameters(settings)["tls-replication"] === "yes";
}

function sourceTls(settings: ServeSettings): SourceTls {
  const { certFile, keyFile, caFile } = tlsFiles(settings);
  if ((certFile === "") !== (keyFile === "")) {
    throw new UsageError("--tls-cert-file and --tls-key-file must be given together");
  }
  return { certFile, keyFile, caFile };
}

/**
 * Returns port + 10000. Returns 0, which means any free port, if that is too high or `port` is 0.
 */
function defaultPeerPort(port: number | "off"): number {
  return port === "off" || port === 0 || port + PEER_PORT_OFFSET > PORT_MAX
    ? 0
    : port + PEER_PORT_OFFSET;
}

/** Without a cluster secret, only this machine may connect to the peer listener. */
function peerHost(settings: ServeSettings): string {
  return settings["cluster-secret"] || isLoopback(settings.host) ? settings.host : "127.0.0.1";
}

/** The secret that this node uses, followed by the old secret that it also accepts. */
function clusterSecrets(settings: ServeSettings): readonly string[] {
  const secret = settings["cluster-secret"] ?? "";
  const old = settings["old-cluster-secret"];
  if (old === undefined) return [secret];
  if (secret === "") {
    throw new UsageError("--old-cluster-secret without --cluster-secret: set that to the new one");
  }
  if (old === "" && !isLoopback(settings.host)) {
    throw new UsageError(
      `--old-cluster-secret is empty: anyone who can reach ${settings.host} could join`,
    );
  }
  return [secret, old];
}

/** The address of --feed-from; "" without it. */
function feedFrom(settings: ServeSettings): string {
  const address = settings["feed-from"];
  if (address === undefined) return "";
  if (!settings.replica) throw new UsageError("--feed-from is for read replicas: add --replica");
  if (parseAddress(address) !== undefined) return address;
  throw new UsageError(`--feed-from: ${JSON.stringify(address)} is not a HOST:PORT`);
}

function refuseInvalidClusterSettings(config: ServeConfig): void {
  const byName = config.dnsServers?.find((server) => isIP(hostOf(server)) === 0);
  if (byName !== undefined) {
    throw new UsageError(`--dns-server: ${hostOf(byName)} is a name: give the server's address`);
  }
  const { host, join, bootstrapExpect, clusterSecrets: [clusterSecret] } = config;
  const isMember = join.length > 0 || bootstrapExpect > 0;
  if (config.futureShard && config.replicaOf) {
    throw new UsageError("--future-shard and --replicaof: a shard cannot follow another server");
  }
  if (config.replica && config.preferLeader) {
    throw new UsageError("--replica and --prefer-leader: a read replica never leads");
  }
  if (config.replica && (join.length === 0 || bootstrapExpect > 0)) {
    throw new UsageError(
      "--replica joins a cluster that exists: give it --join HOST:PEERPORT,… and no " +
        "--bootstrap-expect",
    );
  }
  const joinsByDns = join.some((target) => target.startsWith("dns:"));
  if (bootstrapExpect > 1 && !joinsByDns && join.length < bootstrapExpect - 1) {
    throw new UsageError(
      `--bootstrap-expect ${bootstrapExpect} needs the addresses of the nodes: ` +
        "--join HOST:PEERPORT,… or --join dns:NAME, the same on each of them",
    );
  }
  if (isMember && clusterSecret === "" && !isLoopback(host)) {
    throw new UsageError(
      `--host ${host} is reachable from other machines and there is no cluster secret: ` +
        "set --cluster-secret (or BALSA_CLUSTER_SECRET), the same on every node",
    );
  }
  refuseWildcards(config, isMember || (clusterSecret !== "" && !isLoopback(host)));
}

/** Refuses wildcard addresses: other nodes must be able to connect to the stored addresses. */
function refuseWildcards(config: ServeConfig, hasPeers: boolean): void {
  const { host, join, advertise } = config;
  for (const [flag, addresses] of [["--advertise", [advertise]], ["--join", join]] as const) {
    for (const address of addresses) {
      const name = hostOf(address);
      if (!isWildcard(name)) continue;
      throw new UsageError(
        `${flag}: ${name} is not an address that other nodes can connect to: ` +
          "use this machine's address in their network",
      );
    }
  }
  if (hasPeers && advertise === "" && isWildcard(host)) {
    throw new UsageError(
      `--host ${host} is not an address at which other nodes can reach this one: ` +
        "set --advertise HOST[:PORT] to its address in their network",
    );
  }
}

/** Refuses to serve other machines without a password or a token, unless --insecure allows it. */
function refuseUnprotected(settings: ServeSettings): void {
  if (isLoopback(settings.host) || settings.insecure) return;
  if (!settings.password) {
    throw new UsageError(
      `set a password with --password: --host ${settings.host} is reachable from other machines.\n` +
        "In the environment, set REDIS_PASSWORD, or BALSA_PASSWORD, which in the image also " +
        "turns on HTTP.\n" +
        "To allow anyone in, pass --insecure, or set ALLOW_EMPTY_PASSWORD=yes or BALSA_INSECURE=true.",
    );
  }
  if (settings.token === "" && settings["http-port"] !== 0) {
    throw new UsageError(
      `leave out the empty --token, so that HTTP needs the password: --host ${settings.host} is ` +
        "reachable from other machines.\n" +
        "Or turn HTTP off with --http-port 0. To allow anyone in, pass --insecure.",
    );
  }
}

/** Refuses a read-only token that protects nothing: without a write token, or equal to it. */
function refuseReadonlyToken({ token, readonlyToken }: ServeConfig): void {
  if (readonlyToken === "") return;
  if (token === "") {
    throw new UsageError(
      "--readonly-token without --token: anyone may write, set --token or --password too",
    );
  }
  if (readonlyToken === token) {
    throw new UsageError("--readonly-token and --token are the same");
  }
}

function refuseMetricsToken({ metricsToken, password, token, readonlyToken }: ServeConfig): void {
  if (metricsToken === undefined || ![password, token, readonlyToken].includes(metricsToken)) {
    return;
  }
  throw new UsageError("--metrics-token must differ from the password and the other tokens");
}

function trustedProxies(text: string | undefined): readonly string[] | undefined {
  const networks = text?.match(/[^\s,]+/g) ?? undefined;
  const invalidNetwork = networks?.find((network) => parseNetwork(network) === undefined);
  if (invalidNetwork === undefined) return networks;
  throw new UsageError(
    `--trusted-proxies: ${JSON.stringify(invalidNetwork)} is not an IP address, ` +
      "or a network such as 10.0.0.0/8",
  );
}

function refuseSamePort(config: ServeConfig): void {
  const ports = [
    ["--port", config.port],
    ["--http-port", config.httpPort],
    ["--peer-port", config.peerPort],
    ["--sentinel-port", config.sentinelPort ?? "off"],
    ["--tls-port", config.tls?.port ?? "off"],
    ["--https-port", config.tls?.httpPort ?? "off"],
  ] as const;
  for (const [name, port] of ports) {
    for (const [other, otherPort] of ports) {
      // Comparing the names visits each pair once. Port 0 means any free port.
      if (name < other && port === otherPort && port !== 0 && port !== "off") {
        throw new UsageError(`${name} and ${other} are both ${port}`);
      }
    }
  }
}
