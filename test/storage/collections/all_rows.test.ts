import { expect, test } from "bun:test";
import { Prng } from "../../../src/base/prng.ts";
import { sortedByPlace } from "../../../src/storage/collections/all_rows.ts";
import { WorkMeter } from "../../../src/storage/meters/work_meter.ts";

for (const gap of [1, 3, 50]) {
  test(`rows with up to ${gap - 1} free places between them are sorted by place`, () => {
    const prng = new Prng(gap);
    for (const length of [0, 1, 999, 5000]) {
      let place = prng.below(2 ** 40);
      const sorted = Array.from({ length }, (_, at) => [`m${at}`, place += 1 + prng.below(gap)]);
      const shuffled = sorted.map((row) => ({ row, key: prng.next() }))
        .sort((a, b) => a.key - b.key).map(({ row }) => row);
      expect(sortedByPlace(shuffled, new WorkMeter())).toEqual(sorted);
    }
  });
}
