import { expect } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { testWhere } from "../machine.ts";
import { launch, scratchDirectory, sleep, until } from "../system/harness.ts";
import { pauseServers } from "./stress.ts";

testWhere(process.platform === "linux", "Linux")(
  "a server is paused and resumed, but stays stopped once its test has stopped it",
  async () => {
    const folder = scratchDirectory();
    writeFileSync(join(folder, "main.ts"), "setInterval(() => {}, 1000)");
    const { server } = launch([process.execPath, join(folder, "main.ts"), "serve"], folder, {});
    const isStopped = () => /^State:\s+T/m.test(readFileSync(`/proc/${server.pid}/status`, "utf8"));
    const ended = new AbortController();
    pauseServers(1)(process.pid, ended.signal);
    try {
      await until(isStopped, "a pause");
      await until(() => !isStopped(), "the end of the pause");
      await until(isStopped, "another pause");
      process.kill(server.pid, "SIGSTOP");
      await sleep(500);
      expect(isStopped()).toBe(true);
    } finally {
      ended.abort();
      await server.kill9();
    }
  },
);
