import type { Clock } from "../../base/clock.ts";
import type { LogFields, Logger } from "../../base/log.ts";

/** The log takes this many stalls in a row, and then one in each LINE_INTERVAL_MS. */
const BURST_LINES = 10;
const LINE_INTERVAL_MS = 10_000;

/** The fields of a line. `ms` is the length of the stall. */
export type StallLine = LogFields & { readonly cause: string; readonly ms: number };

/**
 * Logs stalls at a bounded rate. Of those that exceed the rate, the longest is logged later, with
 * its time in `at`, and with the number of the others in `omitted`.
 */
export class StallLog {
  readonly #logger: Pick<Logger, "warn">;
  readonly #clock: Pick<Clock, "monotonicMs" | "wallMs">;
  /** When the next line may be written. */
  #nextLineMs = -Infinity;
  #delayed?: { readonly line: StallLine; readonly wallMs: number };
  #omittedCount = 0;

  constructor(logger: Pick<Logger, "warn">, clock: Pick<Clock, "monotonicMs" | "wallMs">) {
    this.#logger = logger;
    this.#clock = clock;
  }

  add(line: StallLine): void {
    if (this.#delayed !== undefined) this.#omittedCount++;
    else if (this.#tryWrite(line)) return;
    if (line.ms > (this.#delayed?.line.ms ?? 0)) {
      this.#delayed = { line, wallMs: this.#clock.wallMs() };
    }
  }

  /** Call it regularly. Writes the delayed line if the rate allows that. */
  writeDelayed(): void {
    if (this.#delayed === undefined || this.#clock.monotonicMs() < this.#nextLineMs) return;
    const { line, wallMs } = this.#delayed;
    this.#tryWrite({ ...line, at: new Date(wallMs).toISOString(), omitted: this.#omittedCount });
    this.#delayed = undefined;
    this.#omittedCount = 0;
  }

  #tryWrite(line: StallLine): boolean {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs < this.#nextLineMs) return false;
    const earliestMs = nowMs - (BURST_LINES - 1) * LINE_INTERVAL_MS;
    this.#nextLineMs = Math.max(this.#nextLineMs, earliestMs) + LINE_INTERVAL_MS;
    this.#logger.warn("the node stalled", line);
    return true;
  }
}
