// Lets a long run continue after an interruption.
import { createHash, randomInt } from "node:crypto";
import { appendFileSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { repositoryFiles, ROOT } from "../repository.ts";
import type { Result } from "./job.ts";

/**
 * The results of an unfinished run, one on each line after the first seed. A failure is kept like a
 * pass, so that no test runs twice.
 */
export class Journal {
  readonly #path: string;
  /** The first of the simulator's new seeds. It is drawn once for a run. */
  readonly firstSeed: number;
  readonly results: Result[];

  /** Continues the unfinished run with the same `key`, if there is one and `isFresh` is false. */
  constructor(folder: string, key: string, isFresh: boolean = false) {
    this.#path = join(folder, `${key}.jsonl`);
    mkdirSync(folder, { recursive: true });
    const text = isFresh ? "" : readFileSync(this.#path, { encoding: "utf8", flag: "a+" });
    // A kill may have cut off the last line.
    const [firstSeed, ...results] = text.split("\n").slice(0, -1).map((line) => JSON.parse(line));
    this.firstSeed = firstSeed ?? randomInt(1_000_000, 2 ** 30);
    this.results = results;
    const lines = [this.firstSeed, ...results].map((each) => `${JSON.stringify(each)}\n`);
    writeFileSync(this.#path, lines.join(""));
  }

  add(result: Result): void {
    this.results.push(result);
    appendFileSync(this.#path, `${JSON.stringify(result)}\n`);
  }

  /** Ends the run, so that the next one starts from the beginning. */
  finish(): void {
    rmSync(this.#path);
  }
}

/** Returns a checksum of `settings` and of the repository's files, committed or not. */
export function keyOf(settings: unknown): string {
  const hash = createHash("sha256").update(JSON.stringify(settings));
  for (const path of repositoryFiles().sort()) {
    hash.update(`${path}\0`).update(readFileSync(join(ROOT, path)));
  }
  return hash.digest("hex");
}
