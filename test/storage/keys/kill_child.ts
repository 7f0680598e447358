// Sets keys and flushes in steps until it is killed; see kill.test.ts.
import process from "node:process";
import { SqlRedisOperations } from "../../../src/storage/keys/sql_operations.ts";
import { WorkerCheckpointer } from "../../../src/storage/flush/checkpointer.ts";
import { loadSqlite } from "../../../src/storage/sqlite/load.ts";
import { applyKillEntry } from "./kill_entries.ts";

const driver = await loadSqlite();
const sql = driver.open(process.argv[2], { synchronous: "normal", cacheBytes: 256 * 1024 });
const ops = new SqlRedisOperations(sql, {
  cacheBytes: 256 * 1024,
  now: () => performance.now(),
  flushKeys: 300,
  checkpointer: new WorkerCheckpointer(sql, driver.name),
});
let reported = -1;

function turn(): void {
  for (let i = 0; i < 20; i++) applyKillEntry(ops, ops.applied.index + 1);
  ops.flushStep(1);
  // Prints each new durable index, which the parent may rely on.
  if (ops.durable.index !== reported) process.stdout.write(`${reported = ops.durable.index}\n`);
  setImmediate(turn);
}
turn();
