import { utf8Decode } from "../src/base/bytes.ts";
import { existsSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import process from "node:process";
import { isWildcard } from "../src/base/wildcard.ts";
import { hostPort } from "../src/runtime/addresses.ts";
import {
  type Environment,
  type FlagTable,
  parseCommandLine,
  type ParsedCommandLine,
  type SettingSources,
} from "./flags.ts";
import { parseTokens } from "./parse_tokens.ts";
import { clientHost, hostOf } from "./peer_address.ts";
import type { ServeSettings } from "./serve/flags.ts";

type NodeSettings = ServeSettings & { readonly unixsocket?: string };
type GivenFlags = ReadonlyMap<string, string | undefined>;

/** The variables that say how to connect to a node. */
const LISTENER_VARIABLE = /^BALSA_(HOST|PORT|UNIXSOCKET|TLS_.*)$/;

/**
 * Like `parseCommandLine`, for a command that connects to a node. The defaults come from the node's
 * own settings: from inherited variables, as in `docker exec`, and from the --config file.
 */
export async function parseClientCommandLine<const T extends FlagTable>(
  table: T,
  options: SettingSources,
): Promise<ParsedCommandLine<T>> {
  const sources = { environment: process.env, ...options };
  const { args, mixed, takesAnyValue, environment } = sources;
  const { values: given, help } = parseTokens(table, args, mixed, takesAnyValue);
  const { BALSA_HOST = "", BALSA_PORT, ...others } = environment;
  // With TLS, port 0 or several hosts, a client cannot use those two variables as they are. They
  // are then hidden from the parser, and the address is derived from the node's settings.
  const isUnusable = environment.BALSA_TLS_PORT || BALSA_PORT === "0" || /[, ]/.test(BALSA_HOST);
  if (help || !(isUnusable || given.has("config"))) return parseCommandLine(table, sources);
  const node = await nodeSettings(given.get("config"), environment);
  const defaults: Record<string, unknown> = {
    host: node.host,
    // Port 0 stays, so that `serverAddress` refuses it instead of using the default port.
    port: node.port,
    socket: usesSocket(node, given) ? utf8Decode(node.unixsocket!) : undefined,
    password: node.password,
    "backup-key-file": node["backup-key-file"],
    "backup-endpoint": node["backup-endpoint"],
    "backup-region": node["backup-region"],
    "backup-url-style": node["backup-url-style"],
    // In `balsa restore`, --key is a pattern.
    ...usesTlsPort(node, given) && tlsDefaults(node, "cert-key" in table ? "cert-key" : "key"),
  };
  // `balsa check` takes a list of addresses.
  defaults.addr = defaults.port ? [hostPort(clientHost(node.host), Number(defaults.port))] : [];
  const flags = Object.entries(table)
    .map(([name, flag]) => [name, { ...flag, default: defaults[name] ?? flag.default }]);
  return parseCommandLine(Object.fromEntries(flags) as T, { ...sources, environment: others });
}

async function nodeSettings(
  file: string | undefined,
  environment: Environment,
): Promise<NodeSettings> {
  const { NODE_FLAGS } = await import("./serve/parameter_flags.ts");
  const { boundAddresses } = await import("./serve/bind.ts");
  const variables = Object.entries(environment).filter(([name]) => LISTENER_VARIABLE.test(name));
  const { settings } = parseCommandLine(NODE_FLAGS, {
    args: file === undefined ? [] : [`--config=${file}`],
    environment: Object.fromEntries(variables),
    readFile: readFileSync,
  });
  const { main } = boundAddresses(settings.host);
  const { advertise } = settings;
  // A wildcard means this machine. But a folder of `balsa init` is also on its operator's machine.
  const usesAdvertised = file !== undefined && advertise && isWildcard(main) &&
    existsSync(join(dirname(file), (await import("./certs/cluster_folder.ts")).INSTALL_FILE));
  return { ...settings, host: usesAdvertised ? hostOf(advertise) : main };
}

function usesSocket(node: NodeSettings, given: GivenFlags): boolean {
  const namesServer = ["host", "port", "uri", "addr"].some((name) => given.has(name));
  return node.port === 0 && !node["tls-port"] && Boolean(node.unixsocket) && !namesServer;
}

function usesTlsPort(node: NodeSettings, given: GivenFlags): boolean {
  if (!node["tls-port"] || given.has("uri") || given.has("socket")) return false;
  // An explicit --addr, or --host with --port, may name an unrelated server: do not assume TLS.
  if (given.has("addr") && !given.has("config")) return false;
  if (!given.has("port")) return node.port === 0 || given.has("tls");
  const isLocalNode = given.has("config") || !given.has("host");
  return isLocalNode && Number(given.get("port")) === node["tls-port"];
}

function tlsDefaults(node: NodeSettings, keyFlag: string): Record<string, unknown> {
  const cacert = node["tls-ca-cert-file"];
  const needsCertificate = cacert !== undefined && (node["tls-auth-clients"] ?? "yes") === "yes";
  return {
    tls: true,
    port: node["tls-port"],
    cacert,
    ...needsCertificate && { cert: node["tls-cert-file"], [keyFlag]: node["tls-key-file"] },
  };
}
