import type { DataCommand, RunnableCommand } from "../../commands/command.ts";

/** The number of quick commands that share one reading of the clock. */
const QUICK_GROUP = 16;

/**
 * Reports how long each command of a series took. Reading the clock costs as much as a quick
 * command, so quick commands are timed in groups: each gets the mean of the last group, and the
 * last one of a group also gets the rest. Where series are shorter, the first command of one stands
 * for a group. Other commands are timed one by one.
 */
export class CallTimer {
  readonly #nowMs: () => number;
  #startMs = 0;
  /** The quick commands since `#startMs`, and the time assigned to them in total. */
  #count = 0;
  #reckonedMs = 0;
  #quickMs = 0;
  /** The quick commands since one or a group was timed. */
  #untimed = QUICK_GROUP;

  /** `nowMs`: milliseconds of a monotonic clock. */
  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  /** A series of commands begins. */
  start(): void {
    this.#startMs = this.#nowMs();
    this.#count = 0;
    this.#reckonedMs = 0;
  }

  /** Call it before each command. */
  before(command: DataCommand): void {
    if (this.#count > 0 && command.isQuick !== true) this.start();
  }

  /** Milliseconds that the command took. */
  after(command: DataCommand): number {
    const isQuick = command.isQuick === true;
    if (isQuick && !this.#isDue()) {
      this.#reckonedMs += this.#quickMs;
      return this.#quickMs;
    }
    const reckonedMs = this.#reckonedMs;
    const startMs = this.#startMs;
    const count = this.#count;
    this.start();
    const passedMs = this.#startMs - startMs;
    if (isQuick) {
      this.#quickMs = passedMs / count;
      this.#untimed = 0;
    }
    return Math.max(0, passedMs - reckonedMs);
  }

  /** Counts a quick command. Returns whether to look at the clock after it. */
  #isDue(): boolean {
    this.#count++;
    this.#untimed++;
    return this.#count === QUICK_GROUP || (this.#count === 1 && this.#untimed > QUICK_GROUP);
  }
}

/** Times one quick command of each group, which stands for them all, and each other command. */
export class SampleTimer {
  readonly #nowMs: () => number;
  #startMs = 0;
  #count = 0;
  #quickMs = 0;

  /** `nowMs`: milliseconds of a monotonic clock. */
  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  /** Call it before each command. */
  before(command: RunnableCommand): void {
    if (!isQuick(command) || this.#count === 0) this.#startMs = this.#nowMs();
  }

  /** Milliseconds that the command took. */
  after(command: RunnableCommand): number {
    if (!isQuick(command)) return this.#nowMs() - this.#startMs;
    if (this.#count === 0) this.#quickMs = this.#nowMs() - this.#startMs;
    this.#count = (this.#count + 1) % QUICK_GROUP;
    return this.#quickMs;
  }
}

function isQuick(command: RunnableCommand): boolean {
  return command.isQuick === true;
}
