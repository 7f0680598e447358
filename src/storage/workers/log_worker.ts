import { type MessagePort, parentPort, workerData } from "node:worker_threads";
import { assert } from "../../base/assert.ts";
import { ignoringFullDisk, isOutOfDescriptors, LogDatabase } from "../log/database.ts";
import type { LogWorkerData, SentLogJob, SentValue } from "./log_writer.ts";
import { loadSqlite } from "../sqlite/load.ts";
import type { SqlValue } from "../sqlite/types.ts";
import { WorkerOutcome } from "./outcome.ts";

// The thread of WorkerLogWriter. It runs each LogJob that it receives, and "close" closes the file.
assert(parentPort !== null, "the log worker is started as a worker");
// There is no top-level await, as Bun's bytecode does not support it.
void run(parentPort, workerData as LogWorkerData);

async function run(port: MessagePort, data: LogWorkerData): Promise<void> {
  const earlyMessages: unknown[] = [];
  const queueMessage = (message: unknown) => earlyMessages.push(message);
  port.on("message", queueMessage);
  const driver = await loadSqlite(data.driver);
  const outcome = new WorkerOutcome(data.memory);
  let database: LogDatabase | undefined;
  port.off("message", queueMessage);
  const fromSent = (value: SentValue): SqlValue => {
    if (value instanceof ArrayBuffer) return new Uint8Array(value);
    const isShared = value !== null && typeof value === "object" && "offset" in value;
    return isShared ? new Uint8Array(data.rows, value.offset, value.length) : value;
  };
  const connect = (path: string): LogDatabase => {
    if (database?.path === path) return database;
    database?.close();
    database = undefined;
    return database = new LogDatabase(driver, path, { access: "shared" });
  };
  const create = (path: string, newSalt: number): void => {
    try {
      new LogDatabase(driver, path, { access: "shared", newSalt }).close();
    } catch (error) {
      if (!isOutOfDescriptors(error)) throw error;
    }
  };
  const runJob = ({ path, rows, checkpoints, creates, empties }: SentLogJob): void => {
    let isCommitted = false;
    try {
      if (creates !== undefined) ignoringFullDisk(() => create(creates.path, creates.salt));
      if (empties !== undefined) ignoringFullDisk(() => connect(empties).empty());
      const startMs = performance.now();
      connect(path).append(rows.map((row) => row.map(fromSent)));
      outcome.lastDurationMs = performance.now() - startMs;
      isCommitted = true;
    } catch (error) {
      outcome.fail(error);
    }
    outcome.advance(isCommitted);
    port.postMessage("done");
    // An error of the checkpoint ends the worker, and so the node.
    if (isCommitted && checkpoints) database?.checkpoint();
  };
  const onMessage = (message: unknown): void => {
    if (message !== "close") return runJob(message as SentLogJob);
    database?.close();
    port.postMessage("closed");
  };
  port.on("message", onMessage);
  port.postMessage("started");
  for (const message of earlyMessages) onMessage(message);
}
