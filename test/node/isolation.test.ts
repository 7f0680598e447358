import { expect, test } from "bun:test";
import { Isolation } from "../../src/node/isolation.ts";

const FOLLOWER = {
  role: "follower",
  contactMs: 0,
  confirmedMs: -Infinity,
  baseTimeoutMs: 400,
} as const;

/** Checks every 100 ms, and returns the first time at which the node is isolated. */
function isolatedAt(isolation: Isolation, fromMs: number, changes = {}): number | undefined {
  for (let nowMs = fromMs; nowMs < fromMs + 60_000; nowMs += 100) {
    if (isolation.check(nowMs, { ...FOLLOWER, ...changes })) return nowMs;
  }
  return undefined;
}

test("a node is isolated four seconds after its last contact, until the next", () => {
  const isolation = new Isolation();
  expect(isolatedAt(isolation, 0)).toBe(4000);
  expect(isolatedAt(isolation, 4100, { contactMs: 4100 })).toBe(8100);
});

test("a node that has never had a leader counts from its start", () => {
  expect(isolatedAt(new Isolation(), 50_000, { contactMs: -Infinity })).toBe(54_000);
});

test("a slow cluster gets the time for its election", () => {
  expect(isolatedAt(new Isolation(), 0, { baseTimeoutMs: 5000 })).toBe(15_000);
});

test("a leader is never isolated, and a former one counts from its last majority", () => {
  const isolation = new Isolation();
  expect(isolatedAt(isolation, 0, { role: "leader" })).toBeUndefined();
  isolation.check(60_000, { ...FOLLOWER, role: "leader", confirmedMs: 59_000 });
  expect(isolatedAt(isolation, 60_200)).toBe(63_000);
});

test("the time in which the process does not run does not count", () => {
  const isolation = new Isolation();
  isolation.check(0, FOLLOWER);
  expect(isolatedAt(isolation, 30_000)).toBe(32_900);
  expect(isolation.check(90_000, FOLLOWER)).toBe(true);
});
