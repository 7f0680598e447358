import { expect, test } from "bun:test";
import { sortByInsertion } from "../../../src/storage/collections/insertion_order.ts";

test("sortByInsertion is a stable sort, whatever the gaps between the numbers", () => {
  for (const length of [0, 16, 17, 1000]) {
    for (const gap of [0, 1, 7, 2 ** 33]) {
      const numberOf = (at: number) => 2 ** 40 + at * 37 % 101 * gap;
      const elements = Array.from({ length }, (_, at) => ({ at, insertion: numberOf(at) }));
      const expected = elements.toSorted((a, b) => a.insertion - b.insertion);
      expect(sortByInsertion(elements)).toEqual(expected);
    }
  }
});
