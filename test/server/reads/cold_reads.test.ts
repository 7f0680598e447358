import { expect, test } from "bun:test";
import { SYSTEM_CLOCK } from "../../../src/base/clock.ts";
import { ColdReads } from "../../../src/server/reads/cold_reads.ts";
import { CacheMisses } from "../../../src/storage/misses/cache_misses.ts";
import { FakeSession, pendingOf } from "../fakes.ts";

test("only part of a long pipeline is prefetched behind a read that waits for the disk", () => {
  let lookups = 0;
  // Only the first page is missing, so no round of loads becomes full.
  const misses = new CacheMisses({ load: () => lookups++ > 0 } as never);
  const cold = new ColdReads({
    ops: { misses } as never,
    clock: SYSTEM_CLOCK,
    schedule() {},
    giveUpRead() {},
    loadData(attempt, { argv }) {
      for (const key of argv.slice(1)) attempt.load({ count: 1, from: [key] } as never);
    },
  });
  const session = new FakeSession(1);
  const read = (at: number) =>
    pendingOf(session, ["EXISTS", ...Array.from({ length: 100 }, (_, key) => `${at}:${key}`)]);
  expect(cold.run(read(0), () => {})).toBe(false);
  for (let at = 1; at < 500; at++) cold.queueIfBehind(read(at));
  expect(cold.countOf(session)).toBe(500);
  expect(lookups).toBeWithin(1000, 5000);
});
