import { sleep } from "../../base/clock.ts";
import type { Checkpointer } from "../../storage/flush/checkpointer.ts";
import { FlushRunner } from "../../storage/flush/runner.ts";
import type { FlushPart, FlushWriter } from "../../storage/flush/writer.ts";
import { type SqlDatabase, SqliteError } from "../../storage/sqlite/types.ts";
import { WorkerOutcome } from "../../storage/workers/outcome.ts";
import type { Process } from "../process.ts";

/** The upper bound of a writer's random `rowsMin`. */
const ROWS_MIN_MAX = 12;
const BATCH_MS_MAX = 20;
const CLOSE_MS_MAX = 40;
/** Errors of a disk, not of the program. */
const DISK_ERRORS: ReadonlySet<string> = new Set(["SQLITE_FULL", "SQLITE_BUSY", "SQLITE_IOERR"]);

/**
 * The simulated counterpart of WorkerCheckpointer. It has no -wal file to move, and a timer instead
 * of a thread.
 */
export class SimCheckpointer implements Checkpointer {
  readonly isBusy = false;
  readonly flushWriter: SimFlushWriter;
  readonly #process: Process;
  readonly #random: () => number;

  /** `random`: a number in [0, 1). */
  constructor(sql: SqlDatabase, process: Process, random: () => number) {
    this.#process = process;
    this.#random = random;
    this.flushWriter = new SimFlushWriter(sql, process, random);
  }

  afterCommit(): void {}

  run(): void {}

  /** A completely sent flush may still commit, because a thread does not stop immediately. */
  close(): Promise<void> {
    this.flushWriter.close();
    return sleep(this.#process.clock, this.#random() * CLOSE_MS_MAX);
  }
}

interface Batch {
  readonly values: FlushPart;
  readonly last: boolean;
}

/**
 * The simulated counterpart of WorkerFlushWriter. Each batch takes some time, but the whole flush
 * runs with its last batch, because no other connection can see any of it earlier.
 */
class SimFlushWriter implements FlushWriter {
  readonly rowsMin: number;
  readonly #process: Process;
  readonly #random: () => number;
  readonly #outcome = new BugRecordingOutcome();
  readonly #runner: FlushRunner;
  #batches: Batch[] = [];
  #texts: readonly string[] = [];
  #textsKnown = 0;
  #batchesSent = 0;
  #batchesDone = 0;

  constructor(sql: SqlDatabase, process: Process, random: () => number) {
    this.#process = process;
    this.#random = random;
    this.rowsMin = 1 + Math.floor(random() * ROWS_MIN_MAX);
    this.#runner = new FlushRunner(sql, this.#outcome);
  }

  get pending(): number {
    return this.#batchesSent - this.#batchesDone;
  }

  write(
    texts: readonly string[],
    values: FlushPart,
    { first, last }: { readonly first: boolean; readonly last: boolean },
  ): void {
    if (first) this.#outcome.begin();
    this.#texts = texts;
    this.#batches.push({ values, last });
    const number = ++this.#batchesSent;
    this.#process.clock.after(this.#random() * BATCH_MS_MAX, () => {
      if (number <= this.#batchesDone) return;
      this.#batchesDone = number;
      this.#runIfComplete();
    });
  }

  isCommitted(): boolean {
    return this.#outcome.isCommitted();
  }

  abandon(): void {
    this.#batches = [];
    this.#batchesDone = this.#batchesSent;
  }

  wait(): void {
    this.#batchesDone = this.#batchesSent;
    this.#runIfComplete();
  }

  close(): void {
    if (this.#random() < 0.5) this.wait();
    this.abandon();
  }

  /** Runs a flush once all its batches have been sent and their time has passed. */
  #runIfComplete(): void {
    const batches = this.#batches;
    if (batches.length === 0 || !batches[batches.length - 1].last || this.pending > 0) return;
    this.#batches = [];
    for (const [at, { values, last }] of batches.entries()) {
      const texts = this.#texts.slice(this.#textsKnown);
      this.#textsKnown = this.#texts.length;
      this.#runner.run({ kind: "write", texts, first: at === 0, last }, values);
    }
    if (this.#outcome.bug !== undefined) throw this.#outcome.bug;
  }
}

/** Records errors that are not caused by the disk, and so are bugs. */
class BugRecordingOutcome extends WorkerOutcome {
  bug: unknown;

  override fail(error: unknown): void {
    if (!(error instanceof SqliteError && DISK_ERRORS.has(error.code))) this.bug ??= error;
    super.fail(error);
  }
}
