import { afterAll, expect } from "bun:test";
import { randomBytes } from "node:crypto";
import { statSync } from "node:fs";
import { join } from "node:path";
import { backedUp, FAST, restoredKeys } from "../backups/backed_up.ts";
import { type ClusterNode, orThrow, TestCluster } from "../cluster/cluster.ts";
import {
  balsaCommand,
  cleanupAll,
  DEFAULT_RUNTIME,
  runToEnd,
  scratchDirectory,
  sleep,
  until,
} from "../harness.ts";
import { RespError } from "../resp_client.ts";
import { DISK_MIB, MIB, smallDisk, testWithMount as test, unmountAll } from "./small_disk.ts";

afterAll(() => {
  cleanupAll();
  unmountAll();
});

const ENV = { BALSA_TEST_LOG_BYTES: String(MIB) };
/** These keys take 60 % of a disk. */
const KEYS = 600;
const VALUE = randomBytes(32 * 1024).toString("hex");

async function fill(node: ClusterNode, keys = KEYS, value = VALUE): Promise<void> {
  for (let i = 0; i < keys; i++) orThrow(await node.command("SET", `fill:${i}`, value));
}

/** Runs `work` while a client writes. Every write must succeed. Returns the number of writes. */
async function whileWriting(node: ClusterNode, work: () => Promise<unknown>): Promise<number> {
  let isOver = false;
  let count = 0;
  const writing = (async () => {
    for (; !isOver; await sleep(20)) count = Number(orThrow(await node.command("INCR", "counter")));
  })();
  await Promise.all([writing, work().finally(() => isOver = true)]);
  return count;
}

async function problems(node: ClusterNode): Promise<string> {
  return JSON.stringify(await node.command("RAFT.CLUSTER", "STATUS"));
}

test(
  "nodes with disks 60 % full report what a lagging node needs, and catch it up",
  async () => {
    const data = [smallDisk(), smallDisk(), smallDisk()].map((disk) => join(disk, "data"));
    const cluster = await TestCluster.start({ data, env: ENV });
    const leader = await cluster.leader();
    const [follower] = await cluster.followers();
    await fill(leader);
    await cluster.converged();
    await until(
      async () => /would need .* to receive a snapshot/.test(await problems(leader)),
      "a warning",
    );
    const stateBytes = () => statSync(join(leader.data, "state.db")).size;
    await until(() => stateBytes() > DISK_MIB * MIB * 0.55, "the checkpoint of the last keys");

    // The snapshot does not fit beside the follower's old data.
    await follower.kill9();
    await fill(leader, 100, VALUE.toUpperCase());
    follower.start();
    await until(
      async () => /snapshot_blocked.*empty its data directory/.test(await problems(leader)),
      "a remedy",
    );
    const refusal = await follower.command("GET", "fill:1");
    expect(refusal instanceof RespError && refusal.text).toMatch(/^MISCONF .*use another node/);

    const count = await whileWriting(leader, async () => {
      await follower.wipe();
      follower.start();
      await until(() => /snapshot installed/.test(follower.output), "the snapshot");
      await follower.ready();
    });
    expect(await follower.command("MGET", "counter", `fill:${KEYS - 1}`)).toEqual([
      `${count}`,
      VALUE,
    ]);
    await until(async () => !/snapshot_blocked|member_down/.test(await problems(leader)), "health");
    await cluster.converged();
    await cluster.kill();
  },
  300_000,
);

test("a node whose disk is 60 % full is backed up while clients write", async () => {
  const cluster = await TestCluster.start({
    nodes: 1,
    data: [join(smallDisk(), "data")],
    env: ENV,
  });
  const [node] = cluster.nodes;
  await fill(node);
  await node.stop();
  const url = `file://${scratchDirectory()}`;
  node.args = [...node.args, "--backup-to", url, ...FAST];
  node.start();
  await node.ready();
  const file = join(scratchDirectory(), "backup");
  const balsa = (...words: string[]) => runToEnd([...balsaCommand(DEFAULT_RUNTIME)!, ...words]);
  await whileWriting(node, async () => {
    await backedUp(node);
    expect(await balsa("backup", file, "-p", `${node.port}`)).toMatchObject({ code: 0 });
  });
  expect(await problems(node)).not.toContain("disk_space_low");
  expect(await balsa("backup-check", file)).toMatchObject({ code: 0 });
  expect((await restoredKeys(url)).length).toBe(KEYS + 1);
  await cluster.kill();
}, 300_000);

test("a backup that is read too slowly is aborted before writes are refused", async () => {
  const cluster = await TestCluster.start({
    nodes: 1,
    data: [join(smallDisk(), "data")],
    env: ENV,
  });
  const [node] = cluster.nodes;
  await fill(node);
  const open = async () => String((orThrow(await node.command("RAFT.BACKUP")) as unknown[])[0]);
  const id = await open();
  // All of this would have to stay in the -wal file, and is more than the free space.
  await fill(node, KEYS, VALUE.toUpperCase());
  await until(() => /open snapshots are abandoned/.test(node.output), "a warning");
  const refusal = await node.command("RAFT.BACKUP", id, "5000");
  expect(refusal instanceof RespError && refusal.text).toContain("lack of disk space");
  expect(await node.command("RAFT.BACKUP", await open(), "0")).toStartWith("balsa backup 1");
  await cluster.kill();
}, 300_000);
