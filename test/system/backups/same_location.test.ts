// Nodes whose --backup-to is equal, but leads to different directories.
import { afterEach, expect } from "bun:test";
import * as fs from "node:fs";
import { join } from "node:path";
import { runBalsa } from "../../cli/run_balsa.ts";
import { testWhere } from "../../machine.ts";
import { type ClusterNode, TestCluster } from "../cluster/cluster.ts";
import { cleanupAll, scratchDirectory, until } from "../harness.ts";
import { TestShards } from "../shards/sharded.ts";
import { backedUp, FAST, field, restoredKeys } from "./backed_up.ts";

afterEach(cleanupAll);

const testWithProc = testWhere(fs.existsSync("/proc/self/cwd"), "/proc");
/** This location is in the working directory, which differs between the nodes. */
const FLAGS = ["--backup-to", "file:///proc/self/cwd/backups", ...FAST];

/** Gives the nodes new working directories, in which `backups` is a link to each of `places`. */
function machines(places: readonly string[]) {
  const links = places.map((place) => {
    const link = join(scratchDirectory(), "backups");
    fs.symlinkSync(place, link);
    return link;
  });
  let next = 0;
  return {
    wrapper: () => ["env", "-C", join(links[next++], "..")],
    mount(at: number, place: string) {
      fs.rmSync(links[at]);
      fs.symlinkSync(place, links[at]);
    },
  };
}

async function shows(node: ClusterNode, text: string): Promise<void> {
  const status = async () => (await runBalsa(["status", "-p", `${node.port}`])).stdout;
  await until(async () => (await status()).includes(text), text, 30_000);
}

async function lead(node: ClusterNode): Promise<void> {
  await until(async () => {
    await runBalsa(["transfer", node.address, "-p", `${node.port}`]);
    return await field(node, "raft_role") === "leader";
  }, "the transfer");
}

testWithProc("a voter without the share is reported, and writes nothing as leader", async () => {
  const [share, local] = [scratchDirectory(), scratchDirectory()];
  const { wrapper, mount } = machines([share, share, share]);
  const cluster = await TestCluster.start({ args: FLAGS, wrapper });
  const [odd] = await cluster.followers();
  await shows(odd, "no problems");
  // A new machine has never seen the share.
  await odd.stop();
  fs.rmSync(join(odd.data, "backups"), { force: true });
  mount(cluster.nodes.indexOf(odd), local);
  odd.start();
  await shows(odd, `${odd.address}) does not find the backup`);

  await lead(odd);
  await odd.command("SET", "latest", "1");
  await shows(odd, "mount the share on the leader");
  expect(await field(odd, "backup_last_status")).toBe("err");
  expect(fs.readdirSync(local)).toEqual([]);
  mount(cluster.nodes.indexOf(odd), share);
  await backedUp(odd);
  await shows(odd, "no problems");
  expect(await restoredKeys(`file://${share}`)).toEqual(["latest"]);
});

testWithProc("a new cluster without any share is never ok", async () => {
  const { wrapper } = machines([0, 1, 2].map(scratchDirectory));
  const leader = await (await TestCluster.start({ args: FLAGS, wrapper })).leader();
  await until(async () => {
    expect(await field(leader, "backup_last_status")).not.toBe("ok");
    return JSON.stringify(await leader.command("RAFT.CLUSTER", "STATUS")).includes("same share");
  }, "the failure");
});

testWithProc("a leader with an outdated copy of the share is not ok", async () => {
  const [share, copy] = [scratchDirectory(), scratchDirectory()];
  const { wrapper, mount } = machines([share, share, share]);
  const cluster = await TestCluster.start({ args: FLAGS, wrapper });
  await backedUp(await cluster.leader());
  const [odd] = await cluster.followers();
  fs.cpSync(share, copy, { recursive: true });
  mount(cluster.nodes.indexOf(odd), copy);
  await lead(odd);
  await shows(odd, "mount the same share on all nodes");
  expect(await field(odd, "backup_last_status")).toBe("err");
});

testWithProc("shards with different directories are not ok", async () => {
  const { wrapper } = machines([0, 1].map(scratchDirectory));
  const shards = await TestShards.start(2, { args: FLAGS, wrapper });
  await shows(shards.node(0), "has no backup of shard");
  expect(await field(shards.node(0), "backup_last_status")).toBe("err");
});
