import type { LoopOptions } from "./options.ts";

type Options = Pick<LoopOptions, "schedule" | "isStopped" | "fatal">;

/** The two parts of the work at the end of a turn, in their order. */
export interface TurnWork {
  /** The work of the Raft group. */
  runGroup(): void;
  /** Sends the output of clients. It runs in every turn. */
  serveClients(): void;
}

/**
 * Coalesces the requests for work in a _turn_: one iteration of the event loop. However often the
 * work is requested, it runs once, after all sockets that are ready have been read.
 */
export class TurnScheduler {
  readonly #options: Options;
  readonly #work: TurnWork;
  #isScheduled = false;
  #isGroupDue = false;
  #isGroupRunning = false;
  #sliceMs = 0;

  constructor(options: Options, work: TurnWork) {
    this.#options = options;
    this.#work = work;
  }

  /**
   * Requests both parts at the end of this turn. `sliceMs`: the duration of work that has just
   * yielded.
   */
  schedule(sliceMs = 0): void {
    this.#sliceMs += sliceMs;
    this.#isGroupDue = true;
    this.#requestTurn();
  }

  /**
   * Requests only the clients' part. Does nothing during the group's part, because the clients'
   * part follows it anyway.
   */
  scheduleOutput(): void {
    if (!this.#isGroupRunning) this.#requestTurn();
  }

  #requestTurn(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#options.schedule(this.#endTurn, this.#sliceMs);
    this.#sliceMs = 0;
  }

  readonly #endTurn = (): void => {
    this.#isScheduled = false;
    if (this.#options.isStopped?.()) return;
    try {
      if (this.#isGroupDue) {
        this.#isGroupDue = false;
        this.#isGroupRunning = true;
        this.#work.runGroup();
        this.#isGroupRunning = false;
      }
      this.#work.serveClients();
    } catch (error) {
      this.#isGroupRunning = false;
      this.#options.fatal(error);
    }
  };

  /** Runs work whose errors are fatal to the node. */
  guard(run: () => void): void {
    try {
      run();
    } catch (error) {
      this.#options.fatal(error);
    }
  }
}
