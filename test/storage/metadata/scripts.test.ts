import { expect, test } from "bun:test";
import { ScriptsTable } from "../../../src/storage/metadata/scripts.ts";

const sha1 = (i: number) => String(i).padStart(40, "0");

test("a full ScriptsTable evicts the oldest script, and never the newest", () => {
  const table = new ScriptsTable(1000);
  for (let i = 0; i < 10; i++) table.add(0, sha1(i), `return ${i}`);
  expect(table.usage(0).bytes).toBeLessThanOrEqual(1000);
  expect(table.usage(0).count).toBe(4);
  expect(table.find(0, sha1(5))).toBeUndefined();
  expect(table.find(0, sha1(6))).toBe("return 6");
  expect(table.rows.map(([, data]) => data.slice(40))).toEqual(
    [6, 7, 8, 9].map((i) => `return ${i}`),
  );
  table.add(0, sha1(99), "x".repeat(5000));
  expect(table.usage(0).count).toBe(1);
  expect(table.find(0, sha1(99))).toHaveLength(5000);
  table.clear(0);
  expect([table.usage(0).count, table.usage(0).bytes, table.rows]).toEqual([0, 0, []]);
});

test("the scripts of EVAL displace only each other, the least recently used first", () => {
  const table = new ScriptsTable(1000);
  table.add(0, sha1(100), "loaded");
  table.add(0, sha1(101), "loaded later", "evaluated");
  table.renew(0, sha1(101), "loaded");
  table.add(0, sha1(102), "in use", "evaluated");
  for (let i = 0; i < 10; i++) {
    table.add(0, sha1(i), "once", "evaluated");
    table.renew(0, sha1(102), "evaluated");
    // As after a restart.
    if (i === 5) table.onLoaded();
  }
  expect(table.scripts.map((script) => Number(script.sha1))).toEqual([100, 101, 7, 8, 9, 102]);
  expect(table.evictedCount).toBe(7);
  table.clear(0);
  expect(table.rows).toEqual([]);
});
