import { expect, test } from "bun:test";
import { decodeMessage, encodeMessage } from "../../src/raft/message.ts";
import type { Message } from "../../src/raft/types.ts";
import { entry, InHand, type InHandOptions, leader, ofType } from "./in_hand.ts";

const DATA = new Uint8Array(1);

function leading(options?: InHandOptions) {
  const node = leader(options);
  node.raft.countsUnsynced = true;
  const receives = (from: number, index: number) =>
    node.step({ type: "receipt", from, term: 1, index, round: 0 });
  const commits = () => (node.drain(), [node.status.commit, node.status.durableCommit]);
  return { node, receives, commits };
}

test("an entry is committed in memory by all voters, and on disk by a majority", () => {
  const { node, receives, commits } = leading();
  node.raft.propose(DATA, undefined, true);
  node.drain();
  receives(2, 2);
  expect(commits()).toEqual([1, 1]);
  receives(3, 2);
  expect(commits()).toEqual([2, 1]);
  node.matches(3, 2);
  expect(commits()).toEqual([2, 2]);
});

test("an entry that needs an fsync delays the entries after it", () => {
  const { node, receives, commits } = leading();
  for (const inMemory of [true, false, true]) node.raft.propose(DATA, undefined, inMemory);
  node.drain();
  for (const from of [2, 3]) receives(from, 4);
  expect(commits()).toEqual([2, 1]);
  node.matches(2, 3);
  expect(commits()).toEqual([4, 3]);
});

test("nothing is committed in memory while a change of members is uncommitted", () => {
  const { node, receives, commits } = leading();
  node.raft.propose(DATA, undefined, true);
  expect(node.raft.changeMembership({ kind: "add_learner", id: 4, address: "n4" }).ok).toBe(true);
  node.drain();
  for (const from of [2, 3]) receives(from, 3);
  expect(commits()).toEqual([1, 1]);
  node.matches(2, 3);
  expect(commits()).toEqual([3, 3]);
});

test("a learner is neither waited for, nor told of commits in memory", () => {
  const { node, receives } = leading({ learners: [4] });
  node.matches(4, 1);
  node.raft.propose(DATA, undefined, true);
  const asked = ofType(node.drain().messages, "append").filter(({ memory }) => memory);
  expect(asked.map(({ to }) => to)).toEqual([2, 3]);
  for (const from of [2, 3]) receives(from, 2);
  const told = ofType(node.drain().messages, "append").filter(({ memory }) => memory?.commit === 2);
  expect(told.map(({ to }) => to)).toEqual([2, 3]);
});

test("a follower sends receipts until its disk lags, and reports what its leader is missing", () => {
  const node = new InHand({ terms: [1], unsyncedMsMax: 200 });
  node.raft.countsUnsynced = true;
  const receive = (index: number) => {
    const memory = { commit: index - 1, mayDelay: true };
    node.append({ prevIndex: index - 1, prevTerm: 1, entries: [entry(index, 1)], memory });
    const { messages, mayDelay } = node.raft.ready()!;
    return [ofType(messages, "receipt").length, mayDelay];
  };
  expect(receive(2)).toEqual([1, true]);
  node.wait(250);
  expect(receive(3)).toEqual([0, true]);
  node.append({ from: 3, term: 2, prevIndex: 1, prevTerm: 1, entries: [entry(2, 2)] });
  expect(node.raft.ready()?.forgotten).toEqual({ from: 2, to: 2, isCertain: true });
});

test("receipts and the appends that ask for them are decoded as they were", () => {
  const header = { from: 1, to: 2, term: 3, round: 4 };
  const append = { prevIndex: 7, prevTerm: 3, entries: [], commit: 5 };
  const messages: Message[] = [
    { type: "receipt", ...header, index: 2 ** 40 },
    { type: "append", ...header, ...append, memory: { commit: 6, mayDelay: true } },
  ];
  for (const message of messages) expect(decodeMessage(encodeMessage(message))).toEqual(message);
});
