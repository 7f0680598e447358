import { expect, test } from "bun:test";
import { Forks } from "../../../src/node/peers/forks.ts";
import { ForkError } from "../../../src/storage/errors.ts";

const CONFIGURATION = { voters: [1, 2, 3], votersOutgoing: [], learners: [4], addresses: {} };
const KEPT = { starts: [[1, 1], [11, 3]], lastIndex: 20 };
const LOST = { starts: [[1, 1]], lastIndex: 15 };

/** Connected members, whose logs are only snapshots with these histories. */
function connect(histories) {
  const handlers = new Map();
  const errors = new Map();
  const sent = [];
  const members = histories.map((history, at) => {
    const id = at + 1;
    const log = {
      get snapshot() {
        return { index: member.history.lastIndex };
      },
      get lastIndex() {
        return member.history.lastIndex;
      },
      hardState: { commit: Infinity },
      history: () => member.history,
    };
    const member = { history, forks: new Forks({ log }, (error) => errors.set(id, error)) };
    const send = (to, words) => sent.push({ from: id, to, words });
    const raft = { status: () => ({ term: 3 }), configuration: CONFIGURATION };
    member.forks.attach({ raft, durableIndex: 0 }, {
      on: (_, handler) => handlers.set(id, handler),
      watch() {},
      send,
      broadcast: (words) => [...handlers.keys()].forEach((to) => to !== id && send(to, words)),
    });
    return member;
  });
  /** Delivers up to 100 messages, and returns the number of those that are left. */
  const deliver = () => {
    for (const { from, to, words } of Array(100).keys().map(() => sent.shift()).filter(Boolean)) {
      handlers.get(to)(from, words);
    }
    return sent.length;
  };
  return { members, errors, deliver };
}

test("a member stops if it receives lost entries after it has compared histories", () => {
  const { members, errors, deliver } = connect([KEPT, KEPT, KEPT, {
    starts: [[0, 0]],
    lastIndex: 0,
  }]);
  for (const { forks } of members) forks.announce();
  expect([deliver(), errors.size]).toEqual([0, 0]);
  // A snapshot comes from a replica that has not yet learned of the loss.
  members[3].history = LOST;
  members[3].forks.announce();
  expect(deliver()).toBe(0);
  expect([...errors.keys()]).toEqual([4]);
  expect(errors.get(4)).toBeInstanceOf(ForkError);
  expect(errors.get(4).damage.lost).toEqual({ from: 11, to: 15 });
});
