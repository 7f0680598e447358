import { expect, test } from "bun:test";
import { hashOf } from "../../src/base/name_hash.ts";
import { recordsOf } from "../../src/storage/cache/batch.ts";
import { Cache } from "../../src/storage/cache/cache.ts";

function filledCache(limitBytes: number, names: readonly string[], isDirty: boolean): Cache {
  const cache = new Cache({ limitBytes, isLive: () => true, onEvict() {} });
  for (const name of names) {
    cache.trim();
    const record = cache.add(hashOf(name, 1), 0, 0, name, 0);
    record.usedAtS = cache.nowS;
    if (isDirty) cache.markDirty(record);
  }
  return cache;
}

const namesOf = (count: number) => Array.from({ length: count }, (_, at) => `key:${at}`);

test("the clock hand moves frozen records without copying them, and the flush gets each once", () => {
  const names = namesOf(20_000);
  const cache = filledCache(4 * 2 ** 20, names, true);
  let copies = 0;
  cache.freeze(() => ++copies > 0);
  const written: string[] = [];
  while (cache.hasFrozen) {
    const batch = cache.takeFrozen();
    if (batch === undefined) continue;
    written.push(...recordsOf(batch).map(({ name }) => name));
    const before = copies;
    cache.sweep();
    cache.trim(written.length % 2 === 0 ? Infinity : 7000);
    expect(copies).toBe(before);
  }
  expect(written.sort()).toEqual(names.sort());
});

test("the index counts against the limit of the cache", () => {
  const limitBytes = 2 ** 20;
  const { heldBytes } = filledCache(limitBytes, namesOf(100_000), false);
  // A record has 72 bytes here, and 8 or more in the index.
  expect(heldBytes + heldBytes / 72 * 8).toBeLessThanOrEqual(limitBytes);
});

test("a cache shrinks to a quarter at most, and regains its limit with time", () => {
  const limitBytes = 4 * 2 ** 20;
  const cache = filledCache(limitBytes, [], false);
  const fill = () => {
    for (const name of namesOf(10_000)) {
      cache.trim();
      Object.assign(cache.add(hashOf(name, 1), 0, 0, name, 1000), {
        valueLength: 1000,
        usedAtS: cache.nowS,
      });
    }
    return Math.round(4 * cache.heldBytes / limitBytes);
  };
  expect(fill()).toBe(4);
  cache.shrink(0);
  expect(cache.heldBytes).toBeLessThan(limitBytes * 0.3);
  expect(fill()).toBe(1);
  cache.setClock(cache.nowS + 30);
  expect(fill()).toBe(4);
});

test("a cache that shrinks keeps its unflushed records", () => {
  const cache = filledCache(4 * 2 ** 20, namesOf(40_000), true);
  const { heldBytes } = cache;
  cache.shrink(0);
  expect(cache.heldBytes).toBe(heldBytes);
});
