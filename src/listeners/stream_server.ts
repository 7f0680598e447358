import type { Buffer } from "node:buffer";
import { createServer } from "node:net";
import {
  createServer as createTlsServer,
  type Server as TlsServer,
  type TLSSocket,
} from "node:tls";
import { BunServer } from "./bun_server.ts";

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

/** After such a silence the system asks whether the client is still there. */
const KEEP_ALIVE_MS = 300_000;
const HANDSHAKE_TIMEOUT_MS = 10_000;

/** A server of TCP connections, or of TLS connections where there is a certificate. */
export function createStreamServer(
  accept: (socket: ClientSocket) => void,
  tls: TlsMaterial | undefined,
): StreamServer {
  if (tls === undefined && BunServer.isHere) return new BunServer(accept, KEEP_ALIVE_MS);
  return createNodeServer(accept, tls);
}

/** The same on sockets of node:net and node:tls, which all runtimes have. */
export function createNodeServer(
  accept: (socket: ClientSocket) => void,
  tls?: TlsMaterial,
): StreamServer {
  const options = {
    noDelay: true,
    allowHalfOpen: true,
    keepAlive: true,
    keepAliveInitialDelay: KEEP_ALIVE_MS,
  };
  if (tls === undefined) return createServer(options, accept);
  const server = createTlsServer({
    ...options,
    ...tls,
    // In TLS a client that ends its side ends the connection.
    allowHalfOpen: false,
    minVersion: "TLSv1.2",
    handshakeTimeout: HANDSHAKE_TIMEOUT_MS,
    requestCert: tls.authClients !== "no",
    rejectUnauthorized: tls.authClients === "yes",
  }, (socket) => {
    if (tls.authClients === "optional" && isStranger(socket)) socket.destroy();
    else accept(socket);
  });
  // A client that fails the handshake is its own problem; a port scanner would fill the log.
  server.on("tlsClientError", () => {});
  return server;
}

/** Whether the client has shown a certificate that none of the authorities has signed. */
function isStranger(socket: TLSSocket): boolean {
  return !socket.authorized && Object.keys(socket.getPeerCertificate() ?? {}).length > 0;
}

/** New connections get this certificate; those that are open go on. */
export function renewCertificate(server: StreamServer, { cert, key, ca }: TlsMaterial): void {
  (server as TlsServer).setSecureContext({ cert, key, ca });
}
