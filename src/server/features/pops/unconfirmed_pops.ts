import type { Clock, Timer } from "../../../base/clock.ts";
import { assert } from "../../../base/assert.ts";
import type { PopReceiver, SettlePop } from "../../clients/session.ts";

/**
 * Held elements are released this long after the operating system has accepted their reply, which
 * gives the reply time to leave the machine.
 */
const LEAVE_MS = 50;

/**
 * Tracks the pops of a connection whose replies have not yet left the machine. Once a reply is
 * written, it does not matter how the connection ends, because many programs reset it after reading
 * everything. Positions are offsets in the connection's output, in any unit.
 */
export class UnconfirmedPops implements PopReceiver {
  readonly #clock: Pick<Clock, "after">;
  #writtenPosition: () => number;
  /** The pops whose reply is not in the output yet. */
  #unqueuedPops: SettlePop[] = [];
  /** The pops whose reply is in the output, with the positions where the replies end, ascending. */
  readonly #queuedPops: { readonly settle: SettlePop; readonly end: number }[] = [];
  #timer: Timer | undefined;

  /** `written` returns how much of the output the operating system has accepted. */
  constructor(clock: Pick<Clock, "after">, written: () => number) {
    this.#clock = clock;
    this.#writtenPosition = written;
  }

  add(settle: SettlePop): void {
    this.#unqueuedPops.push(settle);
  }

  replyLost(): void {
    for (const settle of this.#unqueuedPops.splice(0)) settle(/* isDelivered */ false);
  }

  /** The output now ends at this position, and includes the replies of all added pops. */
  onQueued(end: number): void {
    if (this.#unqueuedPops.length === 0) return;
    assert(end >= (this.#queuedPops.at(-1)?.end ?? 0), "a connection's output only grows");
    for (const settle of this.#unqueuedPops) this.#queuedPops.push({ settle, end });
    this.#unqueuedPops = [];
    this.#scheduleRelease();
  }

  /**
   * Call when the connection is gone. `position`: how much of the output its socket had accepted.
   * The elements of all later replies are put back.
   */
  onClosed(position: number): void {
    this.#writtenPosition = () => position;
    this.replyLost();
    for (const { settle } of this.#queuedPops.splice(this.#countUpTo(position))) settle(false);
  }

  #scheduleRelease(): void {
    if (this.#timer !== undefined || this.#queuedPops.length === 0) return;
    const written = this.#writtenPosition();
    this.#timer = this.#clock.after(LEAVE_MS, () => {
      this.#timer = undefined;
      for (const { settle } of this.#queuedPops.splice(0, this.#countUpTo(written))) settle(true);
      this.#scheduleRelease();
    });
  }

  #countUpTo(position: number): number {
    return this.#queuedPops.findLastIndex(({ end }) => end <= position) + 1;
  }
}
