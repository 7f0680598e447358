import { connect, createServer, type Server, type Socket } from "node:net";

/** The IP and TCP headers of a packet, and of its acknowledgement. */
const PACKET_BYTES = 2 * 52;

/** Passes on what each side of a connection sends, after half a round trip. */
export class DistantLink {
  readonly port: number;
  /** The traffic in both directions, with one packet for each read. */
  bytes = 0;
  readonly #server: Server;
  readonly #sockets = new Set<Socket>();

  constructor(port: number, target: number, oneWayMs: number) {
    this.port = port;
    this.#server = createServer((dialer) => {
      const acceptor = connect({ host: "127.0.0.1", port: target });
      for (const [from, to] of [[dialer, acceptor], [acceptor, dialer]]) {
        this.#sockets.add(from);
        from.setNoDelay(true);
        from.on("data", (chunk) => {
          this.bytes += chunk.length + PACKET_BYTES;
          setTimeout(() => to.write(chunk), oneWayMs);
        });
        from.on("error", () => {});
        from.on("close", () => {
          this.#sockets.delete(from);
          setTimeout(() => to.destroy(), oneWayMs);
        });
      }
    });
    this.#server.listen(port, "127.0.0.1").unref();
  }

  close(): void {
    this.#server.close();
    for (const socket of this.#sockets) socket.destroy();
  }
}
