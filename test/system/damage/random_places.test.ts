// Damages random places of a data directory. DAMAGE_SEED and DAMAGE_ROUNDS choose other places.
import { afterEach, expect, test } from "bun:test";
import { cpSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { Prng } from "../../../src/base/prng.ts";
import { type ClusterNode, TestCluster } from "../cluster/cluster.ts";
import { cleanupAll, scratchDirectory, until } from "../harness.ts";
import { balsa, problemsAt, repairsOf, whole } from "./support.ts";
import { IS_EXHAUSTIVE } from "../../sample.ts";

afterEach(cleanupAll);

const SEED = Number(process.env.DAMAGE_SEED ?? 1);
const ROUNDS = Number(process.env.DAMAGE_ROUNDS ?? 16);
const IS_SAMPLE = !IS_EXHAUSTIVE && process.env.DAMAGE_ROUNDS === undefined;
const BLOCK_BYTES = 4096;
const numbers = (count: number) => Array.from({ length: count }, (_, n) => n);
const READS = [
  ...numbers(1500).map((n) => `GET key:${n}`),
  ...["HGETALL hash", "ZRANGE zset 0 -1 WITHSCORES", "XRANGE stream - +", "KEYS *", "GET counter"],
].map((line) => line.split(" "));

/** The sample ends after a quarter of the rounds, as soon as a node has noticed some damage. */
function goesOn(round: number, rounds: number, isNoticed: boolean): boolean {
  return round < (IS_SAMPLE && isNoticed ? rounds / 4 : rounds);
}

const hasRepaired = ({ nodes }: TestCluster) => nodes.some((node) => repairsOf(node) > 0);

async function fill(node: ClusterNode): Promise<void> {
  const lines = numbers(1500).flatMap((n) => [
    `SET key:${n} ${`value${n}`.repeat(1 + n % 9)}${n % 3 === 0 ? " EX 100000" : ""}`,
    [`HSET hash f${n} v${n}`, `ZADD zset ${n}.5 m${n}`, `XADD stream ${n + 1} f v${n}`][n % 3],
  ]);
  await (await node.client()).pipeline(lines.map((line) => line.split(" ")));
  await node.command("RAFT.SNAPSHOT");
  for (let n = 0; n < 20; n++) await node.command("INCR", "counter");
}

/** Changes a bit, or overwrites a block with zeros or with another block. Returns what it did. */
function damage(data: string, random: Prng): string {
  const names = readdirSync(data).sort()
    .filter((name) => name !== "reserve" && statSync(join(data, name)).isFile())
    .filter((name) => statSync(join(data, name)).size > 0)
    .flatMap((name) => Array(/^(state|log).*(db|wal)$/.test(name) ? 12 : 1).fill(name));
  const name = names[random.below(names.length)];
  const bytes = readFileSync(join(data, name));
  const [at, other] = [random.below(bytes.length), random.below(bytes.length)];
  const blockOf = (offset: number) =>
    bytes.subarray(offset - offset % BLOCK_BYTES).subarray(0, BLOCK_BYTES);
  const kind = ["bit", "bit", "zeros", "misdirected"][random.below(4)];
  if (kind === "bit") bytes[at] ^= 1 << random.below(8);
  else if (kind === "zeros") blockOf(at).fill(0);
  else blockOf(other).copy(blockOf(at));
  writeFileSync(join(data, name), bytes);
  return `seed ${SEED}: ${kind} at ${at} of ${name}`;
}

/** The replies up to the first read that the node leaves unanswered. */
async function read(node: ClusterNode): Promise<unknown[]> {
  const replies: unknown[] = [];
  try {
    const client = await node.client();
    while (replies.length < READS.length) {
      replies.push(...await client.pipeline(READS.slice(replies.length, replies.length + 50)));
    }
  } catch {
    // A damaged node closes its connections.
  }
  return replies;
}

test("a single node gives no wrong value, or stops and names the file", async () => {
  const random = new Prng(SEED);
  const [node] = (await TestCluster.start({ nodes: 1 })).nodes;
  await fill(node);
  const expected = await read(node);
  const [killed, stopped] = [scratchDirectory(), scratchDirectory()];
  await node.kill9();
  cpSync(node.data, killed, { recursive: true });
  node.start();
  await node.ready();
  await node.stop();
  cpSync(node.data, stopped, { recursive: true });
  let refusals = 0;
  for (let round = 0; goesOn(round, ROUNDS, refusals > 0); round++) {
    await node.wipe();
    cpSync(round % 2 === 0 ? killed : stopped, node.data, { recursive: true });
    const what = damage(node.data, random);
    const from = node.output.length;
    node.start();
    await until(() => !node.isRunning || node.output.includes("ready to accept", from), what);
    const replies = await read(node);
    expect(replies, what).toEqual(expected.slice(0, replies.length));
    if (replies.length === expected.length) continue;
    await until(() => !node.isRunning, what);
    expect(node.output.slice(from), what).toMatch(/(state|log)\.db.*balsa salvage/);
    const { output } = await balsa(
      "salvage",
      "--data",
      node.data,
      "--to",
      join(scratchDirectory(), "new"),
    );
    expect(output, what).toMatch(/salvaged [\d,]+ keys?/);
    refusals++;
  }
  expect(refusals).toBeGreaterThan(0);
}, 600_000);

test("a cluster gives no wrong value, loses no write, and repairs itself", async () => {
  const random = new Prng(SEED);
  const cluster = await TestCluster.start();
  await fill(cluster.nodes[0]);
  const expected = await read(cluster.nodes[0]);
  let round = 0;
  for (; goesOn(round, ROUNDS, hasRepaired(cluster)); round++) {
    const node = cluster.nodes[random.below(3)];
    expected[READS.length - 1] = `${await node.command("INCR", "counter")}`;
    await (round % 2 === 0 ? node.kill9() : node.stop());
    const what = damage(node.data, random);
    node.start();
    await whole(cluster);
    const replies = await read(node);
    expect(replies, what).toEqual(expected.slice(0, replies.length));
    // The first verification may find damage that no read has met.
    await until(async () => {
      await whole(cluster);
      return (await balsa("verify", "-p", node.port)).code === 0;
    }, what);
    expect(await read(node), what).toEqual(expected);
  }
  expect(expected.at(-1)).toBe(`${20 + round}`);
  expect(hasRepaired(cluster)).toBe(true);
}, 600_000);

/** Zeroes or removes a file of the log or of state.db, or puts an older copy in its place. */
function loseFile(data: string, older: string, random: Prng): string {
  const names = readdirSync(data).sort().filter((name) => /^(log.*|state)\.db(-wal)?$/.test(name));
  const name = random.below(2) === 0 ? "log.db-wal" : names[random.below(names.length)];
  const path = join(data, name);
  const kind = ["zeroed", "removed", "older"][random.below(3)];
  if (kind === "zeroed") writeFileSync(path, readFileSync(path).fill(0));
  else rmSync(path);
  if (kind === "older" && readdirSync(older).includes(name)) cpSync(join(older, name), path);
  return `seed ${SEED}: ${name} ${kind}`;
}

test(
  "beside a lagging node, a damaged one loses no write, and health is not ok before",
  async () => {
    const random = new Prng(SEED);
    const cluster = await TestCluster.start();
    let count = 0;
    for (let round = 0; goesOn(round, ROUNDS / 4, hasRepaired(cluster)); round++) {
      const first = random.below(3);
      const [intact, damaged, lagging] = [0, 1, 2].map((at) => cluster.nodes[(first + at) % 3]);
      await whole(cluster);
      const older = scratchDirectory();
      await lagging.kill9();
      await cluster.leader();
      damaged.signal("SIGSTOP");
      cpSync(damaged.data, older, { recursive: true });
      damaged.signal("SIGCONT");
      for (let n = 0; n < 20; n++) count = Number(await intact.command("INCR", "counter"));
      await cluster.kill();
      const what = round % 4 === 3
        ? damage(damaged.data, random)
        : loseFile(damaged.data, older, random);
      const from = damaged.output.length;
      damaged.start();
      lagging.start();
      await until(() => /ready to accept|stops serving/.test(damaged.output.slice(from)), what);
      await until(async () => await lagging.info() !== undefined, what);
      expect(await problemsAt(lagging), what).not.toEqual([]);
      intact.start();
      await until(async () => {
        await whole(cluster);
        return (await balsa("verify", "-p", intact.port)).code === 0;
      }, what);
      for (const node of cluster.nodes) {
        expect(await node.command("GET", "counter"), what).toBe(
          `${count}`,
        );
      }
      expect(await problemsAt(intact), what).not.toContain("writes_lost");
    }
    expect(hasRepaired(cluster)).toBe(true);
  },
  600_000,
);
