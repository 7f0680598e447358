/** Strings of some megabytes in a cluster, set as a whole and changed in parts. */

import { afterAll, beforeAll, expect, test } from "bun:test";
import { equalStates, orThrow, TestCluster } from "../cluster/cluster.ts";
import { cleanupAll } from "../harness.ts";

const LENGTH = 3_000_000;

let cluster: TestCluster;

beforeAll(async () => {
  cluster = await TestCluster.start();
}, 300_000);
afterAll(async () => {
  await cluster.kill();
  cleanupAll();
}, 300_000);

test("a long string is the same on all nodes, and after a restart", async () => {
  const [follower] = await cluster.followers();
  const leader = await cluster.leader();
  const bytes = Array.from({ length: 997 }, (_, n) => String.fromCharCode(n % 256)).join("");
  const value = bytes.repeat(Math.ceil(LENGTH / bytes.length)).slice(0, LENGTH);
  // Both ways into the log: in pieces from a follower, and from the leader's own client.
  orThrow(await follower.command("SET", "long", value));
  orThrow(await leader.command("SET", "other", value));
  const expected = `${value.slice(0, 1_000_000)}part${value.slice(1_000_004)}end`;
  expect(await leader.command("SETRANGE", "long", "1000000", "part")).toBe(LENGTH);
  expect(await follower.command("APPEND", "long", "end")).toBe(LENGTH + 3);
  expect(await leader.command("SETRANGE", "other", String(LENGTH - 1), "xy")).toBe(LENGTH + 1);
  await cluster.converged();
  await follower.stop();
  expect(await leader.command("SETBIT", "long", "7", "1")).toBe(0);
  follower.start();
  await follower.ready();
  await cluster.converged();
  for (const node of cluster.nodes) {
    const found = String(await node.command("GET", "long"));
    expect(found === `\x01${expected.slice(1)}`).toBe(true);
    expect(await node.command("STRLEN", "other")).toBe(LENGTH + 1);
  }
  await cluster.stop();
  expect(equalStates(cluster.nodes).rows).toBeGreaterThan(90);
}, 300_000);
