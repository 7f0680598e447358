import { expect, test } from "bun:test";
import type { Entry } from "../../../../src/raft/types.ts";
import { ColdEntries } from "../../../../src/server/features/cold_data/cold_entries.ts";
import { STATE_VERSION_NEWEST } from "../../../../src/state_versions.ts";
import { CacheMisses } from "../../../../src/storage/misses/cache_misses.ts";
import type { PageLoader } from "../../../../src/storage/misses/types.ts";
import type { RedisOperations } from "../../../../src/storage/redis_operations.ts";

/** Returns how many keys are read while the first of 2,000 entries waits for one missing page. */
function keysReadAhead(commandOf: (name: string) => string[]): number {
  let loads = 0;
  const loader: Partial<PageLoader> = {
    isSlow: true,
    beginRead: () => 0,
    endRead: () => 0,
    // All other pages are in the file cache.
    load: () => loads++ > 0,
  };
  const misses = new CacheMisses(loader as PageLoader);
  const ops = {
    misses,
    applied: { version: STATE_VERSION_NEWEST },
    nextExpiryMs: () => Infinity,
    load: (_: number, key: string) =>
      misses.read({ tree: "keys", from: [key], count: 1 }, () => false),
  };
  const entries = Array.from({ length: 2000 }, (_, at) => {
    const argv = commandOf(`k${at}`);
    const local = { timeMs: 0, segments: [{ node: 1, commands: [{ db: 0, argv }] }] };
    return { kind: "normal", data: argv.join(""), local } as unknown as Entry;
  });
  const cold = new ColdEntries(ops as unknown as RedisOperations, 1, () => {});
  expect(cold.pauseIfCold(entries, 0)).toBe(true);
  return loads - 1;
}

const pairs = (name: string) => Array.from({ length: 200 }, (_, at) => [`${name}:${at}`, "v"]);

test.each([
  ["small writes", (name: string) => ["SET", name, "v"], 500, 1100],
  ["writes of many keys", (name: string) => ["MSET", ...pairs(name).flat()], 500, 2000],
  ["large values", (name: string) => ["SET", name, "v".repeat(20_000)], 100, 200],
])("a waiting entry reads a bounded part of a backlog of %s", (_, commandOf, min, max) => {
  const keys = keysReadAhead(commandOf);
  expect(keys).toBeGreaterThan(min);
  expect(keys).toBeLessThan(max);
});
