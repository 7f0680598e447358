import { expect, test } from "bun:test";
import { Prng } from "../../../src/base/prng.ts";
import type { Bytes } from "../../../src/base/bytes.ts";
import type { Collection } from "../../../src/storage/collections/collection.ts";
import type { Collections } from "../../../src/storage/collections/types.ts";
import { NO_EXPIRY, type RedisOperations } from "../../../src/storage/redis_operations.ts";
import { pageOfCollection } from "../fuzz/collections.ts";
import { makeOpen } from "../fuzz/sparse_ops.ts";

// Compares collections whose elements are only in SQL with the same ones in memory.

const open = makeOpen();

const TYPES = ["hash", "set", "zset"] as const;
type Type = typeof TYPES[number];

interface Step {
  readonly type: Type;
  readonly call: "put" | "remove" | "read" | "count" | "random";
  readonly name: Bytes;
  readonly number: number;
}

/** Runs a step and returns its results. */
function run(ops: RedisOperations, { type, call, name, number }: Step): unknown {
  if (call === "count") return ops.find(0, type)?.size;
  if (call !== "put" && call !== "remove" && ops.find(0, type) === undefined) return undefined;
  if (call === "random") {
    return type === "zset" || ops.collection(0, type, type)!.random(() => number / 5);
  }
  if (type === "hash") {
    if (call === "read") return ops.collection(0, type, type)!.get(name)?.value;
    const hash = ops.edit(0, type, type);
    return call === "remove" ? hash.remove(name) : hash.set(name, `${number}`, NO_EXPIRY);
  }
  if (type === "set") {
    if (call === "read") return ops.collection(0, type, type)!.has(name);
    const set = ops.edit(0, type, type);
    return call === "remove" ? set.remove(name) : set.add(name);
  }
  if (call === "read") return ops.collection(0, type, type)!.score(name);
  const zset = ops.edit(0, type, type);
  return call === "remove" ? zset.remove(name) : zset.set(name, number);
}

/** Returns all elements in order. */
function elements(ops: RedisOperations, type: Type): string {
  if (ops.find(0, type) === undefined) return "absent";
  if (type === "hash") {
    const all = [...ops.collection(0, type, type)!.entries()];
    return JSON.stringify(all.map(([name, { value }]) => [name, value]));
  }
  if (type === "set") return JSON.stringify([...ops.collection(0, type, type)!.members()]);
  const zset = ops.collection(0, type, type)!;
  const { elements } = zset.scan(0, 1000);
  return JSON.stringify(elements.map((name) => [name, zset.score(name)]));
}

function makeStep(prng: Prng): Step {
  const calls = ["put", "put", "put", "remove", "remove", "read", "count", "random"] as const;
  const call = calls[prng.below(calls.length)];
  const n = prng.below(40);
  const name = n % 7 === 0 ? `\xe9${n}\0` : `f${n}`;
  return { type: TYPES[prng.below(3)], call, name, number: prng.below(5) };
}

for (const seed of [1, 2, 3, 4]) {
  test(`collections in SQL answer as those in memory, seed ${seed}`, () => {
    const prng = new Prng(seed);
    const sparse = open(prng, 0, 3);
    const whole = open(prng, 1e9, 1e9);
    let index = 0;
    let used = 0;
    for (let i = 0; i < 1500; i++) {
      const steps = Array.from({ length: 1 + prng.below(4) }, () => makeStep(prng));
      for (const step of steps) {
        expect([step, run(sparse, step)]).toEqual([step, run(whole, step)]);
      }
      index++;
      for (const ops of [sparse, whole]) {
        ops.setApplied({ ...ops.applied, index, version: 2 });
        if (prng.below(3) === 0) ops.flushStep(prng.below(8));
        if (prng.below(40) === 0) ops.flushAll();
      }
      const type = TYPES[prng.below(3)];
      // As on a node whose cache has just evicted elements.
      if (prng.below(10) === 0) {
        const collection = sparse.collection(0, type, type) as unknown as Collection | undefined;
        collection?.shed(3);
      }
      if ((sparse.find(0, type)?.size ?? 0) > 3) {
        const collection = sparse.collection(0, type, type) as unknown as Collection;
        if (collection.isSparse) used++;
      }
      const [cursor, count] = [prng.below(60), 1 + prng.below(6)];
      expect(pageOfCollection(sparse, 0, type, cursor, count))
        .toBe(pageOfCollection(whole, 0, type, cursor, count));
      expect(sparse.find(0, type)?.encoding).toBe(whole.find(0, type)?.encoding as string);
      if (prng.below(4) === 0) expect(elements(sparse, type)).toBe(elements(whole, type));
      if (prng.below(50) === 0) sparse.del(0, type), whole.del(0, type);
      if (prng.below(60) === 0) {
        for (const ops of [sparse, whole]) ops.copy(0, type, 0, "other");
        for (const ops of [sparse, whole]) ops.rename(0, "other", 0, type);
      }
    }
    expect(used).toBeGreaterThan(200);
    for (const ops of [sparse, whole]) {
      ops.setApplied(ops.applied);
      void ops.close();
    }
  });
}

test.each([1, 2, 3, 4, 5, 6])(
  "busy collections return to memory as they change, seed %d",
  (seed) => {
    const prng = new Prng(seed);
    const both = [open(prng, 1e9, 3), open(prng, 1e9, 1e9)];
    const [busy, whole] = both;
    const type = TYPES[seed % 3];
    const step = (call: Step["call"]) => {
      // The newest elements come and go most, so that their places are taken again.
      const n = prng.below(2) === 0 ? prng.below(120) : 110 + prng.below(10);
      const next = { type, call, name: `f${n}`, number: prng.below(5) };
      expect([next, run(busy, next)]).toEqual([next, run(whole, next)]);
      for (const ops of both) {
        ops.setApplied({ ...ops.applied, index: ops.applied.index + 1, version: 2 });
        if (prng.below(6) === 0) ops.flushAll();
      }
    };
    for (let left = 300; left > 0; left--) step("put");
    const prices: number[] = [];
    let partial = 0;
    for (let round = 0; round < 3; round++) {
      busy.flushAll();
      const collection = busy.collection(0, type, type) as unknown as Collection;
      expect(collection.shed(3)).toBe(true);
      const emptyBytes = collection.bytes;
      let steps = 0;
      for (; collection.isSparse && steps < 20_000; steps++) {
        step((["put", "put", "remove", "read", "random"] as const)[prng.below(5)]);
        if (collection.isSparse && collection.bytes > emptyBytes) partial++;
      }
      expect(collection.isSparse).toBe(false);
      expect(elements(busy, type)).toBe(elements(whole, type));
      if (type === "zset") {
        const [a, b] = both.map((ops) =>
          Array.from(ops.collection(0, type, type)!.range(0, Infinity), ({ name }) => name)
        );
        expect(a).toEqual(b);
      }
      expect(busy.memory.heldBytes).toBe(whole.memory.heldBytes);
      prices.push(steps);
    }
    expect(partial).toBeGreaterThan(5);
    expect(prices[2]).toBeGreaterThan(2 * prices[0]);
    for (const ops of both) void ops.close();
  },
);

test("an element that takes the place of a removed one returns to memory too", () => {
  const ops = open(new Prng(1), 1e9, 3);
  const names = Array.from({ length: 1000 }, (_, n) => `m${n}`);
  const set = ops.edit(0, "set", "set");
  const collection = set as unknown as Collection;
  set.addAll(names);
  ops.setApplied({ ...ops.applied, index: 1, version: 2 });
  ops.flushAll();
  const nearlyAllBytes = 0.99 * collection.bytes;
  collection.shed(3);
  let uses = 0;
  const use = () => ops.collection(0, "set", "set")!.has(names[uses++ % 2]);
  while (collection.bytes < nearlyAllBytes && uses < 10_000) use();
  expect(collection.isSparse).toBe(true);
  for (const name of names.splice(980)) set.remove(name);
  set.add("new");
  for (let left = 10; left > 0; left--) use();
  expect([collection.isSparse, ...set.members()]).toEqual([false, ...names, "new"]);
  ops.setApplied({ ...ops.applied, index: 2 });
  void ops.close();
});

test("a busy collection stays in SQL if it would take much of the cache", () => {
  const ops = open(new Prng(1), 40_000, 3);
  ops.edit(0, "set", "set").addAll(Array.from({ length: 100 }, (_, n) => `m${n}`));
  ops.setApplied({ ...ops.applied, index: 1, version: 2 });
  ops.reload();
  for (let n = 0; n < 5000; n++) ops.collection(0, "set", "set")!.has(`m${n % 100}`);
  expect((ops.collection(0, "set", "set") as unknown as Collection).isSparse).toBe(true);
  void ops.close();
});

test("a large set read as a whole has its members in the order of their places", () => {
  const prng = new Prng(5);
  const ops = open(prng, 0, 3);
  const entry = (change: (set: Collections["set"]) => void) => {
    change(ops.edit(0, "set", "set"));
    ops.setApplied({ ...ops.applied, index: ops.applied.index + 1, version: 2 });
  };
  // Names stored as text and names stored as bytes, with more than two pages of each.
  const names = Array.from(
    { length: 20_000 },
    (_, i) => `${prng.below(1e9)}${"\xe9"[i % 2] ?? ""}`,
  );
  entry((set) => set.addAll(names));
  ops.flushAll();
  const [collection] = [ops.collection(0, "set", "set") as unknown as Collection];
  expect(collection.shed(3)).toBe(true);
  entry((set) => {
    for (const name of names.slice(0, 50)) set.remove(name);
    for (const name of ["new", names[10], "\xe9"]) set.add(name);
  });
  expect(collection.isSparse).toBe(true);
  const expected = [...new Set(names)].slice(50).concat("new", names[10], "\xe9");
  const set = ops.collection(0, "set", "set")!;
  expect([...set.members()]).toEqual(expected);
  expect([...set.members(true)]).toEqual(expected);
  void ops.close();
});

test.each([1, 2, 3])("many draws at once are those of single draws in memory, seed %d", (seed) => {
  const prng = new Prng(seed);
  const both = [open(prng, 0, 3), open(prng, 1e9, 1e9)];
  const [sparse, whole] = both;
  const change = (count: number, removed: number) => {
    for (let left = count; left > 0; left--) {
      const [name, value] = [`f${prng.below(6000)}`, `v${left}`];
      const isRemoved = prng.next() < removed;
      for (const ops of both) {
        const [set, hash] = [ops.edit(0, "set", "set"), ops.edit(0, "hash", "hash")];
        if (isRemoved) set.remove(name), hash.remove(name);
        else set.add(name), hash.set(name, value, NO_EXPIRY);
      }
    }
  };
  const generators = (round: number) =>
    [new Prng(round), new Prng(round)].map((own) => () => own.next());
  change(9000, 0);
  for (let round = 0; round < 8; round++) {
    for (const ops of both) ops.setApplied({ ...ops.applied, index: round + 1, version: 2 });
    if (round % 2 === 0) sparse.reload();
    // Blocks without gaps come first, and changes that SQL does not have later.
    change(round * 10, round < 3 ? 0 : 0.3);
    const [one, other] = generators(round);
    const hash = whole.collection(0, "hash", "hash")!;
    const fields = Array.from({ length: 700 }, () => hash.random(other));
    expect(sparse.collection(0, "hash", "hash")!.draw!(one, 700))
      .toEqual(fields.map((name) => [name, hash.get(name)!.value]));
    const set = whole.edit(0, "set", "set");
    expect(sparse.collection(0, "set", "set")!.draw!(one, 700))
      .toEqual(Array.from({ length: 700 }, () => set.random(other)));
    const popped = Array.from({ length: 200 }, () => {
      const member = set.random(other);
      set.remove(member);
      return member;
    });
    expect(sparse.edit(0, "set", "set").pop!(one, 200)).toEqual(popped);
    expect(elements(sparse, "set")).toBe(elements(whole, "set"));
    expect(sparse.find(0, "set")!.version).toBe(whole.find(0, "set")!.version);
  }
  for (const ops of both) {
    ops.setApplied(ops.applied);
    void ops.close();
  }
});
