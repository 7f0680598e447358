import { expect, test } from "bun:test";
import { hashOf } from "../../src/base/name_hash.ts";
import { StoredNames } from "../../src/storage/keys/stored_names.ts";
import { CacheMisses } from "../../src/storage/misses/cache_misses.ts";

test("one long command fills the filter of names, although no load of the slow disk ends", () => {
  const loader = { isSlow: true, load: () => false, beginRead: () => 0, endRead() {} };
  const misses = new CacheMisses(loader as never);
  const page = () =>
    misses.read({ tree: "keys", from: [0], count: 1 }, () => [{ id: 1, key: "a" }]);
  const hash = (name: string) => hashOf(name, 1);
  const names = new StoredNames({ misses, page } as never, { slot: 0, keys: 1 }, hash);
  for (let lookups = 0; lookups < 1000; lookups++) names.recordMiss();
  expect([names.mayHave(hash("a")), names.mayHave(hash("b"))]).toEqual([true, false]);
});
