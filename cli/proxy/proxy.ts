import process from "node:process";
import * as v from "valibot";
import { messageOf } from "../../src/base/errors.ts";
import type { Logger } from "../../src/base/log.ts";
import { parseConsistency } from "../../src/commands/levels.ts";
import { MAXCLIENTS_DEFAULT } from "../../src/constants.ts";
import { CertificateError } from "../../src/node/certificate_files.ts";
import {
  PROXY_DEFAULTS,
  type ProxyConfig,
  type RunningProxy,
  startProxy,
} from "../../src/proxy/start.ts";
import { ProxyCertificates } from "../../src/proxy/tls.ts";
import { hostPort, isLoopback } from "../../src/runtime/addresses.ts";
import { limitGarbage } from "../../src/runtime/garbage.ts";
import { ListenError } from "../../src/runtime/listen_error.ts";
import { createLogger } from "../../src/server/log.ts";
import { TLS_FLAGS, tlsOptions } from "../client/tls_flags.ts";
import {
  environmentName,
  type FlagTable,
  parseCommandLine,
  type Settings,
  withAliases,
} from "../flags.ts";
import { READY_TEXT } from "../serve/banner.ts";
import { allAddresses, boundAddresses } from "../serve/bind.ts";
import { SERVE_FLAGS } from "../serve/flags.ts";
import { stopRequested } from "../serve/stop_signals.ts";
import { isServiceVariable } from "../service_variables.ts";
import { listenerFiles, TLS_FILES } from "../tls_files.ts";
import { UsageError } from "../usage_error.ts";
import * as kinds from "../value_kinds.ts";

/** The flags of `balsa proxy`. */
export const PROXY_FLAGS = {
  nodes: {
    kind: kinds.addresses("HOST:PORT[,…]|dns:NAME", 6379, "dns:"),
    help: "RESP addresses of nodes; the other members are learned from them",
  },
  route: {
    kind: kinds.choice("leader", "nearest"),
    default: PROXY_DEFAULTS.route,
    help: "node to use; nearest also takes read replicas",
  },
  consistency: {
    kind: {
      ...kinds.text("LEVEL"),
      schema: v.pipe(
        v.string(),
        v.check(
          (text) => parseConsistency(text) !== undefined,
          'must be linearizable, lease, stale, or a maximum age such as "stale 500ms"',
        ),
      ),
    },
    defaultText: "that of the cluster or tenant",
    help: "consistency level of clients that choose none",
  },
  host: SERVE_FLAGS.host,
  port: {
    kind: kinds.port(),
    defaultText: "6379, or none with --unixsocket or a TLS port",
    help: "RESP port; 0 = any free port, or none with --unixsocket or a TLS port",
  },
  "shard-port": {
    kind: kinds.port(),
    default: 0,
    help:
      "for Cluster clients: the first of one port per shard; 0 = any free ports, with several shards",
  },
  "shard-tls-port": { kind: kinds.port(), default: 0, help: "as --shard-port, with --tls-port" },
  unixsocket: { kind: kinds.name("PATH"), help: "Unix socket for RESP clients" },
  unixsocketperm: {
    kind: {
      ...kinds.text("MODE"),
      schema: v.pipe(v.string(), v.regex(/^0?[0-7]{1,3}$/, "must be octal, such as 660")),
    },
    default: "0",
    defaultText: "by the umask",
    help: "permissions of the Unix socket",
  },
  "http-port": {
    kind: kinds.portOrAuto(),
    default: 0,
    help: "port for HTTP clients; 0 = off, auto = any free port",
  },
  "tls-port": SERVE_FLAGS["tls-port"],
  "https-port": SERVE_FLAGS["https-port"],
  "tls-cert-file": SERVE_FLAGS["tls-cert-file"],
  "tls-key-file": SERVE_FLAGS["tls-key-file"],
  "tls-ca-cert-file": {
    ...SERVE_FLAGS["tls-ca-cert-file"],
    help: "CA certificates to verify clients (PEM)",
  },
  "tls-auth-clients": SERVE_FLAGS["tls-auth-clients"],
  "metrics-port": {
    kind: kinds.portOrAuto(),
    default: 0,
    help: "port for /metrics, /health and /ready alone; 0 = off, auto = any free port",
  },
  "metrics-host": {
    kind: SERVE_FLAGS.host.kind,
    defaultText: "--host",
    help: "addresses of --metrics-port",
  },
  "request-timeout": {
    kind: kinds.duration(100),
    default: PROXY_DEFAULTS.requestTimeoutMs,
    defaultText: "10s",
    help: "how long a command waits while no node serves, up to 60s",
  },
  drain: {
    ...SERVE_FLAGS.drain,
    help: "after SIGTERM, fail /ready but serve clients for up to this long",
  },
  "close-subscribers": {
    kind: kinds.toggle(),
    default: true,
    help: "has no effect: a subscriber that may have missed messages is always closed",
  },
  maxclients: {
    kind: kinds.integer("N", 1, 1_000_000),
    default: MAXCLIENTS_DEFAULT,
    help: "maximum number of clients",
  },
  "buffer-mb": {
    kind: kinds.integer("N", 1, 1_000_000),
    defaultText: "a quarter of the memory, up to 1024",
    help: "memory for unanswered requests and unread replies",
  },
  tls: { ...TLS_FLAGS.tls, notInEnvironment: false, help: "connect to the nodes with TLS" },
  cacert: { ...TLS_FLAGS.cacert, notInEnvironment: false },
  cert: { ...TLS_FLAGS.cert, notInEnvironment: false },
  key: { ...TLS_FLAGS.key, notInEnvironment: false },
  "log-level": SERVE_FLAGS["log-level"],
  "log-format": SERVE_FLAGS["log-format"],
} as const satisfies FlagTable;

/**
 * The limit of --request-timeout. A command must be repeated well before its session can expire.
 */
const REQUEST_TIMEOUT_MS_MAX = 60_000;

const HELP = `Usage: balsa proxy --nodes HOST:PORT[,…] [FLAGS]

Gives applications one address for a cluster. When a node fails, their connections stay open, and
each command takes effect once. Clients log in as at a node.`;
const HELP_FOOTER =
  "Each flag is also an environment variable: --http-port is BALSA_PROXY_HTTP_PORT.";

/** `balsa proxy`: serves clients until it is stopped. Returns the exit code. */
export async function proxy(args: readonly string[]): Promise<number> {
  const warnings = unknownVariableWarnings();
  const { settings, positionals } = parseCommandLine(PROXY_FLAGS, {
    args,
    environment: process.env,
    variablePrefix: "proxy-",
    warn: (text) => warnings.push(text),
    helpText: HELP,
    helpFooter: HELP_FOOTER,
  });
  if (positionals.length > 0) throw new UsageError(`proxy takes flags only: ${positionals[0]}`);
  const logger = createLogger({ level: settings["log-level"], format: settings["log-format"] });
  for (const text of warnings) logger.warn(text);
  const config: ProxyConfig = {
    ...configOf(settings),
    ...await hostsOf(settings.host, logger),
    metrics: await metricsAddressOf(settings, logger),
  };
  if (exposesPlaintext(config)) {
    logger.warn("other machines can connect without TLS: use --tls-port and --https-port");
  }
  const stopped = stopRequested();
  // Ignore a closed terminal or log reader, because clients must not lose their connections.
  process.on("SIGHUP", () => {});
  for (const stream of [process.stdout, process.stderr]) stream.on("error", () => {});
  let running: RunningProxy;
  try {
    running = await startProxy(config, logger);
  } catch (error) {
    if (error instanceof CertificateError) throw new UsageError(error.message);
    if (!(error instanceof ListenError)) throw error;
    console.error(`balsa: ${error.message}`);
    return 1;
  }
  console.log(`Balsa proxy for ${config.nodes.join(", ")}`);
  const print = (prefix: string, port: number | undefined, host = config.host, path = "") =>
    port !== undefined && console.log(`${prefix}${hostPort(host, port)}${path}`);
  print("RESP   redis://", running.port);
  print("RESP   rediss://", running.tlsPort);
  if (config.unixSocket !== undefined) console.log(`RESP   unix://${config.unixSocket.path}`);
  print("HTTP   http://", running.httpPort);
  print("HTTP   https://", running.httpsPort);
  print("HTTP   http://", running.metricsPort, config.metrics?.host, "/metrics");
  console.log(READY_TEXT);
  limitGarbage();
  logger.info("stopping", { reason: await stopped });
  await running.stop(settings.drain);
  return 0;
}

/** Returns a warning for each BALSA_PROXY_… variable that is no setting. */
function unknownVariableWarnings(): string[] {
  const known = Object.keys(withAliases(PROXY_FLAGS)).map((flag) =>
    environmentName(`proxy-${flag}`)
  );
  return Object.entries(process.env)
    .filter(([name, value]) =>
      /^BALSA_PROXY_/i.test(name) && value && !known.includes(name) &&
      !isServiceVariable(name, value)
    )
    .map(([name]) => `${name} is not a setting and is ignored (balsa proxy --help lists all)`);
}

function configOf(settings: Settings<typeof PROXY_FLAGS>): Omit<ProxyConfig, "host"> {
  const { nodes, port, unixsocket: path, "http-port": httpPort, "buffer-mb": bufferMb } = settings;
  if (nodes === undefined) {
    throw new UsageError("proxy needs --nodes, such as --nodes 10.0.0.1:6379,10.0.0.2:6379");
  }
  if (settings["request-timeout"] > REQUEST_TIMEOUT_MS_MAX) {
    throw new UsageError("--request-timeout: must be at most 60s");
  }
  if (!settings.tls && (settings.cacert ?? settings.cert ?? settings.key) !== undefined) {
    throw new UsageError("--cacert, --cert and --key need --tls");
  }
  const listenerTls = listenerTlsOf(settings);
  return {
    nodes,
    route: settings.route,
    consistency: parseConsistency(settings.consistency ?? ""),
    // In the config, port 0 means any free port, and undefined means none.
    port: path === undefined && listenerTls === undefined ? port ?? 6379 : port || undefined,
    httpPort: optionalPort(httpPort),
    shardPort: settings["shard-port"],
    shardTlsPort: settings["shard-tls-port"],
    listenerTls,
    unixSocket: path === undefined ? undefined : { path, mode: settings.unixsocketperm },
    requestTimeoutMs: settings["request-timeout"],
    clientsMax: settings.maxclients,
    bufferBytes: bufferMb === undefined ? PROXY_DEFAULTS.bufferBytes : bufferMb * 2 ** 20,
    tls: settings.tls ? certificatesOf(settings) : undefined,
  };
}

/** Converts a flag for which 0 means none, and "auto" any free port. */
function optionalPort(port: number | "auto"): number | undefined {
  return port === "auto" ? 0 : port || undefined;
}

function listenerTlsOf(settings: Settings<typeof PROXY_FLAGS>): ProxyConfig["listenerTls"] {
  const port = settings["tls-port"] || "off";
  const httpPort = settings["https-port"] || "off";
  if (port !== "off" || httpPort !== "off") return { port, httpPort, ...listenerFiles(settings) };
  const given = [...TLS_FILES, "tls-auth-clients" as const].find((flag) => settings[flag]);
  if (given !== undefined) throw new UsageError(`--${given} needs --tls-port or --https-port`);
  return undefined;
}

async function metricsAddressOf(
  settings: Settings<typeof PROXY_FLAGS>,
  logger: Logger,
): Promise<ProxyConfig["metrics"]> {
  const [host, port] = [settings["metrics-host"], optionalPort(settings["metrics-port"])];
  if (port !== undefined) return { port, ...await hostsOf(host ?? settings.host, logger) };
  if (host !== undefined) throw new UsageError("--metrics-host needs --metrics-port");
  return undefined;
}

/** Whether the nodes are reached with TLS, while other machines reach the proxy without it. */
function exposesPlaintext({ tls, port, httpPort, host, otherHosts }: ProxyConfig): boolean {
  return tls !== undefined && (port ?? httpPort) !== undefined &&
    ![host, ...otherHosts?.hosts ?? []].every(isLoopback);
}

async function hostsOf(
  text: string,
  logger: Logger,
): Promise<Pick<ProxyConfig, "host" | "otherHosts">> {
  const { main, others, isIpv6Only } = boundAddresses(text);
  return {
    host: main === "*" ? await allAddresses() : main,
    otherHosts: {
      hosts: others.map(({ host }) => host),
      isIpv6Only,
      onUnavailable: (_host, { message }) =>
        logger.warn(`an address of --host is left out: ${message}`),
    },
  };
}

function certificatesOf(settings: Settings<typeof PROXY_FLAGS>): ProxyCertificates {
  try {
    return new ProxyCertificates(() => tlsOptions(settings)!);
  } catch (error) {
    if (error instanceof UsageError) throw error;
    throw new UsageError(`cannot use the files of --cacert, --cert and --key: ${messageOf(error)}`);
  }
}
