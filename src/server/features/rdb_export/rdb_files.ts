import { randomBytes } from "node:crypto";
import { join } from "node:path";
import { type Clock, sleep } from "../../../base/clock.ts";
import type { Disk } from "../../../storage/disk_interface.ts";
import { NO_MEMORY_FOR_THREAD } from "../../../storage/errors.ts";
import { awaitFlush, type FlushedState } from "../../../storage/keys/await_flush.ts";
import type { RdbFile, RdbTask } from "./task.ts";

/** How many times, and at what interval, a request tries to get the memory for its thread. */
const MEMORY_ATTEMPTS = 15;
const MEMORY_POLL_MS = 2000;
/** The most queued requests. Each keeps its connection in memory, even after that has closed. */
const REQUESTS_MAX = 128;

export interface RdbFilesOptions {
  readonly ops: FlushedState;
  readonly clock: Clock;
  readonly disk: Disk;
  /** The directory for the files. Leftover files there are deleted when the node starts. */
  readonly directory: string;
  readonly task: Pick<RdbTask, "statePath" | "driver">;
  /** Announces the memory of a thread. Returns whether the process has space for it. */
  readonly admitsThread: () => boolean;
  readonly run: (task: RdbTask) => Promise<RdbFile>;
}

export interface RdbRequest extends Pick<RdbTask, "target" | "tenant"> {
  /** Checked when the request reaches the head of the queue. */
  readonly isWanted?: () => boolean;
}

interface RunningExport {
  readonly file: Promise<RdbFile>;
  readonly progress: Float64Array;
}

/** Shared by all requests since the last `stop`. The next `stop` sets both fields to end them. */
interface StopSignal {
  readonly flag: SharedArrayBuffer;
  reason?: string;
}

/** Writes RDB files of the current state, one at a time, while the state keeps changing. */
export class RdbFiles {
  readonly #options: RdbFilesOptions;
  #stop: StopSignal = { flag: new SharedArrayBuffer(4) };
  #running: RunningExport | undefined;
  #requestCount = 0;
  /** Resolves when all requested files have ended. */
  #allEnded: Promise<void> = Promise.resolve();

  constructor(options: RdbFilesOptions) {
    this.#options = options;
  }

  /**
   * Writes a new file with the data as of one log index, which is at least the current applied
   * index. The file then belongs to the caller, which renames or removes it. It is durable only
   * with `isKept`. Rejects, and leaves no file, if the disk is full, or if the node stops or
   * installs a snapshot meanwhile.
   */
  write(isKept = false, request: RdbRequest = {}): Promise<RdbFile> {
    if (this.#requestCount === REQUESTS_MAX) {
      return Promise.reject(new Error(`${REQUESTS_MAX} RDB files are waiting: try again later`));
    }
    this.#requestCount++;
    const stop = this.#stop;
    const earlier = this.#allEnded;
    const file = this.#awaitFlush(stop).then(() => earlier).then(() =>
      this.#write(isKept, request, stop)
    ).finally(() => this.#requestCount--);
    this.#allEnded = Promise.allSettled([earlier, file]).then(() => {});
    return file;
  }

  async #write(
    isKept: boolean,
    { target, tenant, isWanted }: RdbRequest,
    stop: StopSignal,
  ): Promise<RdbFile> {
    const { disk, directory, task, run, clock, admitsThread } = this.#options;
    if (isWanted?.() === false) throw new Error("it has closed the connection");
    for (let attempt = 1; stop.reason === undefined && !admitsThread(); attempt++) {
      if (attempt === MEMORY_ATTEMPTS) throw new Error(NO_MEMORY_FOR_THREAD);
      await sleep(clock, MEMORY_POLL_MS);
    }
    throwIfStopped(stop);
    disk.makeDirectory(directory);
    const path = join(directory, `make-${randomBytes(8).toString("hex")}.rdb`);
    const progress = new SharedArrayBuffer(16);
    const file = run({ ...task, path, isKept, target, tenant, progress, stop: stop.flag });
    this.#running = { file, progress: new Float64Array(progress) };
    try {
      return await file;
    } catch (error) {
      throwIfStopped(stop);
      throw error;
    } finally {
      this.#running = undefined;
    }
  }

  get threads(): number {
    return this.#running === undefined ? 0 : 1;
  }

  /** The keys written so far and the total, for the file that is being written. */
  get progress(): { readonly done: number; readonly total: number } {
    const [done = 0, total = 0] = this.#running?.progress ?? [];
    return { done, total };
  }

  /** Ends all requested files. Call it before state.db is closed or replaced. */
  async stop(reason = "the node stops or installs a snapshot"): Promise<void> {
    this.#stop.reason = reason;
    Atomics.store(new Int32Array(this.#stop.flag), 0, 1);
    this.#stop = { flag: new SharedArrayBuffer(4) };
    await Promise.allSettled([this.#running?.file]);
  }

  /** Waits until state.db has all that is applied now. */
  #awaitFlush(stop: StopSignal): Promise<void> {
    const { ops, clock } = this.#options;
    return awaitFlush(ops, ops.applied.index, { clock, check: () => throwIfStopped(stop) });
  }
}

function throwIfStopped(stop: StopSignal): void {
  if (stop.reason !== undefined) throw new Error(stop.reason);
}

/** Reads an RDB file in chunks. Closing removes the file. */
export class RdbReader {
  readonly #disk: Disk;
  readonly #file: RdbFile;
  #fd: number | undefined;

  constructor(disk: Disk, file: RdbFile) {
    this.#disk = disk;
    this.#file = file;
    this.#fd = disk.open(file.path, "r");
  }

  /** Up to `length` bytes from `offset` on, none after the end. */
  readChunk(offset: number, length: number): Uint8Array {
    const chunk = new Uint8Array(Math.max(0, Math.min(length, this.#file.bytes - offset)));
    for (let filled = 0; filled < chunk.length;) {
      const left = chunk.length - filled;
      const read = this.#disk.read(this.#fd!, chunk, filled, left, offset + filled);
      if (read === 0) throw new Error("the file is too short");
      filled += read;
    }
    return chunk;
  }

  close(): void {
    if (this.#fd === undefined) return;
    this.#disk.close(this.#fd);
    this.#fd = undefined;
    this.#disk.removeInBackground(this.#file.path);
  }
}
