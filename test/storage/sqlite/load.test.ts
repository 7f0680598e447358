import { describe, expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { checkSqliteVersion, loadSqlite } from "../../../src/storage/sqlite/load.ts";
import type { SqliteDriverName } from "../../../src/storage/sqlite/types.ts";
import { RUNS_ALL, SCRIPT_TURNS } from "../../machine.ts";

const ROOT = fileURLToPath(new URL("../../..", import.meta.url).href);
const RUN = join(ROOT, "test/storage/sqlite/driver_run.ts");

test("checkSqliteVersion refuses a version older than 3.51.3", () => {
  for (const version of ["3.51.3", "3.51.10", "3.52.0", "3.54.1", "4.0.0"]) {
    checkSqliteVersion(version, "x");
  }
  for (const version of ["3.51.2", "3.50.9", "3.9.0", "2.99.99", "3.51", ""]) {
    expect(() => checkSqliteVersion(version, "x")).toThrow(/Cannot use x: .*3\.51\.3/);
  }
});

test("loadSqlite picks bun:sqlite on Bun", async () => {
  expect((await loadSqlite()).name).toBe("bun:sqlite");
});

/** The drivers that Balsa can load on each runtime. */
const DRIVERS: Readonly<Record<string, readonly SqliteDriverName[]>> = {
  bun: ["bun:sqlite", "node:sqlite", "better-sqlite3"],
  deno: ["node:sqlite", "better-sqlite3"],
  node: ["node:sqlite", "better-sqlite3"],
};
const hasBetter = existsSync(join(ROOT, "node_modules/better-sqlite3"));

describe("the driver suite", () => {
  for (const { runtime, script: [program, ...args], isMissing, title } of SCRIPT_TURNS) {
    // Only the gate uses the package.
    for (const name of DRIVERS[runtime].filter((each) => RUNS_ALL || each !== "better-sqlite3")) {
      const lacks = name === "better-sqlite3" && !hasBetter;
      const why = lacks ? " (skipped without better-sqlite3, which .ci/run installs)" : "";
      test.skipIf(isMissing || lacks)(`${title} + ${name}${why}`, () => {
        const run = spawnSync(program, [...args, RUN, name], { encoding: "utf8" });
        expect(run.stderr.replaceAll(/.*ExperimentalWarning.*\n|.*--trace-warnings.*\n/g, ""))
          .toBe("");
        expect(run.stdout).toMatch(/^\d+ cases passed on /);
      });
    }
  }
});
