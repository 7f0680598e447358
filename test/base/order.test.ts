import { expect, test } from "bun:test";
import { identityOrder, itemsAt, orderTexts } from "../../src/base/order.ts";
import { Prng } from "../../src/base/prng.ts";

/** Texts of few different characters, so that many begin alike, end early or are the same. */
function someTexts(random: Prng, count: number, start: string): string[] {
  const letters = ["\0", "a", "b", "\xff"];
  return Array.from({ length: count }, () => {
    const length = random.nextUint32() % 12;
    const ends = Array.from({ length }, () => letters[random.nextUint32() % letters.length]);
    return start + ends.join("");
  });
}

function compare(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0;
}

test("texts come in the order of their bytes, and the same ones stay in theirs", () => {
  for (let seed = 0; seed < 60; seed++) {
    const texts = someTexts(new Prng(seed), seed * 40, seed % 2 === 0 ? "" : "element:");
    for (const descending of [false, true]) {
      const order = identityOrder(texts.length);
      let steps = 0;
      const step = (count: number) => steps += count;
      orderTexts({ texts, order, descending, step }, 0, order.length);
      const sign = descending ? -1 : 1;
      const expected = [...texts.keys()].sort((a, b) => sign * compare(texts[a], texts[b]));
      expect([...order]).toEqual(expected);
      expect(itemsAt(texts, order)).toEqual(expected.map((at) => texts[at]));
      expect(steps >= texts.length || texts.length < 32).toBe(true);
    }
  }
});

test("only a part of the indexes is sorted", () => {
  const texts = ["d", "c", "b", "a"];
  const order = identityOrder(4);
  orderTexts({ texts, order, descending: false, step: () => {} }, 1, 3);
  expect(itemsAt(texts, order)).toEqual(["d", "b", "c", "a"]);
});

test("texts that end one after the other need no deep calls", () => {
  const count = 2000;
  const texts = Array.from({ length: count }, (_, at) => "a".repeat(4 * (at * 7 % count)));
  for (const descending of [false, true]) {
    const order = identityOrder(count);
    let levels = 0;
    orderTexts({ texts, order, descending, step: () => levels++ }, 0, count);
    const lengths = itemsAt(texts, order).map((text) => text.length / 4);
    expect(descending ? lengths.reverse() : lengths).toEqual([...texts.keys()]);
    expect(levels).toBeLessThan(100);
  }
});

test("a long sort reports its steps while it lasts", () => {
  const texts = Array.from({ length: 200_000 }, (_, at) => `element:${at}`);
  const told: number[] = [];
  const order = identityOrder(texts.length);
  orderTexts({ texts, order, descending: false, step: (count) => told.push(count) }, 0, 200_000);
  expect(Math.max(...told.slice(0, 7))).toBeLessThan(50_000);
  expect(told.slice(0, 7).reduce((sum, count) => sum + count)).toBe(texts.length);
});
