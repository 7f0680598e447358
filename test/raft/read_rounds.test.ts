import { expect, test } from "bun:test";
import { type InHand, leader, ofType } from "./in_hand.ts";

/** The nodes that heartbeats go to now. */
function asked(node: InHand): number[] {
  return ofType(node.drain().messages, "heartbeat").map(({ to }) => to);
}

function read(node: InHand, id: number): number[] {
  node.raft.readIndex(id);
  return asked(node);
}

/** These nodes answer the latest round, in order. Returns the confirmed reads. */
function answer(node: InHand, ...ids: number[]): number[] {
  const { term, round } = node.status;
  for (const from of ids) node.step({ type: "heartbeat_response", from, term, round });
  return node.drain().readIds;
}

/** A leader of three that node 3 has answered first. */
function leaderNear3(): InHand {
  const node = leader();
  expect(read(node, 1)).toEqual([2, 3]);
  expect(answer(node, 3, 2)).toEqual([1]);
  return node;
}

test("a read round asks only the quorum that answered first", () => {
  const node = leader({ voters: [1, 2, 3, 4, 5], learners: [6] });
  expect(read(node, 1)).toEqual([2, 3, 4, 5]);
  answer(node, 6, 5, 3, 2, 4);
  expect(read(node, 2)).toEqual([3, 5]);
  expect(answer(node, 3)).toEqual([]);
  expect(answer(node, 5)).toEqual([2]);
  node.wait(50);
  expect(asked(node)).toEqual([]);
});

test("a silent voter delays reads once, by 5 ms", () => {
  const node = leaderNear3();
  expect(read(node, 2)).toEqual([3]);
  node.wait(4);
  expect(read(node, 3)).toEqual([3]);
  node.wait(1);
  expect(asked(node)).toEqual([2]);
  expect(answer(node, 2)).toEqual([2, 3]);
  expect(read(node, 4)).toEqual([2]);
});

test("a closed connection delays neither an open round nor the next one", () => {
  const node = leaderNear3();
  read(node, 2);
  node.raft.reportUnreachable(3);
  expect(asked(node)).toEqual([2]);
  expect(answer(node, 2)).toEqual([2]);
  node.raft.reportUnreachable(2);
  expect(read(node, 3)).toEqual([2, 3]);
});

test("a periodic heartbeat finds a faster voter", () => {
  const node = leaderNear3();
  node.wait(100);
  expect(asked(node)).toEqual([2, 3]);
  answer(node, 2, 3);
  expect(read(node, 2)).toEqual([2]);
});

test("only the answer to a periodic heartbeat checks for lost appends", () => {
  const node = leaderNear3();
  const appendsAfterAnswer = (): number => {
    const { term, round } = node.status;
    node.step({ type: "heartbeat_response", from: 3, term, round });
    return ofType(node.drain().messages, "append").length;
  };
  node.raft.propose(new Uint8Array(1));
  read(node, 2);
  expect(appendsAfterAnswer()).toBe(0);
  node.wait(100);
  expect(appendsAfterAnswer()).toBe(1);
});
