import { expect, test } from "bun:test";
import { SYSTEM_CLOCK } from "../../../src/base/clock.ts";
import { MemoryBudget } from "../../../src/server/memory/budget.ts";
import { planMemory } from "../../../src/server/memory/plan.ts";
import { DescriptorBudget } from "../../../src/node/descriptor_budget.ts";
import { pieceReserve } from "../../../src/server/open_accounts.ts";
import { FakeSession, pendingOf } from "../fakes.ts";
import { heldBytesOf } from "../../../src/server/clients/client_memory.ts";

const MIB = 2 ** 20;

/** A budget of 256 MB, for a process that has 100 MB besides its clients and garbage. */
function setUp() {
  const mib = { clients: 0, garbage: 0 };
  const timers: (() => void)[] = [];
  const after = (_: number, run: () => void) => (timers.push(run), { cancel() {} });
  const budget = new MemoryBudget(planMemory(256 * MIB), { ...SYSTEM_CLOCK, after }, {
    privateBytes: () => (100 + mib.clients + mib.garbage) * MIB,
    collect: () => mib.garbage = 0,
  });
  budget.open("clients", {
    bytes: () => mib.clients * MIB,
    shrink: (bytes) => mib.clients = Math.min(mib.clients, bytes / MIB),
  });
  const tick = (count: number) => Array.from({ length: count }, () => timers.shift()?.());
  return { budget, mib, tick };
}

test.each([256, 512, 1024, 8192])("in %d MB, the cache and any one account fit together", (mb) => {
  const { sharedBytes, limits } = planMemory(mb * MIB);
  for (const bytes of Object.values(limits)) expect(limits.cache + bytes).toBeLessThan(sharedBytes);
});

test("garbage is collected only near the limit, and before any client is disconnected", () => {
  const { budget, mib } = setUp();
  Object.assign(mib, { clients: 50, garbage: 45 });
  budget.check();
  expect(budget.gcCount).toBe(0);
  budget.receives(10 * MIB);
  expect([budget.gcCount, mib]).toEqual([1, { clients: 50, garbage: 0 }]);
});

test("an account frees the process's shortfall, but not within a command", () => {
  const { budget, mib } = setUp();
  mib.clients = 120;
  expect([budget.allocates(20 * MIB), budget.isShort, mib.clients]).toEqual([false, true, 120]);
  budget.relieve();
  expect([budget.isShort, mib.clients]).toEqual([true, 106]);
});

test.each([[512, 256], [8192, 4096], [262_144, 4096], [8192, 256]])(
  "in %d MB, a heap stays below four fifths of its limit of %d MB",
  (mb, heapMb) => {
    let bytes = 0;
    const budget = new MemoryBudget(planMemory(mb * MIB, heapMb * MIB), SYSTEM_CLOCK, {
      privateBytes: () => 100 * MIB + bytes,
      heapBytes: () => bytes,
      collect() {},
    });
    while (budget.allocates(MIB)) bytes += MIB;
    expect(bytes / MIB / heapMb).toBeWithin(0.7, 0.8);
    expect(budget.isShort).toBe(true);
  },
);

test("memory for a logged command is reserved, by disconnecting readers if necessary", () => {
  const { budget, mib } = setUp();
  const shed: number[] = [];
  mib.clients = 8;
  budget.open("replies", { bytes: () => 60 * MIB, shrink: (to) => shed.push(60 - to / MIB) });
  expect([budget.receives(100 * MIB), shed]).toEqual([true, []]);
  budget.gauge.reservedBytes = () => 45 * MIB;
  expect([budget.receives(100 * MIB), shed]).toEqual([false, []]);
  budget.gauge.reservedBytes = () => 150 * MIB;
  expect([budget.receives(10 * MIB), shed]).toEqual([false, [18]]);
});

test.each([[128, []], [130, [10]]])("with %d MB of replies, a node sheds %j", (replies, wanted) => {
  const budget = new MemoryBudget(planMemory(256 * MIB), SYSTEM_CLOCK, {
    privateBytes: () => (100 + replies) * MIB,
    collect() {},
  });
  const shed: number[] = [];
  budget.open("replies", {
    bytes: () => replies * MIB,
    shrink: (to) => shed.push(replies - to / MIB),
  });
  budget.check();
  expect(shed).toEqual([...wanted]);
});

test("connections that fill their account leave some for the other protocol, with a warning", () => {
  const descriptors = new DescriptorBudget();
  const warnings: string[] = [];
  const { budget } = setUp();
  budget.isShort = true;
  descriptors.openAccount(
    budget,
    { log: (_: string, text: string) => warnings.push(text) } as never,
  );
  const { served } = descriptors.forResp(() => 10_000);
  while (!served.isFull) served.add({ on() {}, destroy() {} }, MIB);
  expect([served.bytes, warnings]).toEqual([64 * MIB, [expect.stringContaining("add memory")]]);
  expect(descriptors.forHttp().served.isFull).toBe(false);
  budget.isShort = false;
  while (!served.isFull) served.add({ on() {}, destroy() {} }, MIB);
  expect(served.bytes).toBe(96 * MIB);
});

test("an account shrinks by its largest owner, so a small client on another port stays", () => {
  const { budget, mib } = setUp();
  let smallBytes = 100;
  budget.open("clients", { bytes: () => smallBytes, shrink: (bytes) => smallBytes = bytes });
  mib.clients = 120;
  budget.check();
  expect([Math.round(mib.clients), smallBytes]).toEqual([106, 100]);
});

test("the cache frees the process's shortfall before any client is disconnected", () => {
  const { budget, mib } = setUp();
  mib.clients = 30;
  let cacheBytes = 64 * MIB;
  budget.open("cache", { bytes: () => cacheBytes, shrink: (bytes) => cacheBytes = bytes });
  budget.receives(74 * MIB);
  expect([cacheBytes / MIB, mib.clients]).toEqual([44, 30]);
});

test("near the limit, growth that nothing announces is found until the size is stable", () => {
  const { budget, mib, tick } = setUp();
  mib.garbage = 95;
  budget.check();
  mib.garbage = 110;
  tick(1);
  expect(mib.garbage).toBe(0);
  mib.garbage = 95;
  budget.check();
  tick(1);
  mib.garbage = 110;
  tick(1);
  expect(mib.garbage).toBe(110);
});

test.each([[1000, 256], [70, 170], [0, 160]])(
  "a node of 100 MB with %d MB available plans for %d",
  (available, mb) => {
    const budget = new MemoryBudget(planMemory(256 * MIB), SYSTEM_CLOCK, {
      privateBytes: () => 100 * MIB,
      availableBytes: () => available * MIB,
      collect() {},
    });
    expect([budget.allocates(2 * MIB), budget.allocates(50 * MIB)]).toEqual([true, mb === 256]);
    expect(budget.gauge.capacityBytes).toBe(mb * MIB);
  },
);

test("a command whose chunks have stopped has no reserve until the next chunk", () => {
  const pieces = { bytes: MIB, neededBytes: 44 * MIB };
  let nowMs = 0;
  const reserve = pieceReserve(pieces, { monotonicMs: () => nowMs });
  expect(reserve()).toBe(44 * MIB);
  nowMs = 60_000;
  expect(reserve()).toBe(0);
  pieces.bytes += MIB;
  expect(reserve()).toBe(44 * MIB);
});

test("the reads that wait behind an unread reply count for their client", () => {
  const session = new FakeSession();
  session.defer(pendingOf(session, ["GET", "x".repeat(MIB)], 1000));
  expect(heldBytesOf(session) / MIB).toBeCloseTo(1);
  session.takeDeferred();
  expect(heldBytesOf(session)).toBe(0);
});

test.each(["check", "relieve"] as const)("%s knows that dropped messages are garbage", (step) => {
  const mib = { messages: 100, clients: 40, garbage: 0 };
  let nowMs = 0;
  const clock = { ...SYSTEM_CLOCK, monotonicMs: () => nowMs, after: () => ({ cancel() {} }) };
  const budget = new MemoryBudget(planMemory(256 * MIB), clock, {
    privateBytes: () => (80 + mib.messages + mib.clients + mib.garbage) * MIB,
    collect: () => (nowMs += 100, mib.garbage = 0),
  });
  budget.open("messages", { bytes: () => mib.messages * MIB });
  budget.open("clients", { bytes: () => mib.clients * MIB, shrink: () => mib.clients = 0 });
  expect(budget.allocates(MIB)).toBe(false);
  Object.assign(mib, { messages: 0, garbage: 100 });
  budget[step]();
  expect([budget.allocates(MIB), mib.clients]).toEqual([true, 40]);
});
