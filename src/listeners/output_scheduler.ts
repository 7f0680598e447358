import { nextTurn } from "../runtime/next_turn.ts";

/** How long long output is written before other work gets its turn. */
const TURN_MS = 1;
/** After slow work it gets this share of that time, or long replies would stay for minutes. */
const SHARE_MIN = 1 / 8;
/** A turn ends when this much waits for its end, as no account shrinks while that is written. */
const DEFERRED_BYTES_MAX = 1024 * 1024;

/** The long output of a client. */
export interface Outflow {
  /** Writes a slice. Returns whether there is more that the socket accepts now. */
  writeSlice(): boolean;
}

/**
 * Writes the long output of all clients slice by slice, in turns, and returns to the event loop in
 * between. Otherwise a fast client with a long reply would block all others.
 */
export class OutputScheduler {
  /** Announces a slice before it is written. */
  onWrite: (bytes: number) => void = () => {};
  /** Whether the memory of long output is needed. It then gets as much time as other work. */
  isUrgent: () => boolean = () => false;
  #waiting: Outflow[] = [];
  /** Also true during a turn, which takes the outputs that are added meanwhile. */
  #isScheduled = false;
  /** The duration of the last turn. */
  #turnMs = 0;
  #deferredBytes = 0;

  /**
   * Adds an output, which is written until it is empty or its socket is full. Must be added only
   * once.
   */
  add(flow: Outflow): void {
    this.#waiting.push(flow);
    this.#schedule();
  }

  /** Counts a slice that was made in this turn, and is written after it. */
  countDeferred(bytes: number): void {
    this.#deferredBytes += bytes;
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    const sinceMs = performance.now();
    nextTurn(() => this.#turn(sinceMs), this.#turnMs);
  }

  #turn(sinceMs: number): void {
    const startMs = performance.now();
    const turnMsMax = Math.max(TURN_MS, (startMs - sinceMs) * (this.isUrgent() ? 1 : SHARE_MIN));
    const waiting = this.#waiting;
    let at = 0;
    this.#deferredBytes = 0;
    do {
      const flow = waiting[at++];
      if (flow.writeSlice()) waiting.push(flow);
      this.#turnMs = performance.now() - startMs;
    } while (
      at < waiting.length && this.#turnMs < turnMsMax && this.#deferredBytes < DEFERRED_BYTES_MAX
    );
    this.#waiting = waiting.slice(at);
    this.#isScheduled = false;
    if (this.#waiting.length > 0) this.#schedule();
  }
}
