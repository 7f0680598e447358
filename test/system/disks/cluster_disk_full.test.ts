import { afterAll, expect } from "bun:test";
import { spawnSync } from "node:child_process";
import { rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { type ClusterNode, TestCluster } from "../cluster/cluster.ts";
import { cleanupAll, until } from "../harness.ts";
import { RespClient, RespError } from "../resp_client.ts";
import { smallDisk, testWithMount as test, unmountAll } from "./small_disk.ts";

afterAll(() => {
  unmountAll();
  cleanupAll();
});

const filler = (node: ClusterNode): string => join(dirname(node.data), "filler");

function fill(node: ClusterNode): void {
  const rest = ["bs=4k", "oflag=append", "conv=notrunc"];
  spawnSync("dd", ["if=/dev/zero", `of=${filler(node)}`, ...rest]);
}

test("full disks in a cluster: another node leads, nothing acknowledged is lost", async () => {
  const data = [smallDisk(), smallDisk(), smallDisk()].map((disk) => join(disk, "data"));
  const cluster = await TestCluster.start({
    data,
    args: ["--request-timeout", "2s"],
  });
  const { nodes } = cluster;
  const clients = await Promise.all(nodes.map(({ port }) => RespClient.open(port)));
  const acknowledged = new Set<string>();
  /** Sends a large write to each node. Returns which ones succeeded. */
  const write = async (name: string): Promise<boolean[]> => {
    const done: boolean[] = [];
    for (const [i, client] of clients.entries()) {
      const key = `${name}:${i}`;
      const reply = await client.command("SET", key, key.padEnd(100_000, "x"));
      if (reply === "OK") acknowledged.add(key);
      else {expect(reply instanceof RespError && reply.text).toMatch(
          /^(MISCONF|UNKNOWN|CLUSTERDOWN)/,
        );}
      done.push(reply === "OK");
    }
    return done;
  };
  expect(await write("before")).toEqual([true, true, true]);

  const leader = await cluster.leader();
  fill(leader);
  await until(async () => {
    const now = await cluster.findLeader();
    return now !== undefined && now !== leader;
  }, "another node to lead");
  const others = (await write("without")).filter((_, i) => nodes[i] !== leader);
  expect(others).toEqual([true, true]);

  // A node that cannot store the latest writes says so, instead of letting a read time out.
  await until(async () => {
    fill(leader);
    await write("ahead");
    const reply = await leader.command("GET", "before:0");
    return reply instanceof RespError && /^MISCONF .*use another node/.test(reply.text);
  }, "a refused read");

  // A node without disk space refuses writes, as it could not record their outcome.
  const [without] = nodes.filter((node) => node !== leader);
  await until(async () => {
    // The node frees space that it does not need, so fill the disk again.
    fill(without);
    const reply = await clients[nodes.indexOf(without)].command("SET", "at a full node", "1");
    return reply instanceof RespError && reply.text.startsWith("MISCONF");
  }, "a refusal");

  for (const node of nodes) if (node !== leader) fill(node);
  for (let i = 0; i < 20; i++) await write(`full:${i}`);
  for (const node of nodes) rmSync(filler(node), { force: true });
  await until(async () => (await write("after")).every(Boolean), "writes once there is room");
  await cluster.converged();
  for (const client of clients) {
    for (const key of acknowledged) {
      const value = await client.command("GET", key);
      const found = value instanceof RespError ? value.text : String(value).slice(0, key.length);
      if (found !== key) throw new Error(`${key}: ${found}\n${cluster.output}`);
    }
    client.close();
  }
  expect(cluster.output).toMatch(/disk nearly full|disk full/);
  await cluster.stop();
}, 300_000);
