import { afterAll, expect } from "bun:test";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type ClusterNode, orThrow, TestCluster } from "../cluster/cluster.ts";
import { cleanupAll, until } from "../harness.ts";
import { RespError } from "../resp_client.ts";
import { MIB, smallDisk, testWithMount as test, unmountAll } from "./small_disk.ts";

afterAll(() => {
  cleanupAll();
  unmountAll();
});

const VALUE = "x".repeat(8000);
const KEYS = 2500;

async function fill(node: ClusterNode): Promise<void> {
  const client = await node.client();
  for (let i = 0; i < KEYS; i += 50) {
    const commands = Array.from({ length: 50 }, (_, j) => ["SET", `fill:${i + j}`, VALUE + i]);
    (await client.pipeline(commands)).forEach(orThrow);
  }
}

test("a node without space for the snapshot joins once there is some", async () => {
  const disk = smallDisk();
  const filler = join(disk, "filler");
  writeFileSync(filler, Buffer.alloc(44 * MIB));
  const env = { BALSA_TEST_LOG_BYTES: String(MIB) };
  const cluster = await TestCluster.start({ nodes: 1, env });
  const [founder] = cluster.nodes;
  await fill(founder);
  orThrow(await founder.command("RAFT.SNAPSHOT"));
  const node = await cluster.add([], join(disk, "data"));
  await until(() => /no space on the disk/.test(founder.output), "the refusal");
  rmSync(filler);
  await node.ready();
  await cluster.converged();
  expect(await node.command("DBSIZE")).toBe(KEYS);
  await cluster.kill();
}, 300_000);

test("RAFT.SNAPSHOT needs no space for a copy of the data", async () => {
  const disk = smallDisk();
  const cluster = await TestCluster.start({ nodes: 1, data: [join(disk, "data")] });
  const [node] = cluster.nodes;
  for (let i = 0; i < 80; i++) {
    // Until the log is compacted, it holds the values too, and the disk may be full for a moment.
    await until(async () => {
      const reply = await node.command("SET", `key:${i}`, "x".repeat(MIB / 2));
      const isFull = reply instanceof RespError && reply.text.startsWith("MISCONF");
      return !isFull && orThrow(reply) === "OK";
    }, "space for the next value");
  }
  expect(await node.command("RAFT.SNAPSHOT")).toBeGreaterThan(80);
  expect(await node.command("DBSIZE")).toBe(80);
  await cluster.kill();
}, 300_000);
