import { LOADS, prepare } from "../data/loads.ts";
import { fill } from "../load.ts";
import { table } from "../report.ts";
import { type Deployment, inTurns, type Pair, slowDisk, withBoth } from "./deployments.ts";
import {
  type Clients,
  type Effort,
  measureIdle,
  measureJobs,
  measureLightLoad,
  measureRate,
} from "./workloads.ts";

const SIZES = [[1, "One node"], [3, "Three nodes"]] as const;
const COMMANDS = ["SET", "GET", "INCR", "HSET", "SADD", "ZADD", "LPUSH", "XADD", "EVALSHA"];
const ONE: Clients = { clients: 1, pipeline: 1 };
const FIFTY: Clients = { clients: 50, pipeline: 1 };
const SHAPES: readonly (readonly [title: string, clients: Clients, commands: readonly string[]])[] =
  [
    ["one client", ONE, ["SET", "GET", "LPUSH", "EVALSHA"]],
    ["50 clients", FIFTY, COMMANDS],
    ["50 clients, pipelines of 16", { clients: 50, pipeline: 16 }, COMMANDS],
  ];
const SLOW_FSYNC_MS = 2;
const SLOW_DISK_ROWS: readonly (readonly [title: string, clients: Clients, command: string])[] = [
  ["SET, one client", ONE, "SET"],
  ["SET, 50 clients", FIFTY, "SET"],
  ["GET, 50 clients beside 10 writers", { ...FIFTY, writers: 10 }, "GET"],
];
const DURABILITY_ROWS: typeof SLOW_DISK_ROWS = [
  ...SLOW_DISK_ROWS.slice(0, 2),
  ["GET, one client", ONE, "GET"],
];
const CPU_HEAD = "CPU µs, Balsa / Redis";
const RATE_HEAD = ["Balsa/s", "Redis/s", "ratio", "p99 ms, Balsa / Redis", CPU_HEAD];

/** Measures Balsa beside Redis, and yields Markdown block by block. */
export async function* benchOverview(effort: Effort): AsyncIterable<string> {
  const slow = await slowDisk(SLOW_FSYNC_MS);
  for (const [nodes, title] of SIZES) {
    yield `### ${title}`;
    yield* await withBoth(nodes, {}, (both) => commandTables(both, effort));
  }
  yield "### A slow disk";
  yield await withBoth(1, { env: slow }, (both) => slowDiskTable(both, effort));
  yield "### Durability levels";
  yield* benchDurability(effort);
  yield "### A job queue";
  yield await jobsTable(effort);
  yield "### Idle and under light load";
  yield await quietTable(effort);
}

/** Both levels of Balsa on a slow disk, beside a Redis that syncs once a second. */
export async function* benchDurability(effort: Effort): AsyncIterable<string> {
  const env = await slowDisk(SLOW_FSYNC_MS);
  for (const args of [[], ["--durability", "memory", "--consistency", "lease"]]) {
    const rows: string[][] = [];
    for (const [nodes, size] of SIZES) {
      await withBoth(nodes, { env, args, appendfsync: "everysec" }, async (both) => {
        await load(both);
        for (const [title, clients, name] of DURABILITY_ROWS) {
          const rates = await measureRate(both, LOADS[name], clients, effort);
          rows.push([`${size.toLowerCase()}, ${title}`, ...rateCells(rates)]);
        }
      });
    }
    const title = args.length === 0 ? "default: `disk`, `linearizable`" : "`memory`, `lease`";
    yield table([title, ...RATE_HEAD], rows);
  }
}

async function commandTables(both: Pair<Deployment>, effort: Effort): Promise<string[]> {
  await load(both);
  const tables: string[] = [];
  for (const [title, clients, commands] of SHAPES) {
    const rows: string[][] = [];
    let product = 1;
    for (const name of commands) {
      const rates = await measureRate(both, LOADS[name], clients, effort);
      const [[balsa, redis]] = rates;
      product *= balsa / redis;
      rows.push([name, ...rateCells(rates)]);
      console.error(`${name}, ${title}: ${format(balsa / redis, 2)}`);
    }
    rows.push(["geometric mean", "", "", format(product ** (1 / commands.length), 2), "", ""]);
    tables.push(table([title, ...RATE_HEAD], rows));
  }
  return tables;
}

async function slowDiskTable(both: Pair<Deployment>, effort: Effort): Promise<string> {
  await load(both);
  const rows: string[][] = [];
  for (const [title, clients, name] of SLOW_DISK_ROWS) {
    rows.push([title, ...rateCells(await measureRate(both, LOADS[name], clients, effort))]);
  }
  return table([`one node, fsyncs ${SLOW_FSYNC_MS} ms longer`, ...RATE_HEAD], rows);
}

async function jobsTable(effort: Effort): Promise<string> {
  const rows: string[][] = [];
  for (const [nodes, title] of SIZES) {
    const rates = await withBoth(
      nodes,
      {},
      (both) => inTurns(effort.rounds, (side) => measureJobs(both[side], effort)),
    );
    rows.push([title.toLowerCase(), ...rateCells(rates)]);
  }
  return table(["BullMQ jobs", "Balsa/s", "Redis/s", "ratio", CPU_HEAD], rows);
}

/** These loads leave the machine idle, so all deployments run at the same time. */
async function quietTable(effort: Effort): Promise<string> {
  const rows = await Promise.all(
    SIZES.map(([nodes, title]) =>
      withBoth(nodes, {}, async ([balsa, redis]) => {
        const idle = await Promise.all([measureIdle(balsa, effort), measureIdle(redis, effort)]);
        const light = await Promise.all([
          measureLightLoad(balsa, effort),
          measureLightLoad(redis, effort),
        ]);
        return [
          [`${title.toLowerCase()}, idle: % of a core`, ...ratioCells(idle, 2)],
          [
            `${title.toLowerCase()}, ten SETs a second: kB to disk for each`,
            ...ratioCells(light, 1),
          ],
        ];
      })
    ),
  );
  return table(["for each process", "Balsa", "Redis", "ratio"], rows.flat());
}

/** Gives both servers the keys for GET and the script for EVALSHA. */
async function load(both: Pair<Deployment>): Promise<void> {
  for (const deployment of both) {
    const port = await deployment.port();
    await fill(port);
    await prepare(port, LOADS.EVALSHA, { ...ONE, requests: 0 }, true);
  }
}

function rateCells([rate, ...others]: readonly Pair<number>[]): string[] {
  const joined = (pair: Pair<number>): string => pair.map((each) => format(each, 1)).join(" / ");
  return [...ratioCells(rate, 0), ...others.map(joined)];
}

function ratioCells([balsa, redis]: Pair<number>, digits: number): string[] {
  return [format(balsa, digits), format(redis, digits), format(balsa / redis, 2)];
}

function format(value: number, digits: number): string {
  return value.toLocaleString("en", {
    minimumFractionDigits: digits,
    maximumFractionDigits: digits,
  });
}
