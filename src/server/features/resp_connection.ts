import type { Buffer } from "node:buffer";
import { connect } from "node:net";
import { waitForLookup } from "../../sockets/lookups.ts";
import { connectWithNode } from "../../sockets/node.ts";
import { connectTls } from "../../sockets/tls.ts";
import type { DialedSocket, TlsClientOptions } from "../../sockets/types.ts";

/** The idle time before the first TCP keepalive probe. */
const KEEP_ALIVE_MS = 300_000;
/** The longest delay that setTimeout accepts. */
const TIMER_MS_MAX = 2 ** 31 - 1;

/** A TCP port, with the options to verify its certificate if it has TLS; or a Unix socket. */
export type RespAddress =
  | { readonly host: string; readonly port: number; readonly tls?: TlsClientOptions }
  | { readonly path: string };

export interface RespConnectionEvents {
  received(chunk: Buffer): void;
  /** Called once, whichever side has closed the connection. */
  closed(error: Error | undefined): void;
}

/** The client's end of a connection to a RESP server: for MIGRATE, REPLICAOF and the CLI. */
export class RespConnection {
  /** For flow control and idle timeouts. */
  readonly socket: Pick<DialedSocket, "pause" | "resume" | "setTimeout" | "ref" | "unref">;
  readonly #socket: DialedSocket;
  readonly #events: RespConnectionEvents;
  readonly #lookup: Promise<void> | undefined;
  readonly #waiterChecks = new Set<() => void>();
  #state: "connecting" | "handshake" | "open" | "closed" = "connecting";

  /** Begins to connect. */
  constructor(address: RespAddress, events: RespConnectionEvents) {
    this.#events = events;
    const tls = "path" in address ? undefined : address.tls;
    const socket = dial(address);
    this.socket = socket;
    this.#socket = socket;
    this.#lookup = "path" in address ? undefined : waitForLookup(address.host);
    const enterState = (state: "handshake" | "open") => {
      if (this.#state === "closed" || this.#state === "open") return;
      this.#state = state;
      this.#checkWaiters();
    };
    socket.once("connect", () => enterState(tls === undefined ? "open" : "handshake"));
    socket.once("secureConnect", () => enterState("open"));
    socket.on("data", (chunk: Buffer) => {
      if (this.#state !== "closed") events.received(chunk);
      this.#checkWaiters();
    });
    socket.on("drain", () => this.#checkWaiters());
    socket.on("error", (error) => this.close(error));
    // An end during the handshake is followed by an error with the reason.
    socket.on("end", () => this.#state === "open" && this.close());
    socket.on("close", () => this.close());
    socket.once("timeout", () => this.close());
  }

  /** "handshake": TCP is connected, and TLS is not yet. */
  get state(): "connecting" | "handshake" | "open" | "closed" {
    return this.#state;
  }

  /**
   * Waits until the connection is open, like `waitUntil`. As in Redis, the timeout excludes the DNS
   * lookup.
   */
  async waitUntilOpen(timeoutMs: number): Promise<boolean> {
    await this.#lookup;
    return await this.waitUntil(() => this.#state === "open", timeoutMs);
  }

  /** Sends bytes. Returns false if more should wait for `waitUntilDrained`. */
  write(bytes: Uint8Array): boolean {
    return this.#state !== "closed" && this.#socket.write(bytes);
  }

  /** Waits until the socket accepts more, as `waitUntil` does. */
  waitUntilDrained(timeoutMs: number): Promise<boolean> {
    return this.waitUntil(() => !this.#socket.writableNeedDrain, timeoutMs);
  }

  /** Waits until a condition holds or the connection is closed. Returns false at the timeout. */
  waitUntil(condition: () => boolean, timeoutMs: number): Promise<boolean> {
    const isOver = () => this.#state === "closed" || condition();
    if (isOver()) return Promise.resolve(true);
    return new Promise((resolve) => {
      const end = (isInTime: boolean) => {
        clearTimeout(timer);
        this.#waiterChecks.delete(check);
        resolve(isInTime);
      };
      const timer = setTimeout(() => end(false), Math.min(timeoutMs, TIMER_MS_MAX));
      const check = () => isOver() && end(true);
      this.#waiterChecks.add(check);
    });
  }

  close(error?: Error): void {
    if (this.#state === "closed") return;
    this.#state = "closed";
    this.#socket.destroy();
    this.#events.closed(error);
    this.#checkWaiters();
  }

  #checkWaiters(): void {
    for (const check of this.#waiterChecks) check();
  }
}

function dial(address: RespAddress): DialedSocket {
  if ("path" in address) return connect(address);
  const { host, port, tls } = address;
  if (tls === undefined) return connectWithNode(host, port, KEEP_ALIVE_MS);
  return connectTls({ ...tls, host, port }, KEEP_ALIVE_MS);
}
