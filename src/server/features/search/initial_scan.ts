import type { Clock, Timer } from "../../../base/clock.ts";
import type { SearchCatalog } from "../../../commands/search/index/catalog.ts";

/** How long a step may block the loop. */
const STEP_MS = 4;

export interface InitialScanOptions {
  readonly catalog: SearchCatalog;
  readonly clock: Clock;
  /** Whether state.db is too far behind, or its disk too full, for more changes. */
  readonly mustWait: () => boolean;
  readonly fatal: (error: unknown) => void;
}

/** Indexes the keys that predate their index, in short steps between event loop iterations. */
export class InitialScan {
  readonly #options: InitialScanOptions;
  #timer: Timer | undefined;
  #isStopped = false;

  constructor(options: InitialScanOptions) {
    this.#options = options;
  }

  /** Starts the work if there is any. Call it after entries, and after flushes. */
  tick(): void {
    const { catalog, clock, mustWait, fatal } = this.#options;
    if (this.#timer !== undefined || this.#isStopped) return;
    if (!catalog.all.some(({ isScanning }) => isScanning) || mustWait()) return;
    this.#timer = clock.after(0, () => {
      this.#timer = undefined;
      const endMs = clock.monotonicMs() + STEP_MS;
      try {
        if (!mustWait()) catalog.scanSome(() => clock.monotonicMs() >= endMs);
      } catch (error) {
        return fatal(error);
      }
      this.tick();
    });
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
  }
}
