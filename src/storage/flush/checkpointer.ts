import process from "node:process";
import { setTimeout } from "node:timers/promises";
import type { Worker } from "node:worker_threads";
import type { BlockedCheckpoint } from "../blocked_checkpoints.ts";
import { SYSTEM_DISK } from "../disk.ts";
import type { Disk } from "../disk_interface.ts";
import { type SqlDatabase, type SqliteDriverName, SqliteError } from "../sqlite/types.ts";
import { WorkerOutcome } from "../workers/outcome.ts";
import { IdleTimer, startWorker } from "../workers/start.ts";
import { checkpoint, type CheckpointMode, uncopiedFrames, walBytes } from "./checkpoint.ts";
import { FLUSH_LIMITS } from "./schedule.ts";
import { type FlushWriter, WorkerFlushWriter } from "./writer.ts";

/** Copies committed pages from the -wal file to the database, to bound the -wal file's size. */
export interface Checkpointer {
  /** While this is true, a new transaction would prevent the -wal file from restarting. */
  readonly isBusy: boolean;
  /** Set if a reader has kept the last checkpoint from finishing. */
  readonly blocked?: BlockedCheckpoint;
  /** Writes large flushes on another thread. Undefined when there is only one thread. */
  readonly flushWriter?: FlushWriter;
  /**
   * Call this after commits. Starts a checkpoint when the -wal file is long enough. Throws the
   * error of an earlier failed checkpoint.
   */
  afterCommit(): void;
  /** Runs a checkpoint on this thread, unless the worker is running one or is about to. */
  run(mode: CheckpointMode): void;
  /**
   * Call this after closing the connection. Resolves when nothing has the file open any more. Only
   * then may the file be replaced, as SQLite removes the -wal file by name at the last close.
   */
  close(): Promise<void>;
}

/** The interval for polling whether a checkpoint has ended. */
export const CHECKPOINT_WAIT_MS = 5;

/** The number of frames (pages of 4 KiB) in the -wal file that starts a checkpoint. */
const FRAMES_MIN = 256;

/** Flushes with fewer rows take about a millisecond, so they need no worker. */
const FLUSH_ROWS_MIN = 128;
/**
 * An idle worker is stopped after this time. It is longer than the time between two flushes,
 * because a new worker must compile its code again.
 */
const WORKER_IDLE_MS = FLUSH_LIMITS.flushAgeMs + 5000;

/** Paced syncing starts when the worker writes this much between two checkpoints. */
const PACED_BYTES_MIN = 24 * 1024 * 1024;

/** The worker's answer to the message "checkpoint". */
export type CheckpointResult =
  | { readonly kind: "complete" }
  /** A reader has kept the checkpoint from finishing. `walBytes` is the size of the -wal file. */
  | { readonly kind: "blocked"; readonly walBytes: number }
  | { readonly kind: "failed"; readonly code: string; readonly message: string };

/** The worker answers the message "close" with "closed". */
export type WorkerAnswer = CheckpointResult | { readonly kind: "closed" };

/** The data that the worker starts with. */
export interface StateWorkerData {
  readonly path: string;
  readonly driver: SqliteDriverName;
  /** The memory of the worker's WorkerOutcome. */
  readonly memory: SharedArrayBuffer;
}

/** Runs checkpoints on the writing thread. It is for tests and tools. */
export class InlineCheckpointer implements Checkpointer {
  readonly isBusy = false;
  readonly #sql: SqlDatabase;

  constructor(sql: SqlDatabase) {
    this.#sql = sql;
    sql.exec("PRAGMA wal_autocheckpoint = 0");
  }

  afterCommit(): void {
    if (uncopiedFrames(this.#sql) >= FRAMES_MIN) this.run("passive");
  }

  run(mode: CheckpointMode): void {
    checkpoint(this.#sql, mode);
  }

  close(): Promise<void> {
    return Promise.resolve();
  }
}

export interface WorkerCheckpointerOptions {
  readonly disk?: Disk;
  readonly flushRowsMin?: number;
  readonly idleMs?: number;
}

/**
 * Runs large flushes and checkpoints on a worker with its own connection. A flush of 100,000 keys
 * takes 200 ms or more, a checkpoint 100 ms (two fsyncs, and a write for each page). The worker
 * starts when it is first needed, so a node with few writes seldom has one.
 */
export class WorkerCheckpointer implements Checkpointer {
  isBusy = false;
  blocked: BlockedCheckpoint | undefined;
  readonly flushWriter: WorkerFlushWriter;
  readonly #pacedSync: PacedSync;
  /** The value of `flushWriter.sentBytes` at the last checkpoint. */
  #sentBytesAtCheckpoint = 0;
  readonly #outcome = new WorkerOutcome();
  readonly #sql: SqlDatabase;
  readonly #disk: Disk;
  readonly #driver: SqliteDriverName;
  #worker: Worker | undefined;
  /** Resolves when all workers that were stopped for being idle have closed the file. */
  #idleWorkersClosed = Promise.resolve();
  readonly #idleTimer: IdleTimer;
  /** A permanent failure of the worker. Each later use of the worker throws it. */
  #error: Error | undefined;

  /**
   * `sql` is the main thread's connection, which writes flushes of fewer than `flushRowsMin` rows.
   */
  constructor(
    sql: SqlDatabase,
    driver: SqliteDriverName,
    { disk = SYSTEM_DISK, flushRowsMin = FLUSH_ROWS_MIN, idleMs }: WorkerCheckpointerOptions = {},
  ) {
    this.#idleTimer = new IdleTimer(() => this.#stopIdle(), idleMs ?? WORKER_IDLE_MS);
    this.#sql = sql;
    this.#disk = disk;
    this.#driver = driver;
    this.#pacedSync = new PacedSync(sql.path, disk);
    const getWorker = () => this.#useWorker();
    this.flushWriter = new WorkerFlushWriter(getWorker, this.#outcome, flushRowsMin);
    sql.exec("PRAGMA wal_autocheckpoint = 0");
  }

  /** Whether a worker is running. An idle worker is stopped. */
  get hasWorker(): boolean {
    return this.#worker !== undefined;
  }

  afterCommit(): void {
    if (this.#error !== undefined) throw this.#error;
    if (this.isBusy) return;
    // Retry a blocked checkpoint even for few frames, because the -wal file cannot restart before.
    if (this.blocked === undefined && uncopiedFrames(this.#sql) < FRAMES_MIN) return;
    this.isBusy = true;
    this.#useWorker().postMessage("checkpoint");
    this.#sentBytesAtCheckpoint = this.flushWriter.sentBytes;
  }

  run(mode: CheckpointMode): void {
    // The worker closes the file last, so it runs the closing checkpoint.
    if (this.isBusy || (mode === "closing" && this.hasWorker)) return;
    const isComplete = checkpoint(this.#sql, mode, this.#disk);
    if (mode === "closing") return;
    this.blocked = isComplete ? undefined : { path: this.#sql.path, walBytes: walBytes(this.#sql) };
  }

  async close(): Promise<void> {
    this.#idleTimer.stop();
    await this.#idleWorkersClosed;
    await this.#closeWorker();
    await this.#pacedSync.close();
  }

  #onWorkerCheckpointEnd(result: CheckpointResult): void {
    this.isBusy = false;
    if (result.kind === "complete") this.blocked = undefined;
    else if (result.kind === "blocked") {
      this.blocked = { path: this.#sql.path, walBytes: result.walBytes };
    } else {
      // The disk is full, or the pages are locked: the next checkpoint tries again.
      if (result.code === "SQLITE_FULL" || result.code === "SQLITE_BUSY") return;
      this.#error = new SqliteError(`Cannot checkpoint: ${result.message}`, result.code);
    }
  }

  /** Ends the worker until it is needed again. If the worker is busy, restarts the idle timer. */
  #stopIdle(): void {
    if (this.isBusy || this.flushWriter.isActive) return this.#idleTimer.recordUse();
    const closed = this.#closeWorker();
    this.flushWriter.onWorkerStopped();
    this.#idleWorkersClosed = this.#idleWorkersClosed.then(() => closed);
  }

  async #closeWorker(): Promise<void> {
    const worker = this.#worker;
    if (worker === undefined || this.#error !== undefined) return;
    this.#worker = undefined;
    // Wait until the worker has closed its connection, because terminating a thread during a
    // checkpoint is unsafe.
    const closed = new Promise<void>((resolve) => {
      worker.on("message", ({ kind }: WorkerAnswer) => kind === "closed" && resolve());
      worker.on("error", () => resolve());
    });
    worker.ref();
    worker.postMessage("close");
    await closed;
    await worker.terminate();
  }

  /** Returns the worker for new work. Starts it, and the paced syncing of its writes, if needed. */
  #useWorker(): Worker {
    if (this.#error !== undefined) throw this.#error;
    const bytesSinceCheckpoint = this.flushWriter.sentBytes - this.#sentBytesAtCheckpoint;
    if (bytesSinceCheckpoint >= PACED_BYTES_MIN) {
      this.#pacedSync.syncWhile(() => this.isBusy || this.flushWriter.pending > 0);
    }
    this.#idleTimer.recordUse();
    return this.#worker ??= this.#startWorker();
  }

  #startWorker(): Worker {
    const workerData: StateWorkerData = {
      path: this.#sql.path,
      driver: this.#driver,
      memory: this.#outcome.memory,
    };
    const worker = startWorker("state_worker.ts", workerData, import.meta.url);
    worker.on("message", (answer: WorkerAnswer) => {
      // Ignore a worker that is closing: its successor may already have begun a checkpoint.
      if (worker === this.#worker && answer.kind !== "closed") this.#onWorkerCheckpointEnd(answer);
    });
    worker.on("error", (cause) => {
      if (worker !== this.#worker) return;
      this.isBusy = false;
      this.#error = new Error(`Cannot write ${this.#sql.path}: the worker died`, { cause });
    });
    // Call unref last, because adding a listener makes the worker keep the process alive again.
    worker.unref();
    return worker;
  }
}

/** The time between two paced fsyncs of the same file. */
const PAUSE_MS = 20;

/**
 * Syncs state.db and its -wal file periodically while the worker writes much to them. A single
 * fsync at the end would delay the log's fsyncs, which clients wait for, by 200 ms per 100 MB.
 */
class PacedSync {
  readonly #disk: Disk;
  readonly #paths: readonly string[];
  /**
   * These descriptors stay open as long as the database. POSIX locks belong to the process, so
   * closing one would drop SQLite's locks on that file.
   */
  #files: number[] | undefined;
  #running: Promise<void> | undefined;
  #isClosed = false;

  /** Errors are ignored here, so `disk` must report a failed fsync, as StorageFaults.disk does. */
  constructor(path: string, disk: Disk) {
    this.#disk = disk;
    this.#paths = [path, `${path}-wal`];
  }

  /** Syncs until `isWriting` returns false. */
  syncWhile(isWriting: () => boolean): void {
    // Linux only: Windows cannot sync a read-only descriptor, and on macOS fsync does not flush the
    // drive's cache.
    if (this.#running !== undefined || this.#isClosed || process.platform !== "linux") return;
    this.#running = this.#run(isWriting).finally(() => {
      this.#running = undefined;
    });
  }

  /** Closes the files. Call it when the other thread has closed the database. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#running;
    for (const file of this.#files ?? []) this.#disk.close(file);
    this.#files = undefined;
  }

  async #run(isWriting: () => boolean): Promise<void> {
    await setTimeout(PAUSE_MS);
    while (isWriting() && !this.#isClosed) {
      this.#files ??= this.#paths.flatMap((path) => tryOpen(this.#disk, path));
      for (const file of this.#files) await this.#disk.syncInBackground(file).catch(() => {});
      await setTimeout(PAUSE_MS);
    }
  }
}

/** Opens a file, or returns an empty array on failure, because SQLite reports the error itself. */
function tryOpen(disk: Disk, path: string): number[] {
  try {
    return [disk.open(path, "r")];
  } catch {
    return [];
  }
}
