import { beforeEach, expect, test } from "bun:test";
import type { RunnableCommand } from "../../../src/commands/command.ts";
import { resolve } from "../../../src/commands/table.ts";
import type { Session } from "../../../src/server/clients/session.ts";
import { WriteThrottle } from "../../../src/server/admission/throttle.ts";
import { NO_EXPIRY } from "../../../src/storage/redis_operations.ts";
import { UnwrittenData } from "../../../src/storage/flush/unwritten_data.ts";
import { ModelRedisOperations } from "../../storage/model/redis_operations.ts";
import { FakeSession, FakeWaiting } from "../fakes.ts";
import { requestOf } from "../../../src/server/clients/request.ts";

const CACHE_BYTES = 10_000_000;

let ops: ModelRedisOperations;
let cache:
  & { generation: number; isFlushing: boolean }
  & Record<`${"dirty" | "frozen" | "spilled"}Bytes`, number>;
let unwritten: UnwrittenData;
let resume: Session[];
let throttle: WriteThrottle;
let takesData: boolean;

beforeEach(() => {
  ops = new ModelRedisOperations();
  cache = { generation: 2, isFlushing: false, dirtyBytes: 0, frozenBytes: 0, spilledBytes: 0 };
  unwritten = new UnwrittenData(cache, CACHE_BYTES);
  const { queue, resumed } = new FakeWaiting();
  resume = resumed;
  takesData = true;
  const options = { ops, unwritten: () => unwritten, takesData: () => takesData };
  throttle = new WriteThrottle({ ...options, waiting: queue });
});

function writes(session: Session | undefined, bytes: number): void {
  cache.dirtyBytes += bytes;
  throttle.chargeLastCommand(session);
}

/** A flush begins with all unwritten data, or has written it. */
function flush(step: "begins" | "ends"): void {
  if (step === "ends") {
    cache.frozenBytes = 0;
    cache.isFlushing = false;
    return;
  }
  cache.frozenBytes = cache.dirtyBytes;
  cache.dirtyBytes = 0;
  cache.generation += 2;
  cache.isFlushing = true;
  unwritten.onFlushStarted();
}

function isHeld(session: Session, ...argv: string[]): boolean {
  return throttle.check(requestOf(session, resolve(argv) as RunnableCommand, argv)) !== "run";
}

test("only a client with much unflushed data waits for the flush", () => {
  const [much, little] = [new FakeSession(1), new FakeSession(2)];
  for (let i = 0; i < 8; i++) writes(much, 1_000_000);
  writes(little, 1000);
  expect(isHeld(much, "SET", "k", "v")).toBe(false);
  writes(much, 2_000_000);
  expect(isHeld(much, "SET", "k", "v")).toBe(true);
  expect(isHeld(much, "GET", "k")).toBe(false);
  expect(isHeld(little, "SET", "k", "v")).toBe(false);
  throttle.tick(0);
  expect([throttle.heldCount, resume]).toEqual([1, []]);
  flush("begins");
  writes(little, 4_000_000);
  expect(isHeld(much, "SET", "k", "v")).toBe(true);
  flush("ends");
  throttle.tick(0);
  expect([throttle.heldCount, resume]).toEqual([0, [much]]);
  expect(isHeld(much, "SET", "k", "v")).toBe(false);
});

test("one very large write does not use up the reserve of other clients", () => {
  writes(new FakeSession(1), 50 * CACHE_BYTES);
  expect(unwritten.needsThrottling).toBe(true);
  expect(unwritten.reserveBytes).toBe(CACHE_BYTES / 4);
  const others = Array.from({ length: 100 }, (_, i) => new FakeSession(i + 2));
  for (const other of others) writes(other, 10_000);
  expect(unwritten.reserveBytes).toBeGreaterThan(0);
  expect(others.some((other) => isHeld(other, "SET", "k", "v"))).toBe(false);
  writes(new FakeSession(1), 50 * CACHE_BYTES);
  expect(unwritten.reserveBytes).toBeLessThan(0);
  expect(others.every((other) => isHeld(other, "SET", "k", "v"))).toBe(true);
});

test("large copies run one at a time, and not while flushes lag", () => {
  ops.set(0, "large", "x".repeat(2_000_000), NO_EXPIRY);
  ops.set(0, "small", "x", NO_EXPIRY);
  const [one, two] = [new FakeSession(1), new FakeSession(2)];
  expect(isHeld(one, "COPY", "large", "a")).toBe(false);
  one.loggedBegins(false);
  expect(isHeld(one, "COPY", "large", "b")).toBe(true);
  expect(isHeld(two, "BITOP", "NOT", "c", "large")).toBe(true);
  expect(isHeld(two, "COPY", "small", "c")).toBe(false);
  expect(isHeld(two, "SORT", "large")).toBe(false);
  one.loggedEnds();
  throttle.tick(0);
  expect(resume).toEqual([one, two]);
  expect(isHeld(two, "BITOP", "NOT", "c", "large")).toBe(false);
  writes(one, CACHE_BYTES);
  expect(isHeld(two, "BITOP", "NOT", "d", "large")).toBe(true);
  expect(isHeld(two, "COPY", "small", "d")).toBe(false);
});

test("while flushes lag, a bulk write waits, whatever its client wrote before", () => {
  const [much, another] = [new FakeSession(1), new FakeSession(2)];
  const elements = Array.from({ length: 10_000 }, (_, i) => `${i}`);
  expect(isHeld(another, "RPUSH", "list", ...elements)).toBe(false);
  writes(much, 9_500_000);
  expect(isHeld(another, "RPUSH", "list", "1")).toBe(false);
  expect(isHeld(another, "SET", "k", "x".repeat(1_100_000))).toBe(true);
  expect(isHeld(another, "RPUSH", "list", ...elements)).toBe(true);
  flush("begins");
  flush("ends");
  throttle.tick(0);
  expect(resume).toEqual([another]);
});

test("on a full disk no client is throttled, because the flush needs the deletions", () => {
  const session = new FakeSession(1);
  writes(session, CACHE_BYTES);
  expect(isHeld(session, "SET", "k", "v")).toBe(true);
  throttle.tick(0);
  expect(resume).toEqual([]);
  takesData = false;
  throttle.tick(0);
  expect(resume).toEqual([session]);
  expect(isHeld(session, "FLUSHALL")).toBe(false);
});
