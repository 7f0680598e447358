import { expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { totalmem } from "node:os";
import { join } from "node:path";
import { bunHeapOptions, denoHeapOptions } from "../../src/runtime/garbage.ts";
import { unmapCode } from "../../src/runtime/give_back.ts";
import { memoryBytes } from "../../src/runtime/memory.ts";
import { SCRIPT_TURNS } from "../machine.ts";
import { ROOT } from "../system/harness.ts";

const LIMIT_KIB = 1_500_000;
const isReported = existsSync("/proc/self/limits");
const reason = isReported ? "" : " (skipped without /proc)";

test("memoryBytes is at most what the machine has", () => {
  expect(memoryBytes()).toBeGreaterThan(0);
  expect(memoryBytes()).toBeLessThanOrEqual(totalmem());
});

test.skipIf(!isReported)(`unmapCode: the process has less memory, and goes on${reason}`, () => {
  const mappedKb = () =>
    Number(/^RssFile:\s+(\d+)/m.exec(readFileSync("/proc/self/status", "latin1"))?.[1]);
  const before = mappedKb();
  const bytes = unmapCode();
  expect(bytes).toBeGreaterThan(5 * 1024 * 1024);
  expect(mappedKb()).toBeLessThan(before);
  expect(JSON.parse('{"a": [1, 2]}')).toEqual({ a: [1, 2] });
  unmapCode();
});

for (const { script, isMissing, title } of SCRIPT_TURNS) {
  test.skipIf(isMissing || !isReported)(`memoryBytes follows ulimit on ${title}${reason}`, () => {
    const limited = `ulimit -d ${LIMIT_KIB}; exec "$@"`;
    const words = ["-c", limited, "sh", ...script, join(ROOT, "test/runtime/memory_run.ts")];
    const { stdout, stderr } = spawnSync("sh", words, { encoding: "utf8" });
    expect({ stdout, stderr }).toEqual({ stdout: `${LIMIT_KIB * 1024}\n`, stderr: "" });
  });
}

for (const { runtime, script, isMissing, title } of SCRIPT_TURNS) {
  test.skipIf(isMissing || !isReported)(`giveBackMemory on ${title}${reason}`, () => {
    const words = [...script.slice(1), join(ROOT, "test/runtime/give_back_run.ts")];
    const { stdout, stderr } = spawnSync(script[0], words, { encoding: "utf8" });
    expect(stderr).toBe("");
    const { before, after } = JSON.parse(stdout);
    // Deno trims the C library's heap only later.
    if (runtime !== "deno") expect(after.heap).toBeLessThan(before.heap - 10);
    if (runtime !== "node") expect(after.files).toBeLessThan(before.files - 3);
  });
}

for (const { script, isMissing, title } of SCRIPT_TURNS) {
  test.skipIf(isMissing || !isReported)(
    `old garbage is collected early on ${title}${reason}`,
    () => {
      const words = [...script.slice(1), join(ROOT, "test/runtime/garbage_run.ts")];
      const env = { ...process.env, ...bunHeapOptions(true), ...denoHeapOptions(true) };
      const { stdout, stderr } = spawnSync(script[0], words, { encoding: "utf8", env });
      expect(stderr).toBe("");
      const { mostKept, collections } = JSON.parse(stdout);
      expect(mostKept).toBeLessThan(36);
      expect(collections).toBeGreaterThan(2);
    },
  );
}

for (const { runtime, script, isMissing, title } of SCRIPT_TURNS) {
  if (runtime === "bun") continue;
  test.skipIf(isMissing)(`each collection above the limit compacts the heap on ${title}`, () => {
    const words = [...script.slice(1), join(ROOT, "test/runtime/compaction_run.ts")];
    const env = { ...process.env, ...denoHeapOptions(true) };
    const { stdout, stderr } = spawnSync(script[0], words, { encoding: "utf8", env });
    expect(stderr).toBe("");
    for (const { before, after } of JSON.parse(stdout).rounds) {
      expect(after).toBeLessThan(before - 30);
    }
  });
}
