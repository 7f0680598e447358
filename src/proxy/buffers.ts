import { assert } from "../base/assert.ts";

/** The window for the output of a stream. The largest allows 12 MB/s at a round trip of 80 ms. */
const WINDOW_BYTES = { min: 4096, max: 1024 * 1024 } as const;
/** Socket buffers hold about this much, which arrives even after the windows have shrunk. */
const IN_TRANSIT_BYTES = 24 * 1024 * 1024;
/** A turn ends if its client's buffers have not grown for this long. */
const TURN_IDLE_MS = 500;

/** A client, as far as its memory is concerned. */
export interface Holder {
  readonly heldBytes: number;
  /** Asks `mayGrow` again. */
  throttle(): void;
}

export interface BuffersOptions<T extends Holder> {
  readonly limitBytes: number;
  readonly holders: ReadonlySet<T>;
  readonly onWindow: (bytes: number) => void;
  /** Closes a client that no wait would help. */
  readonly drop: (holder: T) => void;
}

/**
 * The memory of all clients' requests and replies. From half of the limit on, each client has an
 * equal share, and one at a time may exceed it. The rest waits at the nodes and at the clients.
 */
export class Buffers<T extends Holder> {
  heldBytes = 0;
  /** The present window of each stream, which is also its share; and the ordinary one. */
  windowBytes: number;
  readonly fullWindowBytes: number;
  readonly limitBytes: number;
  readonly #options: BuffersOptions<T>;
  #isShort = false;
  /** Those that need more than their share, oldest first, and the one that may have it. */
  readonly #waiting = new Set<T>();
  #turn: T | undefined;
  #turnIdleMs = 0;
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
    if (!this.#isShort || bytes < this.windowBytes || (this.#turn ??= holder) === holder) {
      return true;
    }
    this.#waiting.add(holder);
    return false;
  }

  /** Call it with each change of a client's `heldBytes`. */
  grew(holder: T, bytes: number): void {
    const { holders, limitBytes, drop } = this.#options;
    this.heldBytes += bytes;
    assert(this.heldBytes >= 0, "buffers are uncounted as they were counted");
    if (holder === this.#turn) {
      this.#turnIdleMs = 0;
      if (bytes < 0) this.#passTurn();
    }
    if (bytes < 0 || this.heldBytes <= limitBytes / 2) return;
    if (!this.#isShort) this.#setShort(true);
    if (this.heldBytes <= limitBytes + Math.max(IN_TRANSIT_BYTES, limitBytes / 2)) return;
    drop([...holders].reduce((a, b) => b.heldBytes > a.heldBytes ? b : a));
  }

  tick(intervalMs: number): void {
    if (!this.#isShort) return;
    if (this.heldBytes <= this.limitBytes / 4) this.#setShort(false);
    else if ((this.#turnIdleMs += intervalMs) >= TURN_IDLE_MS) this.#passTurn();
  }

  #setShort(isShort: boolean): void {
    const { holders, limitBytes, onWindow } = this.#options;
    const shareBytes = Math.max(WINDOW_BYTES.min, Math.floor(limitBytes / 8 / holders.size));
    this.#isShort = isShort;
    this.windowBytes = Math.min(this.fullWindowBytes, isShort ? shareBytes : Infinity);
    onWindow(this.windowBytes);
    if (!isShort) this.#passTurn();
  }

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
