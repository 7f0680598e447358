import { expect, test } from "bun:test";
import { Prng } from "../../../src/base/prng.ts";
import type { ListEnd } from "../../../src/storage/collections/types.ts";
import type { SqlRedisOperations } from "../../../src/storage/keys/sql_operations.ts";
import { makeOpen } from "../fuzz/open_ops.ts";

const open = makeOpen();

function endEntry(ops: SqlRedisOperations, version = 3): void {
  ops.setApplied({ ...ops.applied, version, index: ops.applied.index + 1 });
}

function valuesOf(ops: SqlRedisOperations, key: string): string[] {
  return [...ops.collection(0, key, "list")?.values(0) ?? []];
}

for (const [seed, version] of [[1, 1], [2, 4], [3, 6]]) {
  test(
    `long queues, their trims and their copies are as in an array, seed ${seed}, version ${version}`,
    () => {
      const prng = new Prng(seed);
      // The first drops or takes many elements at once, the second pops each.
      const both = [open(prng, 0), open(prng, 1e9)];
      for (const ops of both) endEntry(ops, version);
      const model: string[] = [];
      let copied: string[] = [];
      for (let step = 0; step < 120; step++) {
        const end: ListEnd = prng.below(2) === 0 ? "head" : "tail";
        const dice = model.length < 10 ? 0 : prng.below(10);
        const most = prng.below(3) === 0 ? 3000 : 5;
        const count = 1 + prng.below(dice < 4 ? most : Math.min(most, model.length - 1));
        const lists = both.map((ops) => ops.edit(0, "list", "list"));
        const at = prng.below(model.length || 1);
        if (dice < 4) {
          for (let n = 0; n < count; n++) {
            const value = n % 7 === 0 ? `\xff${step}` : `${step}:${n}`;
            for (const list of lists) list.push(end, value);
            if (end === "head") model.unshift(value);
            else model.push(value);
          }
        } else if (dice < 8) {
          if (dice < 6) lists[0].drop(end, count);
          const taken = dice === 6 ? lists[0].take(end, count) : undefined;
          for (let n = 0; n < count; n++) {
            const value = end === "head" ? model.shift() : model.pop();
            if (taken !== undefined) expect(taken[n]).toBe(value!);
            for (const list of lists.slice(dice < 7 ? 1 : 0)) expect(list.pop(end)).toBe(value!);
          }
        } else if (dice === 8) {
          for (const list of lists) list.insert(at, "inserted");
          model.splice(at, 0, "inserted");
        } else {
          for (const ops of both) ops.copy(0, "list", 0, "copy");
          copied = model.slice();
        }
        for (const ops of both) {
          endEntry(ops, version);
          if (prng.below(3) === 0) ops.flushStep(prng.below(8));
          if (prng.below(6) === 0) ops.reload();
        }
        const facts = both.map((ops) => [ops.find(0, "list")?.version, ops.usage.bytes(0)]);
        expect([step, facts[0]]).toEqual([step, facts[1]]);
        const sought = model[prng.below(model.length)];
        const offsets = model.toReversed().flatMap((value, at) => value === sought ? [at] : []);
        expect([...both[0].collection(0, "list", "list")!.offsetsOf(sought, true)]).toEqual(
          offsets,
        );
        if (prng.below(5) > 0) continue;
        for (const ops of both) {
          expect([step, valuesOf(ops, "list"), valuesOf(ops, "copy")]).toEqual([
            step,
            model,
            copied,
          ]);
        }
      }
    },
    120_000,
  );
}

test.each(["head", "tail"] as const)("taking all elements from the %s deletes the key", (end) => {
  const ops = open(new Prng(1), 0);
  const values = Array.from({ length: 1000 }, (_, n) => `${n}`);
  ops.edit(0, "list", "list").append(values);
  endEntry(ops);
  ops.reload();
  const taken = ops.edit(0, "list", "list").take(end, values.length);
  expect(taken).toEqual(end === "head" ? values : values.toReversed());
  expect([ops.find(0, "list"), ops.usage.bytes(0)]).toEqual([undefined, 0]);
  endEntry(ops);
  void ops.close();
});
