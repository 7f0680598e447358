import { readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { TestCluster } from "../../system/cluster/cluster.ts";
import {
  cpuSeconds,
  scratchDirectory,
  startBalsa,
  startRedis,
  until,
} from "../../system/harness.ts";
import { capture, median } from "../load.ts";

type Environment = Readonly<Record<string, string>>;

/** One or three processes of Balsa or Redis. */
export interface Deployment {
  /** The port of the leader or primary. */
  port(): Promise<number>;
  readonly pids: readonly number[];
  stop(): Promise<unknown>;
}

/** A value for Balsa, and one for Redis. */
export type Pair<T> = readonly [balsa: T, redis: T];

/** How both servers are started. */
export interface Setup {
  readonly env?: Environment;
  /** More flags for Balsa. */
  readonly args?: readonly string[];
  readonly appendfsync?: "always" | "everysec";
}

/** Runs `measure` on new deployments of both servers. */
export async function withBoth<T>(
  nodes: number,
  setup: Setup,
  measure: (both: Pair<Deployment>) => Promise<T>,
): Promise<T> {
  const both = await Promise.all([deployBalsa(nodes, setup), deployRedis(nodes, setup)]);
  try {
    return await measure(both);
  } finally {
    await Promise.all(both.map((each) => each.stop()));
  }
}

export async function deployBalsa(nodes: number, { env, args }: Setup): Promise<Deployment> {
  if (nodes === 1) {
    const server = await startBalsa({ http: false, env, args });
    return {
      port: () => Promise.resolve(server.port),
      pids: [server.pid],
      stop: () => server.kill9(),
    };
  }
  const cluster = await TestCluster.start({ nodes, env, args });
  return {
    port: async () => (await cluster.leader()).port,
    pids: cluster.nodes.map(({ pid }) => pid),
    stop: () => Promise.all(cluster.nodes.map((node) => node.kill9())),
  };
}

/** The replicas sync their writes too, but no reply waits for them. */
export async function deployRedis(
  nodes: number,
  { env, appendfsync = "always" }: Setup,
): Promise<Deployment> {
  const args = ["--appendonly", "yes", "--appendfsync", appendfsync];
  args.push("--repl-diskless-sync-delay", "0");
  const servers = [await startRedis(args, undefined, env)];
  const [{ port }] = servers;
  const replicaArgs = [...args, "--replicaof", "127.0.0.1", String(port)];
  while (servers.length < nodes) servers.push(await startRedis(replicaArgs, undefined, env));
  await until(async () => {
    const info = await capture("redis-cli", ["-p", String(port), "INFO", "replication"]);
    return info.split("state=online").length === nodes;
  }, "the replicas of Redis");
  return {
    port: () => Promise.resolve(port),
    pids: servers.map(({ pid }) => pid),
    stop: () => Promise.all(servers.map((server) => server.kill9())),
  };
}

/** The environment in which each fsync takes `delayMs` longer. It needs a C compiler. */
export async function slowDisk(delayMs: number): Promise<Environment> {
  const library = join(scratchDirectory(), "slow_fsync.so");
  const source = fileURLToPath(import.meta.resolve("./slow_fsync.c"));
  await capture("cc", ["-shared", "-fPIC", `-DDELAY_US=${delayMs * 1000}`, "-o", library, source]);
  return { LD_PRELOAD: library };
}

/** The processor time of all processes so far, in seconds. */
export function processorSeconds({ pids }: Pick<Deployment, "pids">): number {
  return pids.reduce((sum, pid) => sum + cpuSeconds(pid), 0);
}

/** The bytes that all processes have written to the disk so far. */
export function writtenBytes({ pids }: Pick<Deployment, "pids">): number {
  const of = (pid: number): number =>
    Number(/^write_bytes: (\d+)/m.exec(readFileSync(`/proc/${pid}/io`, "latin1"))![1]);
  return pids.reduce((sum, pid) => sum + of(pid), 0);
}

/** Measures both sides (0 and 1) in alternating order. Returns the medians of each figure. */
export async function inTurns(
  rounds: number,
  measure: (side: number) => Promise<readonly number[]>,
): Promise<Pair<number>[]> {
  const samples: Pair<(readonly number[])[]> = [[], []];
  for (let round = 0; round < rounds; round++) {
    for (const side of round % 2 === 0 ? [0, 1] : [1, 0]) samples[side].push(await measure(side));
  }
  const middle = (side: number, at: number): number => median(samples[side].map((all) => all[at]));
  return samples[0][0].map((_, at) => [middle(0, at), middle(1, at)]);
}
