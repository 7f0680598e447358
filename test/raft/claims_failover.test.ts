// Elections after a closed connection, short leases, and timeouts that follow the delay.
import { describe, expect, test } from "bun:test";
import { InHand, type InHandOptions, leader, ofType } from "./in_hand.ts";

const OPTIONS = { checkQuorum: true, shortLeaseTimeoutMs: 500 };
const LEASE = { term: 1, timeoutMs: 500 };

/** A node that has just heard from node 2, the leader of term 1. */
function follower(options: InHandOptions = {}): InHand {
  const node = new InHand({ ...OPTIONS, preVote: true, ...options });
  node.append({ from: 2 });
  node.raft.tick(0);
  node.drain();
  return node;
}

/** How long the node takes to ask for votes. */
function standsAfterMs(node: InHand): number {
  const startMs = node.nowMs;
  while (node.status.role === "follower") node.wait(5);
  return node.nowMs - startMs;
}

test("silenceScale delays only the election that follows a known leader's silence", () => {
  const usualMs = standsAfterMs(follower());
  expect(standsAfterMs(follower({ silenceScale: 10 }))).toBe(10 * usualMs);
  const withoutLeader = new InHand({ ...OPTIONS, preVote: true, silenceScale: 10 });
  withoutLeader.raft.tick(0);
  expect(standsAfterMs(withoutLeader)).toBe(usualMs);
  const closed = follower({ silenceScale: 10 });
  closed.raft.reportUnreachable(2);
  expect(standsAfterMs(closed)).toBe(usualMs);
});

describe("a short lease", () => {
  test("shortens the lease that is running, and stays for the term", () => {
    const node = leader(OPTIONS);
    node.waitHeard(100, 2);
    node.wait(400);
    expect(node.raft.shortenLease(1)).toEqual(LEASE);
    expect(node.status.leaseValid).toBe(true);
    node.wait(50);
    expect(node.status.leaseValid).toBe(false);
    expect(node.raft.shortenLease(Infinity)).toEqual(LEASE);
    expect(node.status.leaseValid).toBe(false);
  });

  test("is not promised by a distant leader, or by a follower", () => {
    const node = leader(OPTIONS);
    node.waitHeard(100, 2);
    expect(node.raft.shortenLease(126)).toBeUndefined();
    node.wait(850);
    expect(node.status.leaseValid).toBe(true);
    expect(follower().raft.shortenLease(0)).toBeUndefined();
  });
});

describe("after the connection to the leader has closed", () => {
  test("votes are refused until the short lease has ended", () => {
    const node = follower({ id: 3 });
    node.raft.learnShortLease(LEASE);
    node.raft.reportUnreachable(2);
    const answers = () => {
      node.vote({ from: 1, term: 2 });
      return ofType(node.drain().messages, "vote_response");
    };
    node.wait(499);
    expect(answers()).toEqual([]);
    node.wait(1);
    expect(answers()).toMatchObject([{ granted: true }]);
  });

  test("voters campaign one after another, further apart when they are slow", () => {
    const times = (delayMs: number, spreadMs = 0) =>
      [1, 3, 4, 5].map((id) => {
        const node = follower({ id, voters: [1, 2, 3, 4, 5] });
        node.raft.delayMs = delayMs;
        node.raft.learnShortLease(LEASE);
        node.raft.reportUnreachable(2, spreadMs);
        return standsAfterMs(node);
      });
    expect(times(0)).toEqual([500, 525, 550, 575]);
    expect(times(100)).toEqual([500, 625, 750, 875]);
    expect(times(0, 50)).toEqual([500, 575, 650, 725]);
  });

  test.each([
    ["the leader has promised nothing", undefined, 2],
    ["the promise is for another term", { ...LEASE, term: 2 }, 2],
    ["another node was lost", LEASE, 3],
  ])("nothing changes if %s", (_, lease, lost) => {
    const node = follower();
    if (lease !== undefined) node.raft.learnShortLease(lease);
    node.raft.reportUnreachable(lost);
    node.wait(999);
    expect(node.status.isSticky).toBe(true);
    expect(standsAfterMs(node)).toBe(505);
  });

  test("a message from the leader restores the usual timeouts", () => {
    const node = follower();
    node.raft.learnShortLease(LEASE);
    node.raft.reportUnreachable(2);
    node.wait(400);
    node.append({ from: 2 });
    node.raft.tick(node.nowMs);
    node.wait(950);
    expect(node.status.isSticky).toBe(true);
    expect(standsAfterMs(node)).toBe(550);
  });

  test("a promise does not hold for the next leader", () => {
    const node = follower();
    node.raft.learnShortLease(LEASE);
    node.append({ from: 3, term: 2 });
    node.raft.tick(0);
    node.raft.reportUnreachable(3);
    expect(standsAfterMs(node)).toBe(1500);
  });
});

test("a running election timer follows the delay", () => {
  const node = follower();
  node.wait(1000);
  node.raft.delayMs = 1000;
  expect(1000 + standsAfterMs(node)).toBe(4500);
});
