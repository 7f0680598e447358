import { type Clock, sleep } from "../../base/clock.ts";
import type { SqlRedisOperations } from "../keys/sql_operations.ts";
import type { ScanResult } from "./scan.ts";
import { ScanControl, type ScanTask } from "./task.ts";
import { damageOf, NO_MEMORY_FOR_THREAD } from "../errors.ts";

/** The interval at which a digest checks whether its flush has ended or its scan has begun. */
const POLL_MS = 5;
/** How often a digest tries to get memory for its thread. Flushes wait meanwhile. */
const MEMORY_ATTEMPTS = 10;
/** The pause between two of these tries. */
const MEMORY_POLL_MS = 200;
/**
 * A scan stops pausing for clients once the log has grown by this much, because the scan prevents
 * the reuse of the -wal file and often of the log.
 */
export const YIELDING_LOG_BYTES: number = 32 * 1024 * 1024;

interface RunningScan {
  readonly ended: Promise<unknown>;
  /** The end of the log at its start. */
  readonly logBytes: number;
}

export interface StateScansOptions {
  readonly ops: Pick<SqlRedisOperations, "applied" | "durable" | "flusher" | "flushAndHold">;
  readonly log: { readonly endBytes: number };
  readonly clock: Clock;
  readonly task: Pick<ScanTask, "statePath" | "driver">;
  /** Reports the memory of a new thread. Returns whether the process has enough for it. */
  readonly admitsThread: () => boolean;
  readonly run: (task: ScanTask) => Promise<ScanResult>;
}

/** Verifies the state.db of a running node on other threads. Damage rejects with its error. */
export class StateScans {
  readonly #options: StateScansOptions;
  readonly #running = new Map<ScanControl, RunningScan>();
  /** The running digests, each with the reason if it was stopped. */
  readonly #stopReasons = new Map<ScanControl, Error | undefined>();

  constructor(options: StateScansOptions) {
    this.#options = options;
  }

  /** Verifies the last commit, even if memory is short: another node may wait for its snapshot. */
  async check(): Promise<void> {
    const { task, run, admitsThread } = this.#options;
    admitsThread(); // Only reports the memory: a refusal is ignored.
    const control = new ScanControl();
    await this.#track(control, run({ ...task, withDigest: false, control: control.memory }));
  }

  /** Verifies the data of exactly the entry that was applied last, and returns their digest. */
  digest(control: ScanControl, bytesPerSecond: number | undefined): Promise<number> {
    const release = this.#options.ops.flushAndHold();
    this.#stopReasons.set(control, undefined);
    return this.#track(control, this.#digest(control, bytesPerSecond, release).finally(release))
      .catch((error) => {
        throw damageOf(error) === undefined ? this.#stopReasons.get(control) ?? error : error;
      })
      .finally(() => this.#stopReasons.delete(control));
  }

  get threadCount(): number {
    return this.#running.size;
  }

  /** Makes the running digests fail. */
  stopDigests(reason: string): void {
    for (const control of this.#stopReasons.keys()) {
      this.#stopReasons.set(control, new Error(reason));
      control.stop();
    }
  }

  /** Makes the running scans yield to active clients, until the log has grown too much. */
  setPace(hasClients: boolean): void {
    for (const [control, { logBytes }] of this.#running) {
      control.yields = hasClients && this.#options.log.endBytes - logBytes < YIELDING_LOG_BYTES;
    }
  }

  /** Ends all scans, before state.db is closed or replaced. */
  async stop(): Promise<void> {
    for (const control of this.#running.keys()) control.stop();
    await Promise.allSettled([...this.#running.values()].map(({ ended }) => ended));
  }

  async #digest(
    control: ScanControl,
    bytesPerSecond: number | undefined,
    release: () => void,
  ): Promise<number> {
    const { ops, clock, task, run, admitsThread } = this.#options;
    const { index } = ops.applied;
    while (ops.flusher.isActive && !control.isStopped) await sleep(clock, POLL_MS);
    // Retry, because the cache shrinks only after the thread was refused.
    for (let attempt = 1; !control.isStopped && !admitsThread(); attempt++) {
      if (attempt === MEMORY_ATTEMPTS) throw new Error(NO_MEMORY_FOR_THREAD);
      await sleep(clock, MEMORY_POLL_MS);
    }
    if (ops.durable.index === index && !control.isStopped) {
      const scan = run({ ...task, withDigest: true, bytesPerSecond, control: control.memory });
      while (!control.hasBegun) await Promise.race([scan, sleep(clock, POLL_MS)]);
      release();
      const result = await scan;
      if (result.index === index) return result.digest;
    }
    throw new Error(`state.db could not be read as of index ${index}`);
  }

  #track<T>(control: ScanControl, scan: Promise<T>): Promise<T> {
    this.#running.set(control, { ended: scan, logBytes: this.#options.log.endBytes });
    return scan.finally(() => this.#running.delete(control));
  }
}
