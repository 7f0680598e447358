import { assert } from "../../base/assert.ts";
import { ignoringFullDisk, type LogDatabase } from "../../storage/log/database.ts";
import type { LogJob, LogWriter } from "../../storage/log/types.ts";
import type { Process } from "../process.ts";

const USUAL_MS_MAX = 3;
const SLOW_MS_MAX = 60;
const SLOW_SHARE = 0.1;
const POLL_MS = SLOW_MS_MAX;

/**
 * The simulated counterpart of WorkerLogWriter. A job runs after a random delay, in which other
 * events may happen, unless its process has died by then.
 */
export class SimLogWriter implements LogWriter {
  onDone = (): void => {};
  readonly #process: Process;
  readonly #random: () => number;
  readonly #stallMs: () => number;
  #database: LogDatabase | undefined;
  #job: LogJob | undefined;
  #failure: unknown;

  /** `random`: a number in [0, 1); `stallMs`: how long a write may take when the disk stalls. */
  constructor(
    process: Process,
    random: () => number,
    stallMs: () => number,
  ) {
    this.#process = process;
    this.#random = random;
    this.#stallMs = stallMs;
  }

  begin(database: LogDatabase, job: LogJob): void {
    assert(this.#job === undefined, "one job at a time");
    this.#database = database;
    this.#job = job;
    this.#failure = undefined;
    const msMax = this.#random() < SLOW_SHARE ? SLOW_MS_MAX : USUAL_MS_MAX;
    this.#endLater(job, this.#random() * Math.max(msMax, this.#stallMs()));
  }

  /** Ends the job after this time, or once the disk no longer stalls. */
  #endLater(job: LogJob, ms: number): void {
    this.#process.clock.after(Math.min(ms, POLL_MS), () => {
      if (this.#job !== job) return;
      if (ms > POLL_MS && this.#stallMs() > 0) return this.#endLater(job, ms - POLL_MS);
      this.#run(job);
      this.onDone();
    });
  }

  finishedJobMs(): number | undefined {
    if (this.#job !== undefined) return undefined;
    if (this.#failure !== undefined) throw this.#failure;
    return 1;
  }

  wait(): void {
    if (this.#job === undefined) return;
    // On a hung disk, the process stays frozen until the fault ends.
    if (this.#stallMs() === Infinity) this.#process.freeze();
    this.#run(this.#job);
    // The real thread still reports the completion after a blocking wait.
    this.#process.clock.after(0, () => this.onDone());
  }

  close(): Promise<void> {
    return Promise.resolve();
  }

  #run(job: LogJob): void {
    this.#job = undefined;
    try {
      ignoringFullDisk(() => job.empties?.empty());
      this.#database!.append(job.rows);
    } catch (error) {
      this.#failure = error;
    }
  }
}
