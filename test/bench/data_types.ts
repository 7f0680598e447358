import { readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { Prng } from "../../src/base/prng.ts";
import { cpuSeconds, type Server, startBalsa } from "../system/harness.ts";
import { RespClient } from "../system/resp_client.ts";
import { drive, request } from "./driver.ts";
import { median } from "./load.ts";
import { killsIn, makeGroup } from "./memory_group.ts";
import { table } from "./report.ts";

const LIMIT_MB = 256;
const SAMPLES_PER_REQUEST = 500;
const START_MS = 1_700_000_000_000;
const PIPELINE = 16;

type Words = (string | number)[];

/** Commands on one key, by the number of the request. The first is the base of the ratios. */
const LOADS: readonly (readonly [setup: string, words: (at: number) => Words])[] = [
  ["DEL x", (at) => ["XADD", "x", "*", "v", at % 1000 / 100]],
  ["TS.CREATE t", (at) => ["TS.ADD", "t", START_MS + at * 1000, at % 1000 / 100]],
  ["DEL a", (at) => ["ARINSERT", "a", at % 1000 / 100]],
  ["CF.RESERVE c 4000000", (at) => ["CF.ADD", "c", at]],
  ["CMS.INITBYPROB m 0.001 0.01", (at) => ["CMS.INCRBY", "m", at % 10_000, 1]],
  ["TOPK.RESERVE k 50 2000 7 0.925", (at) => ["TOPK.ADD", "k", at * at % 10_007]],
  ["TDIGEST.CREATE d", (at) => ["TDIGEST.ADD", "d", at * at % 10_007]],
];

/** Measures writes to each type, and a series of `samples` on a small machine. Returns the tables. */
export async function benchDataTypes(samples: number): Promise<string> {
  return `${await writes(Math.min(100_000, samples / 200))}\n\n${await longSeries(samples)}`;
}

/** Sends `count` requests on one connection, so that they arrive in order. */
async function send(
  port: number,
  count: number,
  batch: number,
  next: () => string,
): Promise<number> {
  let left = count / batch;
  const batches = () => left-- > 0 ? Array.from({ length: batch }, next).join("") : undefined;
  const taken = await drive(port, 1, 8, batches, batch);
  if (taken.errors > 0) throw new Error(taken.error);
  return taken.requestsPerSecond * batch;
}

async function writes(requests: number): Promise<string> {
  const server = await startBalsa({ http: false });
  const client = await RespClient.open(server.port);
  await client.pipeline(LOADS.map(([setup]) => setup.split(" ")));
  client.close();
  const taken = LOADS.map(() => ({ rates: [] as number[], costsUs: [] as number[], sent: 0 }));
  // The first round is a warm-up.
  for (let round = 0; round < 4; round++) {
    for (const [at, [, words]] of LOADS.entries()) {
      const before = cpuSeconds(server.pid);
      const rate = await send(
        server.port,
        requests,
        PIPELINE,
        () => request(...words(taken[at].sent++)),
      );
      if (round === 0) continue;
      taken[at].rates.push(rate);
      taken[at].costsUs.push((cpuSeconds(server.pid) - before) * 1e6 / requests);
    }
  }
  await server.kill9();
  return table(
    ["pipelined", "requests/s", "of XADD", "processor µs"],
    taken.map(({ rates, costsUs }, at) => [
      String(LOADS[at][1](0)[0]),
      median(rates).toFixed(0),
      (median(rates) / median(taken[0].rates)).toFixed(2),
      median(costsUs).toFixed(1),
    ]),
  );
}

function peakMb({ pid }: Server): string {
  const kilobytes = /VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "latin1"))![1];
  return (Number(kilobytes) / 1024).toFixed(0);
}

/** Loads a sensor with a sample each second, restarts, and averages a tenth of it by the hour. */
async function longSeries(samples: number): Promise<string> {
  const group = makeGroup(LIMIT_MB);
  const options = { http: false, wrapper: group?.wrapper, args: ["--request-timeout", "10m"] };
  let server = await startBalsa(options);
  const prng = new Prng(1);
  let [at, hundredths] = [0, 2000];
  await send(server.port, 1, 1, () => request("TS.CREATE", "s"));
  const rate = await send(server.port, samples / SAMPLES_PER_REQUEST, 1, () => {
    const words: Words = ["TS.MADD"];
    while (words.length < 3 * SAMPLES_PER_REQUEST) {
      hundredths += prng.below(21) - 10;
      words.push("s", START_MS + 1000 * at++, hundredths / 100);
    }
    return request(...words);
  });
  const rows = [
    ["memory limit, MB", group === undefined ? "none: no cgroup can be created" : `${LIMIT_MB}`],
    ["samples loaded a second", (rate * SAMPLES_PER_REQUEST).toFixed(0)],
    ["processor µs a sample", (cpuSeconds(server.pid) * 1e6 / samples).toFixed(2)],
    ["peak resident MB of the load", peakMb(server)],
  ];
  await server.stop();
  rows.push([
    "bytes a sample in state.db",
    (statSync(join(server.data, "state.db")).size / samples).toFixed(2),
  ]);
  server = await startBalsa({ ...options, data: server.data });
  const client = await RespClient.open(server.port);
  const [, total] = await client.command("TS.INFO", "s") as [string, number];
  if (total !== samples) throw new Error(`the series has ${total} of ${samples} samples`);
  for (const count of [samples / 10, samples]) {
    const [startMs, before] = [performance.now(), cpuSeconds(server.pid)];
    const range = [
      "TS.RANGE",
      "s",
      "-",
      `${START_MS + 1000 * count - 1}`,
      "AGGREGATION",
      "avg",
      "3600000",
    ];
    const reply = await client.command(...range);
    if (!Array.isArray(reply)) throw new Error(`the query failed: ${JSON.stringify(reply)}`);
    const name = `hourly average of ${count / 1e6} million`;
    rows.push([`${name}, s`, ((performance.now() - startMs) / 1000).toFixed(2)]);
    rows.push([`${name}, processor s`, (cpuSeconds(server.pid) - before).toFixed(2)]);
    rows.push([`${name}, peak resident MB`, peakMb(server)]);
  }
  client.close();
  await server.kill9();
  if (group !== undefined) rows.push(["processes that the kernel ended", `${killsIn(group)}`]);
  return table([`${samples / 1e6} million samples`, "value"], rows);
}
