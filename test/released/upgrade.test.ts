import { afterAll, expect } from "bun:test";
import { join } from "node:path";
import { SINCE, STATE_VERSION_NEWEST } from "../../src/state_versions.ts";
import { type ClusterNode, orThrow, type TestCluster } from "../system/cluster/cluster.ts";
import { balsa } from "../system/damage/support.ts";
import {
  anyPort,
  balsaCommand,
  cleanupAll,
  DEFAULT_RUNTIME,
  freePort,
  launch,
  runToEnd,
  scratchDirectory,
  startBalsa,
  until,
} from "../system/harness.ts";
import { RespClient, RespError } from "../system/resp_client.ts";
import { TestShards } from "../system/shards/sharded.ts";
import { Generator } from "../compat/generator.ts";
import { expectAgreement, expectSameData, type View, viewOf } from "./agreement.ts";
import { Load } from "./load.ts";
import { programOf, testWithRelease } from "./release.ts";
import { LAST_RELEASE, type Release, RELEASES } from "./table.ts";
import {
  backedUpIndex,
  releasedCluster,
  restartAs,
  run,
  statusOf,
  TIMEOUT_MS,
  untilVersion,
} from "./upgrades.ts";
import { everyForm, ON_EVERY_FORM } from "./workload.ts";
import { IS_EXHAUSTIVE, sample } from "../sample.ts";

afterAll(cleanupAll);

async function expectRestored(
  from: readonly string[],
  view: View,
): Promise<void> {
  const data = join(scratchDirectory(), "data");
  await run("restore", ...from, "--data", data);
  const restored = await startBalsa({ data, http: false });
  expectSameData(await viewOf(restored.port), view);
  await restored.stop();
}

async function upgrade(node: ClusterNode): Promise<void> {
  if (node.isRunning) expect(await node.stop()).toBe(0);
  node.program = undefined;
  node.start();
  await node.ready();
}

/** Upgrades a node, which then follows and leads for this many writes each. */
async function upgradeUnderLoad(
  node: ClusterNode,
  { cluster, load, writes }: { cluster: TestCluster; load: Load; writes: number },
): Promise<void> {
  await load.avoid(node);
  await upgrade(node);
  await load.avoid(undefined);
  await load.more(writes);
  await cluster.lead(node);
  await load.more(writes);
}

testWithRelease("the last release is upgraded node by node under writes and backups", async () => {
  const release = LAST_RELEASE;
  const backups = `file://${scratchDirectory()}`;
  const cluster = await releasedCluster(release, { args: ["--backup-to", backups] });
  const generator = new Generator(1, ON_EVERY_FORM, 0);
  let load = new Load(cluster.nodes, generator);
  let [committed, aborted] = [0, 0];
  for (const node of cluster.nodes) {
    await load.more(150);
    await upgradeUnderLoad(node, { cluster, load, writes: 150 });
    await load.stop();
    expect(load.failures).toEqual([]);
    committed += load.counts.committed;
    aborted += load.counts.aborted;
    const isLast = node === cluster.nodes.at(-1);
    await untilVersion(node, isLast ? STATE_VERSION_NEWEST : release.stateVersion);
    await expectAgreement(cluster);
    expect(await node.command("GET", "committed")).toBe(`${committed}`);
    const index = (await node.info())!.raft_applied;
    await until(async () => {
      // Only the leader writes the backup, and an election may have moved it to an old node.
      await cluster.lead(node);
      return await backedUpIndex(node) >= Number(index);
    }, "the backup");
    // The last restore replays what each release has written.
    if (isLast || IS_EXHAUSTIVE) {
      await expectRestored([backups, "--at", index], await viewOf(node.port));
    }
    if (!isLast) load = new Load(cluster.nodes, generator);
  }
  expect(Math.min(committed, aborted)).toBeGreaterThan(0);
  const verified = await balsa("verify", "-p", cluster.nodes[0].port);
  expect(verified.output).toContain("all members are intact and equal");
  await cluster.stop();
}, TIMEOUT_MS);

const BEFORE_LAST = RELEASES.slice(0, -1).toReversed();
const SMALL_VALUES = everyForm(5).filter((argv) => !argv.some((w) => /^long:|^[a-z]+:1$/.test(w)));

testWithRelease.each(sample(BEFORE_LAST, 7))(
  "a killed cluster of $name is upgraded, with entries that it has not applied",
  async (release) => {
    const cluster = await releasedCluster(release, {}, SMALL_VALUES);
    const [leader, second, third] = await cluster.leaderFirst();
    const view = await viewOf(leader.port);
    await third.kill9();
    orThrow(await leader.command("SET", "acknowledged", "1"));
    await second.kill9();
    // Without a majority, this entry stays in the log, unless the leader has stepped down by then.
    const before = (await leader.info())!.raft_last_index;
    leader.command("INCR", "acknowledged").catch(() => {});
    await until(async () => (await leader.info())!.raft_role !== "leader", "no leader");
    const isLogged = (await leader.info())!.raft_last_index !== before;
    await leader.kill9();
    for (const node of cluster.nodes) node.program = undefined;
    // The third node's log is behind, so only the former leader can be elected.
    for (const node of [leader, third]) node.start();
    await third.ready();
    await untilVersion(third, LAST_RELEASE.stateVersion);
    expect(await third.command("GETDEL", "acknowledged")).toBe(isLogged ? "2" : "1");
    second.start();
    await second.ready();
    await untilVersion(second, STATE_VERSION_NEWEST);
    await expectAgreement(cluster);
    expect(Object.keys(await viewOf(second.port)).sort()).toEqual(Object.keys(view).sort());
    await cluster.kill();
  },
  TIMEOUT_MS,
);

const UNCONVERTED = BEFORE_LAST.filter(({ stateVersion }) => stateVersion >= SINCE.rowChecksums);

testWithRelease.each(sample(UNCONVERTED, 5))(
  "upgraded nodes report a member of $name, and return to that release",
  async (release) => {
    const cluster = await releasedCluster(release, {}, SMALL_VALUES);
    const [leader, ...followers] = await cluster.leaderFirst();
    orThrow(await leader.command("INCR", "count"));
    for (const node of followers) {
      expect(await node.stop()).toBe(0);
      const held = ["serve", "--data", node.data, "--port", await anyPort(), "--hold-upgrade"];
      expect(await runToEnd([...balsaCommand(DEFAULT_RUNTIME)!, ...held])).toMatchObject({
        code: 1,
        output: expect.stringContaining("--hold-upgrade keeps the way back only to"),
      });
      node.program = undefined;
      node.start();
      const status = () => statusOf(node).then(JSON.stringify, () => "");
      await until(async () => (await status()).includes("upgrade_required"), "the problem");
      expect(await status()).toContain("stop them all and upgrade them together");
      expect(await status()).not.toMatch(/force-new-cluster|one at a time/);
      expect(node.output).toMatch(/runs a release before \S+ Upgrade all nodes/);
    }
    // The two are a majority, but leave the data as they are.
    await until(() => cluster.output.includes("the data are not upgraded while"), "the refusal");
    expect(await followers[0].command("GET", "count")).toBeInstanceOf(RespError);
    for (const node of followers) await restartAs(node, release);
    await cluster.lead(followers[0]);
    expect(await followers[0].command("INCR", "count")).toBe(2);
    await expectAgreement(cluster);
    await cluster.kill();
  },
  TIMEOUT_MS,
);

testWithRelease("a single node returns from a held upgrade, and then finishes it", async () => {
  const cluster = await releasedCluster(LAST_RELEASE, { nodes: 1 }, []);
  const [node] = cluster.nodes;
  const steps: [release: Release | undefined, version: number, ...flags: string[]][] = [
    [undefined, LAST_RELEASE.stateVersion, "--hold-upgrade"],
    [LAST_RELEASE, LAST_RELEASE.stateVersion],
    [undefined, STATE_VERSION_NEWEST],
    [undefined, STATE_VERSION_NEWEST, "--hold-upgrade"],
  ];
  for (const [at, [release, version, ...flags]] of steps.entries()) {
    await restartAs(node, release, ...flags);
    expect(await node.command("INCR", "starts")).toBe(at + 1);
    const status = await statusOf(node);
    expect(status[status.indexOf("version") + 1]).toBe(version);
    expect(JSON.stringify(status).includes("upgrade_held")).toBe(at === 0);
  }
  await cluster.kill();
}, TIMEOUT_MS);

const WITH_SHARDS = RELEASES.filter(({ stateVersion }) => stateVersion >= SINCE.shards);

testWithRelease.each(sample(WITH_SHARDS.toReversed(), 5))(
  "killed shards of $name are upgraded, in turn only from the last release",
  async (release) => {
    const shards = await TestShards.separate(2, { program: programOf(release) });
    const keys = Array.from({ length: 100 }, (_, at) => `k${at}`);
    const expectKeys = async () => {
      await shards.settled();
      for (const key of keys) expect(await shards.command("GET", key)).toBe(key);
    };
    orThrow(await shards.node(0).command("MSET", ...keys.flatMap((key) => [key, key])));
    await shards.join();
    await shards.spread();
    if (release !== LAST_RELEASE) { for (const node of shards.nodes) await node.kill9(); }
    for (const node of shards.nodes) {
      if (node.isRunning) await node.kill9();
      await upgrade(node);
      await untilVersion(node, STATE_VERSION_NEWEST);
      if (release !== LAST_RELEASE && node !== shards.nodes.at(-1)) continue;
      await shards.announced(node);
      await expectKeys();
    }
    await shards.move(1, 0, 8192, 12_000);
    await expectKeys();
    await shards.kill();
  },
  TIMEOUT_MS,
);

const OLDER = RELEASES.filter(({ stateVersion }) => stateVersion < STATE_VERSION_NEWEST);
const testOnOlder = testWithRelease.each(sample(OLDER.toReversed(), 6));

testOnOlder("$name refuses a directory after its upgrade", async (from) => {
  const data = join(scratchDirectory(), "data");
  const serve = [...programOf(from), "serve", "--data", data];
  serve.push("--port", await anyPort(), "--http-port", "0", "--peer-port", `${await freePort()}`);
  const release = launch(serve, data, {});
  await release.waitFor(/ready to accept connections/);
  await release.server.stop();
  const upgraded = await startBalsa({ data, http: false });
  orThrow(await (await RespClient.open(upgraded.port)).command("SET", "upgraded", "1"));
  await upgraded.stop();
  const again = launch(serve, data, {});
  await again.waitFor(/ready to accept connections|use the newer program/);
  expect(again.output()).toContain(`has format version ${STATE_VERSION_NEWEST}`);
  expect((await again.server.exited).code).toBe(1);
}, TIMEOUT_MS);
