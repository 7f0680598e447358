import { afterAll, expect } from "bun:test";
import { join } from "node:path";
import { maxOf } from "../../src/base/arrays.ts";
import { STATE_VERSION_NEWEST } from "../../src/state_versions.ts";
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
  bunPath,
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
import { checkOut, testWithRelease } from "./release.ts";
import { everyForm, ON_EVERY_FORM, readsOf } from "./workload.ts";

afterAll(cleanupAll);

const TIMEOUT_MS = 300_000;
const SLOW_PAUSE_MS = 100;
const SMALL_LOG = { BALSA_TEST_LOG_BYTES: String(256 * 1024) };

/** Starts three nodes of the release, with values of every form. */
async function releasedCluster(options: ClusterOptions): Promise<TestCluster> {
  const program = [bunPath(), join(checkOut(), "cli/main.ts")];
  const cluster = await TestCluster.start({ ...options, program });
  const leader = await cluster.leader();
  await until(async () => await versionOf(leader) === 4, "the version of the release");
  (await (await leader.client()).pipeline(everyForm(1300))).forEach(orThrow);
  return cluster;
}

async function statusOf(node: ClusterNode): Promise<Decoded[]> {
  return orThrow(await node.command("RAFT.CLUSTER", "STATUS")) as Decoded[];
}

async function versionOf(node: ClusterNode): Promise<Decoded> {
  const status = await statusOf(node);
  return status[status.indexOf("version") + 1];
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
  expect(node.output).toMatch(/cannot go back[^]*state.db is converted/);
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
        await (this.#turn = this.#write(present[at % present.length]));
      }
    })();
  }

  async avoid(node: ClusterNode | undefined): Promise<void> {
    this.away = node;
    await this.#turn;
  }

  async more(): Promise<void> {
    const { written } = this.counts;
    this.#pauseMs = 2;
    await Promise.race([this.#done, until(() => this.counts.written > written + 50, "writes")]);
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

testWithRelease("a cluster of the release is upgraded node by node under writes", async () => {
  const backups = `file://${scratchDirectory()}`;
  const cluster = await releasedCluster({ args: ["--backup-to", backups] });
  const generator = new Generator(1, ON_EVERY_FORM, 0);
  let load = new Load(cluster.nodes, generator);
  let [committed, aborted] = [0, 0];
  for (const node of cluster.nodes) {
    await load.more();
    await load.avoid(node);
    await upgrade(node);
    await load.avoid(undefined);
    await load.more();
    await cluster.lead(node);
    await load.more();
    await load.stop();
    expect(load.failures).toEqual([]);
    committed += load.counts.committed;
    aborted += load.counts.aborted;
    const isLast = node === cluster.nodes.at(-1);
    const version = isLast ? STATE_VERSION_NEWEST : 4;
    await until(async () => await versionOf(node) === version, `version ${version}`);
    await expectAgreement(cluster);
    expect(await node.command("GET", "committed")).toBe(`${committed}`);
    const index = (await node.info())!.raft_applied;
    await until(async () => {
      // Only the leader writes the backup, and an election may have moved it to an old node.
      await cluster.lead(node);
      return await backedUpIndex(node) >= Number(index);
    }, "the backup");
    await expectRestored([backups, "--at", index], await viewOf(node.port));
    if (!isLast) load = new Load(cluster.nodes, generator);
  }
  expect(Math.min(committed, aborted)).toBeGreaterThan(0);
  // Each node has converted its data at another index.
  const verified = await balsa("verify", "-p", cluster.nodes[0].port);
  expect(verified.output).toContain("all members are intact and equal");
  await cluster.stop();
}, TIMEOUT_MS);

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

testWithRelease("snapshots go from the release to this one, and never back", async () => {
  const cluster = await releasedCluster({ env: SMALL_LOG });
  const [oldLeader, upgraded, behind] = await cluster.leaderFirst();
  await leaveBehind(cluster, upgraded);
  await upgrade(upgraded);
  await until(() => /converted[^]*converted[^]*snapshot installed/.test(upgraded.output), "it");
  await expectAgreement(cluster);

  await leaveBehind(cluster, behind);
  await cluster.converged();
  // A leader on the release would send its own snapshot, so only the upgraded node can be elected.
  await oldLeader.stop();
  behind.start();
  const isReported = async () => /upgrade_required/.test(JSON.stringify(await statusOf(upgraded)));
  await until(isReported, "the problem");
  expect(upgraded.output).toMatch(/snapshot not sent.*Upgrade it/);
  expect(await behind.stop()).toBe(0);
  oldLeader.start();
  expect(behind.output).not.toMatch(/snapshot (received|installed)/);
  await upgrade(behind);
  await until(async () => !await isReported(), "the end of the problem");
  await expectAgreement(cluster);

  // The data of this backup are still at the version of the release.
  const backup = join(scratchDirectory(), "backup");
  await run("backup", backup, "-p", `${upgraded.port}`);
  await expectRestored([backup], await viewOf(oldLeader.port));
  await cluster.stop();
}, TIMEOUT_MS);

testWithRelease("0.3.0 refuses its directory once this release has opened it", async () => {
  const data = join(scratchDirectory(), "data");
  const serve = [bunPath(), join(checkOut("dcc3877"), "cli/main.ts"), "serve", "--data", data];
  serve.push("--port", await anyPort(), "--http-port", "0", "--peer-port", `${await freePort()}`);
  const release = launch(serve, data, {});
  await release.waitFor(/ready to accept connections/);
  await release.server.stop();
  await (await startBalsa({ data, http: false })).stop();
  const again = launch(serve, data, {});
  await again.waitFor(/ready to accept connections|use the newer program/);
  expect(again.output()).toContain(`has format version ${STATE_VERSION_NEWEST}`);
  expect((await again.server.exited).code).toBe(1);
}, TIMEOUT_MS);
