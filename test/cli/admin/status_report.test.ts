import { describe, expect, test } from "bun:test";
import { statusOf } from "../../../cli/admin/cluster_client.ts";
import { formatTable } from "../../../cli/format_table.ts";
import { reportOf, reportText } from "../../../cli/admin/status_report.ts";
import type {
  ClusterStatus,
  MemberView,
  Problem,
} from "../../../src/commands/server/cluster_view.ts";
import { encodeReply } from "../../../src/resp/encoder.ts";
import { ReplyDecoder } from "../../../src/resp/reply_decoder.ts";
import { FakeNode } from "../../commands/fake_views.ts";

for (const protocol of [2, 3] as const) {
  test(`statusOf reads RAFT.CLUSTER STATUS, RESP${protocol}`, async () => {
    const node = new FakeNode();
    const problems = [TWO_VOTERS, { ...TWO_VOTERS, node: 7, message: "größer" }];
    node.cluster.current = { ...node.cluster.current, problems };
    const reply = await node.run(node.connect(), ["RAFT.CLUSTER", "STATUS"]);
    const [decoded] = new ReplyDecoder().decode(encodeReply(reply, protocol));
    expect(statusOf(decoded)).toEqual(node.cluster.current);
  });
}

const MEMBERS: readonly MemberView[] = [1, 2, 3].map((id) => ({
  id,
  address: `10.0.0.${id}:16379`,
  role: "voter",
  isLeader: id === 1,
  isConnected: true,
}));
const LEADING = MEMBERS.map((member) =>
  member.isLeader ? { ...member, match: 12 } : { ...member, match: 11, lag: 1, state: "replicate" }
);

const TWO_VOTERS: Problem = {
  code: "two_voters",
  severity: "warning",
  message: "two voters: losing either one stops writes",
  remedy: "Add a third voter.",
};

function statusFrom(nodeId: number, more: Partial<ClusterStatus> = {}): ClusterStatus {
  return {
    clusterId: "c1",
    nodeId,
    role: nodeId === 1 ? "leader" : "follower",
    term: 3,
    leader: 1,
    commit: 12,
    applied: 12,
    lastIndex: 12,
    snapshotIndex: 0,
    digest: "00c0ffee",
    version: 2,
    members: nodeId === 1 ? LEADING : MEMBERS,
    problems: [],
    ...more,
  };
}

describe("reportOf", () => {
  test("takes progress from the leader and digests from each node", () => {
    const report = reportOf([statusFrom(2), statusFrom(1), statusFrom(3, { applied: 10 })]);
    expect(report).toMatchObject({ nodeId: 2, role: "follower", warnings: [] });
    expect(report.members).toEqual([
      { ...LEADING[0], isSecure: false, applied: 12, digest: "00c0ffee" },
      { ...LEADING[1], isSecure: false, applied: 12, digest: "00c0ffee" },
      { ...LEADING[2], isSecure: false, applied: 10, digest: "00c0ffee" },
    ]);
  });

  test("a link counts as TLS only if all queried nodes report TLS", () => {
    const secure = (...ids: number[]) => ({
      members: MEMBERS.map((member) => ({ ...member, isSecure: ids.includes(member.id) })),
    });
    const linksOf = (...statuses: ClusterStatus[]) =>
      reportOf(statuses).members.map(({ isSecure }) => isSecure);
    // No node has a link to itself: node 1 leads.
    const leader = statusFrom(1, secure(2, 3));
    expect(linksOf(statusFrom(2, secure(1, 3)), leader)).toEqual([true, true, true]);
    const clear = statusFrom(3, secure(1));
    expect(linksOf(statusFrom(2, secure(1)), leader, clear)).toEqual([true, false, false]);
    expect(linksOf(leader)).toEqual([false, true, true]);
  });

  test("a deposed leader does not count", () => {
    const deposed = statusFrom(3, { leader: 3, term: 2, members: MEMBERS });
    expect(reportOf([deposed, statusFrom(1)]).members[1].match).toBe(11);
  });

  test("has the problems that the asked node reports, and their messages as warnings", () => {
    const report = reportOf([statusFrom(2, { problems: [TWO_VOTERS] }), statusFrom(1)]);
    expect(report).toMatchObject({ problems: [TWO_VOTERS], warnings: [TWO_VOTERS.message] });
  });

  test("never calls a node healthy that reports no problems", () => {
    expect(() => reportOf([statusFrom(1, { problems: undefined })])).toThrow("too old");
  });
});

test("reportText", () => {
  const report = reportOf([
    statusFrom(2, { members: MEMBERS.slice(0, 2), problems: [TWO_VOTERS] }),
  ]);
  expect(reportText(report, "127.0.0.1:6379")).toBe(
    `cluster c1: node 1 leads, term 3
asked node 2 (follower) at 127.0.0.1:6379: commit 12, applied 12, last 12, snapshot 0, version 2

node  address         role    link   log  match  lag  applied  digest
   1  10.0.0.1:16379  leader  up       -      -    -        -  -
   2  10.0.0.2:16379  voter   asked    -      -    -       12  00c0ffee

Only the leader reports log, match and lag: connect to it with -h and -p.

warning: two voters: losing either one stops writes
  [two_voters] Add a third voter.`,
  );
});

test("reportText does not suggest asking the leader if the leader was asked", () => {
  const alone = reportOf([statusFrom(1, { members: MEMBERS.slice(0, 1) })]);
  expect(reportText(alone, "127.0.0.1:6379")).not.toContain("Only the leader");
});

test("formatTable", () => {
  expect(formatTable([["a", "name"], ["1", "x"], ["10", "long name"], ["-", ""]])).toBe(
    " a  name\n 1  x\n10  long name\n -",
  );
});
