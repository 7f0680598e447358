// The oracle's checks, given histories that seeds reach only rarely.
import { describe, expect, test } from "bun:test";
import type { Entry, Message } from "../../src/raft/types.ts";
import { Expiries } from "../../src/simulator/oracle/expiries.ts";
import { Oracle } from "../../src/simulator/oracle/oracle.ts";
import type { Reference } from "../../src/simulator/oracle/reference.ts";
import { entry, InHand } from "../raft/in_hand.ts";

describe("an acknowledgement", () => {
  const [FOLLOWER, LEADER] = [1, 2];
  const FIRST = [entry(1, 1), entry(2, 1), entry(3, 1)];

  /** The follower syncs each of `writes`, and then acknowledges `FIRST` to the leader of term 1. */
  function violationAfter(...writes: Entry[][]): string | undefined {
    const oracle = new Oracle();
    const { status } = new InHand({ terms: [] });
    oracle.afterAppend(LEADER, [], { term: 1, votedFor: LEADER, commit: 0 });
    const configuration = { ...status.configuration, voters: [LEADER] };
    oracle.checkStatus({ ...status, id: LEADER, role: "leader", term: 1, configuration });
    const append = { type: "append", from: LEADER, to: FOLLOWER, term: 1, entries: FIRST };
    oracle.checkMessages([{ ...append, prevIndex: 0, prevTerm: 0 } as unknown as Message]);
    for (const entries of writes) {
      oracle.afterAppend(FOLLOWER, entries, { term: entries.at(-1)!.term, votedFor: 0, commit: 0 });
    }
    expect(oracle.violation).toBeUndefined();
    const answer = { type: "append_response", from: FOLLOWER, to: LEADER, term: 1 };
    oracle.checkMessages([{ ...answer, success: true, index: 3 } as Message]);
    return oracle.violation?.invariant;
  }

  test.each([
    ["are on the disk", [FIRST]],
    ["the last write has truncated", [FIRST, [entry(2, 2)]]],
    ["an earlier write has truncated", [FIRST, [entry(2, 2)], [entry(2, 3)]]],
    ["were replaced by as many others", [FIRST, [entry(2, 2), entry(3, 2)]]],
  ])("may be for entries that %s", (_, writes) => {
    expect(violationAfter(...writes)).toBeUndefined();
  });

  test.each([
    ["are not synced yet", [FIRST.slice(0, 2)]],
    ["were truncated before their write", [FIRST.slice(0, 2), [entry(2, 2)]]],
    ["only share their index with a synced one", [FIRST.slice(0, 2), [entry(3, 2)]]],
    ["only share their index with a truncated one", [[FIRST[0], entry(2, 2), entry(3, 2)], [
      entry(2, 3),
    ]]],
  ])("must not be for entries that %s", (_, writes) => {
    expect(violationAfter(...writes)).toBe("no message reveals what is not persisted");
  });
});

describe("a key that expires in entry 2", () => {
  const KEY = "0/key";

  /** `reports`: what the change feed has for entries 2, 3 and so on. */
  function violationsOf(reports: (string | number)[][], writtenAt = Infinity): string[] {
    const reference = {
      changedBy: (index: number) => new Set(index === 2 || index === writtenAt ? [KEY] : []),
      hasExpired: (_key: string, index: number) => index >= 2 && index < writtenAt,
    };
    const details: string[] = [];
    const expiries = new Expiries(
      reference as unknown as Reference,
      (_, each) => details.push(each),
    );
    // Two nodes apply the entries.
    for (let node = 0; node < 2; node++) {
      for (const [at, reported] of reports.entries()) expiries.onApplied(2 + at, new Set(reported));
    }
    expiries.checkAllReported();
    return details;
  }

  test("may be deleted by any entry from then on, flushed, or written again", () => {
    expect(violationsOf([[KEY], []])).toEqual([]);
    expect(violationsOf([[], [], [KEY]])).toEqual([]);
    expect(violationsOf([[], [0]])).toEqual([]);
    expect(violationsOf([[], [KEY]], /* writtenAt */ 3)).toEqual([]);
  });

  test("must be reported exactly once", () => {
    expect(violationsOf([[], [1]])).toEqual([expect.stringContaining("without an event")]);
    expect(violationsOf([[KEY], [KEY]])).toEqual([expect.stringContaining("again at 3")]);
  });
});
