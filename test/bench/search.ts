import { Prng } from "../../src/base/prng.ts";
import { startBalsa } from "../system/harness.ts";
import { Connection, drive, request } from "./driver.ts";
import { median } from "./load.ts";
import { table } from "./report.ts";

const SCHEMA = "a TAG b TAG c NUMERIC d NUMERIC e TAG".split(" ");
const DIMENSIONS = 768;
const CLUSTERS = 100;
const LONG_TIMEOUT = ["TIMEOUT", 600_000];

type Words = (string | number)[];

/** Measures writes to an index, and queries. Resolves to the table. */
export async function benchSearch(documents: number): Promise<string> {
  const server = await startBalsa({ http: false, args: ["--cache-mb", "1024"] });
  const [client, other] = await Promise.all([0, 1].map(() => Connection.open(server.port)));
  const prng = new Prng(1);
  const timed = async (words: Words) => {
    const { ms, error } = await client.send(request(...words));
    if (error !== "") throw new Error(error);
    return ms;
  };
  const medianMs = async (count: number, next: () => Words) => {
    const times: number[] = [];
    while (times.length < count) times.push(await timed(next()));
    return median(times);
  };
  /** Returns the microseconds for each request. */
  const fill = async (count: number, pipeline: number, next: (n: number) => Words) => {
    let n = 0;
    const taken = await drive(
      server.port,
      50,
      pipeline,
      () => n < count ? request(...next(n++)) : undefined,
    );
    if (taken.errors > 0) throw new Error(taken.error);
    return 1e6 / taken.requestsPerSecond;
  };
  const rows: string[][] = [];
  const compare = (name: string, value: number, base: string, baseValue: number) => {
    rows.push([name, value.toFixed(3), base, baseValue.toFixed(3), (value / baseValue).toFixed(2)]);
    console.log(`  ${rows.at(-1)!.join("  ")}`);
  };

  const hash = (
    key: string,
    n: number,
  ) => [
    "HSET",
    key,
    "a",
    `t${n % 1000}`,
    "b",
    `t${n % 7}`,
    "c",
    prng.below(1e6),
    "d",
    n,
    "e",
    `u${n}`,
  ];
  await timed(["FT.CREATE", "docs", "PREFIX", 1, "doc:", "SCHEMA", ...SCHEMA]);
  const plainUs = await fill(documents / 10, 1, (n) => hash(`plain:${n}`, n));
  compare(
    "indexed HSET, µs",
    await fill(documents / 10, 1, (n) => hash(`doc:${n}`, n)),
    "HSET",
    plainUs,
  );
  const queries = {
    tag: () => ["FT.SEARCH", "docs", `@a:{t${prng.below(1000)}}`],
    range: (low = prng.below(999_000)) => ["FT.SEARCH", "docs", `@c:[${low} ${low + 1000}]`],
  };
  const fewMs = [await medianMs(2000, queries.tag), await medianMs(2000, queries.range)];
  await fill(documents * 0.9, 16, (n) => hash(`doc:${documents / 10 + n}`, documents / 10 + n));
  await timed(["SET", "string", "value"]);
  for (const [at, [name, next]] of Object.entries(queries).entries()) {
    const ms = await medianMs(2000, next);
    compare(`${name} query, ms`, ms, "GET", await medianMs(2000, () => ["GET", "string"]));
    compare(`${name} query, ms`, ms, "a tenth of the documents", fewMs[at]);
  }

  let [isRunning, longestMs] = [true, 0];
  const long = timed(["FT.SEARCH", "docs", "-@a:{t1}", "SORTBY", "c", ...LONG_TIMEOUT])
    .finally(() => isRunning = false);
  while (isRunning) longestMs = Math.max(longestMs, (await other.send(request("PING"))).ms);
  compare("longest PING, ms", longestMs, "the query that runs meanwhile", await long);

  await timed(["FLUSHALL"]);
  const around = (center: Float32Array, spread: number) =>
    center.map((each) => each + spread * (prng.next() - 0.5));
  const centers = Array.from({ length: CLUSTERS }, () => around(new Float32Array(DIMENSIONS), 1));
  const vector = () =>
    Buffer.from(around(centers[prng.below(CLUSTERS)], 0.5).buffer).toString("latin1");
  const options = ["TYPE", "FLOAT32", "DIM", DIMENSIONS, "DISTANCE_METRIC", "L2"];
  const fields = ["FLAT", "HNSW"].flatMap((
    name,
  ) => ["v", "AS", name, "VECTOR", name, 6, ...options]);
  await timed(["FT.CREATE", "vectors", "SCHEMA", ...fields]);
  await fill(documents / 10, 4, (n) => ["HSET", `v:${n}`, "v", vector()]);
  const nearest = (name: string) => () => [
    "FT.SEARCH",
    "vectors",
    `*=>[KNN 10 @${name} $q]`,
    "NOCONTENT",
    "PARAMS",
    2,
    "q",
    vector(),
  ];
  const exactMs = await medianMs(15, nearest("FLAT"));
  compare("exact KNN, ms", exactMs, "one pass over the bytes", passMs(documents / 10 * DIMENSIONS));
  compare("approximate KNN, ms", await medianMs(31, nearest("HNSW")), "exact KNN", exactMs);
  for (const each of [client, other]) each.close();
  await server.kill9();
  return table(["", "time", "compared with", "time", "ratio"], rows);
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
