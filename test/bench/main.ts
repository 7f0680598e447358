import { writeFileSync } from "node:fs";
import { cpus, release, tmpdir, totalmem } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import {
  cleanupAll,
  cpuSeconds,
  DEFAULT_RUNTIME,
  residentBytes,
  type Server,
  startBalsa,
  startRedis,
} from "../system/harness.ts";
import { TestCluster } from "../system/cluster/cluster.ts";
import { RespClient } from "../system/resp_client.ts";
import { benchFailover, type FailoverRow, measureFailover, renderFailover } from "./failover.ts";
import { benchBackupFiles } from "./backup_files.ts";
import { benchBackups } from "./backups.ts";
import { benchCold } from "./cold.ts";
import { benchCollections } from "./collections.ts";
import { benchCosts } from "./costs.ts";
import { benchFiles } from "./data/files.ts";
import { benchCeiling, benchCommands } from "./data/commands.ts";
import { LISTED } from "./data/loads.ts";
import { benchGrowth } from "./growth.ts";
import { benchKept } from "./kept.ts";
import { benchHttp } from "./http.ts";
import { benchIdle } from "./idle.ts";
import { fill, type Load, runLoad, SCRIPT } from "./load.ts";
import { benchBulkLoad, benchMillionKeys } from "./million_keys.ts";
import { benchLargeKeys } from "./large_keys.ts";
import { benchManual } from "./manual.ts";
import { benchMixes } from "./mixes.ts";
import { benchDurability, benchOverview } from "./overview/overview.ts";
import { type Memory, renderTable, type Row, rowName, type Sample, summarize } from "./report.ts";
import { SHARD_BENCHMARKS } from "./shards.ts";
import { benchSmallMachine } from "./small_machine.ts";
import type { Side } from "./report.ts";
import { benchStart } from "./start.ts";
import { benchBeyondMemory, benchSteady } from "./steady/steady.ts";
import { benchStalls } from "./stalls.ts";
import { benchSlowDisk } from "./slow_disk.ts";
import { benchScaling } from "./scaling.ts";
import { benchDataTypes } from "./data_types.ts";
import { benchSearch } from "./search.ts";
import { benchTls } from "./tls.ts";
import { benchPeers } from "./peers/peers.ts";
import { benchProxy } from "./proxy.ts";
import { benchRegions } from "./regions/regions.ts";

const ROUNDS = 3;
const CLIENTS = 50;
const MANY_CLIENTS = 200;
const FAILOVERS = 20;
/** Gives redis-server the same durability as Balsa: it replies after the fsync. */
const REDIS_ARGS = ["--appendonly", "yes", "--appendfsync", "always"];

const HELP = `bun run bench [--nodes 3] [--quick] [--out FILE]: SET and GET beside redis-server

--steady [--nodes 3] [--keys N] [--rate N] [--seconds N] [--plot FILE]: latency at a fixed rate

--steady --read-ms N [--limit-mb 256]: the same with data beyond memory, beside $KVROCKS

--overview [--quick]: common commands beside Redis, in about nine minutes

--manual [--quick] [--fsync-ms 2]: the manual's cluster, with TLS, backups and a proxy

--idle [--quick]: the same cluster with waiting and polling workers, beside three Redis nodes

--peers [--quick] [--build NAME=COMMAND]…: three nodes with TLS beside $ETCD and $REDIS8; needs Go

--collections [--quick]: processor time of commands on 50,000 elements, beside redis-server

--proxy [--quick]: the rates of balsa proxy beside twemproxy; its memory, traffic and pauses

--regions [--quick]: latency, traffic and processor shares of distant nodes, beside $ETCD

--durability [--quick]: only its tables of both durability levels, beside appendfsync everysec

--kept [NAME…]: requests beside a usual and a tenfold number of clients, scripts and so on
--kept --aged: servers start with sparse key ids and large counters (Bun, from the source)

--list [NAME…] [--pipeline 1,16] [--requests N] [--profile DIR]: single commands beside it

Instead of these: --streams, --scripts, --mixes [--nodes 3], --http, --tls, --growth, --ceiling,
--costs, --large-keys, --start, --slow-disk, --small-machine, --million, --backups, --files,
--backup-files, --failover, --scaling, --bulk, --search, --types, --shards [writes|move|large-key].
BALSA_RUNTIME=deno|binary|node measures another runtime; test/bench/README.md has the details.`;

/** The subject of the table. */
type RowsOf = "strings" | "scripts" | "streams";

/** Returns the rows of the table. `scale` shortens the runs. */
function makeRows(scale: number, nodes: number, subject: RowsOf): Row[] {
  const row = (kind: Row["kind"], load: Load): Row => ({
    kind,
    load: { ...load, requests: Math.round(load.requests * scale) },
    balsa: [],
    redis: [],
  });
  if (subject === "streams") {
    return [
      row("rate", { command: "XADD", clients: CLIENTS, pipeline: 1, requests: 80_000 }),
      row("rate", { command: "XADD", clients: CLIENTS, pipeline: 16, requests: 320_000 }),
      row("rate", { command: "XREAD", clients: CLIENTS, pipeline: 16, requests: 160_000 }),
      row("latency", { command: "XADD", clients: 1, pipeline: 1, requests: 6000 }),
    ];
  }
  if (subject === "scripts") {
    return [
      row("rate", { command: "EVALSHA", clients: CLIENTS, pipeline: 1, requests: 80_000 }),
      row("rate", { command: "EVALSHA", clients: CLIENTS, pipeline: 16, requests: 320_000 }),
      row("latency", { command: "EVALSHA", clients: 1, pipeline: 1, requests: 6000 }),
    ];
  }
  const inCluster = [
    row("rate", { command: "SET", clients: MANY_CLIENTS, pipeline: 1, requests: 80_000 }),
    row("rate", { command: "GET", clients: MANY_CLIENTS, pipeline: 1, requests: 120_000 }),
    row("rate", { command: "MSET", clients: CLIENTS, pipeline: 1, requests: 40_000 }),
  ];
  return [
    ...(nodes > 1 ? inCluster : []),
    row("rate", { command: "SET", clients: CLIENTS, pipeline: 1, requests: 80_000 }),
    row("rate", { command: "SET", clients: CLIENTS, pipeline: 16, requests: 320_000 }),
    row("rate", { command: "GET", clients: CLIENTS, pipeline: 1, requests: 120_000 }),
    row("rate", { command: "GET", clients: CLIENTS, pipeline: 16, requests: 480_000 }),
    row("latency", { command: "SET", clients: 1, pipeline: 1, requests: 6000 }),
    row("latency", { command: "GET", clients: 1, pipeline: 1, requests: 10_000 }),
  ];
}

/** The measured server: a process and its RESP port. */
type Driven = Pick<Server, "port" | "pid" | "output">;

/** A single node, or the current leader of a cluster, and how to stop it. */
interface Subject {
  driven(): Promise<Driven>;
  stop(): Promise<unknown>;
  readonly cluster?: TestCluster;
}

async function startSubject(nodes: number): Promise<Subject> {
  if (nodes === 1) {
    const server = await startBalsa({ http: false });
    return { driven: () => Promise.resolve(server), stop: () => server.stop() };
  }
  const cluster = await TestCluster.start({ nodes });
  const driven = async (): Promise<Driven> => {
    const leader = await cluster.leader();
    return { port: leader.port, pid: leader.pid, output: () => cluster.output };
  };
  return { driven, stop: () => cluster.stop(), cluster };
}

async function measure(server: Driven, load: Load): Promise<Sample> {
  const before = cpuSeconds(server.pid);
  const measured = await runLoad(server.port, load).catch((error) => {
    throw new Error(`${rowName(load)}: ${error.message}\n${server.output()}`);
  });
  return { ...measured, cpuSeconds: cpuSeconds(server.pid) - before };
}

async function runRounds(
  servers: Readonly<Record<Side, () => Promise<Driven>>>,
  rows: Row[],
): Promise<void> {
  for (let round = 1; round <= ROUNDS; round++) {
    for (const row of rows) {
      const order: Side[] = round % 2 === 1 ? ["redis", "balsa"] : ["balsa", "redis"];
      for (const side of order) row[side].push(await measure(await servers[side](), row.load));
      const last = (side: Side) => Math.round(row[side][round - 1].requestsPerSecond);
      console.log(
        `round ${round}/${ROUNDS}  ${rowName(row.load).padEnd(28)}` +
          `  balsa ${last("balsa")}/s  redis ${last("redis")}/s`,
      );
    }
  }
}

async function redisVersion(server: Server): Promise<string> {
  const client = await RespClient.open(server.port);
  const info = String(await client.command("INFO", "server"));
  client.close();
  return /redis_version:(\S+)/.exec(info)?.[1] ?? "unknown";
}

/** Runs the benchmark on both servers in turns. Resolves to the text of the tables. */
async function bench(
  scale: number,
  outPath: string,
  nodes: number,
  rowsOf: RowsOf,
): Promise<string> {
  const [subject, redis] = await Promise.all([startSubject(nodes), startRedis(REDIS_ARGS)]);
  const balsa = await subject.driven();
  const idle = { balsa: residentBytes(balsa.pid), redis: residentBytes(redis.pid) };
  console.log(
    `balsa on ${DEFAULT_RUNTIME}, ${nodes} node${nodes > 1 ? "s, driven at their leader" : ""}; ` +
      `redis-server ${await redisVersion(redis)} ${REDIS_ARGS.join(" ")}`,
  );
  console.log("filling both with 100,000 keys of 64 bytes");
  await fill(redis.port);
  await fill(balsa.port);
  for (const { port } of [redis, balsa]) {
    const client = await RespClient.open(port);
    await client.command("SCRIPT", "LOAD", SCRIPT);
    client.close();
  }
  const rows = makeRows(scale, nodes, rowsOf);
  await runRounds({ balsa: subject.driven, redis: () => Promise.resolve(redis) }, rows);
  const after = await subject.driven();
  const memory: Record<Side, Memory> = {
    balsa: { idleBytes: idle.balsa, afterBytes: residentBytes(after.pid) },
    redis: { idleBytes: idle.redis, afterBytes: residentBytes(redis.pid) },
  };
  await redis.stop();
  const failovers: FailoverRow[] = [];
  if (subject.cluster !== undefined) {
    const count = Math.max(5, Math.round(FAILOVERS * scale));
    failovers.push(await measureFailover(subject.cluster, "SIGKILL", count));
    failovers.push(await measureFailover(subject.cluster, "SIGTERM", count));
  }
  const summaries = rows.map(summarize);
  const machine = {
    cpus: cpus().length,
    model: cpus()[0]?.model ?? "",
    memoryBytes: totalmem(),
    kernel: release(),
    scratch: tmpdir(),
  };
  const when = new Date().toISOString();
  const document = {
    when,
    runtime: DEFAULT_RUNTIME,
    machine,
    nodes,
    rows: summaries,
    failovers,
    memory,
    samples: rows,
  };
  writeFileSync(outPath, JSON.stringify(document, undefined, 2) + "\n");
  await subject.stop();
  const table = renderTable(summaries, memory);
  return failovers.length === 0 ? table : `${table}\n\n${renderFailover(failovers)}`;
}

async function main(): Promise<void> {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      steady: { type: "boolean", default: false },
      keys: { type: "string", default: "100000" },
      rate: { type: "string", default: "5000" },
      plot: { type: "string" },
      overview: { type: "boolean", default: false },
      durability: { type: "boolean", default: false },
      ceiling: { type: "boolean", default: false },
      list: { type: "boolean", default: false },
      pipeline: { type: "string" },
      requests: { type: "string" },
      profile: { type: "string" },
      nodes: { type: "string", default: "1" },
      http: { type: "boolean", default: false },
      scripts: { type: "boolean", default: false },
      streams: { type: "boolean", default: false },
      "slow-disk": { type: "boolean", default: false },
      quick: { type: "boolean", default: false },
      growth: { type: "boolean", default: false },
      start: { type: "boolean", default: false },
      stalls: { type: "boolean", default: false },
      backups: { type: "boolean", default: false },
      "backup-files": { type: "boolean", default: false },
      files: { type: "boolean", default: false },
      "read-ms": { type: "string" },
      scaling: { type: "boolean", default: false },
      search: { type: "boolean", default: false },
      types: { type: "boolean", default: false },
      shards: { type: "boolean", default: false },
      bulk: { type: "boolean", default: false },
      aged: { type: "boolean", default: false },
      kept: { type: "boolean", default: false },
      cold: { type: "boolean", default: false },
      costs: { type: "boolean", default: false },
      "large-keys": { type: "boolean", default: false },
      defaults: { type: "boolean", default: false },
      mixes: { type: "boolean", default: false },
      failover: { type: "boolean", default: false },
      manual: { type: "boolean", default: false },
      idle: { type: "boolean", default: false },
      "fsync-ms": { type: "string", default: "2" },
      peers: { type: "boolean", default: false },
      build: { type: "string", multiple: true, default: [] },
      collections: { type: "boolean", default: false },
      proxy: { type: "boolean", default: false },
      regions: { type: "boolean", default: false },
      tls: { type: "boolean", default: false },
      help: { type: "boolean", short: "h" },
      sizes: { type: "string", default: "10000,100000,1000000,10000000" },
      "small-machine": { type: "boolean", default: false },
      million: { type: "boolean", default: false },
      "limit-mb": { type: "string", default: "256" },
      "cache-mb": { type: "string" },
      "data-mb": { type: "string", default: "1024" },
      seconds: { type: "string" },
      out: { type: "string", default: join(tmpdir(), `balsa-bench-${Date.now()}.json`) },
    },
  });
  if (values.help) return console.log(HELP);
  if (values.steady) {
    const [nodes, keys, rate] = [values.nodes, values.keys, values.rate].map(Number);
    const seconds = Number(values.seconds ?? (values.quick ? 5 : 60));
    const options = { nodes, keys, rate, seconds, plotPath: values.plot };
    if (values["read-ms"] === undefined) return console.log(await benchSteady(options));
    const [readMs, limitMb] = [values["read-ms"], values["limit-mb"]].map(Number);
    return console.log(await benchBeyondMemory(options, readMs, limitMb));
  }
  if (values.overview || values.durability) {
    const effort = values.quick ? { rounds: 1, scale: 0.2 } : { rounds: ROUNDS, scale: 1 };
    const blocks = values.overview ? benchOverview(effort) : benchDurability(effort);
    for await (const block of blocks) console.log(`${block}\n`);
    return;
  }
  if (values.idle) {
    console.log(await benchIdle(values.quick ? 4 : 20));
    return;
  }
  if (values.manual) {
    const blocks = benchManual(values.quick ? 1 : ROUNDS, Number(values["fsync-ms"]));
    for await (const block of blocks) console.log(`${block}\n`);
    return;
  }
  if (values.peers) {
    const effort = values.quick
      ? { warmUpSeconds: 0.5, rounds: 1, roundSeconds: 0.5 }
      : { warmUpSeconds: 5, rounds: ROUNDS, roundSeconds: 2 };
    for await (const block of benchPeers(values.build, effort)) console.log(`${block}\n`);
    return;
  }
  if (values.build.length > 0) throw new Error("--build needs --peers");
  if (values.collections) {
    console.log(`\n${await benchCollections(values.quick ? 0.3 : 1.3, REDIS_ARGS)}`);
    return;
  }
  if (values.proxy) {
    for await (const block of benchProxy(values.quick ? 1 : 5)) console.log(`${block}\n`);
    return;
  }
  if (values.regions) {
    const blocks = benchRegions(values.quick ? 5 : 20, process.env.ETCD);
    for await (const block of blocks) console.log(`${block}\n`);
    return;
  }
  if (values.http) {
    console.log(`\n${await benchHttp(values.quick ? 0.2 : 1, REDIS_ARGS)}`);
    return;
  }
  if (values["slow-disk"]) {
    console.log(`\n${await benchSlowDisk(values.quick ? 0.2 : 1)}`);
    return;
  }
  if (values.list || values.ceiling || values.defaults || values.profile !== undefined) {
    const names = positionals.length > 0 ? positionals : LISTED;
    const options = {
      clients: CLIENTS,
      requests: Number(values.requests ?? (values.quick ? 20_000 : 100_000)),
      pipelines: (values.pipeline ?? "1,16").split(",").map(Number),
      rounds: values.quick ? 1 : ROUNDS,
      profile: values.profile,
    };
    const text = values.ceiling ? benchCeiling(options) : benchCommands(names, options);
    console.log(`\n${await text}`);
    return;
  }
  if (values.failover) {
    console.log(`\n${await benchFailover(values.quick ? 5 : FAILOVERS)}`);
    return;
  }
  if (values.mixes) {
    const scale = values.quick ? 0.2 : 1;
    const rounds = values.quick ? 1 : ROUNDS;
    console.log(`\n${await benchMixes(scale, rounds, Number(values.nodes), REDIS_ARGS)}`);
    return;
  }
  if (values.tls) {
    const rounds = values.quick ? 1 : ROUNDS;
    console.log(`\n${await benchTls(values.quick ? 0.2 : 1, rounds, REDIS_ARGS)}`);
    return;
  }
  if (values.backups) {
    console.log(`\n${await benchBackups(values.quick ? 0.2 : 1)}`);
    return;
  }
  if (values["backup-files"]) {
    console.log(`\n${await benchBackupFiles(values.quick ? 0.01 : 1)}`);
    return;
  }
  if (values.files) {
    console.log(`\n${await benchFiles(values.quick ? 0.2 : 1)}`);
    return;
  }
  if (values.shards) {
    for (const [name, run] of Object.entries(SHARD_BENCHMARKS)) {
      if (positionals.length > 0 && !positionals.includes(name)) continue;
      console.log(`${await run(values.quick ? 0.2 : 1)}\n`);
    }
    return;
  }
  if (values.scaling) {
    console.log(`\n${await benchScaling(values.quick ? 100_000 : 1_000_000)}`);
    return;
  }
  if (values.search) {
    console.log(`\n${await benchSearch(values.quick ? 100_000 : 1_000_000)}`);
    return;
  }
  if (values.types) {
    console.log(`\n${await benchDataTypes(values.quick ? 10_000_000 : 100_000_000)}`);
    return;
  }
  if (values.bulk) {
    console.log(`\n${await benchBulkLoad(values.quick ? 500_000 : 5_000_000)}`);
    return;
  }
  if (values.aged) {
    if (DEFAULT_RUNTIME !== "bun") throw new Error("--aged needs BALSA_RUNTIME=bun");
    await import("../aged.ts");
  }
  if (values.kept) return console.log(`\n${await benchKept(positionals)}`);
  if (values.cold) {
    console.log(`\n${await benchCold(values.quick ? 100_000 : 1_000_000)}`);
    return;
  }
  if (values.costs) {
    console.log(`\n${await benchCosts(values.quick ? 100_000 : 1_000_000)}`);
    return;
  }
  if (values["large-keys"]) {
    console.log(`\n${await benchLargeKeys(values.quick ? 100_000 : 1_000_000, REDIS_ARGS)}`);
    return;
  }
  if (values.stalls) {
    const [elements, expiring] = values.quick ? [100_000, 10_000] : [1_000_000, 100_000];
    const seconds = Number(values.seconds ?? 10);
    console.log(`\n${await benchStalls({ elements, expiring, seconds })}`);
    return;
  }
  if (values.start) {
    console.log(`\n${await benchStart(values.quick ? 100 : 1024)}`);
    return;
  }
  if (values.growth) {
    const quick = "10000,100000";
    const sizes = (values.quick ? quick : values.sizes).split(",").map(Number);
    const seconds = Number(values.seconds ?? 5);
    console.log(`\n${await benchGrowth({ sizes, seconds, outPath: values.out })}`);
    console.log(`\nwritten to ${values.out}`);
    return;
  }
  if (values.million) {
    const keys = values.quick ? 100_000 : 1_000_000;
    console.log(`\n${await benchMillionKeys(keys, Number(values["limit-mb"]))}`);
    return;
  }
  if (values["small-machine"]) {
    const cacheMb = values["cache-mb"] === undefined ? undefined : Number(values["cache-mb"]);
    const [limitMb, dataMb] = [Number(values["limit-mb"]), Number(values["data-mb"])];
    await benchSmallMachine({ limitMb, cacheMb, dataMb, seconds: Number(values.seconds ?? 10) });
    return;
  }
  const scale = values.quick ? 0.2 : 1;
  const rowsOf = values.scripts ? "scripts" : values.streams ? "streams" : "strings";
  const text = await bench(scale, values.out, Number(values.nodes), rowsOf);
  console.log(`\n${text}\n\nwritten to ${values.out}`);
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  await main();
  cleanupAll();
  process.exit(0);
}
