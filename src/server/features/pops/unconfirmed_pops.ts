import type { Clock, Timer } from "../../../base/clock.ts";
import { assert } from "../../../base/assert.ts";
import type { PopReceiver, SettlePop } from "../../clients/session.ts";

/** Output that the operating system has not accepted is checked at intervals that double. */
const CHECK_MS = { first: 1, max: 50 } as const;

/** The output of a connection. Positions are offsets in that output, in any unit. */
export interface PopOutput {
  /** How much of the output the operating system has accepted. */
  written(): number;
  /** Closes the connection, and drops the rest of the output. */
  abort(): void;
}

/**
 * Tracks the pops of a connection whose replies the operating system has not yet accepted. Once a
 * reply is written, it does not matter how the connection ends, because many programs reset it
 * after reading everything.
 */
export class UnconfirmedPops implements PopReceiver {
  readonly #clock: Pick<Clock, "after">;
  readonly #output: PopOutput;
  /** The pops whose reply is not in the output yet. */
  #unqueuedPops: SettlePop[] = [];
  /** The pops whose reply is in the output, with the positions where the replies end, ascending. */
  readonly #queuedPops: { readonly settle: SettlePop; readonly end: number }[] = [];
  #timer: Timer | undefined;

  constructor(clock: Pick<Clock, "after">, output: PopOutput) {
    this.#clock = clock;
    this.#output = output;
  }

  add(settle: SettlePop): void {
    this.#unqueuedPops.push(settle);
  }

  replyLost(): void {
    for (const settle of this.#unqueuedPops.splice(0)) settle(/* isDelivered */ false);
  }

  abort(): void {
    this.onClosed(this.#output.written());
    this.#output.abort();
  }

  /** The output now ends at this position, and includes the replies of all added pops. */
  onQueued(end: number): void {
    if (this.#unqueuedPops.length === 0) return;
    assert(end >= (this.#queuedPops.at(-1)?.end ?? 0), "a connection's output only grows");
    for (const settle of this.#unqueuedPops) this.#queuedPops.push({ settle, end });
    this.#unqueuedPops = [];
  }

  /** Call after `onQueued`, when the output has been passed to the socket or to a queue. */
  onWritten(checkMs: number = CHECK_MS.first): void {
    if (this.#queuedPops.length === 0) return;
    this.#settleUpTo(this.#output.written());
    if (this.#queuedPops.length === 0) return;
    this.#timer ??= this.#clock.after(checkMs, () => {
      this.#timer = undefined;
      this.onWritten(Math.min(2 * checkMs, CHECK_MS.max));
    });
  }

  /**
   * Call when the connection is gone. `position`: how much of the output its socket had accepted.
   * The elements of all later replies are put back.
   */
  onClosed(position: number): void {
    this.replyLost();
    this.#settleUpTo(position);
    for (const { settle } of this.#queuedPops.splice(0)) settle(/* isDelivered */ false);
  }

  #settleUpTo(position: number): void {
    const count = this.#queuedPops.findLastIndex(({ end }) => end <= position) + 1;
    for (const { settle } of this.#queuedPops.splice(0, count)) settle(/* isDelivered */ true);
  }
}
