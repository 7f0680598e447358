import { afterAll, expect } from "bun:test";
import { join } from "node:path";
import { Generator } from "../compat/generator.ts";
import { type ClusterNode, orThrow, type TestCluster } from "../system/cluster/cluster.ts";
import { balsa } from "../system/damage/support.ts";
import { cleanupAll, runToEnd, scratchDirectory, until } from "../system/harness.ts";
import { expectAgreement } from "./agreement.ts";
import { Load } from "./load.ts";
import { programOf, testWithRelease } from "./release.ts";
import { LAST_RELEASE, type Release } from "./table.ts";
import { backedUpIndex, releasedCluster, restartAs, run, TIMEOUT_MS } from "./upgrades.ts";
import { everyForm, ON_EVERY_FORM } from "./workload.ts";

afterAll(cleanupAll);

const LOG_BYTES = 256 * 1024;
/**
 * One larger command could push a slow follower's next entries out of so small a log. The snapshot
 * that replaces them would fail that follower's commands in progress.
 */
const ARGUMENT_BYTES_MAX = LOG_BYTES / 16;
const FILLER_PAUSE_MS = 100;

/** Stops a node, and purges the entries that it lacks from the logs of the others. */
async function leaveBehind(cluster: TestCluster, node: ClusterNode): Promise<void> {
  await node.stop();
  const [leader, follower] = await cluster.leaderFirst();
  const last = Number((await leader.info())!.raft_last_index);
  const isPurged = async () => {
    orThrow(await leader.command("SET", "filler", "x".repeat(200_000)));
    orThrow(await leader.command("SPOP", "integers:2"));
    const infos = [await leader.info(), await follower.info()];
    return infos.every((info) => Number(info!.raft_snapshot_index) > last + 1);
  };
  await until(isPurged, "the log to be purged", undefined, FILLER_PAUSE_MS);
}

testWithRelease(
  "an upgrade is held and undone under writes, with snapshots and backups",
  async () => {
    const [backups, file] = [`file://${scratchDirectory()}`, join(scratchDirectory(), "backup")];
    const options = {
      args: ["--backup-to", backups, "--request-timeout", "60s"],
      env: { BALSA_TEST_LOG_BYTES: `${LOG_BYTES}` },
    };
    const cluster = await releasedCluster(LAST_RELEASE, options, everyForm(5));
    const [first, second, third] = await cluster.leaderFirst();
    const load = new Load(cluster.nodes, new Generator(1, ON_EVERY_FORM, 0), ARGUMENT_BYTES_MAX);
    const change = async (node: ClusterNode, release?: Release, ...flags: string[]) => {
      await load.avoid(node);
      await cluster.lead(node === first ? second : first);
      // The third node also needs a snapshot from this release.
      if (node === third) await leaveBehind(cluster, node);
      await restartAs(node, release, ...flags);
      await load.avoid(undefined);
      await load.more(50);
    };
    await change(second, undefined, "--hold-upgrade");
    await change(first);
    await change(third);
    await until(() => third.output.includes("snapshot installed"), "the snapshot");
    let status = "";
    await until(async () => {
      status = (await balsa("status", "-p", first.port)).output;
      return /--hold-upgrade on node[^]*To go back/.test(status);
    }, "the report of the held upgrade");
    expect(status).toContain(`version ${LAST_RELEASE.stateVersion}`);
    await run("backup", file, "-p", `${third.port}`);
    const index = Number((await first.info())!.raft_applied);
    await until(async () => await backedUpIndex(first) >= index, "the backup");

    for (const node of [third, second, first]) await change(node, LAST_RELEASE);
    await load.stop();
    expect(load.failures).toEqual([]);
    await expectAgreement(cluster);
    expect(await third.command("GET", "committed")).toBe(`${load.counts.committed}`);
    await cluster.kill();
    for (const from of [[file], [backups, "--at", `${index}`]]) {
      const restore = ["restore", ...from, "--data", join(scratchDirectory(), "data")];
      const { code, output } = await runToEnd([...programOf(LAST_RELEASE), ...restore]);
      expect(code, output).toBe(0);
    }
  },
  TIMEOUT_MS,
);
