import process from "node:process";

const INTERVAL_MS = 200;
/** An earlier estimate would be unstable. */
const ESTIMATE_AFTER_MS = 1_000;
const LOG_INTERVAL_MS = 10_000;

/** The progress line of a long command. */
export class Progress {
  readonly #isLogged: boolean;
  readonly #startedAtMs = performance.now();
  #shownAtMs = -Infinity;
  #isShown = false;
  #loggedAtMs = this.#startedAtMs;
  #phaseStartedAtMs = this.#startedAtMs;

  /** `isLogged`: without a terminal, a line goes to standard error every ten seconds. */
  constructor({ isLogged = false } = {}) {
    this.#isLogged = isLogged;
  }

  /** Resets the progress and the time estimate. */
  beginPhase(): void {
    this.#phaseStartedAtMs = performance.now();
  }

  /** Shows the line, at most five times a second. `share` (0 to 1) is undefined when unknown. */
  update(share: number | undefined, text: string): void {
    const nowMs = performance.now();
    const line = () => progressLine(share, text, nowMs - this.#phaseStartedAtMs);
    if (!process.stderr.isTTY) {
      if (!this.#isLogged || nowMs - this.#loggedAtMs < LOG_INTERVAL_MS) return;
      this.#loggedAtMs = nowMs;
      process.stderr.write(`${line()}\n`);
      return;
    }
    if (nowMs - this.#shownAtMs < INTERVAL_MS) return;
    this.#shownAtMs = nowMs;
    this.#isShown = true;
    process.stderr.write(`\r\x1b[K${line()}`);
  }

  /** Removes the line: other output may follow. */
  clear(): void {
    if (this.#isShown) process.stderr.write("\r\x1b[K");
    this.#isShown = false;
  }

  /** Prints a line to standard error, in place of the progress line. */
  warn(line: string): void {
    this.clear();
    console.error(line);
  }

  get seconds(): string {
    return ((performance.now() - this.#startedAtMs) / 1000).toFixed(1);
  }
}

/** ` 45 %  1200 keys  12 s left`. */
export function progressLine(share: number | undefined, text: string, elapsedMs: number): string {
  if (share === undefined) return text;
  const percent = `${Math.floor(Math.min(1, share) * 100)} %`.padStart(5);
  if (share <= 0 || elapsedMs < ESTIMATE_AFTER_MS) return `${percent}  ${text}`;
  const leftMs = Math.max(0, elapsedMs / share - elapsedMs);
  return `${percent}  ${text}  ${durationText(Math.ceil(leftMs / 1000))} left`;
}

function durationText(seconds: number): string {
  if (seconds < 60) return `${seconds} s`;
  const minutes = Math.floor(seconds / 60);
  if (minutes < 60) return `${minutes} min ${seconds % 60} s`;
  return `${Math.floor(minutes / 60)} h ${minutes % 60} min`;
}
