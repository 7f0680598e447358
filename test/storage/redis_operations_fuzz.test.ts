import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { spawnSync } from "node:child_process";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { loadSqlite } from "../../src/storage/sqlite/load.ts";
import { fuzzRedisOperations } from "./redis_operations_fuzz.ts";
import { sample } from "../sample.ts";

const ROOT = fileURLToPath(new URL("../..", import.meta.url).href);
const directory = mkdtempSync(join(tmpdir(), "balsa-fuzz-ops-"));
afterAll(() => rmSync(directory, { recursive: true }));
const driver = await loadSqlite();

// FUZZ_SEED=n runs a single seed, FUZZ_SEEDS=n the seeds 1 to n. Three of the default seeds have found
// bugs: a flushed slot was reused before its purge was recorded, and a deleted key's old expiry was
// visible between the commit of its deletion and the end of the flush.
const { FUZZ_SEED, FUZZ_SEEDS } = process.env;
const seeds = FUZZ_SEED !== undefined
  ? [Number(FUZZ_SEED)]
  : FUZZ_SEEDS !== undefined
  ? Array.from({ length: Number(FUZZ_SEEDS) }, (_, i) => i + 1)
  : sample([1, 2, 10, 3, 4, 77, 5, 6, 80], 3, 2);

for (const seed of seeds) {
  test(`the model and the storage agree on random calls, seed ${seed}`, () => {
    fuzzRedisOperations({ driver, directory, seed, entries: 500 });
  });
}

test("on Deno too, with the state worker", () => {
  const deno = join(ROOT, "node_modules/.bin/deno");
  const script = join(ROOT, "test/storage/redis_operations_fuzz_run.ts");
  const { stdout, stderr } = spawnSync(deno, ["run", "-A", "--quiet", script], {
    encoding: "utf8",
  });
  expect(stderr).toBe("");
  expect(stdout).toBe("passed on node:sqlite\n");
});
