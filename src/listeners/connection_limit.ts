/** The resident memory of an idle connection. Bun takes a quarter less, V8 a quarter more. */
export const CONNECTION_BYTES = { plain: 6 * 1024, tls: 24 * 1024 } as const;

interface CountedSocket {
  on(event: "close", listener: () => void): unknown;
  destroy(): unknown;
}

/** Counts open connections against a limit, which may be a part of a larger one. */
export class ConnectionLimit {
  /** The memory of the connections. */
  bytes = 0;
  readonly #max: () => number;
  readonly #parent: ConnectionLimit | undefined;
  /** The memory of each connection, oldest first. */
  readonly #bytesBySocket = new Map<CountedSocket, number>();

  constructor(max: () => number, parent?: ConnectionLimit) {
    this.#max = max;
    this.#parent = parent;
  }

  get isFull(): boolean {
    return this.reaches(/* factor */ 1);
  }

  /** Whether the count has reached `factor` times the limit, or the parent limit is reached. */
  reaches(factor: number): boolean {
    return this.#bytesBySocket.size >= factor * this.#max() || this.#parent?.isFull === true;
  }

  /** Counts a connection until it closes. */
  add(socket: CountedSocket, bytes = 0): void {
    this.#bytesBySocket.set(socket, bytes);
    this.bytes += bytes;
    socket.on("close", () => this.#remove(socket));
    this.#parent?.add(socket, bytes);
  }

  /** Closes the newest connections, until the remaining ones use at most `bytesMax`. */
  shrink(bytesMax: number, onClosed: () => void): void {
    for (const socket of [...this.#bytesBySocket.keys()].reverse()) {
      if (this.bytes <= bytesMax) return;
      this.#remove(socket);
      socket.destroy();
      onClosed();
    }
  }

  #remove(socket: CountedSocket): void {
    this.bytes -= this.#bytesBySocket.get(socket) ?? 0;
    this.#bytesBySocket.delete(socket);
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
