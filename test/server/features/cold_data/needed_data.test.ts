import { expect, test } from "bun:test";
import { loadCommands } from "../../../../src/server/features/cold_data/needed_data.ts";
import { Attempt, CacheMisses } from "../../../../src/storage/misses/cache_misses.ts";
import type { PageLoader } from "../../../../src/storage/misses/types.ts";
import type { RedisOperations } from "../../../../src/storage/redis_operations.ts";

const NAMES = Array.from({ length: 5000 }, (_, at) => `k${at}`);

test.each([
  ["the keys of a command", [["MGET", ...NAMES]]],
  ["the fields of a hash", [["HMGET", "k0", ...NAMES]]],
  ["the commands of an entry", NAMES.map((name) => ["HGET", name, "k0"])],
])("each round of loads continues after the last: %s", (_, lines) => {
  const loading: (() => void)[] = [];
  const loader: Partial<PageLoader> = {
    beginRead: () => 0,
    endRead: () => 0,
    load(_seek, _isUrgent, done) {
      loading.push(done);
      return false;
    },
  };
  const misses = new CacheMisses(loader as PageLoader);
  // Nothing stays in the cache, so each lookup reaches the file.
  const read: string[] = [];
  const get = (name: string) =>
    misses.read({ tree: "keys", from: [name], count: 1 }, () => read.push(name) > 0);
  const ops = { load: (_: number, key: string) => get(key), collection: () => ({ get }) };
  const attempt = new Attempt(misses, true);
  const commands = lines.map((argv) => ({ db: 0, argv }));
  do {
    for (const done of loading.splice(0)) done();
    loadCommands(attempt, ops as unknown as RedisOperations, commands, commands);
  } while (attempt.isWaiting);
  expect(new Set(read).size).toBe(NAMES.length);
  expect(read.length).toBeLessThan(3 * NAMES.length);
});
