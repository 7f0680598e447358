/** Results and work depend on the keys that exist, and not on those that were deleted. */

import { expect, test } from "bun:test";
import { Prng } from "../../../src/base/prng.ts";
import type { DataCommand } from "../../../src/commands/command.ts";
import { DataContext } from "../../../src/commands/data_context.ts";
import { IdSet } from "../../../src/commands/search/query/execute.ts";
import { resolve } from "../../../src/commands/table.ts";
import { SINCE } from "../../../src/state_versions.ts";
import { SqlRedisOperations } from "../../../src/storage/keys/sql_operations.ts";
import { loadSqlite } from "../../../src/storage/sqlite/load.ts";

const driver = await loadSqlite();
const KEYS = 5000;

/** By the number of a lasting key, how many short-lived ones come before it. */
const HISTORIES: Readonly<Record<string, (key: number) => number>> = {
  "old keys": (key) => key === KEYS - 1 ? 30_000 : 0,
  "new keys": (key) => key === 0 ? 30_000 : 0,
  "batches": (key) => key % 500 === 0 ? 3000 : 0,
  "a steady turnover": () => 6,
  "an import, then a turnover": (key) => key > 4700 ? 100 : 0,
};

/** Makes that history on a node that flushes before or after the deletions, and reads from it. */
async function observe(history: string, flush: "before" | "after") {
  const sql = driver.open("sparse", { synchronous: "normal", memory: true });
  const ops = new SqlRedisOperations(sql, { cacheBytes: 2 ** 25, now: () => 0 });
  ops.setApplied({ ...ops.applied, version: SINCE.sparseIds });
  const context = new DataContext(ops, new Prng(1));
  const run = (argv: string[]) => {
    const reply = (resolve(argv) as DataCommand).run(context, argv);
    ops.setApplied(ops.applied);
    return reply;
  };
  const deletion = ["DEL"];
  for (let key = 0; key < KEYS; key++) {
    for (let left = HISTORIES[history](key); left > 0; left--) {
      deletion.push(`lock:${deletion.length}`);
      run(["SET", deletion.at(-1)!, "1"]);
    }
    run(["SET", key % 1000 === 0 ? `rare:${key}` : `key:${key}`, "1"]);
    if (flush === "before" && key === KEYS - 200) ops.flushAll();
  }
  run(deletion);
  if (flush === "after") ops.flushAll();
  const drawn = Array.from({ length: flush === "after" ? 1000 : 50 }, () => run(["RANDOMKEY"]));
  const pages: [cursor: string, keys: string[]][] = [];
  while (pages.at(-1)?.[0] !== "0") {
    pages.push(run(["SCAN", pages.at(-1)?.[0] ?? "0", "MATCH", "rare:*"]) as [string, string[]]);
  }
  await ops.close();
  return { drawn, pages };
}

test.each(Object.keys(HISTORIES))("RANDOMKEY and SCAN MATCH after %s", async (history) => {
  const { drawn, pages } = await observe(history, "after");
  // Equal probabilities give 906 on average.
  expect(new Set(drawn).size).toBeGreaterThan(860);
  expect(pages.flatMap(([, keys]) => keys)).toHaveLength(5);
  expect(pages).toHaveLength(10);
  expect(await observe(history, "before")).toEqual({ drawn: drawn.slice(0, 50), pages });
});

test("IdSet has ids of any size and distance", () => {
  const ids = [1, 29, 30, 31, 4096, 2 ** 32 - 1, 2 ** 32, 2 ** 43 + 29];
  const set = new IdSet();
  for (const id of [...ids.toReversed(), 2, 30]) set.add(id);
  set.delete(2);
  expect([set.size, [...set], set.has(2), set.has(2 ** 32)]).toEqual([8, ids, false, true]);
});
