import { afterAll, expect } from "bun:test";
import { join } from "node:path";
import { maxOf } from "../../src/base/arrays.ts";
import { SINCE, STATE_VERSION_NEWEST } from "../../src/state_versions.ts";
import { Generator } from "../compat/generator.ts";
import {
  type ClusterNode,
  type ClusterOptions,
  orThrow,
  TestCluster,
} from "../system/cluster/cluster.ts";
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
  sleep,
  startBalsa,
  until,
} from "../system/harness.ts";
import { type Decoded, RespClient, RespError } from "../system/resp_client.ts";
import { TestShards } from "../system/shards/sharded.ts";
import { programOf, testWithRelease } from "./release.ts";
import { LAST_RELEASE, type Release, RELEASES } from "./table.ts";
import { everyForm, ON_EVERY_FORM, readsOf } from "./workload.ts";
import { IS_EXHAUSTIVE, sample } from "../sample.ts";

afterAll(cleanupAll);

const TIMEOUT_MS = 450_000;
const SLOW_PAUSE_MS = 100;
const SMALL_LOG = { BALSA_TEST_LOG_BYTES: String(256 * 1024) };

/** Starts three nodes of a release, by default with values of every form. */
async function releasedCluster(
  release: Release,
  options: ClusterOptions,
  values = everyForm(1300),
): Promise<TestCluster> {
  const cluster = await TestCluster.start({ ...options, program: programOf(release) });
  const leader = await cluster.leader();
  await untilVersion(leader, release.stateVersion);
  (await (await leader.client()).pipeline(values)).forEach(orThrow);
  return cluster;
}

async function statusOf(node: ClusterNode): Promise<Decoded[]> {
  return orThrow(await node.command("RAFT.CLUSTER", "STATUS")) as Decoded[];
}

function untilVersion(node: ClusterNode, version: number): Promise<void> {
  return until(async () => {
    const status = await statusOf(node);
    return status[status.indexOf("version") + 1] === version;
  }, `version ${version} of the state machine`);
}

async function backedUpIndex(node: ClusterNode): Promise<number> {
  const status = await statusOf(node);
  const backup = status[status.indexOf("backup") + 1] as Decoded[];
  const field = (name: string) => Number(backup[backup.indexOf(name) + 1]);
  return field("snapshot_index") > 0 ? field("index") : 0;
}

async function run(...words: string[]): Promise<void> {
  const { code, output } = await runToEnd([...balsaCommand(DEFAULT_RUNTIME)!, ...words]);
  expect(code, output).toBe(0);
}

async function expectRestored(
  from: readonly string[],
  view: Record<string, Decoded[]>,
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

/** The data of the first database, with all times of day by one offset of the wall clock. */
async function viewOf(port: number): Promise<Record<string, Decoded[]>> {
  const client = await RespClient.open(port);
  const timeOfDay = async () => orThrow(await client.command("PEXPIRETIME", "empty"));
  for (;;) {
    const before = await timeOfDay();
    const view = await readAll(client);
    if (await timeOfDay() !== before) continue;
    client.close();
    return view;
  }
}

/** Hashes and sets are sorted, as their order may change. */
async function readAll(client: RespClient): Promise<Record<string, Decoded[]>> {
  const view: Record<string, Decoded[]> = {};
  for (const key of await client.command("KEYS", "*") as string[]) {
    const type = String(await client.command("TYPE", key));
    view[key] = (await client.pipeline(readsOf(key, type))).map(orThrow);
    if (type === "stream") view[key] = view[key].map(withoutLaterFields);
    if (type === "hash" || type === "set") (view[key][0] as string[]).sort();
  }
  return view;
}

/**
 * Expects equal views. Expiries and the times of consumer groups are log time, so their times of
 * day all move when a new leader, whose log time may be half a second off, follows its wall clock.
 */
function expectSameData(view: Record<string, Decoded[]>, expected: typeof view): void {
  const latest = (of: typeof view) =>
    maxOf((Object.values(of) as unknown[][][][]).flat(3).filter(isTime));
  const movedMs = latest(view) - latest(expected);
  expect(Math.abs(movedMs)).toBeLessThan(1000);
  const movedBack = (reply: Decoded): Decoded =>
    Array.isArray(reply) ? reply.map(movedBack) : isTime(reply) ? reply - movedMs : reply;
  for (const [key, replies] of Object.entries(view)) {
    expect(replies.map(movedBack), key).toEqual(expected[key]);
  }
  expect(Object.keys(view).length).toBe(Object.keys(expected).length);
}

function isTime(reply: unknown): reply is number {
  return typeof reply === "number" && reply > Date.now() - TIMEOUT_MS;
}

/** The fields of XINFO STREAM that all streams have from version 6 of the state machine on. */
const LATER_FIELD = /^(idmp-\w+|[pi]ids-\w+|nacked-count)$/;

/** Removes these fields: a restored node is at the newest version, and tracked IDs expire. */
function withoutLaterFields(reply: Decoded): Decoded {
  if (!Array.isArray(reply)) return reply;
  const isUsed = reply.includes("iids-added") && reply[reply.indexOf("iids-added") + 1] !== 0;
  const isDropped = (name: Decoded) =>
    typeof name === "string" && LATER_FIELD.test(name) && (!isUsed || name.endsWith("-tracked"));
  return reply.filter((name, at) => !isDropped(name) && !isDropped(reply[at - 1]))
    .map(withoutLaterFields);
}

/** Expects equal digests of all replies, and equal data as each node has them. */
async function expectAgreement(cluster: TestCluster): Promise<void> {
  await cluster.converged();
  const views: Record<string, Decoded[]>[] = [];
  for (const { port } of cluster.nodes) views.push(await viewOf(port));
  for (const view of views) expectSameData(view, views[0]);
  expect(cluster.output).not.toMatch(/digest|differ/i);
}

/** Sends random commands to the nodes in turn, some of them in transactions with WATCH. */
class Load {
  readonly counts = { written: 0, committed: 0, aborted: 0 };
  readonly failures: string[] = [];
  away: ClusterNode | undefined;
  readonly #generator: Generator;
  #isOver = false;
  /** Long, except while the test waits for writes. */
  #pauseMs = SLOW_PAUSE_MS;
  #turn: Promise<void> = Promise.resolve();
  readonly #done: Promise<void>;

  constructor(nodes: readonly ClusterNode[], generator: Generator) {
    this.#generator = generator;
    this.#done = (async () => {
      for (let at = 0; !this.#isOver; at++) {
        const present = nodes.filter((node) => node !== this.away);
        const node = present[at % present.length];
        await (this.#turn = this.#write(node).catch((cause) => {
          const logs = nodes.map(({ port, output }) => `--- ${port}\n${output.slice(-3000)}`);
          throw new Error(`a write at port ${node.port} failed\n${logs.join("\n")}`, { cause });
        }));
      }
    })();
  }

  async avoid(node: ClusterNode | undefined): Promise<void> {
    this.away = node;
    await this.#turn;
  }

  async more(writes: number): Promise<void> {
    const { written } = this.counts;
    this.#pauseMs = 2;
    // Each wait is for the next write, as all of them take long on a busy machine.
    for (let seen = written; seen <= written + writes; seen = this.counts.written) {
      await Promise.race([this.#done, until(() => this.counts.written > seen, "a write")]);
    }
    this.#pauseMs = SLOW_PAUSE_MS;
  }

  stop(): Promise<void> {
    this.#isOver = true;
    return this.#done;
  }

  #next(): readonly string[] {
    for (;;) {
      const argv = this.#generator.next();
      // Keys that expire meanwhile would make the nodes' data differ when they are compared.
      if (!/EXPIRE/i.test(argv[0]) && !argv.includes("PX")) return argv;
    }
  }

  async #write(node: ClusterNode): Promise<void> {
    const client = await RespClient.open(node.port);
    const watched = ["set:0", "hash:0", "list:0", "stream:0", "long:0", "zset:3"];
    orThrow(await client.command("WATCH", ...watched));
    const replies = await client.pipeline([
      ...Array.from({ length: 4 }, () => this.#next()),
      ["MULTI"],
      ["SPOP", "integers:2"],
      ["INCR", "committed"],
      ["EXEC"],
    ]);
    client.close();
    for (const reply of replies) {
      const isRefused = reply instanceof RespError && !/^(ERR|WRONGTYPE|NOGROUP)/.test(reply.text);
      if (isRefused) this.failures.push(reply.text);
    }
    this.counts[replies.at(-1) === null ? "aborted" : "committed"]++;
    this.counts.written += 5;
    await sleep(this.#pauseMs);
  }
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
  await until(isPurged, "the log to be purged", undefined, SLOW_PAUSE_MS);
}

/** Restarts a node with the previous release, or else with this one. */
async function restartAs(node: ClusterNode, release?: Release, ...flags: string[]): Promise<void> {
  if (node.isRunning) await node.kill9();
  node.program = release && programOf(release);
  node.args = [...node.args.filter((flag) => flag !== "--hold-upgrade"), ...flags];
  node.start();
  await node.ready();
}

testWithRelease(
  "an upgrade is held and undone under writes, with snapshots and backups",
  async () => {
    const [backups, file] = [`file://${scratchDirectory()}`, join(scratchDirectory(), "backup")];
    const options = { args: ["--backup-to", backups], env: SMALL_LOG };
    const cluster = await releasedCluster(LAST_RELEASE, options, everyForm(5));
    const [first, second, third] = await cluster.leaderFirst();
    const load = new Load(cluster.nodes, new Generator(1, ON_EVERY_FORM, 0));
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
    const status = (await balsa("status", "-p", first.port)).output;
    expect(status).toContain(`version ${LAST_RELEASE.stateVersion}`);
    expect(status).toMatch(/--hold-upgrade on node[^]*To go back/);
    await run("backup", file, "-p", `${third.port}`);
    const index = Number((await first.info())!.raft_applied);
    await until(async () => await backedUpIndex(first) >= index, "the backup");

    for (const node of [third, second, first]) await change(node, LAST_RELEASE);
    await load.stop();
    expect(load.failures).toEqual([]);
    await expectAgreement(cluster);
    expect(await third.command("GET", "committed")).toBe(`${load.counts.committed}`);
    for (const from of [[file], [backups, "--at", `${index}`]]) {
      const restore = ["restore", ...from, "--data", join(scratchDirectory(), "data")];
      const { code, output } = await runToEnd([...programOf(LAST_RELEASE), ...restore]);
      expect(code, output).toBe(0);
    }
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
