import { expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { SCRIPT_TURNS } from "../machine.ts";
import { ROOT } from "../system/harness.ts";

for (const { script, isMissing, title } of SCRIPT_TURNS) {
  test.skipIf(isMissing)(`nextTurn reads sockets between slices on ${title}`, () => {
    const words = [...script.slice(1), join(ROOT, "test/runtime/next_turn_run.ts")];
    const { stdout, stderr } = spawnSync(script[0], words, { encoding: "utf8" });
    expect(stderr).toBe("");
    expect(parseInt(stdout)).toBeLessThan(10);
  });
}
