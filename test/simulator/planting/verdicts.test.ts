import { afterAll, expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { cleanupAll, ROOT, scratchDirectory } from "../../system/harness.ts";
import { simulatorVerdict, testVerdict } from "./verdicts.ts";

afterAll(cleanupAll);

test.each(
  [
    ["found", "seed 3: one leader in a term\n  nodes 1 and 2", 1],
    ["found", "seed 3: no unexpected error\n  a: AssertionError: commit is in the log", 1],
    [
      "found",
      'seed 3: no unexpected error\n  a: DamagedStateError: damaged: "a page" is missing',
      1,
    ],
    ["inconclusive", "seed 3: no unexpected error\n  a: TypeError: x is not a function", 1],
    ["inconclusive", "seed 3: no command throws\n  a: ReferenceError: x is not defined", 1],
    ["inconclusive", "seeds 1..200", 1],
    ["inconclusive", "seeds 1..200", 0],
    ["inconclusive", "seeds 1..200", null],
    ["survived", "no violation, 60.0 s", 0],
  ] as const,
)("the simulator: %s for %j and exit code %p", (kind, stdout, status) => {
  expect(simulatorVerdict({ stdout, stderr: "", status }).kind).toBe(kind);
});

test.each(
  [
    ["found", 'test("p", () => holds(anyBytes(), () => expect(1).toBe(2)));'],
    ["survived", 'test("p", () => holds(anyBytes(), () => {}));'],
    ["inconclusive", 'test("p", () => holds(anyBytes(), () => missing()));'],
    ["inconclusive", 'test("p", () => new Promise(() => {}), 10);'],
    ["inconclusive", 'test("p", () => null.field);'],
    ["inconclusive", "syntax error"],
  ] as const,
)("a fuzz test: %s for %s", (kind, body) => {
  const cwd = scratchDirectory();
  const fuzz = JSON.stringify(join(ROOT, "test/fuzz/fuzz.ts"));
  const imports =
    `import { expect, test } from "bun:test"; import { anyBytes, holds } from ${fuzz};`;
  writeFileSync(join(cwd, "a.test.ts"), `${imports}\n${body}`);
  const run = spawnSync(process.execPath, ["test"], { cwd, env: {}, encoding: "utf8" });
  expect(testVerdict(run).kind, run.stderr).toBe(kind);
});
