// The defences against a second cluster in complete nodes, in simulated time.
import { afterEach, expect, test } from "bun:test";
import { judge, type Profile } from "../../../src/node/second_cluster/rules.ts";
import type { SecondClusterWatch } from "../../../src/node/second_cluster/watch.ts";
import { watchSeparation } from "../../../src/node/separation.ts";
import type { SimNode } from "../../../src/simulator/nodes/node.ts";
import { DistantCluster } from "../../simulator/distant_cluster.ts";

const SILENT = { debug() {}, info() {}, warn() {}, error() {} };

/** A single node of an unrelated cluster. */
const STRANGER: Profile = {
  clusterId: "f".repeat(32),
  origin: "empty",
  foundedMs: Number.MAX_SAFE_INTEGER,
  unrelated: [],
  address: "x:1",
  members: ["x:1"],
  missing: [],
  join: [],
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

let cluster: DistantCluster;

afterEach(() => cluster.close());

/** Starts a cluster, and returns its leader and its followers. */
async function startNodes(): Promise<SimNode[]> {
  cluster = new DistantCluster(/* tripMs */ 2);
  await cluster.start();
  return cluster.leaderFirst;
}

/** Enables the defences, which the simulator's nodes do not have, as node.ts does. */
async function startWatch(node: SimNode): Promise<SecondClusterWatch> {
  const core = node.core!;
  const { group, server, connections, shards } = core;
  const parts = { group: group!, server: server!, connections: connections!, shards: shards! };
  watchSeparation(core, parts, SILENT, () => {});
  await core.cluster.keepOneCluster(() => true).start(group!);
  await cluster.pause(1000);
  return core.cluster.watch!;
}

test("a stop and a resumption apply to the very next command", async () => {
  const [leader] = await startNodes();
  const watch = await startWatch(leader);
  const rule = leader.server!.admission.separation;
  const { clusterId } = watch.answer(STRANGER);
  expect(rule.separation).toBeUndefined();
  // No timer fires between a change and its check, because simulated time stands still.
  watch.answer({ ...STRANGER, stopped: [{ clusterId, reason: "replaced" }] });
  expect(rule.separation).toBe("second_cluster");
  watch.resume();
  expect(rule.separation).toBeUndefined();
});

test("a node that is recovered right after its majority crashed does not stop", async () => {
  const [leader, ...followers] = await startNodes();
  const watch = await startWatch(leader);
  const clusterId = "c".repeat(16) + watch.answer(STRANGER).clusterId.slice(16);
  const { address } = followers[0];
  const recovered: Profile = { ...STRANGER, clusterId, origin: "recovery", address };
  const verdictAfterCrashOf = async (node: SimNode) => {
    node.crash(/* isPowerLost */ false, "killed by the test");
    await cluster.until(() => watch.answer(STRANGER).missing.includes(node.address));
    return judge(watch.answer(STRANGER), recovered);
  };
  expect(await verdictAfterCrashOf(followers[0])).toEqual({ clusterId, reason: "copied" });
  expect(await verdictAfterCrashOf(followers[1])).toBeUndefined();
  // Raft has not noticed the loss of the majority yet.
  expect(leader.group!.leadership.isLeader).toBe(true);
});
