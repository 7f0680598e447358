import { expect, test } from "bun:test";
import type { RaftCore, RaftStatus } from "../../../../src/raft/types.ts";
import { WaiterDrops } from "../../../../src/server/features/blocked_clients/drops.ts";
import { dropCommand } from "../../../../src/server/features/blocked_clients/waiting_commands.ts";
import { Waiters } from "../../../../src/server/features/blocked_clients/waiters.ts";
import type { Writes } from "../../../../src/server/writes/writes.ts";

test("a new leader drops all nodes except connected members, also for unapplied entries", () => {
  const configuration = {
    voters: [1, 2, 3],
    votersOutgoing: [],
    learners: [],
    learnersNext: [],
    addresses: {},
  };
  const status = { configuration, applied: 5, lastIndex: 8 } as Partial<RaftStatus> as RaftStatus;
  let dropped: readonly string[] = [];
  const drops = new WaiterDrops(
    {
      raft: { status: () => status } as Partial<RaftCore> as RaftCore,
      writes: {
        proposeOwn: (words) => {
          dropped = words;
          return true;
        },
        onPeerGone() {},
      } as Partial<Writes> as Writes,
      notices: { release: () => true },
      identity: { clusterId: "", nodeId: 1, incarnation: 7, runs: [] },
      schedule() {},
    },
    new Waiters(() => {}),
    { isEmpty: true, owners: [] },
  );
  drops.connected(2, 3);
  // Node 4 was removed, but its connection has not ended yet.
  drops.connected(4, 2);
  drops.roleChanged(true);
  expect(drops.propose()).toBe(true);
  expect(dropped).toEqual(dropCommand(new Map([[2, 3], [1, 7], [0, Infinity]])));
  drops.disconnected(2, true);
  expect(drops.propose()).toBe(true);
  expect(dropped).toEqual(dropCommand(new Map([[2, Infinity]])));
});

test("a leader drops a node that holds elements once two checks have found it silent", () => {
  const peer = { id: 2, active: true, heardMs: 0 };
  const status = { configuration: { addresses: {} }, applied: 5, lastIndex: 5, peers: [peer] };
  const held = { isEmpty: true, owners: [{ node: 2, incarnation: 3 }] };
  const dropped: (readonly string[])[] = [];
  const drops = new WaiterDrops(
    {
      raft: { status: () => status } as unknown as RaftCore,
      writes: { proposeOwn: (words) => dropped.push(words) > 0 } as Partial<Writes> as Writes,
      notices: { release: () => true },
      identity: { clusterId: "", nodeId: 1, incarnation: 7, runs: [] },
      schedule: () => drops.propose(),
    },
    new Waiters(() => {}),
    held,
  );
  drops.connected(2, 3);
  drops.roleChanged(true);
  expect(drops.check(0)).toBe(Infinity);
  held.isEmpty = false;
  expect(drops.check(0)).toBe(1000);
  // The leader itself was stalled, and then reads the node's messages.
  peer.active = false;
  expect(drops.check(3000)).toBe(3100);
  peer.heardMs = 3001;
  expect(drops.check(3100)).toBe(4001);
  drops.check(4001);
  expect(dropped).toEqual([]);
  drops.check(4101);
  expect(dropped).toEqual([dropCommand(new Map([[2, Infinity]]))]);
});
