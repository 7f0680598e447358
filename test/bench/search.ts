import process from "node:process";
import { Prng } from "../../src/base/prng.ts";
import { startBalsa } from "../system/harness.ts";
import { RespClient } from "../system/resp_client.ts";
import { Connection, drive, request } from "./driver.ts";
import { median } from "./load.ts";
import { startKvrocks } from "./other_servers.ts";
import { table } from "./report.ts";

const CACHE_MB = 1024;
const SCHEMA = "a TAG b TAG c NUMERIC d NUMERIC e TAG".split(" ");
const CREATE = ["FT.CREATE", "docs", "ON", "HASH", "PREFIX", 1, "doc:", "SCHEMA", ...SCHEMA];
const DIMENSIONS = 768;
const CLUSTERS = 100;
const QUERIES = 2000;

type Words = (string | number)[];
/** Adds a row to the table. */
type Compare = (name: string, value: number, base: string, baseValue: number) => void;

const prng = new Prng(1);

/** Measures writes to an index, and queries; with $KVROCKS also there. Resolves to the table. */
export async function benchSearch(documents: number): Promise<string> {
  const rows: string[][] = [];
  const compare: Compare = (name, value, base, baseValue) => {
    rows.push([name, value.toFixed(3), base, baseValue.toFixed(3), (value / baseValue).toFixed(2)]);
    console.log(`  ${rows.at(-1)!.join("  ")}`);
  };
  for (const part of [writes, queries, vectors]) {
    const server = await startBalsa({ http: false, args: ["--cache-mb", `${CACHE_MB}`] });
    await part(server.port, documents, compare);
    await server.kill9();
  }
  return table(["", "value", "compared with", "value", "ratio"], rows);
}

async function writes(port: number, documents: number, compare: Compare): Promise<void> {
  let next = 0;
  const writeUs = (prefix: string, pipeline: number) =>
    fill(port, documents / 10, pipeline, () => hash(prefix, next++));
  await writeUs("warm-up", 16);
  const plainUs = [await writeUs("plain", 1), await writeUs("plain", 16)];
  await medianMs(port, 1, () => CREATE);
  // A search waits for the scan of the existing keys.
  await medianMs(port, 1, () => ["FT.SEARCH", "docs", "*", "TIMEOUT", 600_000]);
  compare("HSET of other keys, µs", await writeUs("plain", 16), "without an index", plainUs[1]);
  compare("indexed HSET, µs", await writeUs("doc", 1), "without an index", plainUs[0]);
  compare(
    "the same in pipelines of 16, µs",
    await writeUs("doc", 16),
    "without an index",
    plainUs[1],
  );
}

const SELECTIVE: Readonly<Record<string, () => Words>> = {
  tag: () => ["FT.SEARCH", "docs", `@a:{t${prng.below(1000)}}`, "LIMIT", 0, 10],
  range() {
    const low = prng.below(999_000);
    return ["FT.SEARCH", "docs", `@c:[${low} ${low + 1000}]`, "LIMIT", 0, 10];
  },
};

/** Queries that read nearly all documents. */
const LONG: Readonly<Record<string, string>> = {
  "sorting all documents": "FT.SEARCH docs -@a:{t1} SORTBY c",
  "grouping all documents": "FT.AGGREGATE docs * GROUPBY 1 @a REDUCE AVG 1 @c",
  "returning 10,000 documents": "FT.SEARCH docs -@a:{t1} SORTBY c LIMIT 0 10000",
};

async function queries(port: number, documents: number, compare: Compare): Promise<void> {
  const tenth = documents / 10;
  await medianMs(port, 1, () => CREATE);
  await fill(port, tenth, 16, (n) => hash("doc", n));
  const fewMs = await selectiveMs(port);
  await fill(port, documents - tenth, 16, (n) => hash("doc", tenth + n));
  const manyMs = await selectiveMs(port);
  await medianMs(port, 1, () => ["SET", "string", "value"]);
  const getMs = await medianMs(port, QUERIES, () => ["GET", "string"]);
  const { KVROCKS } = process.env;
  const kvrocksMs = KVROCKS ? await inKvrocks(KVROCKS, documents) : undefined;
  for (const [at, name] of Object.keys(SELECTIVE).entries()) {
    compare(`${name} query, ms`, manyMs[at], "GET", getMs);
    compare(`${name} query, ms`, manyMs[at], "a tenth of the documents", fewMs[at]);
    if (kvrocksMs) compare(`${name} query, ms`, manyMs[at], "Kvrocks", kvrocksMs[at]);
  }

  for (const [name, line] of Object.entries(LONG)) {
    const other = await Connection.open(port);
    let [isRunning, longestMs] = [true, 0];
    const words = [...line.split(" "), "TIMEOUT", 600_000];
    const long = medianMs(port, 1, () => words).finally(() => isRunning = false);
    while (isRunning) longestMs = Math.max(longestMs, (await other.send(request("PING"))).ms);
    compare("longest PING, ms", longestMs, name, await long);
    other.close();
  }
}

async function selectiveMs(port: number): Promise<number[]> {
  const times: number[] = [];
  for (const next of Object.values(SELECTIVE)) times.push(await medianMs(port, QUERIES, next));
  return times;
}

async function inKvrocks(program: string, documents: number): Promise<number[]> {
  const server = await startKvrocks(program, CACHE_MB);
  await medianMs(server.port, 1, () => CREATE);
  await fill(server.port, documents, 16, (n) => hash("doc", n));
  const times = await selectiveMs(server.port);
  await server.kill9();
  return times;
}

async function vectors(port: number, documents: number, compare: Compare): Promise<void> {
  const count = documents / 10;
  const around = (center: Float32Array, spread: number) =>
    center.map((each) => each + spread * (prng.next() - 0.5));
  const centers = Array.from({ length: CLUSTERS }, () => around(new Float32Array(DIMENSIONS), 1));
  const vector = () =>
    Buffer.from(around(centers[prng.below(CLUSTERS)], 0.5).buffer).toString("latin1");
  const options = ["TYPE", "FLOAT32", "DIM", DIMENSIONS, "DISTANCE_METRIC", "L2"];
  const field = (name: string) => ["v", "AS", name, "VECTOR", name, 6, ...options];
  const create = ["FT.CREATE", "vectors", "SCHEMA", ...field("FLAT"), ...field("HNSW")];
  await medianMs(port, 1, () => create);
  await fill(port, count, 4, (n) => ["HSET", `v:${n}`, "v", vector()]);
  const nearest = (
    name: string,
    to: string,
  ) => ["FT.SEARCH", "vectors", `*=>[KNN 10 @${name} $q]`, "NOCONTENT", "PARAMS", "2", "q", to];

  const client = await RespClient.open(port);
  let [found, wanted] = [0, 0];
  while (wanted < 300) {
    const to = vector();
    const [, ...exact] = await client.command(...nearest("FLAT", to)) as string[];
    const [, ...approximate] = await client.command(...nearest("HNSW", to)) as string[];
    if (exact.length !== 10) throw new Error("the exact search did not find ten vectors");
    wanted += exact.length;
    found += approximate.filter((key) => exact.includes(key)).length;
  }
  client.close();
  const exactMs = await medianMs(port, 15, () => nearest("FLAT", vector()));
  const approximateMs = await medianMs(port, 31, () => nearest("HNSW", vector()));
  compare("exact KNN, ms", exactMs, "one pass over the bytes", passMs(count * DIMENSIONS));
  compare("approximate KNN, ms", approximateMs, "exact KNN", exactMs);
  compare("recall: neighbors found", found, "exact KNN", wanted);
}

function hash(prefix: string, n: number): Words {
  const fields = { a: `t${n % 1000}`, b: `t${n % 7}`, c: prng.below(1e6), d: n, e: `u${n}` };
  return ["HSET", `${prefix}:${n}`, ...Object.entries(fields).flat()];
}

/** The median time of requests that one client sends in turn. */
async function medianMs(port: number, count: number, next: () => Words): Promise<number> {
  const client = await Connection.open(port);
  const times: number[] = [];
  while (times.length < count) {
    const { ms, error } = await client.send(request(...next()));
    if (error !== "") throw new Error(error);
    times.push(ms);
  }
  client.close();
  return median(times);
}

/** Sends requests from 50 clients. Returns the microseconds for each request. */
async function fill(
  port: number,
  count: number,
  pipeline: number,
  next: (n: number) => Words,
): Promise<number> {
  let n = 0;
  const taken = await drive(
    port,
    50,
    pipeline,
    () => n < count ? request(...next(n++)) : undefined,
  );
  if (taken.errors > 0) throw new Error(taken.error);
  return 1e6 / taken.requestsPerSecond;
}

/** The time to sum this many floats. */
function passMs(count: number): number {
  const floats = new Float32Array(count).fill(1);
  return median([0, 1, 2].map(() => {
    const startMs = performance.now();
    let sum = 0;
    for (let at = 0; at < count; at++) sum += floats[at];
    if (sum !== count) throw new Error("the sum is wrong");
    return performance.now() - startMs;
  }));
}
