import { expect, test } from "bun:test";
import { Prng } from "../../../src/base/prng.ts";
import { WriteOrder } from "../../../src/storage/flush/write_order.ts";
import type { CachedKey } from "../../../src/storage/keys/cached_key.ts";

test.each([[0, 1], [100, 1000], [3000, 1], [3000, 2048], [20_000, 2 ** 32 - 1], [3000, 2 ** 44]])(
  "%d records with ids up to %d are sorted by their rows",
  (length, idMax) => {
    const prng = new Prng(length);
    // Beyond 2^32, ids that are close to each other may come in any order.
    const unit = Math.ceil(idMax / 2 ** 31);
    const ids = Array.from({ length }, () => Math.ceil(prng.next() * idMax / unit) * unit);
    const records = ids.map((id, at) => at % 3 === 0 ? { id: 0, rowId: id } : { id, rowId: 0 });
    const order = new WriteOrder(records as CachedKey[]);
    let sorted = order.step();
    while (sorted === undefined) sorted = order.step();
    expect(sorted.map(({ id, rowId }) => id + rowId)).toEqual(ids.sort((a, b) => a - b));
    expect(new Set(sorted).size).toBe(length);
  },
);
