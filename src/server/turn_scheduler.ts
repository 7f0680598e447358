import type { LoopOptions } from "./options.ts";

/** Gathers what happens in a turn of the event loop: the work on it is done once, at its end. */
export class TurnScheduler {
  readonly #options: Pick<LoopOptions, "schedule" | "fatal">;
  readonly #work: () => void;
  #isScheduled = false;
  #sliceMs = 0;

  constructor(options: Pick<LoopOptions, "schedule" | "fatal">, work: () => void) {
    this.#options = options;
    this.#work = work;
  }

  /** Requests the work at the end of this turn. `sliceMs`: long work has just paused. */
  schedule(sliceMs = 0): void {
    this.#sliceMs += sliceMs;
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#options.schedule(this.#endTurn, this.#sliceMs);
    this.#sliceMs = 0;
  }

  readonly #endTurn = (): void => {
    this.#isScheduled = false;
    this.guard(this.#work);
  };

  /** Runs work whose errors end the node. */
  guard(run: () => void): void {
    try {
      run();
    } catch (error) {
      this.#options.fatal(error);
    }
  }
}
