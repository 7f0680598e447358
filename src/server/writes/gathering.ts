import type { Clock, Timer } from "../../base/clock.ts";
import type { Session } from "../clients/session.ts";

/**
 * The longest wait for more writes. Measured on three nodes with 50 clients: 1 ms makes SET 1.2
 * times as fast, and 2 ms is slower than 1 ms.
 */
const GATHER_MS = 1;
/** A write is prompt if it arrives this soon after the reply to the client's previous write. */
const PROMPT_MS = 5;
/**
 * The cap on a client's score, which measures how regularly the client writes in a loop. A prompt
 * write adds one to the score, any other write halves it, and a read resets it.
 */
const SCORE_MAX = 16;
/** From this score on, a client is expected to write again after each reply. */
const EXPECTED_SCORE = 8;

type WriteHabit = Session["writeHabit"];

/**
 * Group commit: after applying an entry, the leader waits briefly for the next writes of the
 * clients that it has just answered, so that entries are fewer and larger. It waits only for
 * clients that write in a loop, because the wait would only add latency for the others.
 */
export class Gathering {
  /** Whether the last entry with commands of this node answered a client that writes in a loop. */
  isExpecting = false;
  readonly #clock: Clock;
  readonly #schedule: () => void;
  /** The deadline of the wait, on the monotonic clock. */
  #untilMs = -Infinity;
  /** The number of unsent commands that ends the wait early. */
  #expectedCommands = 0;
  /** When the entry that is being applied answered its first command. */
  #answeredMs: number | undefined;
  /** How many of the clients that this entry has answered are expected to write again. */
  #loopingClients = 0;
  #timer: Timer | undefined;

  constructor(clock: Clock, schedule: () => void) {
    this.#clock = clock;
    this.#schedule = schedule;
  }

  /** Updates a client's score when the client has sent a write. */
  onWrite(habit: WriteHabit, nowMs: number): void {
    const isPrompt = nowMs - habit.answeredMs <= PROMPT_MS;
    habit.score = isPrompt ? Math.min(SCORE_MAX, habit.score + 1) : habit.score >> 1;
  }

  /** Records the time of the reply when a client's write is applied. */
  onAnswered(habit: WriteHabit): void {
    habit.answeredMs = this.#answeredMs ??= this.#clock.monotonicMs();
    if (habit.score >= EXPECTED_SCORE) this.#loopingClients++;
  }

  /** Call after applying an entry with commands of this node. `unsentCount`: those queued. */
  onEntryApplied(nowMs: number, unsentCount: number): void {
    this.#untilMs = nowMs + GATHER_MS;
    this.#expectedCommands = this.#loopingClients + unsentCount;
    this.isExpecting = this.#loopingClients > 0;
    this.#answeredMs = undefined;
    this.#loopingClients = 0;
  }

  /** Whether unsent commands should wait for more. If so, `schedule` is called after the wait. */
  waitForMore(unsentCount: number): boolean {
    if (unsentCount >= this.#expectedCommands || this.#clock.monotonicMs() >= this.#untilMs) {
      return false;
    }
    this.#timer ??= this.#clock.after(GATHER_MS, () => {
      this.#timer = undefined;
      this.#untilMs = -Infinity;
      this.#schedule();
    });
    return true;
  }
}
