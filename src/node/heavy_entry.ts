import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Logger } from "../base/log.ts";

const FILE = "applying";

/**
 * Notes in a file that an entry takes much memory or time, until state.db has its effect. A node
 * that the system kills for lack of memory logs nothing, so its next start reports that entry.
 */
export class HeavyEntry {
  readonly #path: string;
  /** The index in the file; 0 if there is no file. */
  #index = 0;

  /** Reports an entry that the last run left. `durableIndex`: the last entry in state.db. */
  constructor(directory: string, durableIndex: number, logger: Logger) {
    this.#path = join(directory, FILE);
    try {
      this.#index = Number(readFileSync(this.#path, "latin1")) || 1;
    } catch {
      return;
    }
    if (this.#index <= durableIndex) return;
    logger.warn(
      "the last run was killed while it applied a large log entry, which is now applied again. If " +
        "memory ran out, this start will end too: start the node once with more memory or with " +
        "swap, then delete the large keys or lower command-memory-limit. No data are lost",
      { index: this.#index },
    );
  }

  /** The file needs no fsync: it only has to outlive the process. */
  begins(index: number): void {
    if (index <= this.#index) return;
    this.#index = index;
    try {
      writeFileSync(this.#path, String(index), { mode: 0o600 });
    } catch {
      // The entry must be applied on a full disk too.
    }
  }

  /** state.db has all entries up to this index. */
  flushed(durableIndex: number): void {
    if (this.#index === 0 || durableIndex < this.#index) return;
    this.#index = 0;
    rmSync(this.#path, { force: true });
  }
}
