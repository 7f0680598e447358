import { beforeEach, expect, test } from "bun:test";
import type { RaftStatus } from "../../../src/raft/types.ts";
import { ClusterFreeSpace } from "../../../src/server/disk/free_space.ts";

const MIB = 1024 * 1024;
const localDisk = { spareBytes: 0, loggedBytes: 0 };
const reachable = new Set([2, 3]);
let space: ClusterFreeSpace;

beforeEach(() => {
  Object.assign(localDisk, { spareBytes: 10 * MIB, loggedBytes: 0 });
  space = new ClusterFreeSpace(localDisk);
});

const tick = (leader: number, connected = reachable) => {
  const status = { id: 1, leader, configuration: { voters: [1, 2, 3] } } as unknown as RaftStatus;
  space.tick(status, (node) => connected.has(node));
};

/** What a node with this space reports. */
function unitsOf(spareBytes: number): number {
  const other = new ClusterFreeSpace({ spareBytes, loggedBytes: 0 });
  other.tick(
    { id: 2, leader: 1, configuration: { voters: [] } } as unknown as RaftStatus,
    () => true,
  );
  return other.units;
}

test("a leader's estimate uses the free space of a majority, and its own", () => {
  space.receiveReport(2, unitsOf(4 * MIB));
  space.receiveReport(3, unitsOf(0));
  tick(1);
  expect([space.hasSpaceFor(3 * MIB), space.hasSpaceFor(5 * MIB)]).toEqual([true, false]);
  space.receiveReport(3, unitsOf(Infinity));
  tick(1);
  expect([space.hasSpaceFor(9 * MIB), space.hasSpaceFor(11 * MIB)]).toEqual([true, false]);
});

test("a follower's estimate is the leader's report, less the log's growth since", () => {
  space.receiveReport(2, unitsOf(4 * MIB));
  tick(2);
  expect([space.hasSpaceFor(3 * MIB), space.hasSpaceFor(5 * MIB)]).toEqual([true, false]);
  localDisk.loggedBytes = 2 * MIB;
  expect([space.hasSpaceFor(1 * MIB), space.hasSpaceFor(3 * MIB)]).toEqual([true, false]);
});

test("free space is reported when it has changed much, and not while there is plenty", () => {
  tick(2);
  space.markReported();
  localDisk.spareBytes = 9.9 * MIB;
  expect(space.hasChanged).toBe(false);
  localDisk.spareBytes = 5 * MIB;
  expect(space.hasChanged).toBe(true);
  localDisk.spareBytes = 9000 * MIB;
  space.markReported();
  localDisk.spareBytes = 2000 * MIB;
  expect(space.hasChanged).toBe(false);
});

test("a lost majority or a missing leader is not reported as a lack of space", () => {
  tick(1, new Set());
  expect(space.hasSpaceFor(9 * MIB)).toBe(true);
  expect(space.units).toBeGreaterThanOrEqual(unitsOf(10 * MIB));
  tick(0);
  expect(space.units).toBe(unitsOf(10 * MIB));
});

test("a voter that is down does not stand in for one without space", () => {
  space.receiveReport(2, unitsOf(0));
  tick(1, new Set([2]));
  expect(space.hasSpaceFor(MIB)).toBe(false);
});
