import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Logger } from "../base/log.ts";
import type { StateStorage } from "../storage/redis_operations.ts";

/** The file in the data directory that holds the index of the heavy entry. */
const FILE = "applying";
/** A write that blocks the event loop for this long counts as heavy. */
const HEAVY_MS = 200;

type State = Pick<StateStorage, "applied" | "durable" | "work">;

/**
 * Records in a file that an entry takes much memory or time, until state.db contains the entry's
 * effect. A node that is OOM-killed logs nothing, so its next start reports the recorded entry.
 */
export class HeavyEntry {
  readonly #path: string;
  readonly #state: State;
  /** The index in the file; 0 if there is no file. */
  #index = 0;

  /** Logs a warning if the previous run ended before a heavy entry was flushed to state.db. */
  constructor(directory: string, state: State, logger: Logger) {
    this.#state = state;
    state.work.memory.onLarge = () => this.#recordCurrentEntry();
    this.#path = join(directory, FILE);
    try {
      // An empty or damaged file counts as index 1, so that it is removed later.
      this.#index = Number(readFileSync(this.#path, "latin1")) || 1;
    } catch {
      return;
    }
    if (this.#index <= state.durable.index) return;
    logger.warn(
      "the last run was killed while it applied a large log entry, which is now applied again. If " +
        "memory ran out, this start will end too: start the node once with more memory or with " +
        "swap, then delete the large keys or lower command-memory-limit. No data are lost",
      { index: this.#index },
    );
  }

  /** Call it during long work, with the time for which the loop has been blocked. */
  onWork(blockedMs: number): void {
    if (blockedMs > HEAVY_MS && this.#state.work.memory.isWriting) this.#recordCurrentEntry();
  }

  /**
   * Writes the index of the entry that is being applied to the file. The file needs no fsync,
   * because it only has to survive a crash of the process, not of the machine.
   */
  #recordCurrentEntry(): void {
    const index = this.#state.applied.index + 1;
    if (index <= this.#index) return;
    this.#index = index;
    try {
      writeFileSync(this.#path, String(index), { mode: 0o600 });
    } catch {
      // Ignore the error, because the entry must be applied even on a full disk.
    }
  }

  /** Removes the file once state.db has the entry. */
  removeIfFlushed(): void {
    if (this.#index === 0 || this.#state.durable.index < this.#index) return;
    this.#index = 0;
    rmSync(this.#path, { force: true });
  }
}
