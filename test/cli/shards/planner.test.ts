import { describe, expect, test } from "bun:test";
import {
  MOVE_BYTES_MAX,
  type OwnedSlots,
  type PlannedMove,
  planRebalance,
  planRemoval,
} from "../../../cli/shards/planner.ts";
import { Prng } from "../../../src/base/prng.ts";
import { countSlots, formatRanges, rangesOf, slotMask, SLOTS } from "../../../src/base/slots.ts";

const MB = 1_000_000;

function sizes(of: (slot: number) => number): Float64Array {
  return Float64Array.from({ length: SLOTS }, (_, slot) => of(slot));
}

/** `count` shards, of which the first `filled` have equal ranges. */
function layout(count: number, filled = 1): OwnedSlots[] {
  const start = (at: number) => Math.floor(at * SLOTS / filled);
  return Array.from(
    { length: count },
    (_, at) => ({ id: `${at}`, slots: at < filled ? [[start(at), start(at + 1) - 1]] : [] }),
  );
}

function after(shards: readonly OwnedSlots[], moves: readonly PlannedMove[]): OwnedSlots[] {
  const masks = shards.map(({ slots }) => slotMask(slots));
  for (const { source, target, slots } of moves) {
    for (const [first, last] of slots) {
      if (masks[+source].subarray(first, last + 1).includes(0)) throw new Error("not the owner");
      masks[+source].fill(0, first, last + 1);
      masks[+target].fill(1, first, last + 1);
    }
  }
  return shards.map(({ id }) => ({ id, slots: rangesOf(masks[+id]) }));
}

function megabytes(shards: readonly OwnedSlots[], bytes: Float64Array): number[] {
  return shards.map(({ slots }) =>
    Math.round(slotMask(slots).reduce((sum, has, slot) => sum + has * bytes[slot], 0) / MB)
  );
}

describe("planRebalance", () => {
  test.each([
    ["no data", layout(3), sizes(() => 0), ["0-5461", "5462-10922", "10923-16383"]],
    ["a few keys", layout(2), sizes((slot) => slot < 9 ? 99 : 0), ["0-8191", "8192-16383"]],
    ["a third shard", layout(3, 2), sizes(() => 0), [
      "0-5461",
      "8192-13652",
      "5462-8191 13653-16383",
    ]],
    ["one used slot", layout(2), sizes((slot) => slot === 5 ? MB : 0), ["0-8191", "8192-16383"]],
    ["a small difference", layout(2, 2), sizes((slot) => slot < 8192 ? 103 : 100), [
      "0-8191",
      "8192-16383",
    ]],
  ])("spreads the slots with %s", (_, shards, bytes, ranges) => {
    expect(after(shards, planRebalance(shards, bytes)).map(({ slots }) => formatRanges(slots)))
      .toEqual(ranges);
  });

  test.each([
    ["uniform data", layout(4), sizes(() => 80 * MB / SLOTS), [20, 20, 20, 20], 6],
    ["data in a tenth of the slots", layout(2, 2), sizes((slot) => slot < 1600 ? MB / 20 : 0), [
      40,
      40,
    ], 4],
    ["ten hash tags", layout(3), sizes((slot) => slot % 1700 === 0 ? MB : 0), [3, 3, 4], 9],
    [
      "a slot above a fair share",
      layout(3),
      sizes((slot) => slot === 9000 ? 90 * MB : 20 * MB / SLOTS),
      [10, 10, 90],
      8,
    ],
    ["two large slots", layout(3), sizes((slot) => slot < 2 ? 30 * MB : 39 * MB / SLOTS), [
      33,
      33,
      33,
    ], 8],
  ])("evens out %s in few ranges", (_, shards, bytes, loads, rangesMax) => {
    const result = after(shards, planRebalance(shards, bytes));
    expect(megabytes(result, bytes).sort((a, b) => a - b)).toEqual(loads);
    expect(result.flatMap(({ slots }) => slots).length).toBeLessThanOrEqual(rangesMax);
  });

  test("spreads empty slots beside the data", () => {
    const moves = planRebalance(layout(2), sizes((slot) => slot < 100 ? MB : 0));
    expect(moves.map(({ slots, bytes }) => [countSlots(slots), bytes])).toEqual([[8192, 50 * MB]]);
  });

  test("splits large moves", () => {
    const moves = planRebalance(layout(2), sizes(() => 100_000));
    expect(moves.map(({ bytes }) => bytes <= MOVE_BYTES_MAX)).toEqual([true, true, true, true]);
  });

  test("gives a 64th shard its share, and moves nothing else", () => {
    const bytes = sizes(() => MB);
    const moves = planRebalance(layout(64, 63), bytes);
    expect(new Set(moves.map(({ target }) => target))).toEqual(new Set(["63"]));
    expect(megabytes(after(layout(64, 63), moves), bytes)[63]).toBeGreaterThan(250);
  });

  test("plans nothing the second time", () => {
    const random = new Prng(1);
    for (let run = 0; run < 40; run++) {
      const count = 2 + random.below(6);
      const shards = layout(count, 1 + random.below(count));
      const rarity = 2 ** random.below(14);
      const bytes = sizes(() => random.below(rarity) === 0 ? 2 ** random.below(1 + run % 28) : 0);
      expect(planRebalance(after(shards, planRebalance(shards, bytes)), bytes)).toEqual([]);
    }
  });
});

describe("planRemoval", () => {
  test.each([
    ["no data", layout(3, 3), sizes(() => 0), [0, 8192, 8192]],
    ["an empty shard", layout(3, 2), sizes(() => 100), [0, 8192, 8192]],
    ["a large shard", layout(4, 4), sizes((slot) => slot >= 12_288 ? 900 : 100), [
      0,
      6144,
      6144,
      4096,
    ]],
  ])("fills the smallest shards with %s", (_, shards, bytes, counts) => {
    const moves = planRemoval(shards, bytes, "0");
    expect(after(shards, moves).map(({ slots }) => countSlots(slots))).toEqual(counts);
    expect(moves.every(({ source, slots }) => source === "0" && slots.length === 1)).toBe(true);
  });
});
