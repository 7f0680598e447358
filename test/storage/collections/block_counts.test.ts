import { expect, test } from "bun:test";
import { Prng } from "../../../src/base/prng.ts";
import { BlockCounts } from "../../../src/storage/file_system.ts";

test("each rank is found in its block, while blocks come, change and go", () => {
  const prng = new Prng(3);
  const counts = new BlockCounts();
  const plain: number[] = [];
  for (let step = 0; step < 400; step++) {
    const [block, count] = [prng.below(plain.length), prng.below(4)];
    if (step % 2 === 0) {
      counts.push(count);
      plain.push(count);
    } else if (step % 61 === 0) {
      plain.length = Math.max(1, plain.length - 9);
      counts.truncate(plain.length);
    } else {
      counts.add(block, count - plain[block]);
      plain[block] = count;
    }
    expect(plain.map((_, at) => counts.at(at))).toEqual(plain);
    const places = plain.flatMap((length, at) => Array.from({ length }, (_, rest) => [at, rest]));
    expect(counts.before(plain.length >> 1))
      .toBe(places.filter(([at]) => at < plain.length >> 1).length);
    expect(places.map((_, rank) => [counts.find(rank), counts.rest])).toEqual(places);
  }
});
