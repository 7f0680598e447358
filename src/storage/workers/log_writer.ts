import type { Worker } from "node:worker_threads";
import type { LogDatabase } from "../log/database.ts";
import { RowMemory } from "../log/rows.ts";
import type { LogJob, LogWriter } from "../log/types.ts";
import type { SqliteDriverName, SqlValue } from "../sqlite/types.ts";
import { WorkerOutcome } from "./outcome.ts";
import { IdleTimer, startWorker } from "./start.ts";

/** Where the data of a row are in the memory that both threads share. */
interface SharedData {
  readonly offset: number;
  readonly length: number;
}

/**
 * A parameter for a statement on another thread. Deno checks each byte of a Uint8Array in a
 * message, which takes 100 ms for each megabyte. It does not do this for an ArrayBuffer.
 */
export type SentValue = SqlValue | ArrayBuffer | SharedData;

/** A job as sent to the worker. Data outside of the shared memory are transferred. */
export interface SentLogJob extends Omit<LogJob, "rows" | "empties"> {
  /** The paths of the databases. */
  readonly path: string;
  readonly empties: string | undefined;
  readonly rows: readonly (readonly SentValue[])[];
}

/** The data that the worker starts with. */
export interface LogWorkerData {
  readonly driver: SqliteDriverName;
  /** The memory of the worker's WorkerOutcome. */
  readonly memory: SharedArrayBuffer;
  /** The memory of most rows. */
  readonly rows: SharedArrayBuffer;
}

/** Space for the rows of an append: the most entries that may be uncommitted, at a usual size. */
const SHARED_BYTES = 4.25 * 1024 * 1024;

/** Runs the jobs on a worker with its own connection. The worker starts with the first job. */
export class WorkerLogWriter implements LogWriter {
  onDone = (): void => {};
  /** Without it, the worker is never stopped. */
  onIdle: (() => void) | undefined;
  readonly #idleTimer: IdleTimer;
  /** Resolves when all workers that were stopped for being idle have closed the file. */
  #idleWorkersClosed = Promise.resolve();
  readonly #data: Omit<LogWorkerData, "rows">;
  readonly #outcome = new WorkerOutcome();
  #worker: Worker | undefined;
  /** The last worker that has loaded its code. */
  #readyWorker: Worker | undefined;
  #memory: RowMemory | undefined;
  #sentJobs = 0;
  #error: Error | undefined;

  constructor(driver: SqliteDriverName, idleMs?: number) {
    this.#idleTimer = new IdleTimer(() => this.#stopIdle(), idleMs);
    this.#data = { driver, memory: this.#outcome.memory };
  }

  get memory(): RowMemory {
    return this.#memory ??= new RowMemory(new SharedArrayBuffer(SHARED_BYTES));
  }

  prepare(): boolean {
    return this.#useWorker() === this.#readyWorker;
  }

  #useWorker(): Worker {
    if (this.onIdle !== undefined) this.#idleTimer.recordUse();
    return this.#worker ??= this.#start();
  }

  begin({ path }: LogDatabase, job: LogJob): void {
    if (this.#error !== undefined) throw this.#error;
    const worker = this.#useWorker();
    this.#outcome.begin();
    this.#sentJobs = (this.#sentJobs + 1) | 0;
    const rows = job.rows.map((row) => row.map((value) => this.#toSent(value)));
    const message: SentLogJob = { ...job, path, rows, empties: job.empties?.path };
    worker.postMessage(message, rows.flat().filter((value) => value instanceof ArrayBuffer));
  }

  /** Converts a value for sending. A whole buffer is transferred, and a partial view is copied. */
  #toSent(value: SqlValue): SentValue {
    if (!(value instanceof Uint8Array)) return value;
    const { buffer, byteOffset: offset, length } = value;
    if (buffer === this.#memory?.buffer) return { offset, length };
    if (length === buffer.byteLength) return buffer as ArrayBuffer;
    // A Buffer's own `slice` would not copy.
    return Uint8Array.prototype.slice.call(value).buffer;
  }

  finishedJobMs(): number | undefined {
    if (this.#error !== undefined) throw this.#error;
    return this.#outcome.isCommitted() ? this.#outcome.lastDurationMs : undefined;
  }

  wait(): void {
    const isDone = this.#outcome.wait(this.#sentJobs);
    if (!isDone) throw new Error("The writer of the log does not answer");
  }

  async close(): Promise<void> {
    this.#idleTimer.stop();
    await this.#idleWorkersClosed;
    await this.#closeWorker();
  }

  #stopIdle(): void {
    if (this.#outcome.doneCount !== this.#sentJobs) return this.#idleTimer.recordUse();
    const closed = this.#closeWorker();
    this.#memory = undefined;
    this.#idleWorkersClosed = this.#idleWorkersClosed.then(() => closed);
    this.onIdle?.();
    // The caller may have missed the end of the last job, and a stopped worker reports nothing.
    this.onDone();
  }

  async #closeWorker(): Promise<void> {
    const worker = this.#worker;
    if (worker === undefined || this.#error !== undefined) return;
    this.#worker = this.#readyWorker = undefined;
    const closed = new Promise<void>((resolve) => {
      worker.on("message", (message) => message === "closed" && resolve());
      worker.on("exit", () => resolve());
    });
    worker.ref();
    worker.postMessage("close");
    await closed;
    await worker.terminate();
  }

  #start(): Worker {
    const worker = startWorker("log_worker.ts", { ...this.#data, rows: this.memory.buffer });
    worker.on("message", (message) => {
      if (worker !== this.#worker) return;
      if (message === "started") this.#readyWorker = worker;
      else this.onDone();
    });
    const onDied = (cause: unknown) => {
      if (worker !== this.#worker) return;
      this.#error ??= new Error("Cannot write the log: the worker died", { cause });
      this.onDone();
    };
    worker.on("error", onDied);
    worker.on("exit", onDied);
    // Call unref last, because adding a listener makes the worker keep the process alive again.
    worker.unref();
    return worker;
  }
}
