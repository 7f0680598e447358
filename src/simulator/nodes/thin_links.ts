/** A frame arrives in parts of this size. */
const PACKET_BYTES = 4096;

/** Gives each direction between two machines a rate, and a queue that its connections share. */
export class ThinLinks {
  /** By direction. */
  readonly sentBytes: Map<string, number> = new Map();
  readonly #bytesPerMs: number;
  readonly #queueMs: number;
  /** When each direction, and each connection, will have sent everything that is queued. */
  readonly #linkIdleAtMs = new Map<string, number>();
  readonly #socketIdleAtMs = new WeakMap<object, number>();

  constructor(bytesPerMs: number, queueMs: number) {
    this.#bytesPerMs = bytesPerMs;
    this.#queueMs = queueMs;
  }

  /** The parts of a frame that is written at `nowMs`, and when each has left the link. */
  *packets(
    direction: string,
    socket: object,
    frame: Uint8Array,
    nowMs: number,
  ): Iterable<{ readonly bytes: Uint8Array; readonly sentMs: number }> {
    this.sentBytes.set(direction, (this.sentBytes.get(direction) ?? 0) + frame.length);
    for (let at = 0; at < frame.length; at += PACKET_BYTES) {
      const bytes = frame.subarray(at, at + PACKET_BYTES);
      const socketMs = Math.max(nowMs, this.#socketIdleAtMs.get(socket) ?? 0);
      const linkMs = Math.max(socketMs, this.#linkIdleAtMs.get(direction) ?? 0);
      // What does not fit into the queue waits in its own socket, and delays no other.
      const queuedMs = Math.min(linkMs, nowMs + this.#queueMs);
      const sentMs = Math.max(socketMs, queuedMs) + bytes.length / this.#bytesPerMs;
      this.#linkIdleAtMs.set(direction, linkMs + bytes.length / this.#bytesPerMs);
      this.#socketIdleAtMs.set(socket, sentMs);
      yield { bytes, sentMs };
    }
  }
}
