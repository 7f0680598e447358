import { afterAll, expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { countsOf, endOfFailures, linesToShow } from "./report.ts";
import { cleanupAll, ROOT, scratchDirectory } from "../system/harness.ts";

afterAll(cleanupAll);

/** Runs a test file with this body, and returns what the runner would count and print. */
function run(body: string): { pass: number; skip: number; fail: number; lines: string[] } {
  const cwd = scratchDirectory();
  const machine = JSON.stringify(join(ROOT, "test/machine.ts"));
  const imports = `import { test } from "bun:test"; import * as machine from ${machine};`;
  writeFileSync(join(cwd, "a.test.ts"), `${imports}\n${body}`);
  const env = { PATH: process.env.PATH, NO_COLOR: "1" };
  const { stderr, status } = spawnSync(process.execPath, ["test"], { cwd, env, encoding: "utf8" });
  const counts = countsOf(stderr, status ?? 1);
  return { ...counts, lines: linesToShow(stderr, counts) };
}

test("a skipped test is counted, and printed once with its reason", () => {
  const result = run(`
    for (let i = 0; i < 30; i++) test("passes", () => {});
    machine.testWith("no-such-program")("one", () => {});
    machine.testWhere(false, "a GPU").each([1])("two %d", () => {});
    machine.describeWithServer("WEED")("three", () => test("inner", () => {}));`);
  expect(result).toMatchObject({ pass: 30, skip: 3, fail: 0 });
  expect(result.lines).toEqual([
    "(skip) one (skipped without no-such-program)",
    "(skip) two 1 (skipped without a GPU)",
    expect.stringMatching(/^\(skip\) three \(skipped without SeaweedFS in \$WEED.* > inner$/),
  ]);
});

test("a failure is complete with the line that names its test", () => {
  const failure = "(pass) a\nerror: no\n(fail) b\n";
  const outputs = ["(pass) a\n", failure.trimEnd(), `${failure}(pass) c\n`];
  expect(outputs.map(endOfFailures)).toEqual([0, 0, failure.length]);
});

test.each([
  ["a failed test", `test("a", () => { throw new Error("no"); });`],
  ["an error while the file loads", `throw new Error("no");`],
  ["an exit before the summary", `test("a", () => process.exit(0));`],
  ["a crash", `test("a", () => { process.kill(process.pid, "SIGKILL"); });`],
])("%s is a failure", (_, body) => {
  expect(run(body).fail).toBe(1);
});
