// The script `start` in the shells of npm, Bun and Deno.
import { afterAll, expect, test } from "bun:test";
import { join } from "node:path";
import * as harness from "../harness.ts";
import { testWith } from "../../machine.ts";

afterAll(harness.cleanupAll);

const DENO = join(harness.ROOT, "node_modules/deno/deno");

test.each([
  ["npm", ["npm", "start", "--"]],
  ["Deno", [DENO, "task", "start"]],
  ["Bun's own shell", [harness.bunPath(), "run", "--shell=bun", "start"]],
])("a node starts with its flags and its console in %s", async (_shell, words) => {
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
  await running.server.stop();
  await running.waitFor(/info +stopped/);
  expect(status).toBe(200);
}, 120_000);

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
