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
