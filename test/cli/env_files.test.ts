import { afterAll, expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { TURNS } from "../machine.ts";
import { balsaCommand, cleanupAll, scratchDirectory } from "../system/harness.ts";

afterAll(cleanupAll);

/** Runs `balsa serve` with an invalid flag, in a directory whose .env has a misspelt variable. */
function errorsOf([program, ...words]: readonly string[]): string {
  const cwd = scratchDirectory();
  writeFileSync(join(cwd, ".env"), "OTHER=1\nBALSA_PASWORD=secret\n");
  return spawnSync(program, [...words, "serve", "surplus"], { cwd, encoding: "utf8" }).stderr;
}

test("settings that Bun has loaded from .env are named, without their values", () => {
  const [bun, main] = balsaCommand("bun")!;
  const errors = errorsOf([bun, main]);
  expect(errors).toInclude("Bun has loaded BALSA_PASWORD from .env");
  expect(errors).not.toInclude("secret");
  expect(errorsOf([bun, "--no-env-file", main])).not.toInclude("BALSA_PASWORD");
});

for (const { runtime, isMissing, title } of TURNS.filter(({ runtime }) => runtime !== "bun")) {
  test.skipIf(isMissing)(`.env is not read: ${title}`, () => {
    const errors = errorsOf(balsaCommand(runtime)!);
    expect(errors).toInclude("serve takes flags only");
    expect(errors).not.toInclude("BALSA_PASWORD");
  });
}
