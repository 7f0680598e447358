import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { scratchDirectory } from "../../system/harness.ts";
import { drive, request } from "../driver.ts";
import { capture } from "../load.ts";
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

/** Latency at a fixed rate, of both durability levels and of Redis in turn. Resolves to the table. */
export async function benchSteady(options: SteadyOptions): Promise<string> {
  const { nodes, plotPath } = options;
  const env = await slowDisk(FSYNC_MS);
  const program = join(scratchDirectory(), "traffic");
  const source = fileURLToPath(import.meta.resolve("./traffic.c"));
  await capture("cc", ["-O2", "-o", program, source, "-lm"]);
  const sides = [
    ["Balsa, memory and lease", () => deployBalsa(nodes, { env, args: MEMORY })],
    ["Redis, everysec", () => deployRedis(nodes, { env, appendfsync: "everysec" })],
    ["Balsa, defaults", () => deployBalsa(nodes, { env })],
  ] as const;
  const results = [];
  for (const [name, deploy] of sides) {
    const deployment = await deploy();
    results.push({ name, ...await measure(deployment, program, options) });
    await deployment.stop();
  }
  if (plotPath !== undefined) writeFileSync(plotPath, plot(results));
  const redis = results[1].cells;
  const rows = results.map(({ name, cells }) => [
    name,
    ...cells.map((value, at) =>
      value.toPrecision(value < 100 ? 2 : 3) +
      (cells === redis ? "" : ` (${(value / redis[at]).toFixed(1)})`)
    ),
  ]);
  return table(["ms (ratio to Redis)", ...HEAD], rows);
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
