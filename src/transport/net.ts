import type { Buffer } from "node:buffer";
import { connectTcp, listenTcp } from "../sockets/tcp.ts";
import type { ListenOptions } from "../sockets/types.ts";
import type { HostPort } from "./address.ts";

/** The TLS state of a connection. */
export interface TlsChannel {
  /** Whether the TCP connection was established, even if TLS failed. */
  readonly isReached: boolean;
  /** The fingerprint of the certificate that the accepting node shows, once TLS is set up. */
  fingerprint(): string;
}

/** Whether TLS between nodes is used where possible, or is required. */
export type TlsNeed = "optional" | "required";

/** One end of a byte stream between two nodes: the part of a StreamSocket that peers use. */
export interface PeerSocket {
  readonly remoteAddress?: string;
  readonly remotePort?: number;
  /** Written bytes that this node has not sent yet. */
  readonly writableLength: number;
  /** Absent without TLS. */
  readonly channel?: TlsChannel;
  on(event: "data", listener: (chunk: Buffer) => void): unknown;
  on(event: "error", listener: (error: Error) => void): unknown;
  on(event: "close", listener: () => void): unknown;
  write(bytes: Uint8Array): unknown;
  /** Only on Bun: writes the bytes [start, end) of a buffer, which may change afterwards. */
  writeCopy?(buffer: Buffer, start: number, end: number): void;
  end(): unknown;
  destroy(): unknown;
}

export interface PeerListener {
  readonly port: number;
  close(): void;
}

/** The network between nodes, passed in so that a test can cut it. */
export interface Net {
  /** Absent: connections are plaintext. */
  readonly tls?: TlsNeed;
  /** How many connections may be open beyond one for each member; UNKNOWN_PEERS_MAX if absent. */
  readonly unknownPeersMax?: number;
  /** `isPlaintext`: without TLS, whatever `tls` says. */
  connect(to: HostPort, isPlaintext?: boolean): PeerSocket;
  /**
   * Listens; rejects with the system's error if it cannot. Later errors go to `failed`. `refused`
   * is called for each peer that fails to set up TLS.
   */
  listen(
    at: HostPort,
    accept: (socket: PeerSocket) => void,
    failed: (error: Error) => void,
    refused?: (from: string, reason: string) => void,
  ): Promise<PeerListener>;
}

/** The default of `Net.unknownPeersMax`. */
export const UNKNOWN_PEERS_MAX = 256;
/** The first byte of a TLS connection. In plaintext it is 0, the high byte of a short length. */
export const TLS_FIRST_BYTE = 0x16;
/** The idle time before the first TCP keepalive probe. */
export const KEEP_ALIVE_MS = 30_000;

export const SYSTEM_NET: Net = {
  connect: ({ host, port }) => connectTcp(host, port, KEEP_ALIVE_MS),
  listen: (at, accept, failed) => listenTcp(peerPortOptions(at, failed), accept),
};

/** The options of a peer port. */
export function peerPortOptions(
  { host, port }: HostPort,
  failed: (error: Error) => void,
): ListenOptions {
  return { host, port, failed, keepAliveMs: KEEP_ALIVE_MS, allowHalfOpen: false };
}
