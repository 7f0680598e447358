/** Counts open connections against a limit, which may be a part of a larger one. */
export class ConnectionLimit {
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
  add(socket: { on(event: "close", listener: () => void): unknown }): void {
    this.#count++;
    socket.on("close", () => this.#count--);
    this.#whole?.add(socket);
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
