import { type SqliteDriver, type SqliteDriverName, SqliteError } from "../sqlite/types.ts";
import { startWorker } from "../workers/start.ts";

/** The data that a snapshot worker starts with. */
export interface CheckTask {
  readonly statePath: string;
  readonly driver: SqliteDriverName;
}

/** The worker's answer: the error, if one occurred. */
export interface CheckResult {
  readonly code?: string;
  readonly message?: string;
}

/**
 * Throws SqliteError if the structure of state.db is damaged. A snapshot has the pages as they are,
 * and would carry the damage to other nodes and into backups. This reads the whole file.
 */
export function checkState(driver: SqliteDriver, statePath: string): void {
  const sql = driver.open(statePath, { synchronous: "normal", readOnly: true });
  try {
    const [{ quick_check: result }] = sql.prepare("PRAGMA quick_check(1)").all();
    if (result === "ok") return;
    const detail = String(result).replaceAll("\n", " ");
    throw new SqliteError(`${statePath} is damaged: ${detail}`, "SQLITE_CORRUPT");
  } finally {
    sql.close();
  }
}

/** Runs `checkState` on another thread. */
export function checkStateInBackground(task: CheckTask): Promise<void> {
  return new Promise((resolve, reject) => {
    const worker = startWorker("snapshot_worker.ts", task, import.meta.url);
    worker.once("message", ({ code, message }: CheckResult) => {
      // The worker has closed its connection, so it can be terminated.
      worker.terminate();
      if (code === undefined) resolve();
      else reject(new SqliteError(`Cannot make a snapshot: ${message}`, code));
    });
    worker.once("error", (cause) => {
      reject(new Error(`Cannot make a snapshot of ${task.statePath}: the worker died`, { cause }));
    });
  });
}
