import { nextTurn } from "../runtime/next_turn.ts";

/** The time slice ("turn") for writing long output, before the scheduler yields to other work. */
const TURN_MS = 1;
/**
 * After slow other work, a turn lasts at least this fraction of that work's duration. Otherwise
 * long replies would take minutes.
 */
const SHARE_MIN = 1 / 8;
/**
 * A turn ends when this much output is deferred until after it, because no memory account can
 * shrink while that output is written.
 */
const DEFERRED_BYTES_MAX = 1024 * 1024;

/** The long output of a client. */
export interface Outflow {
  /** Writes a slice. Returns whether there is more that the socket accepts now. */
  writeSlice(): boolean;
}

/**
 * Writes the long output of all clients in slices, round-robin, and yields to the event loop
 * regularly. Otherwise a fast client with a long reply would block all others.
 */
export class OutputScheduler {
  /** Called before a slice is written. */
  onWrite: (bytes: number) => void = () => {};
  /**
   * Whether the memory held by long output is needed. If so, output gets as much time as other
   * work.
   */
  isUrgent: () => boolean = () => false;
  #waitingFlows: Outflow[] = [];
  /** Also true during a turn, because the running turn picks up newly added outputs. */
  #isScheduled = false;
  /** The duration of the last turn. */
  #lastTurnMs = 0;
  #deferredBytes = 0;

  /**
   * Adds an output, which is written until it is empty or its socket is full. Must be added only
   * once.
   */
  add(flow: Outflow): void {
    this.#waitingFlows.push(flow);
    this.#schedule();
  }

  /** Counts a slice that was encoded in this turn, and is written after the turn. */
  countDeferred(bytes: number): void {
    this.#deferredBytes += bytes;
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    const scheduledAtMs = performance.now();
    nextTurn(() => this.#runTurn(scheduledAtMs), this.#lastTurnMs);
  }

  #runTurn(scheduledAtMs: number): void {
    const startMs = performance.now();
    const waitedMs = startMs - scheduledAtMs;
    const turnMsMax = Math.max(TURN_MS, waitedMs * (this.isUrgent() ? 1 : SHARE_MIN));
    const waiting = this.#waitingFlows;
    let at = 0;
    this.#deferredBytes = 0;
    do {
      const flow = waiting[at++];
      if (flow.writeSlice()) waiting.push(flow);
      this.#lastTurnMs = performance.now() - startMs;
    } while (
      at < waiting.length && this.#lastTurnMs < turnMsMax &&
      this.#deferredBytes < DEFERRED_BYTES_MAX
    );
    this.#waitingFlows = waiting.slice(at);
    this.#isScheduled = false;
    if (this.#waitingFlows.length > 0) this.#schedule();
  }
}
