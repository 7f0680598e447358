import { expect, test } from "bun:test";
import { hashOf } from "../../../src/base/name_hash.ts";
import { Prng } from "../../../src/base/prng.ts";
import { NameFilter } from "../../../src/storage/keys/stored_names.ts";
import { NO_EXPIRY } from "../../../src/storage/redis_operations.ts";
import { makeOpen } from "../fuzz/open_ops.ts";

const open = makeOpen();

test("a filter has all names that were added, and few others", () => {
  for (const [expected, othersMax] of [[0, 0.12], [200_000, 0.03]]) {
    const filter = new NameFilter(expected);
    for (let at = 0; at < 200_000; at++) filter.add(hashOf(`name:${at}`, 0));
    let others = 0;
    for (let at = 0; at < 200_000; at++) {
      if (!filter.has(hashOf(`name:${at}`, 0))) throw new Error(`name:${at} is missing`);
      if (filter.has(hashOf(`other:${at}`, 0))) others++;
    }
    expect(others / 200_000).toBeLessThan(othersMax);
  }
});

test("keys and elements in state.db are found after many lookups that found nothing", () => {
  const ops = open(new Prng(1), 0);
  const flush = () => {
    ops.setApplied({ ...ops.applied, index: ops.applied.index + 1 });
    ops.flushAll();
  };
  for (let at = 0; at < 3000; at++) {
    ops.set(0, `key:${at}`, `${at}`, NO_EXPIRY);
    ops.edit(0, "set", "set").add(`member:${at}`);
  }
  flush();
  ops.reload();
  const set = () => ops.edit(0, "set", "set");
  for (let at = 0; at < 3000; at++) {
    expect([ops.find(0, `none:${at}`), set().has(`none:${at}`)]).toEqual([undefined, false]);
  }
  const { lookups, misses } = ops.memory;
  for (let at = 3000; at < 4000; at++) ops.find(0, `none:${at}`);
  expect(ops.memory.lookups - lookups).toBe(1000);
  expect(ops.memory.misses - misses).toBeLessThan(100);
  for (let at = 0; at < 3500; at++) {
    ops.set(0, `key:${at}`, `new ${at}`, NO_EXPIRY);
    expect(set().add(`member:${at}`)).toBe(at >= 3000);
    if (at % 1000 === 0) flush();
  }
  expect([ops.size(0), set().size]).toEqual([3501, 3500]);
  flush();
  ops.reload();
  expect([ops.size(0), set().size, ops.find(0, "key:7")?.value]).toEqual([3501, 3500, "new 7"]);
});
