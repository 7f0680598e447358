import { assert } from "../base/assert.ts";

/**
 * The bounds of a stream's output window: the bytes that a node may send without acknowledgement.
 * The maximum allows 12 MB/s at a round trip of 80 ms.
 */
const WINDOW_BYTES = { min: 4096, max: 1024 * 1024 } as const;
/**
 * The minimum by which the buffers may exceed their limit before a client is closed. It is about
 * the size of the socket buffers, whose data still arrives after the windows have shrunk.
 */
const IN_TRANSIT_BYTES = 24 * 1024 * 1024;
/** A client loses its turn to exceed its share if its buffers have not grown for this long. */
const TURN_IDLE_MS = 500;

/** The memory accounting of one client. */
export interface MemoryHolder {
  readonly heldBytes: number;
  /** Makes the client call `mayGrow` again. */
  throttle(): void;
}

export interface BuffersOptions<T extends MemoryHolder> {
  readonly limitBytes: number;
  readonly holders: ReadonlySet<T>;
  readonly onWindow: (bytes: number) => void;
  /** Closes a client when backpressure cannot keep memory within the limit. */
  readonly drop: (holder: T) => void;
}

/**
 * Accounts for the memory of all clients' requests and replies. Above half of the limit, each
 * client is throttled to an equal share. One client at a time has the "turn" and may exceed its
 * share, so that large values still complete. Other data stays queued at the nodes and at the
 * clients.
 */
export class Buffers<T extends MemoryHolder> {
  heldBytes = 0;
  /** The current output window of each stream, which is also each client's share of the memory. */
  windowBytes: number;
  /** The output window while memory is not short. */
  readonly fullWindowBytes: number;
  readonly limitBytes: number;
  readonly #options: BuffersOptions<T>;
  /** Whether memory is short: set above half of the limit, and cleared at a quarter. */
  #isMemoryShort = false;
  /** The clients that wait for the turn because they need more than their share, oldest first. */
  readonly #waiting = new Set<T>();
  /** The one client that may exceed its share. */
  #turn: T | undefined;
  #turnIdleMs = 0;
  /** Guards `#passTurn` against reentry from the clients that it wakes. */
  #isPassing = false;

  constructor(options: BuffersOptions<T>) {
    this.#options = options;
    this.limitBytes = options.limitBytes;
    this.windowBytes = this.fullWindowBytes = Math.min(WINDOW_BYTES.max, options.limitBytes / 16);
  }

  get isFull(): boolean {
    return this.heldBytes > this.limitBytes;
  }

  hasTurn(holder: T): boolean {
    return this.#turn === holder;
  }

  endTurn(holder: T): void {
    if (this.hasTurn(holder)) this.#passTurn();
  }

  /** Whether a buffer of this size may grow. If not, `throttle` is called when it may. */
  mayGrow(holder: T, bytes: number): boolean {
    if (!this.#isMemoryShort || bytes < this.windowBytes) return true;
    this.#turn ??= holder;
    if (this.#turn === holder) return true;
    this.#waiting.add(holder);
    return false;
  }

  /** Records a change of a client's `heldBytes`. Call it for every change. */
  recordChange(holder: T, bytes: number): void {
    const { holders, limitBytes, drop } = this.#options;
    this.heldBytes += bytes;
    assert(this.heldBytes >= 0, "buffers are uncounted as they were counted");
    if (holder === this.#turn) {
      this.#turnIdleMs = 0;
      if (bytes < 0) this.#passTurn();
    }
    if (bytes < 0 || this.heldBytes <= limitBytes / 2) return;
    if (!this.#isMemoryShort) this.#setMemoryShort(/* isShort */ true);
    if (this.heldBytes <= limitBytes + Math.max(IN_TRANSIT_BYTES, limitBytes / 2)) return;
    drop([...holders].reduce((a, b) => b.heldBytes > a.heldBytes ? b : a));
  }

  tick(intervalMs: number): void {
    if (!this.#isMemoryShort) return;
    if (this.heldBytes <= this.limitBytes / 4) this.#setMemoryShort(/* isShort */ false);
    else if ((this.#turnIdleMs += intervalMs) >= TURN_IDLE_MS) this.#passTurn();
  }

  #setMemoryShort(isShort: boolean): void {
    const { holders, limitBytes, onWindow } = this.#options;
    // The shares of all clients add up to an eighth of the limit, unless they would be too small.
    const shareBytes = Math.max(WINDOW_BYTES.min, Math.floor(limitBytes / 8 / holders.size));
    this.#isMemoryShort = isShort;
    this.windowBytes = Math.min(this.fullWindowBytes, isShort ? shareBytes : Infinity);
    onWindow(this.windowBytes);
    if (!isShort) this.#passTurn();
  }

  /** Ends the current turn, and wakes waiting clients in order until one of them takes the turn. */
  #passTurn(): void {
    this.#turn = undefined;
    this.#turnIdleMs = 0;
    if (this.#isPassing) return;
    this.#isPassing = true;
    for (const holder of this.#waiting) {
      if (this.#turn !== undefined) break;
      this.#waiting.delete(holder);
      holder.throttle();
    }
    this.#isPassing = false;
  }
}
