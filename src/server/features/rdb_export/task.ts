import type { RdbTarget, WrittenCounts } from "../../../commands/rdb/value.ts";
import type { SqliteDriver, SqliteDriverName } from "../../../storage/sqlite/types.ts";
import { SYSTEM_DISK } from "../../../storage/disk.ts";
import type { Disk } from "../../../storage/disk_interface.ts";
import { StateView } from "../../../storage/snapshots/state_view.ts";
import { SqliteError } from "../../../storage/sqlite/types.ts";
import { startWorker } from "../../../storage/workers/start.ts";
import { RdbOutput } from "./output.ts";
import { writeState } from "./write_state.ts";
import { NO_MEMORY_FOR_THREAD } from "../../../storage/errors.ts";

/**
 * The growing file is synced after this many bytes. A longer fsync would delay the log's fsyncs,
 * and so the clients.
 */
const SYNC_BYTES = 256 * 1024;
/**
 * A temporary file is synced only if state.db is larger than this. Smaller files are usually
 * removed before they reach the disk.
 */
const UNSYNCED_BYTES_MAX = 256 * 2 ** 20;
/** Smaller allocations are covered by the checks between chunks. */
const CHECKED_BYTES_MIN = 2 ** 20;

/** The data that a worker starts with. */
export interface RdbTask {
  readonly statePath: string;
  readonly driver: SqliteDriverName;
  /** The file to write. */
  readonly path: string;
  /** Whether the file must outlive a power failure. */
  readonly isKept: boolean;
  readonly target?: RdbTarget;
  /** The name of the tenant to write. Absent: the default tenant. */
  readonly tenant?: string;
  /** Two 64-bit floats, which the worker sets: the keys that it has written, and all keys. */
  readonly progress?: SharedArrayBuffer;
  /** Non-zero asks the worker to stop. */
  readonly stop: SharedArrayBuffer;
}

/** An RDB file of the state at one log index. */
export interface RdbFile extends Readonly<WrittenCounts> {
  readonly path: string;
  /** The last log entry that the file has, and its term. */
  readonly index: number;
  readonly term: number;
  readonly bytes: number;
}

/** The worker's answer. */
export type RdbTaskResult =
  | { readonly file: RdbFile }
  | { readonly code: string; readonly message: string };

/** Writes the file on another thread. Rejects with SqliteError, also for system errors. */
export function writeRdbInWorker(task: RdbTask): Promise<RdbFile> {
  return new Promise((resolve, reject) => {
    const worker = startWorker("rdb_worker.ts", task, import.meta.url);
    worker.once("message", (result: RdbTaskResult) => {
      if ("file" in result) resolve(result.file);
      else reject(new SqliteError(result.message, result.code));
      // This comes last, as Deno 2.9.6 reports the exit within the call.
      worker.terminate();
    });
    const onDeath = (cause: unknown) =>
      reject(new Error("Cannot write an RDB file: the worker died", { cause }));
    worker.on("error", onDeath);
    worker.once("exit", (code) => code !== 0 && onDeath(code));
  });
}

/**
 * Writes the file on this thread. An error leaves no file. `collect` (see `threadCollector`) gets
 * the size of each chunk and large allocation, and collects garbage if memory is short. It returns
 * false if that many more bytes do not fit, which matters only before an allocation.
 */
export function writeRdbNow(
  driver: SqliteDriver,
  { statePath, path, isKept, target, tenant, progress, stop }: Omit<RdbTask, "driver">,
  { disk = SYSTEM_DISK, collect }: { disk?: Disk; collect?: (bytes: number) => boolean } = {},
): RdbFile {
  const stopFlag = new Int32Array(stop);
  const mustSync = isKept || (disk.size(statePath) ?? 0) > UNSYNCED_BYTES_MAX;
  const view = new StateView(driver, statePath, tenant);
  // Check large allocations here, because the main thread can stop this thread only between two
  // chunks, which is too late for a large value.
  view.ops.work.pressure.onAllocate = (bytes) => {
    if (bytes >= CHECKED_BYTES_MIN && collect?.(bytes) === false) {
      throw new Error(NO_MEMORY_FOR_THREAD);
    }
    return true;
  };
  try {
    // An export must not be empty because of a move. A dump is that of its shard, as in Redis.
    if (!isKept && view.isElsewhere) throw new Error("the tenant lives on another shard");
    const fd = disk.open(path, "w");
    try {
      let position = 0;
      const output = new RdbOutput((chunk) => {
        if (Atomics.load(stopFlag, 0) !== 0) throw new Error("the thread was stopped");
        for (let done = 0; done < chunk.length;) {
          const length = Math.min(SYNC_BYTES, chunk.length - done);
          done += disk.write(fd, chunk, done, length, position + done);
          if (mustSync) disk.sync(fd);
        }
        position += chunk.length;
        collect?.(chunk.length);
      });
      const sharedProgress = new Float64Array(progress ?? new ArrayBuffer(16));
      const counts = writeState(view, output, {
        target,
        progress: (done, total) => {
          sharedProgress[0] = done;
          sharedProgress[1] = total;
        },
      });
      const { index, term } = view.applied;
      return { ...counts, path, index, term, bytes: output.bytes };
    } finally {
      disk.close(fd);
    }
  } catch (error) {
    disk.remove(path);
    throw error;
  } finally {
    view.close();
  }
}
