import { join } from "node:path";
import { randomBytes } from "node:crypto";
import { type Clock, sleep } from "../../base/clock.ts";
import type { RdbTarget } from "../../commands/rdb/value.ts";
import type { Disk } from "../../storage/disk_interface.ts";
import type { SqlRedisOperations } from "../../storage/keys/sql_operations.ts";
import { SqliteError } from "../../storage/sqlite/types.ts";
import type { RdbFile, RdbTask } from "./task.ts";

/** How long a file may wait until state.db has all entries applied so far. */
const FLUSH_WAIT_MS = 30_000;
const FLUSH_POLL_MS = 2;

export interface RdbFilesOptions {
  readonly ops: Pick<SqlRedisOperations, "applied" | "durable" | "schedule" | "diskFull">;
  readonly clock: Clock;
  readonly disk: Disk;
  /** The directory for files, which is emptied of them when the node starts. */
  readonly directory: string;
  readonly task: Pick<RdbTask, "statePath" | "driver">;
  readonly run: (task: RdbTask) => Promise<RdbFile>;
}

/** Writes RDB files of the present state while it continues changing. */
export class RdbFiles {
  readonly #options: RdbFilesOptions;
  #stop = new SharedArrayBuffer(4);
  readonly #running = new Map<Promise<unknown>, Float64Array>();

  constructor(options: RdbFilesOptions) {
    this.#options = options;
  }

  /**
   * Writes a new file with the data of one log index, which is at least that applied now. The file
   * then belongs to the caller, who renames or removes it. Only if it `isKept`, it is durable.
   * Rejects when the disk is full, or the node stops or installs a snapshot meanwhile: no file is
   * left then.
   */
  async write(isKept = false, target?: RdbTarget, tenant?: string): Promise<RdbFile> {
    const { disk, directory, task, run } = this.#options;
    const stop = this.#stop;
    await this.#flushed(stop);
    disk.makeDirectory(directory);
    const path = join(directory, `make-${randomBytes(8).toString("hex")}.rdb`);
    const progress = new SharedArrayBuffer(16);
    const running = run({ ...task, path, isKept, target, tenant, progress, stop });
    this.#running.set(running, new Float64Array(progress));
    try {
      return await running;
    } finally {
      this.#running.delete(running);
    }
  }

  /** The keys written so far and in all, of the files that are being written. */
  get progress(): { readonly done: number; readonly total: number } {
    const sum = { done: 0, total: 0 };
    for (const [done, total] of this.#running.values()) {
      sum.done += done;
      sum.total += total;
    }
    return sum;
  }

  /** Ends all files being written, before state.db is closed or replaced. */
  async stop(): Promise<void> {
    Atomics.store(new Int32Array(this.#stop), 0, 1);
    this.#stop = new SharedArrayBuffer(4);
    await Promise.allSettled(this.#running.keys());
  }

  /** Waits until state.db has all that is applied now. */
  async #flushed(stop: SharedArrayBuffer): Promise<void> {
    const { ops, clock } = this.#options;
    const { index } = ops.applied;
    const deadlineMs = clock.monotonicMs() + FLUSH_WAIT_MS;
    while (ops.durable.index < index) {
      ops.schedule.isUrgent = true;
      await sleep(clock, FLUSH_POLL_MS);
      if (Atomics.load(new Int32Array(stop), 0) !== 0) throw new Error("the node stops");
      if (clock.monotonicMs() < deadlineMs) continue;
      const code = ops.diskFull ? "SQLITE_FULL" : "SQLITE_BUSY";
      throw new SqliteError("the latest writes cannot be written to state.db", code);
    }
  }
}
