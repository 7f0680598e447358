import type { Buffer } from "node:buffer";
import { connect, createServer, type Socket } from "node:net";
import { listenBacklog } from "../runtime/descriptors.ts";
import type { HostPort } from "./address.ts";

/** The TLS that a connection speaks. */
export interface TlsChannel {
  /** Whether the TCP connection was established, even if TLS failed. */
  readonly isReached: boolean;
  /** The fingerprint of the certificate that the accepting node shows, once TLS is set up. */
  fingerprint(): string;
}

/** Whether TLS between nodes is used where possible, or is required. */
export type TlsNeed = "optional" | "required";

/** One end of a byte stream between two nodes: the part of a TCP socket that Balsa uses. */
export interface PeerSocket {
  readonly remoteAddress?: string;
  readonly remotePort?: number;
  /** Written bytes that this node has not sent yet. */
  readonly writableLength: number;
  /** Absent without TLS. */
  readonly channel?: TlsChannel;
  setNoDelay(on: boolean): unknown;
  on(event: "data", listener: (chunk: Buffer) => void): unknown;
  on(event: "error", listener: (error: Error) => void): unknown;
  on(event: "close", listener: () => void): unknown;
  write(bytes: Uint8Array): unknown;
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
  /** `isClear`: without TLS, whatever `tls` says. */
  connect(to: HostPort, isClear?: boolean): PeerSocket;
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
/** The first byte of a TLS connection. Without TLS it is 0: the first frames are short. */
export const TLS_FIRST_BYTE = 0x16;
/** With keepalive, TCP detects a dead peer even if nothing is sent to it. */
export const KEEP_ALIVE = { keepAlive: true, keepAliveInitialDelay: 30_000 };

export const SYSTEM_NET: Net = {
  connect: ({ host, port }) => connect({ host, port, ...KEEP_ALIVE }),
  listen: listenTcp,
};

/** Listens for TCP connections, as `Net.listen` does. */
export function listenTcp(
  { host, port }: HostPort,
  accept: (socket: Socket) => void,
  failed: (error: Error) => void,
): Promise<PeerListener> {
  const server = createServer(KEEP_ALIVE, accept);
  return new Promise((resolve, reject) => {
    server.once("error", reject);
    server.listen({ host, port, backlog: listenBacklog() }, () => {
      server.off("error", reject);
      server.on("error", failed);
      const address = server.address();
      resolve({
        port: typeof address === "object" && address !== null ? address.port : 0,
        close: () => server.close(),
      });
    });
  });
}
