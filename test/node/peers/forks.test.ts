import { expect, test } from "bun:test";
import { Forks } from "../../../src/node/peers/forks.ts";
import { ForkError } from "../../../src/storage/errors.ts";
import type { History } from "../../../src/storage/log/history.ts";

const CONFIGURATION = { voters: [1, 2, 3], votersOutgoing: [], learners: [4], addresses: {} };
const EMPTY: History = { starts: [[0, 0]], lastIndex: 0 };
const KEPT: History = { starts: [[1, 1], [11, 3]], lastIndex: 20 };
const LOST: History = { starts: [[1, 1]], lastIndex: 15 };

/** Connected members, whose logs are only snapshots with these histories. */
function connect(histories: History[]) {
  const handlers = new Map<number, (from: number, words: string[]) => void>();
  const errors = new Map<number, unknown>();
  const sent: { from: number; to: number; words: string[] }[] = [];
  const members = histories.map((_, at) => {
    const id = at + 1;
    const log = {
      get snapshot() {
        return { index: histories[at].lastIndex };
      },
      get lastIndex() {
        return histories[at].lastIndex;
      },
      hardState: { commit: Infinity },
      history: () => histories[at],
    };
    const forks = new Forks({ log } as never, (error) => errors.set(id, error));
    const send = (to: number, words: string[]) => sent.push({ from: id, to, words });
    const raft = { status: () => ({ term: 3 }), configuration: CONFIGURATION };
    forks.attach({ raft, durableIndex: 0 } as never, {
      on: (_name: string, handler: () => void) => handlers.set(id, handler),
      watch() {},
      send,
      broadcast(words: string[]) {
        for (const to of handlers.keys()) if (to !== id) send(to, words);
      },
    } as never);
    return forks;
  });
  /** Delivers up to 100 messages, and returns the number of those that are left. */
  const deliver = () => {
    for (let left = 100; left > 0 && sent.length > 0; left--) {
      const { from, to, words } = sent.shift()!;
      handlers.get(to)!(from, words);
    }
    return sent.length;
  };
  return { members, errors, deliver };
}

test("a member stops if it receives lost entries after it has compared histories", () => {
  const histories = [KEPT, KEPT, KEPT, EMPTY];
  const { members, errors, deliver } = connect(histories);
  for (const forks of members) forks.announce();
  expect([deliver(), errors.size]).toEqual([0, 0]);
  // A snapshot comes from a replica that has not yet learned of the loss.
  histories[3] = LOST;
  members[3].announce();
  expect(deliver()).toBe(0);
  expect([...errors]).toEqual([[4, new ForkError({ from: 11, to: 15 })]]);
});

test("an empty member distrusts the members that conflict with each other", () => {
  const histories = [KEPT, KEPT, EMPTY, EMPTY];
  const { members, deliver } = connect(histories);
  const disputed = () => [1, 2, 3].filter((id) => members[3].isDisputed(id));
  for (const forks of members) forks.announce();
  deliver();
  expect(disputed()).toEqual([]);
  histories[2] = LOST;
  members[2].announce();
  deliver();
  expect(disputed()).toEqual([1, 2, 3]);
});
