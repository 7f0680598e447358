import { expect, test } from "bun:test";
import type { Clock } from "../../../src/base/clock.ts";
import { JoinTargets, maxNodeCount } from "../../../src/node/peers/join_targets.ts";
import type { Names } from "../../../src/transport/names.ts";

/** Targets whose DNS and clock the test sets. */
function targetsOf(...join: readonly string[]) {
  const world = { nowMs: 0, addresses: [] as string[], asked: [] as string[] };
  const names: Names = {
    addresses(name) {
      world.asked.push(name);
      return world.addresses.length === 0
        ? Promise.reject(new Error("ENOTFOUND"))
        : Promise.resolve(world.addresses);
    },
    services: (name) => {
      world.asked.push(name);
      return Promise.resolve([{ host: "a.internal", port: 7 }]);
    },
  };
  const clock: Partial<Clock> = { monotonicMs: () => world.nowMs };
  const targets = new JoinTargets({ join, peerPort: 0 }, { names, clock: clock as Clock });
  return { world, targets };
}

test("a name resolves to all addresses that DNS has returned recently", async () => {
  const { world, targets } = targetsOf("10.0.0.9:1", "dns:balsa.internal");
  await targets.refresh();
  expect(targets.known).toEqual(["10.0.0.9:1"]);
  expect([...targets.problems]).toEqual([["dns:balsa.internal", "ENOTFOUND"]]);
  world.addresses = ["10.0.0.1", "fd00::1"];
  world.nowMs = 10_000;
  await targets.refresh();
  expect(targets.known).toEqual(["10.0.0.9:1", "10.0.0.1:16379", "[fd00::1]:16379"]);
  expect(targets.problems.size).toBe(0);
  world.nowMs = 11_000;
  await targets.refresh();
  expect(targets.quietMs).toBe(1000);
  world.addresses = ["10.0.0.2"];
  await targets.refresh();
  expect(targets.known).toHaveLength(4);
  expect(targets.quietMs).toBe(0);
  world.nowMs = 30_000;
  await targets.refresh();
  expect(targets.known).toEqual(["10.0.0.9:1", "10.0.0.2:16379"]);
});

test("a name may have a port, and SRV records have their own", async () => {
  const { world, targets } = targetsOf("dns:balsa.internal:7000", "dns:_balsa._tcp.internal");
  world.addresses = ["10.0.0.1"];
  await targets.refresh();
  expect(world.asked).toEqual(["balsa.internal", "_balsa._tcp.internal"]);
  expect([...targets.known].sort()).toEqual(["10.0.0.1:7000", "a.internal:7"]);
});

test("nodes with addresses of two families count once", () => {
  const places = new Map([
    ["10.0.0.1:1", "a"],
    ["10.0.0.2:1", undefined],
    ["[fd00::1]:1", undefined],
    ["[fd00::2]:1", undefined],
  ]);
  expect(maxNodeCount(places)).toBe(2);
  expect(maxNodeCount(places.set("10.0.0.3:1", "a"))).toBe(2);
  expect(maxNodeCount(places.set("10.0.0.4:1", undefined))).toBe(3);
  expect(maxNodeCount(new Map())).toBe(0);
});

test("a node is listed alone only if DNS answers, and has no other address", async () => {
  const { world, targets } = targetsOf("dns:balsa.internal");
  await targets.refresh();
  expect(await targets.listsOnly("10.0.0.1:16379")).toBe(false);
  world.addresses = ["10.0.0.1"];
  await targets.refresh();
  expect(await targets.listsOnly("10.0.0.1:16379")).toBe(true);
  expect(await targets.listsOnly("own.internal:16379")).toBe(true);
  expect(await targets.listsOnly("own.internal:16380")).toBe(false);
  world.addresses = ["10.0.0.2"];
  await targets.refresh();
  expect(await targets.listsOnly("10.0.0.1:16379")).toBe(false);
  expect(await targets.listsOnly("own.internal:16379")).toBe(false);
});
