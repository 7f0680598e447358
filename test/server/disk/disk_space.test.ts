import { beforeEach, expect, test } from "bun:test";
import type { PeerStatus, RaftCore } from "../../../src/raft/types.ts";
import { DiskSpace } from "../../../src/server/disk/disk_space.ts";
import type { PeerLink } from "../../../src/server/peer_link.ts";
import type { DiskState } from "../../../src/server/disk/disk_guard.ts";
import { SILENT } from "../fakes.ts";

/** One of three nodes that hear each other at once; the first leads. */
class Node {
  readonly id: number;
  state: DiskState = "ample";
  spareBytes = Infinity;
  loggedBytes = 0;
  readonly tick = () => {};
  readonly canWriteEntry = () => true;
  readonly requestShrink = () => {};
  readonly cluster: DiskSpace;

  constructor(id: number) {
    this.id = id;
    const configuration = { voters: [1, 2, 3] };
    const peers = () =>
      nodes.filter((node) => node !== this).map((node) =>
        ({ id: node.id, active: true, match: node.id }) as PeerStatus
      );
    const status = () => ({ id, leader, configuration, peers: leader === id ? peers() : [] });
    const reportSpace = (to: number, said: number) => nodes[to - 1].cluster.receiveReport(id, said);
    this.cluster = new DiskSpace({
      raft: { status } as unknown as RaftCore,
      link: { reportSpace } as unknown as PeerLink,
      deadlines: { runAllSoon: () => {} },
      logger: SILENT,
      isLogFull: () => false,
      transferLeader: () => {},
      localDisk: this,
    });
  }
}

let nodes: Node[];
let leader: number;
let nowMs: number;

beforeEach(() => {
  nodes = [];
  leader = 1;
  nowMs = 0;
  for (const id of [1, 2, 3]) nodes.push(new Node(id));
});

function connect(): void {
  for (const { id: nodeId } of nodes) {
    for (const node of nodes) {
      if (node.id !== nodeId) node.cluster.connected(nodeId);
    }
  }
}

function pass(ms: number): void {
  for (const endMs = nowMs + ms; nowMs < endMs; nowMs += 10) {
    for (const node of nodes) node.cluster.tick(nowMs);
  }
}

const takers = () => nodes.filter(({ cluster }) => cluster.acceptsData).map(({ id }) => id);

test("a full leader transfers leadership to a voter with space, and writes continue", () => {
  connect();
  nodes[0].state = "low";
  pass(100);
  expect([nodes[0].cluster.transferTarget(), takers()]).toEqual([3, [1, 2, 3]]);
  nodes[2].state = "low";
  pass(100);
  expect(nodes[0].cluster.transferTarget()).toBe(2);
});

test("without enough voters with space, all nodes reject data and the leader stays", () => {
  connect();
  for (const node of nodes) node.state = "low";
  pass(100);
  expect([nodes[0].cluster.transferTarget(), takers()]).toEqual([undefined, []]);
  nodes[0].state = nodes[1].state = "ample";
  pass(100);
  // Free space that appears only briefly does not count.
  expect(takers()).toEqual([]);
  pass(2000);
  expect([takers(), nodes[0].cluster.isShort(3)]).toEqual([[1, 2, 3], true]);
});

test("a single node rejects data on a full disk", () => {
  nodes[0].state = "low";
  pass(100);
  expect([nodes[0].cluster.transferTarget(), nodes[0].cluster.acceptsData]).toEqual([
    undefined,
    false,
  ]);
});
