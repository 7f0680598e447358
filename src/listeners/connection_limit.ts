/** The resident memory of an idle connection. Bun takes a quarter less, V8 a quarter more. */
export const CONNECTION_BYTES = { plain: 6 * 1024, tls: 24 * 1024 } as const;

/** Counts open connections against a limit, which may be a part of a larger one. */
export class ConnectionLimit {
  /** The memory of the connections. */
  bytes = 0;
  readonly #max: () => number;
  readonly #whole: ConnectionLimit | undefined;
  #count = 0;

  constructor(max: () => number, whole?: ConnectionLimit) {
    this.#max = max;
    this.#whole = whole;
  }

  get isFull(): boolean {
    return this.#count >= this.#max() || this.#whole?.isFull === true;
  }

  /** Counts a connection until it closes. */
  add(socket: { on(event: "close", listener: () => void): unknown }, bytes = 0): void {
    this.#count++;
    this.bytes += bytes;
    socket.on("close", () => {
      this.#count--;
      this.bytes -= bytes;
    });
    this.#whole?.add(socket, bytes);
  }
}

/** The limits of a listener. */
export interface ConnectionLimits {
  /** Connections that are served, from the moment they are accepted: also in a TLS handshake. */
  readonly served: ConnectionLimit;
  /** Connections over that limit that stay open briefly, so that the client can read the error. */
  readonly refused: ConnectionLimit;
}

/** Limits that refuse no connection. */
export function noConnectionLimits(): ConnectionLimits {
  return { served: new ConnectionLimit(() => Infinity), refused: new ConnectionLimit(() => 0) };
}
