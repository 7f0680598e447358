// The script `start` in the shells of npm, Bun and Deno.
import { afterAll, expect, test } from "bun:test";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import * as harness from "../harness.ts";
import { testWith } from "../../machine.ts";

afterAll(harness.cleanupAll);

const DENO = join(harness.ROOT, "node_modules/deno/deno");

test.each([
  ["npm", ["npm", "start", "--script-shell=sh", "--"]],
  ["Deno", [DENO, "task", "start"]],
  ["Bun's own shell", [harness.bunPath(), "run", "--shell=bun", "start"]],
])("a node starts with its flags and its console in %s", async (shell, words) => {
  const [data, port] = [harness.scratchDirectory(), await harness.freePort()];
  const flags = ["--data", data, "--port", "0", "--http-port", `${port}`];
  const running = harness.launch([...words, ...flags], data, {
    // Otherwise Bun would kill the node together with the shell.
    BUN_FEATURE_FLAG_NO_ORPHANS: "0",
    DENO_NO_UPDATE_CHECK: "1",
    npm_config_update_notifier: "false",
  });
  await running.waitFor(/ready to accept connections/);
  const { status } = await fetch(`http://127.0.0.1:${port}/console`);
  // dash would hold this signal back until its command has ended.
  const { code } = await running.server.stop(shell === "npm" ? "SIGINT" : "SIGTERM");
  if (shell === "npm") expect(code).toBe(0);
  await running.waitFor(/info +stopped/);
  expect(status).toBe(200);
}, 300_000);

test("on Windows, the launcher leaves Ctrl-C to the console, and waits for Bun", async () => {
  const windows = 'Object.defineProperty(process, "platform", { value: "win32" });' +
    'process.on("SIGINT", () => setImmediate(() => console.log("handled")))';
  const program = 'console.log("ready"); process.stdin.on("end", () => process.exit(7)).resume()';
  const args = ["--import", `data:text/javascript,${windows}`, "deploy/bun.js", "-e", program];
  const launcher = spawn("node", args, { cwd: harness.ROOT });
  const exited = once(launcher, "exit");
  await once(launcher.stdout, "data");
  launcher.kill("SIGINT");
  await once(launcher.stdout, "data");
  launcher.stdin.end();
  expect(await exited).toEqual([7, null]);
});

testWith("prlimit")(
  "a program raises its limit on descriptors, as one that Deno has compiled must",
  async () => {
    const code = `
    import { execSync } from "node:child_process";
    import { descriptorLimit, raiseDescriptorLimit } from "./src/runtime/descriptors.ts";
    execSync("prlimit --nofile=100:900 --pid " + Deno.pid);
    const before = descriptorLimit();
    raiseDescriptorLimit();
    console.log(before + " " + descriptorLimit());`;
    expect((await harness.runToEnd([DENO, "eval", code])).output).toBe("100 900\n");
  },
);
