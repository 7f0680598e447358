import { expect, test } from "bun:test";
import { mergeSharedState } from "../../../src/node/second_cluster/record.ts";
import { judge, type Profile } from "../../../src/node/second_cluster/rules.ts";

const [OLD, NEW, COPY] = ["a".repeat(32), "b".repeat(32), "c".repeat(16) + "a".repeat(16)];

/** A member of a cluster of three that serves, and misses the member at x:1. */
const MEMBER: Profile = {
  clusterId: OLD,
  origin: "empty",
  foundedMs: 100,
  unrelated: [],
  address: "y:1",
  members: ["y:1", "x:1", "z:1"],
  missing: ["x:1"],
  join: ["x:1"],
  found: [],
  stopped: [],
  hasLeader: true,
  isSettled: true,
  isFounder: false,
  isUnjoined: false,
  isUnused: false,
  roster: "",
  isFutureShard: false,
};
/** A node that has founded a cluster alone at x:1. */
const LONE: Profile = {
  ...MEMBER,
  clusterId: NEW,
  foundedMs: 200,
  address: "x:1",
  members: ["x:1"],
  missing: [],
  join: [],
  isFounder: true,
};
const RESTORED = { clusterId: COPY, origin: "restore", isFounder: false } as const;
const BY_NAME = { join: ["dns:n"], missing: [], found: [OLD, NEW, COPY] };

const ROWS: readonly (readonly [string, Partial<Profile>, Partial<Profile>, string?])[] = [
  ["a lost disk", {}, {}, `${NEW} address`],
  ["a lost disk, without a majority", { hasLeader: false }, {}],
  ["the same, never written to", { hasLeader: false }, { isUnused: true }, `${NEW} address`],
  ["a cluster that is moving", { isSettled: false }, {}],
  ["a node that has moved to the address", {}, { isFounder: false }],
  ["a node that was at the address first", {}, { foundedMs: 50 }],
  ["a node with another --join", {}, { join: ["dns:other"] }],
  ["a cluster with other members", {}, { members: ["x:1", "w:1"] }],
  ["a future shard at the address", {}, { isFutureShard: true }],
  ["another shard at the address", { roster: "r" }, { roster: "r" }],
  ["shards under one name", { ...BY_NAME, roster: "r" }, { ...BY_NAME, roster: "r" }],
  ["one name", BY_NAME, BY_NAME, `${NEW} name`],
  ["one name, and an older cluster without a leader", { ...BY_NAME, hasLeader: false }, BY_NAME],
  ["one name that lists only one of them", BY_NAME, { ...BY_NAME, found: [] }],
  ["one name, and an unknown age", { ...BY_NAME, foundedMs: undefined }, BY_NAME],
  ["a replacement", {}, { ...RESTORED, replaces: "address" }, `${OLD} replaced`],
  ["one by name", BY_NAME, { ...BY_NAME, ...RESTORED, replaces: "join" }, `${OLD} replaced`],
  ["a copy at the address", {}, RESTORED],
  ["a copy that gets the address later", {}, { ...RESTORED, replaces: "join" }],
  ["a copy with --join", { missing: [] }, { ...RESTORED, isUnjoined: true, join: ["y:1"] }],
  [
    "a copy with --join, at the address",
    {},
    { ...RESTORED, isUnjoined: true, join: ["y:1"] },
    `${COPY} unjoined`,
  ],
  ["a copy of other data", {}, { ...RESTORED, clusterId: NEW, replaces: "address" }],
  ["a needless recovery", {}, { ...RESTORED, origin: "recovery" }, `${COPY} copied`],
  ["an overruled stop", {}, { unrelated: [OLD] }],
  ["a cluster that has stopped", { stop: { clusterId: COPY, address: "", reason: "name" } }, {}],
  [
    "an earlier verdict",
    {},
    { stopped: [{ clusterId: OLD, reason: "unjoined" }] },
    `${OLD} unjoined`,
  ],
];

test.each(ROWS.map((row) => [row[0], row]))("who stops: %s", (_, [, one, other, expected]) => {
  const [a, b] = [{ ...MEMBER, ...one }, { ...LONE, ...other }];
  const verdict = judge(a, b);
  expect(verdict && `${verdict.clusterId} ${verdict.reason}`).toBe(expected as string);
  expect(judge(b, a)).toEqual(verdict);
});

test("a member that has missed balsa resume does not stop the others again", () => {
  const stopped = {
    stop: { clusterId: OLD, address: "y:1", reason: "name" as const },
    unrelated: [],
  };
  const resumed = mergeSharedState(stopped, { unrelated: [OLD] });
  expect([mergeSharedState(resumed, stopped).stop, mergeSharedState(stopped, resumed).stop])
    .toEqual([
      undefined,
      undefined,
    ]);
});
