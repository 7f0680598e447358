import { afterAll, expect, test } from "bun:test";
import { Prng } from "../../../src/base/prng.ts";
import { TestCluster } from "../cluster/cluster.ts";
import { cleanupAll, startBalsa } from "../harness.ts";
import { type Decoded, RespClient } from "../resp_client.ts";
import {
  blob,
  type Doc,
  fieldsOf,
  pick,
  randomCondition,
  randomDoc,
  randomVector,
  SCHEMA,
} from "./random_queries.ts";

afterAll(cleanupAll);

const KEYS = 1500;
const CREATE = `FT.CREATE idx PREFIX 1 doc: ${SCHEMA}`.split(" ");

/** Returns the commands of a random change, and applies it to the model. */
function change(prng: Prng, docs: Map<string, Doc>): string[][] {
  const [key, other] = [0, 1].map(() => `${prng.below(10) ? "doc" : "out"}:${prng.below(KEYS)}`);
  const [old, doc, dice] = [docs.get(key), randomDoc(prng), prng.below(10)];
  if (old === undefined || dice < 4) {
    docs.set(key, doc);
    return [["DEL", key], ["HSET", key, ...fieldsOf(doc)]];
  }
  if (dice < 7) {
    docs.set(key, { ...old, n: dice });
    return [["EVAL", "redis.call('HSET', KEYS[1], 'n', ARGV[1])", "1", key, `${dice}`]];
  }
  docs.delete(key);
  if (dice === 7) return [pick(prng, [["SET", key, "x", "PXAT", "1"], ["PEXPIREAT", key, "1"]])];
  docs.set(other, old);
  if (dice === 8) return [["RENAME", key, other]];
  docs.set(key, old);
  return [["COPY", key, other, "REPLACE"]];
}

async function checkQueries(prng: Prng, client: RespClient, docs: Map<string, Doc>, count: number) {
  while (count-- > 0) {
    const [query, matches] = randomCondition(prng);
    const keys = [...docs.keys()].filter((key) =>
      key.startsWith("doc:") && matches(docs.get(key)!)
    );
    const search = async (text: string, ...options: string[]) => {
      const reply = await client.command(
        "FT.SEARCH",
        "idx",
        text,
        "NOCONTENT",
        "DIALECT",
        "2",
        ...options,
      );
      expect(reply, text).toBeArray();
      const [total, ...found] = reply as [number, ...string[]];
      return { total, found };
    };
    const all = await search(query, "LIMIT", "0", `${KEYS}`);
    expect([all.total, all.found.sort()], query).toEqual([keys.length, keys.sort()]);

    const page = await search(query, "LIMIT", "3", "5");
    expect(page.total, query).toBe(keys.length);
    expect(new Set(page.found.filter((key) => keys.includes(key))).size, query)
      .toBe(Math.max(0, Math.min(5, keys.length - 3)));

    const nOf = (key: string) => docs.get(key)!.n ?? -1000;
    const sorted = await search(query, "SORTBY", "n", "DESC");
    expect(sorted.found.map(nOf), query).toEqual(keys.map(nOf).sort((a, b) => b - a).slice(0, 10));

    const vector = randomVector(prng);
    const distanceOf = (key: string) =>
      docs.get(key)!.v?.reduce((sum, each, at) => sum + (each - vector[at]) ** 2, 0) ?? Infinity;
    const distances = keys.map(distanceOf).filter(Number.isFinite).sort((a, b) => a - b);
    const params = ["PARAMS", "2", "q", blob(vector)];
    const nearest = await search(`(${query})=>[KNN 7 @v $q]`, ...params);
    expect(nearest.found.map(distanceOf), query).toEqual(distances.slice(0, 7));
    const near = await search(`${query} @v:[VECTOR_RANGE 2500 $q]`, ...params);
    expect(near.total, query).toBe(distances.filter((distance) => distance <= 2500).length);
  }
}

test("each node answers random queries as a model does, through kills and a snapshot", async () => {
  const cluster = await TestCluster.start({ args: ["--cache-mb", "1"] });
  const prng = new Prng(1);
  const docs = new Map<string, Doc>();
  for (let round = 0; round < 6; round++) {
    const leader = await cluster.leader();
    const writer = await leader.client();
    const commands = Array.from({ length: 1200 }, () => change(prng, docs)).flat();
    if (round === 0) commands.splice(1500, 0, CREATE);
    if (round === 2) commands.push(["SWAPDB", "0", "1"], ["SWAPDB", "0", "1"]);
    expect((await writer.pipeline(commands)).filter((reply) => reply instanceof Object)).toEqual(
      [],
    );
    writer.close();
    if (round === 4) {
      expect(await leader.command("RAFT.SNAPSHOT")).not.toHaveProperty("text");
      await (await cluster.add()).ready();
    }
    for (const node of cluster.nodes) {
      const reader = await node.client();
      await checkQueries(prng, reader, docs, 6);
      reader.close();
    }
    const victim = round % 2 === 0 ? leader : pick(prng, cluster.nodes);
    await victim.kill9();
    await victim.start();
    await victim.ready();
  }
  await cluster.converged();
  await cluster.stop();
}, 240_000);

test("a search that takes many slices sees one state, while a client writes", async () => {
  const server = await startBalsa({ http: false });
  const [writer, reader] = await Promise.all([0, 1].map(() => RespClient.open(server.port)));
  const count = 30_000;
  await writer.command(...CREATE);
  await writer.pipeline(Array.from({ length: count }, (_, n) => ["HSET", `doc:${n}`, "n", `${n}`]));
  // Each script exchanges two numbers, so every state has each number once.
  const swap = "local a, b = redis.call('HGET', KEYS[1], 'n'), redis.call('HGET', KEYS[2], 'n') " +
    "redis.call('HSET', KEYS[1], 'n', b) redis.call('HSET', KEYS[2], 'n', a)";
  const prng = new Prng(2);
  const anyKey = () => `doc:${prng.below(count)}`;
  let [isDone, swaps] = [false, 0];
  const writing = (async () => {
    for (; !isDone; swaps++) {
      await writer.pipeline(
        Array.from({ length: 20 }, () => ["EVAL", swap, "2", anyKey(), anyKey()]),
      );
    }
  })();
  for (let round = 0; round < 8; round++) {
    const options = "SORTBY n RETURN 1 n LIMIT 0 500 TIMEOUT 100000".split(" ");
    const [total, ...rows] = await reader.command(
      "FT.SEARCH",
      "idx",
      "@n:[0 19999] -@n:[-2 -1]",
      ...options,
    ) as Decoded[];
    expect(total).toBe(20_000);
    expect(rows.filter(Array.isArray)).toEqual(
      Array.from({ length: 500 }, (_, n) => ["n", `${n}`]),
    );
  }
  isDone = true;
  await writing;
  expect(swaps).toBeGreaterThan(8);
  await server.stop();
}, 240_000);
