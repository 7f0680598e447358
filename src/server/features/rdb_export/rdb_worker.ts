import { parentPort, workerData } from "node:worker_threads";
import { assert } from "../../../base/assert.ts";
import { errnoOf, messageOf } from "../../../base/errors.ts";
import { lowerPriority } from "../../../runtime/priority.ts";
import { loadSqlite } from "../../../storage/sqlite/load.ts";
import { type RdbTask, type RdbTaskResult, writeRdbNow } from "./task.ts";
import { threadCollector } from "../../../runtime/thread_garbage.ts";

// The thread of writeRdbInWorker. It writes one file, answers and ends.
assert(parentPort !== null, "the RDB worker is started as a worker");
const port = parentPort;
lowerPriority();
// There is no top-level await, as Bun's bytecode does not support it.
run(workerData as RdbTask).then((result) => port.postMessage(result));

async function run(task: RdbTask): Promise<RdbTaskResult> {
  try {
    const driver = await loadSqlite(task.driver);
    return { file: writeRdbNow(driver, task, { collect: threadCollector() }) };
  } catch (error) {
    return { code: errnoOf(error) ?? "", message: messageOf(error) };
  }
}
