import { type MessagePort, parentPort, workerData } from "node:worker_threads";
import { assert } from "../../base/assert.ts";
import { lowerPriority, SLIGHTLY_NICE } from "../../runtime/priority.ts";
import { loadSqlite } from "../sqlite/load.ts";
import { type SqlDatabase, SqliteError } from "../sqlite/types.ts";
import { WorkerOutcome } from "../workers/outcome.ts";
import type { CheckpointResult, StateWorkerData, WorkerAnswer } from "./checkpointer.ts";
import { FlushRunner } from "./runner.ts";
import type { FlushBatch } from "./writer.ts";
import { SYSTEM_DISK } from "../disk.ts";
import { checkpoint, type CheckpointMode, walBytes } from "./checkpoint.ts";

// The thread of WorkerCheckpointer. The message "checkpoint" runs a checkpoint, and "close" closes
// the file. A FlushBatch is a part of a flush. An array holds the long strings of the next batch.
assert(parentPort !== null, "the state worker is started as a worker");
// There is no top-level await, as Bun's bytecode does not support it.
void run(parentPort, workerData as StateWorkerData);

/**
 * The pages in this cache are written at the commit. That makes the commit longer, but does not
 * block the main thread.
 */
const PAGE_CACHE_BYTES = 4 * 1024 * 1024;

async function run(port: MessagePort, { path, driver, memory }: StateWorkerData): Promise<void> {
  // When several nodes share few cores, flushes would otherwise delay their event loops.
  lowerPriority(/* isWholeProcess */ false, SLIGHTLY_NICE);
  // Keep the messages that arrive while the driver loads.
  const earlyMessages: unknown[] = [];
  const bufferMessage = (message: unknown) => earlyMessages.push(message);
  port.on("message", bufferMessage);
  // With NORMAL, a checkpoint syncs the -wal file before copying, and the database afterwards.
  const sql = (await loadSqlite(driver)).open(path, {
    synchronous: "normal",
    cacheBytes: PAGE_CACHE_BYTES,
  });
  sql.exec("PRAGMA wal_autocheckpoint = 0");
  const runner = new FlushRunner(sql, new WorkerOutcome(memory));
  port.off("message", bufferMessage);
  const onMessage = (message: unknown) => {
    if (message === "checkpoint") return port.postMessage(tryCheckpoint(sql, "passive"));
    if (Array.isArray(message)) return runner.receiveStrings(message);
    if (message !== "close") return runner.receiveBatch(message as FlushBatch);
    runner.rollback();
    tryCheckpoint(sql, "closing");
    sql.close();
    port.postMessage({ kind: "closed" } satisfies WorkerAnswer);
  };
  port.on("message", onMessage);
  for (const message of earlyMessages) onMessage(message);
}

function tryCheckpoint(sql: SqlDatabase, mode: CheckpointMode): CheckpointResult {
  try {
    const isComplete = checkpoint(sql, mode, SYSTEM_DISK);
    return isComplete ? { kind: "complete" } : { kind: "blocked", walBytes: walBytes(sql) };
  } catch (error) {
    const code = error instanceof SqliteError ? error.code : "SQLITE_ERROR";
    return { kind: "failed", code, message: String(error) };
  }
}
