import { beforeEach, expect, test } from "bun:test";
import type { Bytes } from "../../../src/base/bytes.ts";
import { UNREACHABLE_MS } from "../../../src/base/failure_detectors.ts";
import { RAFT_DEFAULTS } from "../../../src/constants.ts";
import type { RaftStatus } from "../../../src/raft/types.ts";
import { LoopTime } from "../../../src/server/cluster/loop_time.ts";
import type { MessageHandler } from "../../../src/server/peer_link.ts";
import { Quarantines } from "../../../src/server/writes/quarantines.ts";

const [LEADER, FOLLOWER] = [1, 2];
const handlers = new Map<string, MessageHandler>();
let leader: Quarantines;
let follower: Quarantines;

function quarantinesOf(node: number): Quarantines {
  return new Quarantines({
    on: (name, handler) => void handlers.set(`${node} ${name}`, handler),
    send(to: number, words: readonly Bytes[]) {
      handlers.get(`${to} ${words[0]}`)!(node, words);
      return true;
    },
  }, () => {});
}

/** The leader checks at this interval, and hears nothing from its follower. */
function staySilent(intervalMs: number = RAFT_DEFAULTS.heartbeatMs): void {
  const peers = [{ id: FOLLOWER, heardMs: 0 } as RaftStatus["peers"][number]];
  const loopTime = new LoopTime({ plannedMs: 0 }, () => undefined);
  for (let nowMs = 0; nowMs <= UNREACHABLE_MS; nowMs += intervalMs) {
    loopTime.recordRunning(nowMs);
    leader.quarantineSilent(
      nowMs,
      { peers, baseTimeoutMs: RAFT_DEFAULTS.electionTimeoutMs },
      loopTime,
    );
  }
}

beforeEach(() => {
  [leader, follower] = [LEADER, FOLLOWER].map(quarantinesOf);
  leader.onConnected(FOLLOWER, 0);
});

test("the batches of a silent node are refused until it confirms the quarantine", () => {
  expect(leader.admits(FOLLOWER)).toBe(true);
  staySilent();
  expect(leader.admits(FOLLOWER)).toBe(false);
  expect(follower.confirm()).toBe(true);
  expect(leader.admits(FOLLOWER)).toBe(true);
});

test("a pause of the leader itself quarantines nobody", () => {
  staySilent(UNREACHABLE_MS);
  expect(leader.admits(FOLLOWER)).toBe(true);
});
