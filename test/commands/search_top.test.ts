import { expect, test } from "bun:test";
import { Prng } from "../../src/base/prng.ts";
import { TopItems } from "../../src/commands/search/query/top.ts";

interface Item {
  readonly id: number;
  readonly key: number;
}

const inOrder = (a: Item, b: Item) => a.key - b.key || a.id - b.id;

test("Top returns the first items, or reports that deletions have used up the spare ones", () => {
  const prng = new Prng(1);
  const outcomes = new Set<boolean>();
  for (let round = 0; round < 500; round++) {
    const count = 1 + prng.below(20);
    const top = new TopItems(count, prng.below(10), inOrder);
    const items = new Map<number, Item>();
    const deletes = round % 2 === 0;
    for (let step = 0; step < 200; step++) {
      const item = { id: deletes ? prng.below(150) : step, key: prng.below(50) };
      top.delete(item.id);
      items.delete(item.id);
      if (deletes && prng.below(4) === 0) continue;
      top.add(item);
      items.set(item.id, item);
    }
    const first = top.topItems();
    outcomes.add(first === undefined);
    if (deletes && first === undefined) continue;
    expect(first).toEqual([...items.values()].sort(inOrder).slice(0, count));
  }
  expect(outcomes.size).toBe(2);
});
