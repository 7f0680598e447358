import { afterAll, expect, test } from "bun:test";
import { Prng } from "../../../src/base/prng.ts";
import { cleanupAll, startBalsa } from "../harness.ts";
import { RespClient } from "../resp_client.ts";
import { blob, pick } from "./random_queries.ts";
import { sample } from "../../sample.ts";

afterAll(cleanupAll);

const DIMENSIONS = 100;

function around(prng: Prng, center: readonly number[], spread: number): number[] {
  return center.map((each) => each + spread * (prng.next() - 0.5));
}

function anyVector(prng: Prng): number[] {
  return around(prng, Array(DIMENSIONS).fill(0), 1);
}

/** The same vectors in an exact field and in an approximate one. */
function schema(path: string, metric: string): string[] {
  const field = (name: string) =>
    `${path} AS ${name} VECTOR ${name} 6 TYPE FLOAT32 DIM ${DIMENSIONS} DISTANCE_METRIC ${metric}`;
  return `SCHEMA ${field("FLAT")} ${field("HNSW")}`.split(" ");
}

function nearest(index: string, field: string, count: number, to: readonly number[]): string[] {
  const options = ["NOCONTENT", "PARAMS", "2", "q", blob(to), "TIMEOUT", "100000"];
  return ["FT.SEARCH", index, `*=>[KNN ${count} @${field} $q]`, ...options];
}

test.each(sample<[string, number]>([["unclustered", 100], ["clustered", 0.7]], 2))(
  "approximate search finds the nearest of %s vectors",
  async (_, spread) => {
    const server = await startBalsa({ http: false });
    const client = await RespClient.open(server.port);
    const prng = new Prng(3);
    const centers = Array.from({ length: 20 }, () => anyVector(prng));
    const next = () => around(prng, pick(prng, centers), spread);
    await client.pipeline(
      Array.from({ length: 6000 }, (_, n) => ["HSET", `${n}`, "v", blob(next())]),
    );
    for (const metric of ["L2", "IP", "COSINE"]) {
      await client.command("FT.CREATE", metric, ...schema("v", metric));
      let found = 0;
      for (let round = 0; round < 20; round++) {
        const to = next();
        const [exact, approximate] = await client.pipeline(
          ["FLAT", "HNSW"].map((field) => nearest(metric, field, 10, to)),
        ) as string[][];
        found += approximate.slice(1).filter((key) => exact.includes(key)).length;
      }
      expect(found / 200, metric).toBeGreaterThanOrEqual(0.95);
    }
    await server.stop();
  },
  240_000,
);

test("each vector of a document is found after its neighbours have changed", async () => {
  const server = await startBalsa({ http: false });
  const client = await RespClient.open(server.port);
  const prng = new Prng(4);
  await client.command("FT.CREATE", "idx", "ON", "JSON", ...schema("$.v[*]", "L2"));
  const documents = new Map<string, number[][]>();
  const changes = Array.from({ length: 4000 }, () => {
    const key = `${prng.below(2000)}`;
    const v = Array.from({ length: prng.below(4) }, () => anyVector(prng));
    if (v.length === 0) documents.delete(key);
    else documents.set(key, v);
    return v.length === 0 ? ["DEL", key] : ["JSON.SET", key, "$", JSON.stringify({ v })];
  });
  await client.pipeline(changes);
  // A smaller index is searched exactly.
  expect(documents.size).toBeGreaterThan(1000);
  for (const [key, vectors] of [...documents].filter((_, at) => at % 10 === 0)) {
    for (const vector of vectors) {
      expect(await client.command(...nearest("idx", "HNSW", 1, vector))).toEqual([1, key]);
    }
  }
  await server.stop();
}, 240_000);

test("each element of a vector set is found after its neighbours have changed", async () => {
  const server = await startBalsa({ http: false });
  const client = await RespClient.open(server.port);
  const prng = new Prng(5);
  const elements = new Map<string, string>();
  await client.pipeline(Array.from({ length: 4000 }, () => {
    const name = `${prng.below(2000)}`;
    elements.set(name, blob(anyVector(prng)));
    if (prng.below(4) === 0) elements.delete(name);
    const vector = elements.get(name);
    return vector === undefined ? ["VREM", "k", name] : ["VADD", "k", "FP32", vector, name];
  }));
  expect(elements.size).toBeGreaterThan(1000);
  for (const [name, vector] of [...elements].filter((_, at) => at % 5 === 0)) {
    expect(await client.command("VSIM", "k", "FP32", vector, "COUNT", "1")).toEqual([name]);
  }
  await server.stop();
}, 240_000);
