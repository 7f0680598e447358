import type { Buffer } from "node:buffer";
import { X509Certificate } from "node:crypto";
import type { Socket } from "node:net";
import type { Timer } from "../base/clock.ts";
import { messageOf } from "../base/errors.ts";
import { listenWithNode } from "../sockets/node.ts";
import { closeAfter } from "../sockets/tcp.ts";
import { connectTls, TlsServer } from "../sockets/tls.ts";
import { type HostPort, originOf } from "./address.ts";
import {
  KEEP_ALIVE_MS,
  type Net,
  peerPortOptions,
  type PeerSocket,
  SYSTEM_NET,
  TLS_FIRST_BYTE,
  type TlsNeed,
  UNKNOWN_PEERS_MAX,
} from "./net.ts";
import type { TlsPolicy } from "../base/tls_policy.ts";

/** The certificate that a node presents to the others. */
export interface PeerCertificate {
  /** PEM. */
  readonly cert: Buffer;
  readonly key: Buffer;
  /** The authorities that sign the certificates of nodes. */
  readonly ca?: Buffer;
  readonly policy?: TlsPolicy;
}

/** How long a connection may take until its first byte, or until TLS is set up. */
const SETUP_TIMEOUT_MS = 5000;

/**
 * The system's network with mutual TLS. The listener also accepts plaintext connections, and leaves
 * it to the handshake to refuse them. `certificate` returns the same object until the certificate
 * changes; open connections keep their certificate. `unknownPeersMax` also limits the connections
 * that are not set up yet.
 */
export function secureNet(
  tls: TlsNeed,
  certificate: () => PeerCertificate,
  unknownPeersMax = UNKNOWN_PEERS_MAX,
): Net {
  return {
    tls,
    unknownPeersMax,
    connect: (to, isPlaintext = false) =>
      isPlaintext ? SYSTEM_NET.connect(to) : connectSecurely(to, certificate()),
    listen: (at, accept, failed, refused = () => {}) => {
      const detector = new TlsDetector(certificate, accept, refused);
      return listenWithNode(
        peerPortOptions(at, failed),
        (socket) => detector.open(socket, unknownPeersMax),
      );
    },
  };
}

function connectSecurely(
  { host, port }: HostPort,
  certificate: PeerCertificate,
): PeerSocket {
  let fingerprint = "";
  const socket = connectTls({
    ...certificate,
    host,
    port,
    // Nodes change addresses, so host names are not checked. The cluster secret rules out a man in
    // the middle, because the proof covers the certificate: see handshake.ts.
    verifies: "authority",
    onCertificate: (peerFingerprint) => fingerprint = peerFingerprint,
  }, KEEP_ALIVE_MS);
  const channel = { isReached: false, fingerprint: () => fingerprint };
  socket.once("connect", () => channel.isReached = true);
  return Object.assign(socket, { channel });
}

/** Distinguishes TLS connections from plaintext ones by their first byte. */
class TlsDetector {
  readonly #certificate: () => PeerCertificate;
  readonly #accept: (socket: PeerSocket) => void;
  readonly #onRefused: (from: string, reason: string) => void;
  /** By the peer's address: connections that are not set up yet. */
  readonly #setupTimers = new Map<string, Timer>();
  #serverCertificate: PeerCertificate | undefined;
  #tlsServer: TlsServer | undefined;

  constructor(
    certificate: () => PeerCertificate,
    accept: (socket: PeerSocket) => void,
    refused: (from: string, reason: string) => void,
  ) {
    this.#certificate = certificate;
    this.#accept = accept;
    this.#onRefused = refused;
  }

  open(socket: Socket, setupsMax: number): void {
    const from = originOf(socket);
    socket.on("error", () => {});
    if (this.#setupTimers.size >= setupsMax) {
      socket.destroy();
      return;
    }
    this.#setupTimers.set(from, closeAfter(socket, SETUP_TIMEOUT_MS));
    socket.once("close", () => this.#cancelSetupTimer(from));
    socket.once("data", (chunk: Buffer) => {
      if (chunk[0] === TLS_FIRST_BYTE) this.#setUp(socket, chunk, from);
      else {
        this.#cancelSetupTimer(from);
        this.#accept(socket);
        // Repeat the first chunk for the listener that `#accept` has just added.
        socket.emit("data", chunk);
      }
    });
  }

  #setUp(socket: Socket, firstChunk: Buffer, from: string): void {
    try {
      this.#server().adopt(socket, firstChunk);
    } catch (error) {
      this.#onRefused(from, `no TLS: ${messageOf(error)}`);
      socket.destroy();
    }
  }

  /** Cancels the setup timeout of a connection that is set up or closed. */
  #cancelSetupTimer(from: string): void {
    this.#setupTimers.get(from)?.cancel();
    this.#setupTimers.delete(from);
  }

  /** A server that does not listen, but sets up TLS on the connections that it is given. */
  #server(): TlsServer {
    const certificate = this.#certificate();
    if (this.#tlsServer !== undefined && this.#serverCertificate === certificate) {
      return this.#tlsServer;
    }
    const { fingerprint256 } = new X509Certificate(certificate.cert);
    const channel = { isReached: true, fingerprint: () => fingerprint256 };
    const server = new TlsServer({ ...certificate, authClients: "yes" }, {
      keepAliveMs: KEEP_ALIVE_MS,
      allowHalfOpen: false,
      begin: () => (socket) => {
        this.#cancelSetupTimer(originOf(socket));
        this.#accept(Object.assign(socket, { channel }));
      },
      failed: (socket, reason) => this.#onRefused(originOf(socket), `TLS failed: ${reason}`),
    });
    this.#serverCertificate = certificate;
    this.#tlsServer = server;
    return server;
  }
}
