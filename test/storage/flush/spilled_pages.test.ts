import { afterAll, expect, test } from "bun:test";
import { STATE_VERSION_NEWEST } from "../../../src/state_versions.ts";
import { ApplyingNode, removeAll } from "../../server/writes/applying_node.ts";
import type { Cache } from "../../../src/storage/cache/cache.ts";

afterAll(removeAll);

test("a flush is due whenever writers wait for one, also for spilled pages", async () => {
  const node = new ApplyingNode(1, { cacheBytes: 1_000_000 });
  const { ops } = node.storage;
  ops.setApplied({ ...ops.applied, version: STATE_VERSION_NEWEST });
  const fields = Array.from({ length: 2000 }, (_, at) => [`${at}`, "v".repeat(1000)]).flat();
  let firstSequence = 0;
  const apply = (...argv: string[]) =>
    node.apply(1, {
      node: 2,
      incarnation: 1,
      firstSequence: ++firstSequence,
      commands: [{ db: 0, argv }],
    });
  apply("HSET", "h", ...fields);
  ops.flushAll();
  // The deletion frees the changed pages in memory, but not those in the file.
  apply("HSET", "h", ...fields.map((word) => word.toUpperCase()));
  apply("DEL", "h");
  (ops.cache as Cache).evictAll();
  for (let at = 0; !ops.unwritten.needsThrottling; at += 100) {
    apply("MSET", ...Array.from({ length: 100 }, (_, i) => [`${at + i}`, ""]).flat());
  }
  expect(ops.flushWaitMs()).toBe(0);
  await node.storage.close();
});

test("changed strings beyond the cache are spilled, and read before and after their flush", async () => {
  const node = new ApplyingNode(1, { cacheBytes: 200_000 });
  const { ops } = node.storage;
  ops.setApplied({ ...ops.applied, version: STATE_VERSION_NEWEST });
  const keys = Array.from({ length: 100 }, (_, at) => `key:${at}`);
  const commands = keys.map((key) => ({ db: 0, argv: ["SET", key, key.repeat(2000)] }));
  node.apply(1, { node: 2, incarnation: 1, firstSequence: 1, commands });
  expect((ops.cache as Cache).heldBytes).toBeLessThan(300_000);
  for (const _ of ["dirty", "clean"]) {
    expect(keys.filter((key) => ops.find(0, key)?.value !== key.repeat(2000))).toEqual([]);
    ops.flushAll();
  }
  await node.storage.close();
});
