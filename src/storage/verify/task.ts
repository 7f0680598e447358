import { databaseBytes, openReadOnly } from "../sqlite/open.ts";
import { checkStructure } from "../sqlite/structure.ts";
import { type SqliteDriver, type SqliteDriverName, SqliteError } from "../sqlite/types.ts";
import { startWorker } from "../workers/start.ts";
import { type ScanResult, scanState } from "./scan.ts";

/** The data that a worker starts with. */
export interface ScanTask {
  readonly statePath: string;
  readonly driver: SqliteDriverName;
  readonly withDigest: boolean;
  /** With a limit, SQLite's own check of the file is left out, as it cannot be paced. */
  readonly bytesPerSecond?: number;
  /** The memory of a ScanControl. */
  readonly control: SharedArrayBuffer;
}

/** The worker's answer. */
export type ScanAnswer = ScanResult | { readonly code: string; readonly message: string };

/** The indexes of the 32-bit words in the memory of a ScanControl. */
const STOPPED = 0;
const BEGUN = 1;
const PERCENT = 2;
const YIELDS = 3;
/** A scan reports its progress, and pauses or stops, after this time. */
const STEP_MS = 0.25;
/**
 * A scan that yields to clients pauses this many times as long as a step. A low priority is not
 * enough, because the cores of a small VM are often two hyperthreads of one physical core.
 */
const PAUSE_FACTOR = 3;

/** The memory that a scan's thread shares with the event loop. */
export class ScanControl {
  readonly memory: SharedArrayBuffer;
  readonly #words: Int32Array;

  constructor(memory: SharedArrayBuffer = new SharedArrayBuffer(16)) {
    this.memory = memory;
    this.#words = new Int32Array(memory);
  }

  /** Whether the scan has begun its transaction, so that later commits do not affect it. */
  get hasBegun(): boolean {
    return Atomics.load(this.#words, BEGUN) !== 0;
  }

  get isStopped(): boolean {
    return Atomics.load(this.#words, STOPPED) !== 0;
  }

  get percent(): number {
    return Atomics.load(this.#words, PERCENT);
  }

  /** Whether the scan leaves most of the time to clients. */
  get yields(): boolean {
    return Atomics.load(this.#words, YIELDS) !== 0;
  }

  set yields(yields: boolean) {
    Atomics.store(this.#words, YIELDS, Number(yields));
  }

  stop(): void {
    Atomics.store(this.#words, STOPPED, 1);
    Atomics.notify(this.#words, STOPPED);
  }

  /** Reports the progress of the scan, and blocks for `pauseMs`. Throws once it is stopped. */
  reportProgress(share: number, pauseMs = 0): void {
    Atomics.store(this.#words, BEGUN, 1);
    Atomics.store(this.#words, PERCENT, Math.min(99, 100 * share));
    if (pauseMs > 0) Atomics.wait(this.#words, STOPPED, 0, pauseMs);
    if (this.isStopped) throw new Error("the scan was stopped");
  }
}

/** Verifies the last commit of state.db on this thread. Throws as `scanState` does. */
export function scanNow(
  driver: SqliteDriver,
  task: ScanTask,
  collectGarbage?: (bytes: number) => void,
): ScanResult {
  const { statePath, withDigest, bytesPerSecond = Infinity } = task;
  const control = new ScanControl(task.control);
  const sql = openReadOnly(driver, statePath);
  try {
    sql.exec("BEGIN");
    const totalBytes = databaseBytes(sql);
    control.reportProgress(0);
    if (bytesPerSecond === Infinity) checkStructure(sql, "quick_check");
    let readBytes = 0;
    let reportedBytes = 0;
    let stepStartMs = performance.now();
    const onRead = (bytes: number): void => {
      readBytes += bytes;
      collectGarbage?.(bytes);
      const workedMs = performance.now() - stepStartMs;
      if (workedMs < STEP_MS) return;
      const rateMs = 1000 * (readBytes - reportedBytes) / bytesPerSecond;
      const yieldMs = control.yields ? PAUSE_FACTOR * STEP_MS : 0;
      control.reportProgress(readBytes / totalBytes, Math.max(rateMs, yieldMs));
      reportedBytes = readBytes;
      stepStartMs = performance.now();
    };
    return scanState(sql, { withDigest, onRead });
  } finally {
    sql.close();
  }
}

/** Runs `scanNow` on another thread. When it settles, that thread has closed the file. */
export function scanInWorker(task: ScanTask): Promise<ScanResult> {
  return new Promise((resolve, reject) => {
    const worker = startWorker("scan_worker.ts", task, import.meta.url);
    worker.once("message", (answer: ScanAnswer) => {
      worker.terminate();
      if ("index" in answer) resolve(answer);
      else reject(new SqliteError(answer.message, answer.code));
    });
    worker.once("error", (cause) => {
      reject(new Error(`Cannot verify ${task.statePath}: the worker died`, { cause }));
    });
  });
}
