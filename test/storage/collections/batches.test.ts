import { expect, test } from "bun:test";
import { Prng } from "../../../src/base/prng.ts";
import type { Collections } from "../../../src/storage/collections/types.ts";
import { SqlRedisOperations } from "../../../src/storage/keys/sql_operations.ts";
import { loadSqlite } from "../../../src/storage/sqlite/load.ts";

const driver = await loadSqlite();

/** A separate database with the set "k". */
class Side {
  readonly ops = new SqlRedisOperations(
    driver.open(":memory:", { memory: true, synchronous: "normal" }),
    { cacheBytes: 1e8, now: () => 0 },
  );
  index = 0;

  entry(version: number, change: (set: Collections["set"]) => void): void {
    change(this.ops.edit(0, "k", "set"));
    this.ops.setApplied({ ...this.ops.applied, index: ++this.index, term: 1, version });
  }

  /** Returns everything that the state stores about the set, and the pages of its iterations. */
  get seen(): unknown {
    const set = this.ops.collection(0, "k", "set");
    const { version, size, encoding } = this.ops.find(0, "k") ?? {};
    const pages = set?.page({ before: Infinity, count: 3, gapsMax: 100 });
    return [version, size, encoding, set?.lineage, pages, [...set?.members() ?? []]];
  }
}

test("members that come together leave the state that they leave one by one", () => {
  for (const dataVersion of [1, 2]) {
    const prng = new Prng(dataVersion);
    const [each, all] = [new Side(), new Side()];
    for (let i = 0; i < 400; i++) {
      const names = () => Array.from({ length: prng.below(5) }, () => `m${prng.below(12)}`);
      const [removed, added] = [names(), names()];
      each.entry(dataVersion, (set) => {
        for (const name of removed) set.remove(name);
        for (const name of added) set.add(name);
      });
      all.entry(dataVersion, (set) => {
        for (const name of removed) set.remove(name);
        set.addAll(added);
      });
      expect(all.seen).toEqual(each.seen);
      if (prng.below(10) === 0) { for (const { ops } of [each, all]) ops.flushAll(); }
    }
  }
});
