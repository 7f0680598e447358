import { expect, test } from "bun:test";
import { Prng } from "../../../src/base/prng.ts";
import { BLOCKS_VERSION } from "../../../src/storage/blocks/block_table.ts";
import type { Collection } from "../../../src/storage/collections/collection.ts";
import type { SqlRedisOperations } from "../../../src/storage/keys/sql_operations.ts";
import { NO_EXPIRY } from "../../../src/storage/redis_operations.ts";
import {
  dumpCollection,
  type FuzzValues,
  makeSteps,
  pageOfCollection,
  runSteps,
} from "../fuzz/collections.ts";
import { makeOpen } from "../fuzz/sparse_ops.ts";

// Compares collections whose rows are copied in SQL by a later flush with copies in memory.

const open = makeOpen();
const TYPES = ["hash", "set", "zset", "list", "stream"] as const;
const KEYS = ["a", "b", "c"];

function seen(ops: SqlRedisOperations, key: string): unknown {
  const record = ops.find(0, key);
  if (record === undefined) return "absent";
  const { version, size, encoding } = record;
  const pages = [0, 7].map((cursor) => pageOfCollection(ops, 0, key, cursor, 3));
  return [version, size, encoding, dumpCollection(ops, 0, key), pages];
}

for (const type of TYPES) {
  test(`a ${type} copied in SQL is the same as one copied in memory`, () => {
    const prng = new Prng(TYPES.indexOf(type) + 1);
    const values: FuzzValues = {
      prng,
      name: () => `f${prng.below(30)}`,
      value: () => ["", "x", "\xe9\0", "1"][prng.below(4)],
      expiry: () => NO_EXPIRY,
    };
    const shared = open(prng, 0, 3);
    const whole = open(prng, 1e9, 1e9);
    let used = 0;
    for (let index = 1; index <= 700; index++) {
      for (let left = prng.below(3); left > 0; left--) {
        const [key, other] = [KEYS[prng.below(3)], KEYS[prng.below(3)]];
        const dice = prng.below(14);
        const steps = makeSteps(type, values);
        for (const ops of [shared, whole]) {
          if (dice === 0) ops.del(0, key);
          else if (dice > 8) runSteps(ops, 0, key, type, steps);
          else if (dice < 6) ops.copy(0, key, 0, other);
        }
        // Nothing has written the copy yet, so it was not read from SQL either.
        const copy = shared.collection(0, other, type) as Collection | undefined;
        if (dice > 0 && dice < 6 && key !== other && copy?.isSparse && !copy.hasRows) used++;
      }
      for (const ops of [shared, whole]) {
        ops.setApplied({ ...ops.applied, index, version: index < 350 ? 2 : BLOCKS_VERSION });
        if (prng.below(3) === 0) ops.flushStep(prng.below(8));
        if (prng.below(30) === 0) ops.flushAll();
      }
      const key = KEYS[prng.below(3)];
      expect([index, key, seen(shared, key)]).toEqual([index, key, seen(whole, key)]);
    }
    expect(used).toBeGreaterThan(5);
    for (const ops of [shared, whole]) void ops.close();
  });
}
