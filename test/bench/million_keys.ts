import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync, rmdirSync, writeFileSync } from "node:fs";
import { DEFAULT_RUNTIME, type Server, startBalsa, until } from "../system/harness.ts";
import { RespClient } from "../system/resp_client.ts";
import { drive, request } from "./driver.ts";
import { killsIn, makeGroup, type MemoryGroup } from "./memory_group.ts";
import { table } from "./report.ts";

const REQUESTS = 50_000;
const CLIENTS = 50;
const BATCH = 10_000;
const JOIN_TIMEOUT_MS = 300_000;

/** A node in its own memory cgroup. */
interface Limited {
  readonly server: Server;
  readonly group: MemoryGroup;
}

/**
 * Runs two nodes with `limitMb` of memory each. The first loads `keys` small keys from `redis-cli
 * --pipe`, serves them and takes a snapshot; then the second joins. Resolves to a table of times
 * and memory peaks. Throws when the kernel kills a node or a key is missing.
 */
export async function benchMillionKeys(keys: number, limitMb: number): Promise<string> {
  console.log(`balsa on ${DEFAULT_RUNTIME}, ${limitMb} MB for each node, ${keys} keys`);
  const rows: string[][] = [];
  const nodes: Limited[] = [];
  const phase = async (name: string, run: () => Promise<unknown>) => {
    for (const { server } of nodes) writeFileSync(`/proc/${server.pid}/clear_refs`, "5");
    const startMs = performance.now();
    await run();
    const seconds = ((performance.now() - startMs) / 1000).toFixed(1);
    const kills = nodes.reduce((sum, { group }) => sum + killsIn(group), 0);
    if (kills > 0) throw new Error(`${name}: the kernel ended a node for its memory`);
    const peaks = nodes.map(({ server }) => peakMb(server.pid));
    console.log(`  ${name}: ${seconds} s, ${peaks.join(" and ")} MB`);
    rows.push([name, seconds, peaks[0], peaks[1] ?? ""]);
  };
  try {
    const first = await startLimited(limitMb, []);
    nodes.push(first);
    const { port } = first.server;
    await phase("redis-cli --pipe", () => pipe(port, keys));
    const any = () => `key:${Math.floor(Math.random() * keys)}`;
    await phase("GET", () => driven(port, () => request("GET", any())));
    await phase("SET", () => driven(port, () => request("SET", any(), "another value")));
    await phase("snapshot", () => ask(port, "RAFT.SNAPSHOT"));
    await phase("join", async () => {
      const peer = /peers on (\S+)/.exec(first.server.output())?.[1] ?? "";
      nodes.push(await startLimited(limitMb, ["--join", peer]));
      await until(
        async () => await ask(nodes[1].server.port, "DBSIZE") === keys,
        "the second node to have the keys",
        JOIN_TIMEOUT_MS,
      );
    });
    await phase(
      "SET with two nodes",
      () => driven(port, () => request("SET", any(), "a third value")),
    );
  } finally {
    for (const { server, group } of nodes) {
      await server.stop();
      rmdirSync(group.path);
    }
  }
  return table(["", "seconds", "peak RSS, MB", "of the second node"], rows);
}

/** Loads `keys` small keys into a node with default settings. Resolves to its time and memory. */
export async function benchBulkLoad(keys: number): Promise<string> {
  const server = await startBalsa({ http: false });
  const startMs = performance.now();
  await pipe(server.port, keys);
  const seconds = ((performance.now() - startMs) / 1000).toFixed(1);
  const memory = String(await ask(server.port, "INFO", "memory"));
  const cacheMb = Number(/cache_bytes_max:(\d+)/.exec(memory)?.[1]) / 2 ** 20;
  const row = [String(keys), seconds, String(cacheMb), peakMb(server.pid)];
  await server.stop();
  return table(["keys", "seconds", "cache, MB", "peak RSS, MB"], [row]);
}

async function startLimited(limitMb: number, args: readonly string[]): Promise<Limited> {
  const group = makeGroup(limitMb);
  if (group === undefined) throw new Error("no memory cgroup can be made here");
  const server = await startBalsa({ http: false, args, wrapper: group.wrapper });
  return { server, group };
}

/** Loads `key:0` and the following keys with redis-cli, as users do. */
async function pipe(port: number, keys: number): Promise<void> {
  const client = spawn("redis-cli", ["-p", String(port), "--pipe"], {
    stdio: ["pipe", "pipe", "inherit"],
  });
  let output = "";
  client.stdout.on("data", (chunk) => output += String(chunk));
  const ended = once(client, "close");
  for (let from = 0; from < keys; from += BATCH) {
    const count = Math.min(BATCH, keys - from);
    const requests = Array.from({ length: count }, (_, i) => {
      const n = from + i;
      return request("SET", `key:${n}`, `value:${n}`);
    });
    if (!client.stdin.write(requests.join(""))) await once(client.stdin, "drain");
  }
  client.stdin.end();
  await ended;
  if (!output.includes(`errors: 0, replies: ${keys}`)) throw new Error(`redis-cli: ${output}`);
}

async function driven(port: number, next: () => string): Promise<void> {
  let left = REQUESTS;
  const { errors, error } = await drive(port, CLIENTS, 1, () => left-- > 0 ? next() : undefined);
  if (errors > 0) throw new Error(`${errors} errors: ${error}`);
}

async function ask(port: number, ...words: string[]): Promise<unknown> {
  const client = await RespClient.open(port);
  const reply = await client.command(...words);
  client.close();
  return reply;
}

/** The process's peak memory since the last reset. */
function peakMb(pid: number): string {
  const match = /VmHWM:\s+(\d+) kB/.exec(readFileSync(`/proc/${pid}/status`, "latin1"));
  return (Number(match?.[1] ?? 0) / 1024).toFixed(0);
}
