import { clearTimeout, setTimeout } from "node:timers";
import { URL } from "node:url";
import { Worker } from "node:worker_threads";
import { leaveDeletedDirectory } from "../../runtime/working_directory.ts";

/**
 * Starts a worker from the folder of the file whose `import.meta.url` is given, by default this
 * one. In the package and in executables, all workers are JavaScript files in the folder of the
 * program.
 */
export function startWorker(
  name: `${string}_worker.ts`,
  workerData: unknown,
  besideUrl: string = import.meta.url,
): Worker {
  const file = besideUrl.endsWith(".ts") ? name : name.replace(/ts$/, "js");
  // `smol` gives Bun a small heap. By default each thread accumulates 32 MB of garbage.
  const options = { workerData, smol: true };
  leaveDeletedDirectory();
  return new Worker(new URL(`./${file}`, besideUrl), options);
}

/** A worker that is idle for this long is stopped, because it takes 25 MB and restarts in 50 ms. */
const IDLE_MS = 10_000;

/** Calls `onIdle` after some time without a recorded use. It does not keep the process alive. */
export class IdleTimer {
  readonly #onIdle: () => void;
  readonly #idleMs: number;
  #lastUsedAtMs = 0;
  #timer: ReturnType<typeof setTimeout> | undefined;

  constructor(onIdle: () => void, idleMs = IDLE_MS) {
    this.#onIdle = onIdle;
    this.#idleMs = idleMs;
  }

  recordUse(): void {
    this.#lastUsedAtMs = performance.now();
    if (this.#timer === undefined) this.#wait(this.#idleMs);
  }

  stop(): void {
    if (this.#timer !== undefined) clearTimeout(this.#timer);
    this.#timer = undefined;
  }

  #wait(ms: number): void {
    this.#timer = setTimeout(() => {
      this.#timer = undefined;
      const leftMs = this.#lastUsedAtMs + this.#idleMs - performance.now();
      if (leftMs > 0) this.#wait(leftMs);
      else this.#onIdle();
    }, ms);
    this.#timer.unref();
  }
}
