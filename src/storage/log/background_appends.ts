import { isDiskFull } from "../files.ts";
import type { LogCommits } from "./commits.ts";
import type { LogDatabase } from "./database.ts";
import type { AppendOutcome, LogJob, LogWriter, LogWriterMode } from "./types.ts";

/** An append that a LogWriter is writing, with the callbacks to run when it ends. */
interface PendingAppend {
  readonly rowBytes: number;
  /** Adds the entries to the log in memory, once they are durable. */
  readonly finish: () => void;
  readonly written: (outcome: AppendOutcome) => void;
}

/**
 * Tracks the append that a LogWriter is writing on another thread. At most one append is in
 * progress. Its entries join the log in memory only once they are durable, and `poll` then reports
 * the outcome to the caller.
 */
export class BackgroundAppends {
  readonly writer: LogWriter;
  readonly #commits: LogCommits;
  /** Whether the worker writes appends even on a fast disk (the mode "worker"). */
  readonly #isAlwaysUsed: boolean;
  #pending: PendingAppend | undefined;
  /** Calls `written` for an append that has ended. Undefined when there is none. */
  #reportOutcome: (() => void) | undefined;
  /** The writes that wait for the end of the pending append. */
  readonly #deferredWrites = new Set<() => void>();

  constructor(writer: LogWriter, mode: LogWriterMode, commits: LogCommits) {
    this.writer = writer;
    this.#commits = commits;
    this.#isAlwaysUsed = mode === "worker";
    if (!this.#isAlwaysUsed) writer.onIdle = () => commits.resetAverage();
  }

  /**
   * Whether the worker should write the next append. False on a full disk, where the append needs
   * the disk reserve. `inBackground` means that no client waits for the append.
   */
  isWanted(inBackground = false): boolean {
    if (this.#commits.isDiskFull) return false;
    // Entries that are already acknowledged must not wait for the worker to start.
    if (inBackground) return this.writer.prepare?.() ?? true;
    return this.#isAlwaysUsed || this.#commits.isSlow;
  }

  begin(database: LogDatabase, job: LogJob, pending: PendingAppend): void {
    database.share();
    this.writer.begin(database, job);
    this.#pending = pending;
  }

  /** Blocks until no append is in progress. Throws the append's error, unless the disk is full. */
  settle(): void {
    if (this.#pending === undefined) return;
    this.#commits.guard(() => this.writer.wait());
    this.#finishIfEnded();
  }

  /** See `RaftLog.betweenAppends`. */
  runBetweenAppends(write: () => void): void {
    if (this.#pending === undefined) write();
    else this.#deferredWrites.add(write);
  }

  /** Reports an append that has ended to its caller. Throws as `settle` does. */
  poll(): void {
    this.#finishIfEnded();
    const report = this.#reportOutcome;
    this.#reportOutcome = undefined;
    if (report === undefined) return;
    // Run these first, because the report may begin the next append.
    for (const write of this.#deferredWrites) {
      this.#deferredWrites.delete(write);
      write();
    }
    report();
  }

  readonly #endedAppendMs = (): number | undefined => this.writer.finishedJobMs();

  /** If the pending append has ended, finishes it and sets `#reportOutcome`. Does not block. */
  #finishIfEnded(): void {
    if (this.#pending === undefined) return;
    const { rowBytes, finish, written } = this.#pending;
    try {
      const ms = this.#commits.guard(this.#endedAppendMs);
      if (ms === undefined) return;
      this.#pending = undefined;
      this.#reportOutcome = () => written("durable");
      this.#commits.recordCommit(ms, rowBytes);
      this.#commits.guard(finish);
    } catch (error) {
      this.#pending = undefined;
      if (!isDiskFull(error)) {
        // The node must stop, even if a caller of `settle` catches the error.
        this.#reportOutcome = () => this.#commits.throwIfFailed();
        throw error;
      }
      this.#commits.isDiskFull = true;
      this.#reportOutcome = () => written("full");
    }
  }
}
