import type { Buffer } from "node:buffer";
import { createServer, type Socket } from "node:net";
import {
  createServer as createTlsServer,
  type Server as TlsServer,
  type TLSSocket,
} from "node:tls";
import { SYSTEM_CLOCK, type Timer } from "../base/clock.ts";
import { BunServer } from "./bun_server.ts";
import type { ConnectionLimits } from "./connection_limit.ts";

/** A client's connection: what listeners use of a net.Socket. */
export interface ClientSocket {
  readonly remoteAddress?: string;
  readonly remotePort?: number;
  readonly localAddress?: string;
  readonly localPort?: number;
  /** The bytes that are not sent yet. */
  readonly writableLength: number;
  /** Whether to wait for `drain` before more is written. */
  readonly writableNeedDrain: boolean;
  /** Writes bytes, or text with a byte a character. */
  write(data: string | Uint8Array, encoding?: "latin1"): unknown;
  /** Only on Bun: writes the bytes [start, end) of a buffer, which may change afterwards. */
  writeCopy?(buffer: Buffer, start: number, end: number): void;
  setKeepAlive(isOn: boolean, delayMs: number): unknown;
  end(): unknown;
  pause(): unknown;
  resume(): unknown;
  destroy(): unknown;
  on(event: "data", listener: (chunk: Buffer) => void): unknown;
  on(event: "drain" | "end" | "finish" | "close", listener: () => void): unknown;
  on(event: "error", listener: (error: Error) => void): unknown;
}

/** Where a server listens: on a port, or on a Unix socket. */
export interface ListenOptions {
  readonly host?: string;
  readonly port?: number;
  readonly path?: string;
  readonly backlog?: number;
}

/** What listeners use of a net.Server. */
export interface StreamServer {
  address(): string | { readonly port: number } | null;
  listen(options: ListenOptions, onListening: () => void): unknown;
  close(onClosed?: () => void): unknown;
  on(event: "error", listener: (error: Error) => void): unknown;
  once(event: "error", listener: (error: Error) => void): unknown;
  off(event: "error", listener: (error: Error) => void): unknown;
}

/** A certificate with its key, and which clients need one of their own. */
export interface TlsMaterial {
  /** PEM. */
  readonly cert: Buffer;
  readonly key: Buffer;
  /** The authorities that sign certificates of clients. */
  readonly ca?: Buffer;
  readonly authClients: "no" | "optional" | "yes";
}

/** The idle time before the first TCP keepalive probe. */
const KEEP_ALIVE_MS = 300_000;
const HANDSHAKE_TIMEOUT_MS = 10_000;
/** How long a refused client has to finish its TLS handshake and read the error. */
const REFUSED_TIMEOUT_MS = 2000;

/** What a listener does with new connections. */
export interface Admission {
  readonly limits: ConnectionLimits;
  accept(socket: ClientSocket): void;
  /** Called for each connection over the limit. Returns the bytes that it is sent. */
  refusal(): string;
  /** Closes an idle connection in favour of a new one. Returns false if there is none. */
  evict?(): boolean;
}

/** A server of TCP connections, or of TLS connections where there is a certificate. */
export function createStreamServer(
  admission: Admission,
  tls: TlsMaterial | undefined,
): StreamServer {
  if (tls !== undefined) return createSecureServer(admission, tls);
  const accept = (socket: ClientSocket) => {
    const verdict = admit(admission, socket);
    if (verdict === "served") return admission.accept(socket);
    refuse(socket, admission.refusal());
    if (verdict === "dropped") socket.destroy();
  };
  return BunServer.isHere ? new BunServer(accept, KEEP_ALIVE_MS) : createNodeServer(accept);
}

/** Counts a new connection. One that is "dropped" is not counted, and must be closed at once. */
function admit(admission: Admission, socket: ClientSocket): "served" | "refused" | "dropped" {
  const { served, refused } = admission.limits;
  if (!served.isFull || admission.evict?.()) {
    served.add(socket);
    return "served";
  }
  if (refused.isFull) return "dropped";
  refused.add(socket);
  closeAfter(socket, REFUSED_TIMEOUT_MS);
  return "refused";
}

/** Sends an error, and closes the connection soon even if the client does not. */
export function refuse(socket: ClientSocket, error: string): void {
  socket.on("error", () => {});
  // Unread input would reset the connection, and the client could lose the error.
  socket.on("data", () => {});
  closeAfter(socket, REFUSED_TIMEOUT_MS);
  socket.write(error, "latin1");
  socket.end();
}

function closeAfter(socket: ClientSocket, timeoutMs: number): Timer {
  const timer = SYSTEM_CLOCK.after(timeoutMs, () => socket.destroy());
  socket.on("close", () => timer.cancel());
  return timer;
}

const SOCKET_OPTIONS = { noDelay: true, keepAlive: true, keepAliveInitialDelay: KEEP_ALIVE_MS };

/** A server of TCP connections on node:net, which all runtimes have. */
export function createNodeServer(accept: (socket: ClientSocket) => void): StreamServer {
  return createServer({ ...SOCKET_OPTIONS, allowHalfOpen: true }, accept);
}

function createSecureServer(admission: Admission, tls: TlsMaterial): StreamServer {
  /** By the addresses of both ends, as no runtime exposes the TCP socket of a TLS socket. */
  const handshakes = new Map<string, { readonly timer: Timer; readonly error?: string }>();
  const server = createTlsServer({
    ...SOCKET_OPTIONS,
    ...tls,
    minVersion: "TLSv1.2",
    requestCert: tls.authClients !== "no",
    rejectUnauthorized: tls.authClients === "yes",
  }, (socket) => {
    const ends = endsOf(socket);
    const handshake = handshakes.get(ends);
    handshakes.delete(ends);
    handshake?.timer.cancel();
    if (
      handshake === undefined || (tls.authClients === "optional" && hasUntrustedCertificate(socket))
    ) {
      socket.on("error", () => {}).destroy();
    } else if (handshake.error !== undefined) refuse(socket, handshake.error);
    else admission.accept(socket);
  });
  server.on("connection", (socket: Socket) => {
    socket.on("error", () => {});
    const verdict = admit(admission, socket);
    const error = verdict === "served" ? undefined : admission.refusal();
    if (verdict === "dropped") return void socket.destroy();
    const ends = endsOf(socket);
    // The option handshakeTimeout only reports an error, and not on every runtime.
    const handshake = { timer: closeAfter(socket, HANDSHAKE_TIMEOUT_MS), error };
    handshakes.set(ends, handshake);
    socket.on("close", () => handshakes.get(ends) === handshake && handshakes.delete(ends));
  });
  // Failed handshakes are not logged, as a port scanner would fill the log.
  server.on("tlsClientError", (_error, socket) => socket.destroy());
  return server;
}

function endsOf({ remoteAddress, remotePort, localAddress }: Socket): string {
  return `${remoteAddress} ${remotePort} ${localAddress}`;
}

/** Whether the client has shown a certificate that none of the authorities has signed. */
function hasUntrustedCertificate(socket: TLSSocket): boolean {
  return !socket.authorized && Object.keys(socket.getPeerCertificate() ?? {}).length > 0;
}

/** New connections get this certificate; those that are open continue. */
export function renewCertificate(server: StreamServer, { cert, key, ca }: TlsMaterial): void {
  (server as TlsServer).setSecureContext({ cert, key, ca });
}
