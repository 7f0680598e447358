import { spawn } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { parseArgs } from "node:util";
import { TestCluster } from "../system/cluster/cluster.ts";
import { cleanupAll, residentBytes, sleep, startRedis } from "../system/harness.ts";
import { RespClient, RespError } from "../system/resp_client.ts";
import { table } from "./report.ts";

// bun test/bench/floods.ts [--nodes 3] [--elements N] [--redis] [--cache-mb MB] [NAME…]: measures
// how one client's large writes delay another client, which sends a small SET every few
// milliseconds. With --redis it also measures redis-server, in turns.

/** Small writes continue for this long after the large one, to cover its flush. */
const AFTER_MS = 5000;
const QUIET_MS = 5000;
const FILL_AT_ONCE = 5000;

/** The large writes of a client. `prepare` is filled before the measurement. */
interface Flood {
  readonly prepare?: readonly Fill[];
  run(client: RespClient, elements: number): Promise<unknown>;
}

/**
 * A collection to create: its key, the command that adds elements, and the words of element `n`.
 */
type Fill = readonly [key: string, command: string, words: (n: number) => string[]];

const LIST: Fill = ["list", "RPUSH", (n) => [`value:${n}`]];
const SETS: readonly Fill[] = [
  ["set:1", "SADD", (n) => [`member:${n}`]],
  ["set:2", "SADD", (n) => [`other:${n}`]],
];
const SORTED: Fill = ["zset", "ZADD", (n) => [`${n % 1000}`, `member:${n}`]];
const HASH: Fill = ["hash", "HSET", (n) => [`field:${n}`, `value:${n}`]];

const one = (...argv: string[]) => (client: RespClient) => client.command(...argv);

const FLOODS: Readonly<Record<string, Flood>> = {
  // For comparison: what others do to the machine.
  "nothing": { run: () => sleep(1000) },
  "COPY list": { prepare: [LIST], run: one("COPY", "list", "list:copy") },
  "COPY hash": { prepare: [HASH], run: one("COPY", "hash", "hash:copy") },
  "COPY zset": { prepare: [SORTED], run: one("COPY", "zset", "zset:copy") },
  "RENAME": { prepare: [LIST], run: one("RENAME", "list", "list:renamed") },
  "DEL": { prepare: [LIST], run: one("DEL", "list") },
  "SORT STORE": { prepare: [LIST], run: one("SORT", "list", "BY", "none", "STORE", "list:sorted") },
  "SUNIONSTORE": { prepare: SETS, run: one("SUNIONSTORE", "set:all", "set:1", "set:2") },
  "ZUNIONSTORE": { prepare: SETS, run: one("ZUNIONSTORE", "zset:all", "2", "set:1", "set:2") },
  "DUMP, RESTORE": {
    prepare: [HASH],
    run: async (client) => {
      const dump = await client.command("DUMP", "hash") as string;
      return client.command("RESTORE", "hash:restored", "0", dump);
    },
  },
  "RPUSH": {
    run: async (client, elements) => {
      const words = Array.from({ length: elements / 20 }, (_, n) => `value:${n}`);
      for (let i = 0; i < 20; i++) orThrow(await client.command("RPUSH", "pushed", ...words));
    },
  },
  "MSET": {
    run: async (client, elements) => {
      const value = "x".repeat(100);
      const requests = Array.from({ length: elements / 5000 }, (_, i) => {
        const words = Array.from({ length: 5000 }, (_, n) => [`key:${i}:${n}`, value]);
        return ["MSET", ...words.flat()];
      });
      (await client.pipeline(requests)).forEach(orThrow);
    },
  },
  "SET of 50 MB": { run: (client) => client.command("SET", "large", "x".repeat(50_000_000)) },
};

function orThrow(reply: unknown): void {
  if (reply instanceof RespError) throw new Error(reply.text);
}

async function fill(port: number, elements: number, [key, command, words]: Fill): Promise<void> {
  const client = await RespClient.open(port);
  if (await client.command("EXISTS", key) === 0) {
    for (let n = 0; n < elements; n += FILL_AT_ONCE) {
      const part = Array.from({ length: FILL_AT_ONCE }, (_, i) => words(n + i)).flat();
      orThrow(await client.command(command, key, ...part));
    }
  }
  client.close();
}

/** What the small SETs took, in ascending order, and the errors that they got. */
interface Small {
  readonly times: number[];
  readonly errors: string[];
}

/** Starts a process that sends small SETs. Resolves to the function that stops it. */
async function startSmall(port: number): Promise<() => Promise<Small>> {
  const program = join(import.meta.dirname!, "data/small_writer.ts");
  const child = spawn(process.execPath, [program, String(port)], {
    stdio: ["pipe", "pipe", "inherit"],
  });
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  await lines.next();
  return async () => {
    child.stdin.end();
    const small: Small = JSON.parse((await lines.next()).value!);
    small.times.sort((a, b) => a - b);
    return small;
  };
}

function percentile(times: readonly number[], share: number): string {
  return times[Math.min(times.length - 1, Math.floor(times.length * share))].toFixed(1);
}

/** The measured server: its port and process, and the Raft term, if it has one. */
interface Driven {
  readonly name: string;
  readonly port: number;
  readonly pid: number;
  readonly term: string;
}

async function measure(
  name: string,
  elements: number,
  driven: () => Promise<Driven>,
): Promise<string[]> {
  const { prepare = [], run } = FLOODS[name];
  for (const each of prepare) await fill((await driven()).port, elements, each);
  await sleep(QUIET_MS);
  const { name: server, port, pid, term } = await driven();
  const client = await RespClient.open(port);
  const stopSmall = await startSmall(port);
  await sleep(200);
  const startMs = performance.now();
  const startLoopMs = loopMs(pid);
  const reply = await run(client, elements).catch(String);
  const tookMs = performance.now() - startMs;
  const workedMs = loopMs(pid) - startLoopMs;
  await sleep(AFTER_MS);
  const small = await stopSmall();
  client.close();
  const text = reply instanceof RespError ? reply.text : typeof reply === "string" ? reply : "";
  const after = await driven();
  return [
    name,
    server,
    tookMs.toFixed(0),
    workedMs.toFixed(0),
    ...[0.5, 0.99, 1].map((share) => percentile(small.times, share)),
    String(small.times.length),
    `${term} → ${after.term}`,
    (residentBytes(pid) / 1e6).toFixed(0),
    [...small.errors, text.replace("OK", "")].join(" ").slice(0, 60),
  ];
}

/** The CPU time of a server's main thread in milliseconds. */
function loopMs(pid: number): number {
  return Number(readFileSync(`/proc/${pid}/task/${pid}/schedstat`, "latin1").split(" ")[0]) / 1e6;
}

// An interrupted run must leave no server running.
process.on("SIGTERM", () => process.exit(1));

async function main(): Promise<void> {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      nodes: { type: "string", default: "1" },
      elements: { type: "string", default: "1000000" },
      redis: { type: "boolean", default: false },
      "cache-mb": { type: "string" },
    },
  });
  const unknown = positionals.find((name) => FLOODS[name] === undefined);
  if (unknown !== undefined) throw new Error(`Unknown: ${unknown}`);
  const names = positionals.length === 0 ? Object.keys(FLOODS) : positionals;
  const cacheMb = values["cache-mb"];
  const args = cacheMb === undefined ? [] : ["--cache-mb", cacheMb];
  const cluster = await TestCluster.start({ nodes: Number(values.nodes), args });
  const servers = [async () => {
    const leader = await cluster.leader();
    const { raft_term: term = "" } = await leader.info() ?? {};
    return { name: "Balsa", port: leader.port, pid: leader.pid, term };
  }];
  if (values.redis) {
    const { port, pid } = await startRedis(["--appendonly", "yes", "--appendfsync", "always"]);
    servers.push(() => Promise.resolve({ name: "Redis", port, pid, term: "" }));
  }
  const rows: string[][] = [];
  for (const name of names) {
    for (const driven of servers) {
      rows.push(await measure(name, Number(values.elements), driven));
      console.error(rows[rows.length - 1].join("  "));
    }
  }
  const heads = [
    "one client's",
    "of",
    "ms",
    "ms of CPU",
    "small SETs: p50",
    "p99",
    "max",
    "answered",
    "term",
    "MB",
  ];
  console.log(table([...heads, "errors"], rows));
}

await main();
cleanupAll();
process.exit(0);
