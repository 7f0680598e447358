import process from "node:process";
import { type Bytes, utf8Encode } from "../../src/base/bytes.ts";
import { ErrorReply } from "../../src/resp/reply.ts";
import { hostPort } from "../../src/runtime/addresses.ts";
import type { TlsClientOptions } from "../../src/sockets/types.ts";
import type { Settings } from "../flags.ts";
import { clientHost, isLoopback } from "../peer_address.ts";
import { redisPassword } from "../redis_environment.ts";
import { UsageError } from "../usage_error.ts";
import { CLI_FLAGS } from "./flags.ts";
import { ConnectionError, RespClient } from "./resp_client.ts";
import { tlsOptions, type TlsSettings } from "./tls_flags.ts";

type CliSettings = Settings<typeof CLI_FLAGS>;

/** Where a server accepts clients. */
export interface Listener {
  readonly host: string;
  readonly port: number;
  /** A Unix socket, used instead of host, port and TLS. */
  readonly socket?: string;
  /** Absent without TLS. */
  readonly tls?: TlsClientOptions;
}

/** The address of a server, and the credentials for it. */
export interface ServerAddress extends Listener {
  readonly password: string;
  /** "" = the default user. */
  readonly user: string;
  /** The database number of the URI. */
  readonly db: number | undefined;
}

/** The flags that name a server. */
export type ServerSettings =
  & Pick<CliSettings, "host" | "port">
  & Partial<Pick<CliSettings, "socket" | "password" | "pass" | "user" | "uri"> & TlsSettings>;

/** The server that flags and environment name. Throws UsageError. */
export function serverAddress(settings: ServerSettings): ServerAddress {
  const uri: ServerUri = settings.uri === undefined
    ? { isSecure: false }
    : parseServerUri(settings.uri);
  const host = uri.host ?? settings.host;
  const socket = settings.socket ?? uri.socket;
  const port = uri.port ?? (settings.port || (uri.host ? CLI_FLAGS.port.default : 0));
  if (port === 0 && socket === undefined) {
    throw new UsageError(
      "the node's settings have port 0, so its RESP port is off or unknown: " +
        "name the node with --port, --socket or --uri, or give it a port, tls-port or unixsocket",
    );
  }
  return {
    // A server's BALSA_HOST may be a wildcard address, which means this machine here.
    host: clientHost(host),
    port,
    socket,
    tls: tlsOptions(settings, settings.tls || uri.isSecure),
    password: uri.password ?? settings.pass ?? settings.password ?? passwordFor(clientHost(host)),
    user: uri.user ?? settings.user ?? "",
    db: uri.db,
  };
}

/** The password from the environment. A Redis image's password is sent only to a local server. */
function passwordFor(host: string): string {
  const { env } = process;
  return env.REDISCLI_AUTH ?? env.VALKEYCLI_AUTH ??
    (isLoopback(host) ? redisPassword(env)?.secret : undefined) ?? "";
}

/** The socket's path, or else HOST:PORT. */
export function listenerName({ host, port, socket }: Listener): string {
  return socket ?? hostPort(host, port);
}

/** Connects without a login. Throws ConnectionError. */
export function openClient({ host, port, socket, tls }: Listener): Promise<RespClient> {
  return socket === undefined
    ? RespClient.connect(host, port, tls)
    : RespClient.connectToSocket(socket);
}

/** The AUTH command. Without a name, it logs in as the default user. */
export function authRequest(user: string | undefined, password: string): Bytes[] {
  return (user ? ["AUTH", user, password] : ["AUTH", password]).map(utf8Encode);
}

/** Connects and logs in. Throws ConnectionError, also when the server refuses the password. */
export async function connectTo(address: ServerAddress): Promise<RespClient> {
  const { user, password } = address;
  const client = await openClient(address);
  const request = password === "" ? ["PING"] : authRequest(user, password);
  const reply = await client.call(...request);
  if (!(reply instanceof ErrorReply)) return client;
  client.close();
  throw new ConnectionError(`The server refuses: ${reply.text}`);
}

/** The parts of a server URI; missing parts are undefined. */
interface ServerUri {
  readonly host?: string;
  readonly port?: number;
  readonly socket?: string;
  readonly user?: string;
  readonly password?: string;
  readonly db?: number;
  /** `rediss:`. */
  readonly isSecure: boolean;
}

const URI =
  /^rediss?:\/\/(?:(?:([^:@/]*):)?([^@/]*)@)?(\[[^\]]+\]|[^:/?#]*)(?::(\d{1,5}))?(?:\/(\d*))?$/i;
const SOCKET_URI = /^unix:\/\/(?:(?:([^:@/]*):)?([^@/]*)@)?(\/[^?#]+)(?:\?db=(\d+))?$/i;
const URI_FORMS =
  "redis[s]://[[USER:]PASSWORD@]HOST[:PORT][/DB] or unix://[[USER:]PASSWORD@]/PATH[?db=DB]";

/** Parses a URI in one of the `URI_FORMS`. Throws UsageError. */
function parseServerUri(text: string): ServerUri {
  const socketMatch = SOCKET_URI.exec(text);
  if (socketMatch !== null) {
    const [, user, password, path, db] = socketMatch;
    return { socket: percentDecode(path), isSecure: false, ...loginOf(user, password, db) };
  }
  const match = URI.exec(text);
  if (match === null) throw new UsageError(`--uri: must be ${URI_FORMS}`);
  const [, user, password, host, port, db] = match;
  return {
    host: host === "" ? undefined : host.replace(/^\[|\]$/g, ""),
    port: port === undefined ? undefined : Number(port),
    isSecure: /^rediss:/i.test(text),
    ...loginOf(user, password, db),
  };
}

function loginOf(
  user?: string,
  password?: string,
  db?: string,
): Pick<ServerUri, "user" | "password" | "db"> {
  return {
    user: user === undefined ? undefined : percentDecode(user),
    password: password === undefined ? undefined : percentDecode(password),
    db: db ? Number(db) : undefined,
  };
}

function percentDecode(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    throw new UsageError("--uri: malformed percent-encoding");
  }
}
