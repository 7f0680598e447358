import { parentPort, workerData } from "node:worker_threads";
import { assert } from "../../base/assert.ts";
import { lowerPriority, SLIGHTLY_NICE } from "../../runtime/priority.ts";
import { type CheckResult, checkState, type CheckTask } from "../snapshots/check.ts";
import { loadSqlite } from "../sqlite/load.ts";

// The thread of checkStateInBackground. It checks state.db for one snapshot, answers and ends.
assert(parentPort !== null, "the snapshot worker is started as a worker");
const port = parentPort;
lowerPriority(false, SLIGHTLY_NICE);
// There is no top-level await, as Bun's bytecode does not support it.
run(workerData as CheckTask).then((result) => port.postMessage(result));

async function run(task: CheckTask): Promise<CheckResult> {
  try {
    checkState(await loadSqlite(task.driver), task.statePath);
    return {};
  } catch (error) {
    const code = String((error as { code?: unknown }).code ?? "");
    return { code, message: error instanceof Error ? error.message : String(error) };
  }
}
