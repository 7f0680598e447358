import type { Bytes } from "../../base/bytes.ts";
import { INPUT_HIGH_WATER_BYTES, QUEUED_INPUT_BYTES } from "../../constants.ts";
import { RequestDecoder } from "../../resp/decoder.ts";
import { QUEUED_BYTES_MIN } from "../../server/admission/request_memory.ts";
import type { Session } from "../../server/clients/session.ts";
import type { Limits } from "../../server/limits.ts";
import type { Holder } from "../../server/memory/byte_queue.ts";
import type { Server } from "../../server/server.ts";
import type { StreamSocket } from "../../sockets/types.ts";
import { WINDOW_BYTES } from "../proxied/wire.ts";

/** Approximately how much a Node.js stream still reads after it is paused. */
const READ_AHEAD_BYTES = 128 * 1024;

/** The requests of a RESP client that have not started, and the flow control of its socket. */
export class Input {
  readonly decoder: RequestDecoder = new RequestDecoder();
  /** A request that must wait for earlier ones. */
  heldRequest: readonly Bytes[] | undefined;
  /** The decoder has no complete request. */
  isExhausted = true;
  /** No more requests are accepted, and the connection closes after the pending replies. */
  isClosing = false;
  isPaused = false;
  readonly #session: Session;
  readonly #server: Server;
  readonly #socket: StreamSocket;
  readonly #limits: Limits;
  /**
   * The client's place in the memory queue for arriving requests. Set from when a request or
   * transaction becomes large until it has started.
   */
  #queueEntry: Holder | undefined;

  constructor(session: Session, server: Server, socket: StreamSocket, limits: Limits) {
    this.#session = session;
    this.#server = server;
    this.#socket = socket;
    this.#limits = limits;
  }

  /** The memory of this input, unless the memory queue counts it. */
  get ownBytes(): number {
    return this.#queueEntry === undefined ? this.#bytes : 0;
  }

  /** Keeps a request that cannot begin yet. A large one is charged to the memory queue. */
  hold(argv: readonly Bytes[]): void {
    this.heldRequest = argv;
    if (this.#queueEntry === undefined && !this.#awaitsMemory) return;
    this.decoder.compact();
    this.#charge();
  }

  clear(): void {
    this.decoder.clear();
    this.heldRequest = undefined;
    this.leaveQueue();
  }

  leaveQueue(): void {
    if (this.#queueEntry === undefined) return;
    const { arriving } = this.#server.budget;
    arriving.release(this.#queueEntry);
    arriving.recordProgress();
    this.#queueEntry = undefined;
    // The bytes now count towards the client's own memory again.
    this.#session.onActivity?.();
  }

  /** Stops reading from a client that must wait while many bytes of its requests are buffered. */
  throttle(): void {
    const session = this.#session;
    if (session.closed) return;
    // Leave the queue while the request waits for its own client, so that it blocks no other
    // client.
    if (this.#queueEntry !== undefined) {
      if (session.outputBlocked || (session.blocked && this.heldRequest)) this.leaveQueue();
    }
    const shouldPause = this.decoder.expectedBytes > this.#unchargedBytesMax && !this.#mayRead();
    if (shouldPause === this.isPaused) return;
    this.isPaused = shouldPause;
    if (shouldPause) this.#socket.pause();
    else this.#socket.resume();
  }

  get #bytes(): number {
    const heldBytes = this.heldRequest?.reduce((sum, { length }) => sum + length, 0) ?? 0;
    return heldBytes + this.decoder.memoryBytes + (this.#socket.readableLength ?? 0) +
      this.#transactionBytes;
  }

  get #transactionBytes(): number {
    return this.#session.transaction?.memoryBytes ?? 0;
  }

  /** How much may be buffered without asking the memory budget. */
  get #unchargedBytesMax(): number {
    const isArriving = this.isExhausted && this.#session.authenticated;
    if (isArriving) return QUEUED_INPUT_BYTES - this.#transactionBytes;
    return this.#awaitsMemory ? 0 : INPUT_HIGH_WATER_BYTES;
  }

  /** Whether a request waits for memory. A blocked client is still read, to notice a disconnect. */
  get #awaitsMemory(): boolean {
    return this.heldRequest !== undefined && this.#server.budget.running.hasWaiters &&
      !this.#session.blocked && this.#bytes >= QUEUED_BYTES_MIN;
  }

  /** Whether to keep reading from a client whose buffered input exceeds `#unchargedBytesMax`. */
  #mayRead(): boolean {
    const session = this.#session;
    const { budget, admission } = this.#server;
    if (!session.authenticated) return false;
    if (session.outputBlocked) {
      return budget.mayBuffer && this.decoder.heldBytes < this.#limits.queryBufferBytesMax;
    }
    if (this.heldRequest === undefined) return this.#charge();
    return admission.departedClients.readsAhead(session);
  }

  /** Charges the buffered bytes to the memory queue. Returns whether the buffer may grow. */
  #charge(): boolean {
    if (this.isClosing) return true;
    this.#queueEntry ??= {
      proceed: (hasSpace) => hasSpace ? this.throttle() : this.#evict(),
      movedBytes: () => this.heldRequest === undefined ? this.#session.traffic.bytesIn : undefined,
    };
    const { arriving } = this.#server.budget;
    const { readableLength } = this.#socket;
    // Only a Node.js stream has a `readableLength`. If its buffer is empty, it will still fill it.
    const bytes = this.#bytes + (readableLength === 0 ? READ_AHEAD_BYTES : 0);
    if (this.heldRequest !== undefined) return arriving.hold(this.#queueEntry, bytes);
    // The next requests may arrive with the end of this one.
    const streamAheadBytes = readableLength === undefined ? 0 : READ_AHEAD_BYTES;
    const aheadBytes = this.#session.isProxied ? WINDOW_BYTES : streamAheadBytes;
    const neededBytes = this.#transactionBytes + this.decoder.expectedBytes + aheadBytes;
    return arriving.hold(this.#queueEntry, bytes, neededBytes);
  }

  #evict(): void {
    this.#server.clientMemory.countEvicted();
    this.#session.close(/* now */ true);
  }
}
