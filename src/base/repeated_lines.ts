import type { Clock } from "./clock.ts";
import type { LogFields, Logger } from "./log.ts";

/**
 * How long a line is suppressed after it was first logged. Each further pause is `PAUSE_GROWTH`
 * times as long, up to `PAUSE_MS_MAX`.
 */
const PAUSE_MS_MIN = 60_000;
const PAUSE_MS_MAX = 3_600_000;
const PAUSE_GROWTH = 4;
/** A line that did not occur for this long counts as new. */
const FORGET_AFTER_MS = 60_000;
const LINES_MAX = 200;

interface LineState {
  lastLoggedMs: number;
  lastSeenMs: number;
  pauseMs: number;
  /** How often the line occurred since it was last logged. */
  suppressedCount: number;
}

/**
 * Logs a repeated event: immediately the first time, then at growing intervals. `times` says how
 * often the event happened since the last line.
 */
export class RepeatedLines {
  readonly #logger: Logger;
  readonly #clock: Clock;
  /** The line that was logged longest ago comes first. */
  readonly #lines = new Map<string, LineState>();

  constructor(logger: Logger, clock: Clock) {
    this.#logger = logger;
    this.#clock = clock;
  }

  /**
   * Logs a line unless it repeats a recent one. Lines with the same `message` and `key` count as
   * repeats. Pass `key` if `fields` has values that vary between repeats.
   */
  log(
    level: "info" | "warn",
    message: string,
    fields: LogFields,
    key = JSON.stringify(fields),
  ): void {
    const nowMs = this.#clock.monotonicMs();
    const name = `${message} ${key}`;
    const line = this.#lines.get(name);
    const isNew = line === undefined || nowMs - line.lastSeenMs >= FORGET_AFTER_MS;
    if (!isNew && nowMs - line.lastLoggedMs < line.pauseMs) {
      line.suppressedCount++;
      line.lastSeenMs = nowMs;
      return;
    }
    this.#lines.delete(name);
    const pauseMs = isNew ? PAUSE_MS_MIN : Math.min(line.pauseMs * PAUSE_GROWTH, PAUSE_MS_MAX);
    this.#lines.set(name, { lastLoggedMs: nowMs, lastSeenMs: nowMs, pauseMs, suppressedCount: 0 });
    if (this.#lines.size > LINES_MAX) this.#lines.delete(this.#lines.keys().next().value!);
    this.#logger[level](message, isNew ? fields : { ...fields, times: line.suppressedCount + 1 });
  }
}
