import { beforeEach, expect, test } from "bun:test";
import { LogClock } from "../../../src/server/cluster/log_clock.ts";
import type { RaftLog } from "../../../src/storage/log/raft_log.ts";
import type { ClockRecord } from "../../../src/storage/log/types.ts";
import {
  type AppliedState,
  NOTHING_APPLIED,
  type RedisOperations,
} from "../../../src/storage/redis_operations.ts";
import { NO_OFFSETS, withNewOffset } from "../../../src/storage/wall_offsets.ts";
import { FakeClock } from "../fakes.ts";

const HOUR_MS = 3_600_000;
const START_MS = 1_800_000_000_000;

/** A machine with a wall clock that can be set. */
class Machine extends FakeClock {
  /** The uptime of the machine, which is older than the process. */
  upMs = 0;
  boot = "first";
  wallAheadMs = START_MS;
  record: ClockRecord | undefined;
  /** How long the disk takes to write a record. */
  writeMs = 0;
  applied: AppliedState = {
    ...NOTHING_APPLIED,
    index: 1,
    term: 1,
    version: 2,
    logTimeMs: START_MS + 1000,
    wall: withNewOffset(NO_OFFSETS, 0, START_MS),
  };

  override wallMs(): number {
    return Math.floor(this.nowMs + this.wallAheadMs);
  }

  pass(ms: number): void {
    this.nowMs += ms;
    this.upMs += ms;
  }

  create(): LogClock {
    const store = (record: ClockRecord) => {
      this.record = record;
      this.pass(this.writeMs);
    };
    return new LogClock({
      clock: this,
      ops: { applied: this.applied } as Partial<RedisOperations> as RedisOperations,
      log: {
        clockRecord: this.record,
        setClockRecord: store,
        betweenAppends: (write) => write(),
      } as Partial<RaftLog> as RaftLog,
      logger: { debug() {}, info() {}, warn() {}, error() {} },
      uptime: () => ({ boot: this.boot, ms: this.upMs }),
    });
  }

  /** Starts a process, which leads alone. */
  start(isSure = false): LogClock {
    const time = this.create();
    expect(time.isKnown).toBe(isSure);
    time.onApplied({ isLeader: true, term: 1, leader: 1 });
    time.tick(true, Infinity);
    return time;
  }
}

let machine: Machine;
beforeEach(() => machine = new Machine());

test("log time is unaffected when the wall clock is set, and the time of day follows it", () => {
  const time = machine.start();
  const startMs = time.nowMs();
  for (const [aheadMs, jumps] of [[HOUR_MS, 1], [-HOUR_MS, 2]] as const) {
    machine.wallAheadMs = START_MS + aheadMs;
    const before = time.offsetMs();
    time.tick(true, Infinity);
    expect(time.jumps).toBe(jumps);
    machine.pass(1000);
    time.tick(true, Infinity);
    // The wall clock may soon be corrected.
    expect(time.offsetMs()).toBe(before);
    machine.pass(2000);
    time.tick(true, Infinity);
    expect(time.offsetMs()).toBe(aheadMs);
  }
  expect(time.nowMs() - startMs).toBe(6000);
});

test("after a process restart, log time follows the machine's uptime, not the wall clock", () => {
  const first = machine.start();
  machine.pass(5000);
  first.tick(true, Infinity);
  const beforeMs = first.nowMs();
  machine.pass(7000);
  machine.wallAheadMs += 50 * HOUR_MS;
  const second = machine.start(true);
  expect(second.nowMs()).toBe(beforeMs + 7000);
  expect(second.jumps).toBe(1);
  // The clock was set before this process started, so there is nothing to wait for.
  expect(second.offsetMs()).toBe(50 * HOUR_MS);
});

test("a slow disk is not mistaken for a change of the wall clock", () => {
  machine.writeMs = 100;
  expect(machine.start().offsetMs()).toBe(0);
});

test("a container that reports its own uptime counts as rebooted", () => {
  machine.pass(100_000);
  machine.start();
  machine.applied = { ...machine.applied, logTimeMs: START_MS + 200_000 };
  machine.upMs = 1000;
  machine.nowMs = 500_000;
  expect(machine.start().nowMs()).toBe(START_MS + 500_000);
});

test("TIME stands still where the wall clock is put back by less than a second", () => {
  const time = machine.start();
  const startUs = time.wallUs();
  machine.pass(10_000.25);
  time.tick(true, Infinity);
  expect(time.wallUs()).toBe(startUs + 10_000_250);
  machine.wallAheadMs -= 500;
  time.tick(true, Infinity);
  machine.pass(2000);
  time.tick(true, Infinity);
  const heldUs = startUs + 12_001_000;
  expect(time.wallUs()).toBe(heldUs);
  machine.pass(400);
  expect(time.wallUs()).toBe(heldUs);
  machine.pass(600);
  expect(time.wallUs()).toBe(startUs + 12_500_250);
});

test("after a reboot, log time comes from a peer that knows it, or else the wall clock", () => {
  machine.start();
  machine.boot = "second";
  machine.upMs = 2000;
  machine.wallAheadMs += HOUR_MS;
  expect(machine.start().nowMs()).toBe(machine.wallMs());
  machine.boot = "third";
  // No cluster is off for so many years: the clock is wrong.
  machine.wallAheadMs += 20_000 * HOUR_MS;
  expect(machine.start().nowMs()).toBe(machine.applied.logTimeMs + 2000);

  const time = new LogClock({
    clock: machine,
    ops: { applied: machine.applied } as Partial<RedisOperations> as RedisOperations,
    log: {} as Partial<RaftLog> as RaftLog,
    logger: { debug() {}, info() {}, warn() {}, error() {} },
    uptime: () => undefined,
  });
  time.onPeerTime({ logTimeMs: START_MS + 77_000, guessedIn: 0 }, false, true);
  expect([time.isKnown, time.nowMs()]).toEqual([true, START_MS + 77_000]);
  // From then on, only the leader's log time counts.
  time.onPeerTime({ logTimeMs: START_MS + 99_000, guessedIn: 0 }, false, true);
  expect(time.nowMs()).toBe(START_MS + 77_000);
});

test.each([5000, -5000])("log time from a later guess counts, %d ms away", (byMs) => {
  machine.pass(10_000);
  const time = machine.start();
  const ownMs = time.nowMs();
  const guessed = { logTimeMs: ownMs + byMs, guessedIn: 4 };
  // The leader has dated entries by its own log time.
  time.onPeerTime(guessed, false, true);
  expect(time.timeForPeers).toEqual({ logTimeMs: ownMs, guessedIn: 1 });
  time.onPeerTime(guessed, false, false);
  expect(time.timeForPeers).toEqual(guessed);
  // A peer that was away since before the guess changes nothing, also after a restart.
  machine.pass(1000);
  time.tick(false, Infinity);
  const later = machine.create();
  later.onPeerTime({ logTimeMs: ownMs + 1000, guessedIn: 3 }, false, false);
  expect(later.timeForPeers).toEqual({ logTimeMs: guessed.logTimeMs + 1000, guessedIn: 4 });
});

test("a guess of log time survives a restart of the process right after it", () => {
  machine.wallAheadMs += HOUR_MS;
  const time = machine.create();
  time.onApplied({ isLeader: true, term: 1, leader: 1 });
  const later = machine.create();
  later.onPeerTime({ logTimeMs: START_MS + 1000, guessedIn: 0 }, false, false);
  expect(later.timeForPeers).toEqual({ logTimeMs: time.nowMs(), guessedIn: 1 });
});

test("of the peers that send a restarted machine log time, the fastest message counts", () => {
  const time = machine.create();
  const told = [5000, 5300, 4000].map((ms) => {
    time.onPeerTime({ logTimeMs: START_MS + ms, guessedIn: 0 }, false, false);
    return time.nowMs() - START_MS;
  });
  expect(told).toEqual([5000, 5300, 5300]);
});

test("data that come from another machine do not age by its uptime", () => {
  machine.start();
  machine.boot = "another machine";
  machine.upMs = 1000 * HOUR_MS;
  machine.pass(60_000);
  expect(machine.start().nowMs()).toBe(machine.wallMs());
  // A wall clock that is behind tells nothing.
  machine.wallAheadMs -= 10 * HOUR_MS;
  machine.record = undefined;
  expect(machine.start().nowMs()).toBe(machine.applied.logTimeMs);
});

test("a ping that waited while the machine slept does not set log time back", () => {
  const time = machine.start();
  const told = time.timeForPeers!;
  machine.pass(HOUR_MS);
  // The ping may be read before the first tick, or after it.
  for (const _ of [1, 2]) {
    time.onPeerTime(told, true, true);
    expect(time.nowMs()).toBe(told.logTimeMs + HOUR_MS);
    time.tick(false, Infinity);
  }
  for (let i = 0; i < 20; i++) {
    machine.pass(100);
    time.tick(false, Infinity);
  }
  time.onPeerTime(told, true, true);
  expect(time.nowMs()).toBe(told.logTimeMs);
});

test("a process that was killed before its first flush continues by the uptime", () => {
  const beforeMs = machine.start().nowMs();
  const logged = machine.applied;
  machine.applied = { ...NOTHING_APPLIED };
  machine.pass(500);
  machine.wallAheadMs += HOUR_MS;
  const time = machine.create();
  Object.assign(machine.applied, logged);
  time.onApplied({ isLeader: true, term: 1, leader: 1 });
  expect(time.nowMs()).toBe(beforeMs + 500);
});

test("a first leader that is deposed gives up its wall clock for its successor's log time", () => {
  const { applied } = machine;
  Object.assign(applied, { version: 1, logTimeMs: 0, wall: NO_OFFSETS });
  machine.wallAheadMs = START_MS + HOUR_MS;
  const time = machine.start();
  expect(time.nowMs()).toBe(machine.wallMs());
  Object.assign(applied, { term: 2, version: 2, logTimeMs: START_MS });
  time.onApplied({ isLeader: false, term: 2, leader: 2 });
  expect([time.isKnown, time.nowMs()]).toEqual([false, START_MS]);
  time.onPeerTime({ logTimeMs: START_MS + 100, guessedIn: 0 }, true, true);
  expect([time.isKnown, time.nowMs()]).toEqual([true, START_MS + 100]);
});
