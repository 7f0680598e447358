import { expect, spyOn, test } from "bun:test";
import { OldestKeys } from "../../src/base/oldest_keys.ts";
import { Prng } from "../../src/base/prng.ts";

test("OldestKeys gives the map's first key through renewals and evictions, with few iterators", () => {
  const map = new Map<number, object>();
  const oldest = new OldestKeys(map);
  const iterators = spyOn(map, Symbol.iterator);
  const prng = new Prng(1);
  for (let step = 0; step < 10_000; step++) {
    const key = prng.below(2000);
    map.delete(key);
    map.set(key, {});
    expect(oldest.first()).toBe(map.keys().next().value);
    if (map.size > 1000) map.delete(oldest.first()!);
  }
  expect(iterators.mock.calls.length).toBeWithin(1, 200);
  map.clear();
  expect(oldest.first()).toBeUndefined();
});
