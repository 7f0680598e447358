import type { Socket } from "node:net";
import {
  connect,
  type ConnectionOptions,
  createServer,
  type SecureContextOptions,
  type Server,
  type TLSSocket,
} from "node:tls";
import { tcpOptions } from "./node.ts";
import type { TlsMaterial } from "./types.ts";
import { withBackpressure } from "../runtime/tls_backpressure.ts";
import { RUNTIME_NAME } from "../runtime/runtime.ts";

const MIN_VERSION = "TLSv1.2";

/** Receives a connection whose TLS handshake is complete. */
export type Secured = (socket: TLSSocket) => void;

/** What a TLS server does with its connections. */
export interface TlsHandlers {
  /**
   * A handshake begins; undefined closes the connection. The caller must limit its time, as the
   * option handshakeTimeout only reports an error, and not on every runtime.
   */
  begin(socket: Socket): Secured | undefined;
  /** A handshake has failed. Its connection is closed next. */
  failed?(socket: Socket, error: Error): void;
}

/** A server that sets up TLS on the connections that it accepts, or gets as `connection` events. */
export function createTlsServer(
  tls: TlsMaterial,
  keepAliveMs: number,
  handlers: TlsHandlers,
): Server {
  /** By the addresses of both ends, as no runtime exposes the TCP socket of a TLS socket. */
  const handshakes = new Map<string, Secured>();
  const server = createServer({
    ...tcpOptions(keepAliveMs),
    ...contextOptions(tls),
    // Deno's timer would hold a connection that closes amid its handshake for two minutes.
    handshakeTimeout: RUNTIME_NAME === "deno" ? -1 : undefined,
    requestCert: tls.authClients !== "no",
    rejectUnauthorized: tls.authClients === "yes",
  }, (socket) => {
    const ends = endsOf(socket);
    const secured = handshakes.get(ends);
    handshakes.delete(ends);
    const isUntrusted = tls.authClients === "optional" && hasUntrustedCertificate(socket);
    if (secured === undefined || isUntrusted) socket.on("error", () => {}).destroy();
    else secured(withBackpressure(socket).setNoDelay(true));
  });
  server.on("connection", (socket: Socket) => {
    socket.on("error", () => {});
    const secured = handlers.begin(socket);
    if (secured === undefined) return void socket.destroy();
    const ends = endsOf(socket);
    handshakes.set(ends, secured);
    socket.on("close", () => handshakes.get(ends) === secured && handshakes.delete(ends));
  });
  server.on("tlsClientError", (error, socket) => {
    handlers.failed?.(socket, error);
    socket.destroy();
  });
  return server;
}

/** The options for a server's context. A new certificate replaces all of them. */
export function contextOptions({ cert, key, ca, policy }: TlsMaterial): SecureContextOptions {
  return { cert, key, ca, minVersion: MIN_VERSION, ...policy };
}

/** Opens a TLS connection, which fails unless an authority has signed the server's certificate. */
export function connectTls(options: ConnectionOptions, keepAliveMs: number): TLSSocket {
  const socket = connect({ minVersion: MIN_VERSION, ...options, rejectUnauthorized: true });
  return withBackpressure(socket).setNoDelay(true).setKeepAlive(true, keepAliveMs);
}

function endsOf({ remoteAddress, remotePort, localAddress }: Socket): string {
  return `${remoteAddress} ${remotePort} ${localAddress}`;
}

/** Whether the client has shown a certificate that none of the authorities has signed. */
function hasUntrustedCertificate(socket: TLSSocket): boolean {
  return !socket.authorized && Object.keys(socket.getPeerCertificate() ?? {}).length > 0;
}
