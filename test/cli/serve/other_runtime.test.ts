import { expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { findOtherRuntime } from "../../../cli/serve/other_runtime.ts";
import { checkSqliteVersion, useHomebrewSqlite } from "../../../src/storage/sqlite/load.ts";
import { call } from "../dev/run_dev.ts";
import { startBalsa } from "../run_balsa.ts";

const MAIN = fileURLToPath(new URL("../../../cli/main.ts", import.meta.url).href);
/** The version of Apple's SQLite, which Bun uses on macOS. */
const APPLES = { BALSA_TEST_BUN_SQLITE: "3.43.2" };

test(
  "where Bun's SQLite is too old, a node runs on another runtime, and ends with it",
  async () => {
    const directory = mkdtempSync(join(tmpdir(), "balsa-test-runtime-"));
    const args = ["--data", directory, "--port", "0", "--http-port", "0"];
    try {
      for (const signal of ["SIGTERM", "SIGKILL"] as const) {
        const balsa = startBalsa(args, APPLES, undefined, "bun");
        const output = await balsa.output("ready to accept connections");
        const port = Number(/RESP on \S+:(\d+)/.exec(output)![1]);
        balsa.kill("SIGHUP");
        await balsa.log("received SIGHUP");
        expect(String(await call(port, "INFO", "server"))).toMatch(/\bdeno|\bnode/);
        balsa.kill(signal);
        // The output ends when the other process has ended too.
        const { code, stderr } = await balsa.ended;
        expect(code).toBe(signal === "SIGTERM" ? 0 : null);
        expect(stderr).toContain("info  stopped");
      }
      const recover = ["recover", "--data", directory, "--force-new-cluster", "--yes"];
      const recovered = await startBalsa(recover, APPLES, undefined, "bun").ended;
      expect(recovered.stdout).toContain("done: new cluster");
    } finally {
      rmSync(directory, { recursive: true });
    }
  },
  300_000,
);

test("an explicitly chosen driver is not replaced, and the error names a remedy", async () => {
  const { code, stderr } = await startBalsa(["--sqlite-driver", "bun:sqlite"], APPLES).ended;
  expect(code).toBe(1);
  expect(stderr).toMatch(/error Cannot use bun:sqlite: its SQLite is 3\.43\.2, .*\n$/);
  expect(() => checkSqliteVersion("3.43.2", "bun:sqlite", "darwin")).toThrow(/brew install sqlite/);
});

test("findOtherRuntime passes over programs that are missing, fail or are too old", () => {
  const tell = (line: string) => ({ program: "echo", evalArgs: [line], runArgs: ["run"] });
  const cases = [
    { program: "/no/such/program", evalArgs: [], runArgs: [] },
    { program: "false", evalArgs: [], runArgs: [] },
    // `echo` also prints the probe, after these words.
    tell("3.43.2 true"),
    tell("3.54.1 false"),
  ];
  expect(findOtherRuntime(MAIN, cases)).toBeUndefined();
  expect(findOtherRuntime(MAIN, [...cases, tell("3.54.1 true")])).toEqual(["echo", "run", MAIN]);
  expect(findOtherRuntime("/bin/balsa", cases)).toEqual(["echo", "run", "/bin/balsa"]);
});

test("useHomebrewSqlite has Bun use Homebrew's SQLite on macOS, where there is one", () => {
  const taken: string[] = [];
  const database = { setCustomSQLite: (path: string) => taken.push(path) };
  const intels = "/usr/local/opt/sqlite/lib/libsqlite3.dylib";
  useHomebrewSqlite(database, "darwin", (path) => path === intels);
  useHomebrewSqlite(database, "darwin", () => false);
  useHomebrewSqlite(database, "linux", () => true);
  expect(taken).toEqual([intels]);
  const late = {
    setCustomSQLite: () => {
      throw new Error("SQLite already loaded");
    },
  };
  useHomebrewSqlite(late, "darwin", () => true);
});
