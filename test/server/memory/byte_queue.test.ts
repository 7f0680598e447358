import { expect, test } from "bun:test";
import { SYSTEM_CLOCK } from "../../../src/base/clock.ts";
import { ByteQueue, type Holder } from "../../../src/server/memory/byte_queue.ts";

/** A queue of 10 bytes, whose first holder has 100. */
function setUp() {
  const timers: (() => void)[] = [];
  const after = (_: number, run: () => void) => (timers.push(run), { cancel() {} });
  const queue = new ByteQueue({ ...SYSTEM_CLOCK, after }, () => 10);
  const events: string[] = [];
  const [first, large, small] = ["first", "large", "small"].map((name): Holder => ({
    timeoutMs: 5000,
    proceed: (hasSpace) => events.push(`${name} ${hasSpace ? "proceeds" : "gives up"}`),
    stalled: () => events.push(`${name} stalled`),
  }));
  const pass = (ms: number) => Array.from({ length: ms / 10 }, () => timers.shift()?.());
  expect([queue.hold(first, 0, 100), queue.hold(large, 0, 50)]).toEqual([true, false]);
  return { queue, events, first, large, small, pass };
}

test("a small holder passes a large one, which proceeds once it is the oldest", () => {
  const { queue, events, first, large, small } = setUp();
  expect(queue.hold(small, 0, 10)).toBe(true);
  queue.release(first);
  queue.serve();
  expect([events, queue.hold(large, 0, 50), queue.bytes]).toEqual([["large proceeds"], true, 60]);
});

test("a waiter gives up only after its timeout without progress", () => {
  const { queue, events, pass } = setUp();
  pass(4000);
  queue.progressed();
  pass(4990);
  expect(events).not.toContain("large gives up");
  pass(10);
  expect(events).toContain("large gives up");
});

test("the oldest holder is stalled when it no longer grows", () => {
  const { queue, events, first, pass } = setUp();
  queue.hold(first, 1e6);
  pass(3000);
  queue.progressed();
  expect(events).toEqual([]);
  pass(3000);
  expect(events).toEqual(["first stalled"]);
});
