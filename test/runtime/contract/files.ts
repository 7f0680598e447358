// Files, SQLite, threads and signals.
import { equal, match, ok, rejects } from "node:assert/strict";
import { Buffer } from "node:buffer";
import { once } from "node:events";
import { mkdtempSync, openSync, readFileSync, rmdirSync, statSync } from "node:fs";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { fsyncInBackground, readInBackground } from "../../../src/runtime/background_files.ts";
import { ignoreDebuggerSignal } from "../../../src/runtime/debugger.ts";
import { loadSqlite } from "../../../src/storage/sqlite/load.ts";
import { startWorker } from "../../../src/storage/workers/start.ts";
import { runSqliteSuite } from "../../storage/sqlite/suite.ts";
import { claim, end, pathOf } from "./support.ts";

ignoreDebuggerSignal();
const driver = await loadSqlite();

await claim("the default driver passes the suite for SQLite", () => ok(runSqliteSuite(driver) > 0));

await claim("reads and fsyncs in the background keep the locks of SQLite", async () => {
  const path = `${mkdtempSync(pathOf("data"))}/state.db`;
  const database = driver.open(path, { synchronous: "normal" });
  database.exec("CREATE TABLE t (x)");
  const [fd, bytes] = [openSync(path, "r"), Buffer.alloc(6)];
  const read = (at: number) => new Promise((done) => readInBackground(fd, bytes, at, done));
  equal(await read(7), true);
  equal(String(bytes), "format");
  equal(await read(2 ** 32), false);
  await fsyncInBackground(fd);
  match(
    readFileSync("/proc/locks", "utf8"),
    new RegExp(` ${process.pid} \\S+:${statSync(path).ino} `),
  );
  database.close();
});

await claim(
  "a failed fsync is an error",
  () => rejects(fsyncInBackground(openSync("/dev/null", "r"))),
);

// A runtime would print the address of its debugger, which the test does not expect.
await claim("SIGUSR1 has no effect", async () => {
  await sleep(1000);
  process.kill(process.pid, "SIGUSR1");
  await sleep(500);
});

await claim("a thread starts after the working directory was deleted", async () => {
  const folder = mkdtempSync(pathOf("release"));
  process.chdir(folder);
  rmdirSync(folder);
  const [message] = await once(startWorker("echo_worker.ts", 7, import.meta.url), "message");
  equal(message, 7);
});
end();
