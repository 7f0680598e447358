import { afterEach, expect, test } from "bun:test";
import { runBalsa } from "../../cli/run_balsa.ts";
import { cleanupAll, freePort, until } from "../harness.ts";
import { RespError } from "../resp_client.ts";
import { type ClusterNode, TestCluster } from "./cluster.ts";

afterEach(cleanupAll);

const TIMEOUT_MS = 240_000;

async function idOf(node: ClusterNode): Promise<string> {
  return /raft_node_id:(\d+)/.exec(String(await node.command("INFO", "raft")))![1];
}

async function errorOf(node: ClusterNode, ...argv: string[]): Promise<string> {
  const reply = await node.command(...argv);
  return reply instanceof RespError ? reply.text : `no error: ${reply}`;
}

async function votersAt(node: ClusterNode): Promise<string | undefined> {
  return (await node.info())?.raft_voters;
}

test("a live voter is not removed while another is down; the one that is down is", async () => {
  const cluster = await TestCluster.start({ args: ["--http-port", "auto"] });
  const leader = await cluster.leader();
  const [live, down] = cluster.nodes.filter((node) => node !== leader);
  await Promise.all(cluster.nodes.map((node) => node.ready()));
  const [leaderId, liveId, downId] = await Promise.all([leader, live, down].map(idOf));
  const reason = `would leave no reachable majority: node ${downId} (${down.address}) is down`;

  // Its connections stay open, and it answered a moment ago.
  down.signal("SIGSTOP");
  expect(await errorOf(leader, "RAFT.NODE", "REMOVE", liveId)).toContain(reason);
  await down.kill9();
  const refused = await runBalsa(["remove", leaderId, "-p", `${live.port}`]);
  expect(refused).toMatchObject({ code: 1, stderr: expect.stringContaining(reason) });
  const http = /http:\/\/127\.0\.0\.1:\d+/i.exec(live.output)![0];
  const body = JSON.stringify(["RAFT.NODE", "REMOVE", liveId]);
  expect(await (await fetch(http, { method: "POST", body })).text()).toContain(reason);

  expect(await live.command("SET", "a", "1")).toBe("OK");
  expect(await live.command("RAFT.NODE", "REMOVE", downId)).toBe("OK");
  expect(await live.command("SET", "a", "2")).toBe("OK");
}, TIMEOUT_MS);

test("--force proposes the removal, which commits when the other voter is back", async () => {
  const cluster = await TestCluster.start();
  const leader = await cluster.leader();
  const [live, down] = cluster.nodes.filter((node) => node !== leader);
  await Promise.all(cluster.nodes.map((node) => node.ready()));
  const liveId = await idOf(live);
  await down.kill9();
  const removal = runBalsa(["remove", "--force", liveId, "-p", `${live.port}`]);
  await until(async () => await votersAt(leader) === "2", "the change in the leader's log");
  down.start();
  expect((await removal).stderr).not.toContain("reachable majority");
  await until(async () => await votersAt(down) === "2", "the change on the other voter");
  await until(async () => await down.command("SET", "a", "1") === "OK", "a write");
}, TIMEOUT_MS);

test("a learner that is down does not become the second voter", async () => {
  const { nodes: [node] } = await TestCluster.start({ nodes: 1 });
  const address = `127.0.0.1:${await freePort()}`;
  await node.command("RAFT.NODE", "ADD", "7", address);
  expect(await errorOf(node, "RAFT.NODE", "PROMOTE", "7"))
    .toContain(`promoting node 7 would leave no reachable majority: node 7 (${address}) is down`);
  expect(await node.command("SET", "a", "1")).toBe("OK");
}, TIMEOUT_MS);
