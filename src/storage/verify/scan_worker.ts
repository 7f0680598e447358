import { parentPort, workerData } from "node:worker_threads";
import { assert } from "../../base/assert.ts";
import { messageOf } from "../../base/errors.ts";
import { lowerPriority, SLIGHTLY_NICE } from "../../runtime/priority.ts";
import { loadSqlite } from "../sqlite/load.ts";
import { type ScanAnswer, scanNow, type ScanTask } from "./task.ts";
import { threadCollector } from "../../runtime/thread_garbage.ts";

// The thread of scanInWorker. It verifies state.db once, answers and ends.
assert(parentPort !== null, "the scan worker is started as a worker");
const port = parentPort;
lowerPriority(/* isWholeProcess */ false, SLIGHTLY_NICE);
// There is no top-level await, as Bun's bytecode does not support it.
run(workerData as ScanTask).then((result) => port.postMessage(result));

async function run(task: ScanTask): Promise<ScanAnswer> {
  try {
    return scanNow(await loadSqlite(task.driver), task, threadCollector());
  } catch (error) {
    const code = String((error as { code?: unknown }).code ?? "");
    return { code, message: messageOf(error) };
  }
}
