import { expect, test } from "bun:test";
import { LargeReads } from "../../../src/server/admission/large_reads.ts";

test("large reads wait while earlier ones fill their space, and other clients' short ones do not", () => {
  const waiting = new Set<unknown>();
  const queue = {
    add: (_: unknown, each: unknown) => waiting.add(each),
    release: () => waiting.clear(),
  };
  const reads = new LargeReads(10_000, queue as never);
  const [first, second] = [1, 0].map((pendingReads) => ({ pendingReads, deferredReads: [] }));
  const waits = (session: unknown, bytes: number) => reads.holdsBack({ session, bytes } as never);
  reads.admitted({ session: first, bytes: 10_000 } as never);
  expect([waits(second, 50), waits(second, 5000), waits(first, 50)]).toEqual([false, true, true]);
  reads.update();
  expect(waiting.size).toBe(2);
  first.pendingReads = 0;
  reads.update();
  expect([waiting.size, waits(second, 5000)]).toEqual([0, false]);
});
