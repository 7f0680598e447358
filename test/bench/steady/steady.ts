import { rmdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { slowReads } from "../../system/disks/slow_reads.ts";
import { scratchDirectory, startBalsa } from "../../system/harness.ts";
import { drive, request } from "../driver.ts";
import { capture } from "../load.ts";
import { makeGroup } from "../memory_group.ts";
import { type Side, startKvrocks } from "../other_servers.ts";
import {
  deployBalsa,
  type Deployment,
  deployRedis,
  processorSeconds,
  slowDisk,
} from "../overview/deployments.ts";
import { table } from "../report.ts";
import { percentileOf, plot } from "./plot.ts";

const FSYNC_MS = 2;
const VALUE = "x".repeat(330);
const MEMORY = ["--durability", "memory", "--consistency", "lease"];
/** Kvrocks gets the cache that Balsa has in 256 MB, and two write buffers of that size. */
const KVROCKS_MB = 16;
const HEAD = ["read p50", "p99", "p99.9", "write p50", "p99", "% of a core"];

export interface SteadyOptions {
  readonly nodes: number;
  readonly keys: number;
  /** Requests a second. */
  readonly rate: number;
  /** The duration of the warm-up, and of the measurement. */
  readonly seconds: number;
  /** Where to write the plot. */
  readonly plotPath: string | undefined;
}

/** A name, and how to start it. */
type Contender = readonly [string, () => Promise<Deployment>];

/** Latency at a fixed rate, of both durability levels and of Redis in turn. Resolves to the table. */
export async function benchSteady(options: SteadyOptions): Promise<string> {
  const { nodes } = options;
  const env = await slowDisk(FSYNC_MS);
  return await compare("Redis", options, [
    ["Balsa, memory and lease", () => deployBalsa(nodes, { env, args: MEMORY })],
    ["Redis, everysec", () => deployRedis(nodes, { env, appendfsync: "everysec" })],
    ["Balsa, defaults", () => deployBalsa(nodes, { env })],
  ]);
}

/** The same for one node beside Kvrocks, with slow reads and a limit that includes the file cache. */
export async function benchBeyondMemory(
  options: SteadyOptions,
  readMs: number,
  limitMb: number,
): Promise<string> {
  const { KVROCKS } = process.env;
  if (!KVROCKS) throw new Error("Set KVROCKS to its executable");
  if (options.nodes !== 1) throw new Error("--read-ms measures one node: leave out --nodes");
  const env = await slowReads({ readMs, fsyncMs: FSYNC_MS });
  const limited = (start: (wrapper: readonly string[]) => Promise<Side>) => async () => {
    const group = makeGroup(limitMb);
    if (group === undefined) throw new Error("Cannot create a memory cgroup: run this as root");
    const { port, pid, kill9 } = await start(group.wrapper);
    const stop = () => kill9().then(() => rmdirSync(group.path));
    return { port: () => Promise.resolve(port), pids: [pid], stop };
  };
  const args = ["--durability", "memory"];
  const settings = [`rocksdb.write_buffer_size ${KVROCKS_MB}`, "rocksdb.max_write_buffer_number 2"];
  return await compare("Kvrocks", options, [
    ["Balsa, memory", limited((wrapper) => startBalsa({ http: false, env, args, wrapper }))],
    [
      "Kvrocks",
      limited((wrapper) => startKvrocks(KVROCKS, KVROCKS_MB, { settings, wrapper, env })),
    ],
  ]);
}

/** The second side is the `reference` of the ratios. */
async function compare(
  reference: string,
  options: SteadyOptions,
  sides: readonly Contender[],
): Promise<string> {
  const program = join(scratchDirectory(), "traffic");
  const source = fileURLToPath(import.meta.resolve("./traffic.c"));
  await capture("cc", ["-O2", "-o", program, source, "-lm"]);
  const results = [];
  for (const [name, deploy] of sides) {
    const deployment = await deploy();
    results.push({ name, ...await measure(deployment, program, options) });
    await deployment.stop();
  }
  if (options.plotPath !== undefined) writeFileSync(options.plotPath, plot(results));
  const base = results[1].cells;
  const rows = results.map(({ name, cells }) => [
    name,
    ...cells.map((value, at) =>
      value.toPrecision(value < 100 ? 2 : 3) +
      (cells === base ? "" : ` (${(value / base[at]).toFixed(1)})`)
    ),
  ]);
  return table([`ms (ratio to ${reference})`, ...HEAD], rows);
}

async function measure(deployment: Deployment, program: string, options: SteadyOptions) {
  const { keys, rate, seconds } = options;
  const port = await deployment.port();
  let next = 0;
  const { errors, error } = await drive(
    port,
    4,
    100,
    () => next < keys ? request("SET", `cache:${next++}`, VALUE, "EX", "3600") : undefined,
  );
  if (errors > 0) throw new Error(error);
  const run = () => capture(program, [port, keys, rate, seconds].map(String));
  await run();
  const before = processorSeconds(deployment);
  const lines = (await run()).split("\n");
  const corePercent = (processorSeconds(deployment) - before) / seconds * 100;
  const [sortedMs, writesMs] = ["r", "w"].map((kind) =>
    Float64Array.from(lines.filter(([first]) => first === kind), (line) => +line.slice(2) / 1000)
      .sort()
  );
  const cells = [
    ...[50, 99, 99.9].map((percent) => percentileOf(sortedMs, percent)),
    ...[50, 99].map((percent) => percentileOf(writesMs, percent)),
    corePercent,
  ];
  return { sortedMs, cells };
}
