import { afterEach, expect, test } from "bun:test";
import { TestCluster } from "../cluster/cluster.ts";
import { cleanupAll, freePort, scratchDirectory, sleep, until } from "../harness.ts";
import { RespClient } from "../resp_client.ts";
import { balsa, edit, repairsOf, whole } from "./support.ts";

afterEach(cleanupAll);

test("a leader repairs itself amid writers, waiters, HTTP streams and backups", async () => {
  const backups = `file://${scratchDirectory()}`;
  const cluster = await TestCluster.start({ args: ["--backup-to", backups] });
  const [node, other] = cluster.nodes;
  const httpPort = await freePort();
  await node.stop();
  node.args = [...node.args, "--http-port", `${httpPort}`, "--log-writer", "worker"];
  node.start();
  await whole(cluster);
  await other.command("SET", "cold", "good");
  const http = (path: string) =>
    fetch(`http://127.0.0.1:${httpPort}/${path}`).then((r) => r.text());
  const resp = async (...lines: string[]) => {
    const client = await RespClient.open(node.port);
    return await client.pipeline(lines.map((line) => line.split(" "))).finally(() =>
      client.close()
    );
  };
  let isRunning = true;
  const counts: number[] = [];
  const clients = [
    async () =>
      counts.push(...(await resp("INCR n", "INCR n")).filter((n) => typeof n === "number")),
    async () => counts.push(...[JSON.parse(await http("incr/n")).result].filter(Number.isInteger)),
    () => resp("BLPOP none 0.5"),
    () => resp("SET short 1 PX 20", "WAIT 2 100", "INFO"),
    () => http("metrics"),
  ].map(async (request) => {
    // Requests fail while the node is away.
    while (isRunning) await request().catch(() => {}).then(() => sleep(10));
  });

  const finders = [() => http("get/cold"), () => resp("APPEND cold !"), () => resp("SAVE")];
  for (const [round, find] of finders.entries()) {
    await until(async () => {
      const { raft_role, raft_node_id = "0" } = await node.info() ?? {};
      if (raft_role === "follower") await other.command("RAFT.TRANSFER_LEADER", raft_node_id);
      return raft_role === "leader" || !node.isRunning;
    }, "the node leads");
    const stream = http("changes").catch(() => {});
    await node.command("DEBUG", "RELOAD");
    edit(node.data, "state.db", "UPDATE keys SET value = 'wrong' WHERE key = 'cold'");
    expect(String(await find().catch(() => "closed"))).not.toMatch(/wrong"|^6$|^OK$/);
    await until(() => repairsOf(node) > round || !node.isRunning, "a repair");
    expect(node.isRunning, node.output).toBe(true);
    await stream;
  }
  isRunning = false;
  await Promise.all(clients);
  await whole(cluster);
  expect(JSON.parse(await http("get/cold"))).toEqual({ result: "good!" });
  expect(new Set(counts).size).toBe(counts.length);
  expect(Number(await node.command("GET", "n"))).toBeGreaterThanOrEqual(Math.max(1, ...counts));
  expect(await balsa("verify", "-p", node.port)).toMatchObject({ code: 0 });
  expect(await node.stop()).toBe(0);
  await cluster.stop();
  expect(await balsa("backup-check", backups)).toMatchObject({ code: 0 });
});
