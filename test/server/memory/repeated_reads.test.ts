import { expect, test } from "bun:test";
import { ColdReads } from "../../../src/server/reads/cold_reads.ts";
import { CacheMisses } from "../../../src/storage/misses/cache_misses.ts";
import { FakeSession, pendingOf } from "../fakes.ts";

test.each([[1, 41], [500, 5]])(
  "a read of 40 cold pages with %d ms of work runs %d times",
  (ms, count) => {
    let [nowMs, runs] = [0, 0];
    const loads: (() => void)[] = [];
    const load = (
      _seek: unknown,
      _isUrgent: boolean,
      done: () => void,
    ) => (loads.push(done), false);
    const misses = new CacheMisses({ load, beginRead() {}, endRead() {} } as never);
    const cold = new ColdReads({
      ops: { misses } as never,
      clock: { monotonicMs: () => nowMs },
      schedule() {},
      loadData() {},
      giveUpRead() {},
    });
    const pending = pendingOf(new FakeSession(), ["GET", "key"], 1000);
    const run = () =>
      cold.run(pending, () => {
        runs++;
        nowMs += ms;
        for (let at = 0; at < 40; at++) {
          misses.read({ tree: "keys_by_name", from: [at], count: 1 }, () => {});
        }
      });
    for (run(); !cold.isEmpty; cold.runLoaded(run)) loads.pop()!();
    expect(runs).toBe(count);
  },
);
