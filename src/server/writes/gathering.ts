import type { Clock, Timer } from "../../base/clock.ts";
import type { Session } from "../clients/session.ts";

/** Measured on three nodes with 50 clients: 1 ms makes SET 1.2 times as fast, 2 ms slower again. */
const GATHER_MS = 1;
/** A write is prompt if it comes this soon after the reply to the client's last one. */
const PROMPT_MS = 5;
/** A prompt write adds one to a client's score, any other halves it, and a read ends it. */
const SCORE_MAX = 16;
const EXPECTED_SCORE = 8;

type WriteHabit = Session["writeHabit"];

/**
 * Lets the leader wait for the clients that it has just answered, if they write in a loop. Fewer
 * and larger entries then carry more. Other clients would only be delayed.
 */
export class Gathering {
  /** Whether the last entry with commands of this node had such clients. */
  isExpecting = false;
  readonly #clock: Clock;
  readonly #schedule: () => void;
  /** The end of the wait, and the number of commands that ends it sooner. */
  #untilMs = -Infinity;
  #expected = 0;
  /** When the current entry answered its first command, and how many of them will have a next. */
  #answeredMs: number | undefined;
  #returning = 0;
  #timer: Timer | undefined;

  constructor(clock: Clock, schedule: () => void) {
    this.#clock = clock;
    this.#schedule = schedule;
  }

  /** A client has sent a write. */
  took(habit: WriteHabit, nowMs: number): void {
    const isPrompt = nowMs - habit.answeredMs <= PROMPT_MS;
    habit.score = isPrompt ? Math.min(SCORE_MAX, habit.score + 1) : habit.score >> 1;
  }

  /** A client's write is being applied. */
  answered(habit: WriteHabit): void {
    habit.answeredMs = this.#answeredMs ??= this.#clock.monotonicMs();
    if (habit.score >= EXPECTED_SCORE) this.#returning++;
  }

  /** An entry with commands of this node was applied, while `unsent` others wait. */
  applied(nowMs: number, unsent: number): void {
    this.#untilMs = nowMs + GATHER_MS;
    this.#expected = this.#returning + unsent;
    this.isExpecting = this.#returning > 0;
    this.#answeredMs = undefined;
    this.#returning = 0;
  }

  /** Whether `unsent` commands should wait for more. If so, a turn follows when the wait ends. */
  waits(unsent: number): boolean {
    if (unsent >= this.#expected || this.#clock.monotonicMs() >= this.#untilMs) return false;
    this.#timer ??= this.#clock.after(GATHER_MS, () => {
      this.#timer = undefined;
      this.#untilMs = -Infinity;
      this.#schedule();
    });
    return true;
  }
}
