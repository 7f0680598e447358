const KEPT_LINES = 400;

/** The events of a run: a hash of all of them, and the last lines. */
export class Trace {
  /** An FNV-1a hash. */
  hash = 0x811c9dc5;
  /** All lines, if they are kept. */
  readonly lines: string[] = [];
  readonly keepsAllLines: boolean;
  #recent: string[] = [];

  /** `keepsAllLines`: keeps every line, also those of single messages. */
  constructor(keepsAllLines: boolean) {
    this.keepsAllLines = keepsAllLines;
  }

  note(timeMs: number, text: string): void {
    const line = `${timeMs.toFixed(3).padStart(11)}  ${text}`;
    for (let i = 0; i < line.length; i++) {
      this.hash = Math.imul(this.hash ^ line.charCodeAt(i), 0x01000193) >>> 0;
    }
    if (this.keepsAllLines) this.lines.push(line);
    this.#recent.push(line);
    if (this.#recent.length > KEPT_LINES * 2) this.#recent = this.#recent.slice(-KEPT_LINES);
  }

  /** Hashes an event that is too frequent for a line. */
  mix(value: number): void {
    this.hash = Math.imul(this.hash ^ (value * 4096 | 0), 0x01000193) >>> 0;
  }

  tail(count: number): string[] {
    return this.#recent.slice(-count);
  }
}
