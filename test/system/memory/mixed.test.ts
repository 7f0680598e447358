/**
 * All kinds of consumers at random: with and without TLS, and through a proxy. MIXED_SECONDS is the
 * time for all four setups, MIXED_SEED chooses the consumers, and MIXED_MB is the memory of a node.
 */

import { afterAll, expect } from "bun:test";
import { existsSync, readFileSync } from "node:fs";
import process from "node:process";
import { Prng } from "../../../src/base/prng.ts";
import { planMemory } from "../../../src/server/memory/plan.ts";
import { killsIn, makeGroup, type MemoryGroup, removeGroup } from "../../bench/memory_group.ts";
import { testWhere } from "../../machine.ts";
import {
  balsaCommand,
  cleanupAll,
  freePort,
  type Runtime,
  type Server,
  sleep,
  startBalsa,
  until,
} from "../harness.ts";
import { RespClient, textOf } from "../resp_client.ts";
import { CONSUMERS, MIB, type Ports, times, Visitor } from "./consumers.ts";
import { startProxy } from "../proxy/harness.ts";
import { TestCertificates } from "../cluster/certificates.ts";
import { sample } from "../../sample.ts";

const DURATION_MS = Number(process.env.MIXED_SECONDS ?? 60) * 1000 / 4;
const SEED = Number(process.env.MIXED_SEED ?? 1);
const AT_ONCE = 3;
/** A consumer that the node slows down makes way for the next after this time. */
const CONSUMER_MS_MAX = 30_000;
const MEMORY_MB = Number(process.env.MIXED_MB ?? 256);
const SCALE = Math.floor(planMemory(MEMORY_MB * MIB).commandBytes / (16 * MIB));
/** The machine may be busy with other tests, so this tells only a slow node from a stuck one. */
const UNSERVED_MS_MAX = 20_000;
const REPORTED_MS = 2500;

afterAll(cleanupAll);

const probe = existsSync("/proc/self/cgroup") ? makeGroup(MEMORY_MB) : undefined;
if (probe !== undefined) removeGroup(probe.path);

interface Node extends Server {
  readonly tls: Ports;
}

async function start(runtime: Runtime, groups: readonly MemoryGroup[]): Promise<Node[]> {
  const env = (await TestCertificates.make("localhost")).environmentOf("localhost", "off");
  const ports: number[] = [];
  for (const _ of groups) ports.push(await freePort());
  const join = [
    "--join",
    ports.map((port) => `127.0.0.1:${port}`).join(),
    "--bootstrap-expect",
    "3",
  ];
  return await Promise.all(
    groups.map(async ({ wrapper }, at) => {
      const tls = { port: await freePort(), httpPort: await freePort(), hasTls: true };
      const args = [
        "--tls-port",
        `${tls.port}`,
        `--https-port=${tls.httpPort}`,
        "--tls-auth-clients=no",
        "--peer-port",
        String(ports[at]),
        ...groups.length > 1 ? join : [],
      ];
      return { ...await startBalsa({ runtime, wrapper, env, args }), tls };
    }),
  );
}

/** The memory of a group that the kernel cannot take back. */
function anonymousMb({ path }: MemoryGroup): number {
  const [, bytes] = /^(?:rss|anon) (\d+)/m.exec(readFileSync(`${path}/memory.stat`, "latin1"))!;
  return Math.round(Number(bytes) / 2 ** 20);
}

/** Writes and reads, with a last success after the end. Returns the longest gap. */
async function smallClient(
  port: number,
  isOver: () => boolean,
  onWait: (ms: number) => void,
): Promise<number> {
  let client = await RespClient.open(port);
  let longestMs = 0;
  for (let count = 0, servedMs = performance.now(); longestMs < UNSERVED_MS_MAX; count++) {
    const replies = [await client.command("SET", "small", `${count}`)];
    if (replies[0] === "OK") replies.push(await client.command("GET", "small"));
    longestMs = Math.max(longestMs, performance.now() - servedMs);
    if (replies[1] === `${count}`) {
      onWait(performance.now() - servedMs);
      servedMs = performance.now();
      if (isOver()) break;
    } else {
      expect(String(textOf(replies.at(-1)!))).toMatch(/^-?(CLUSTERDOWN|TRYAGAIN|UNKNOWN) /);
      // A node that has been without a leader for seconds closes the connection after its error.
      client.close();
      client = await RespClient.open(port);
    }
    await sleep(50);
  }
  client.close();
  return longestMs;
}

async function mix(
  nodes: readonly Node[],
  proxy: Server,
  prng: Prng,
  history: string[],
): Promise<void> {
  const client = await RespClient.open(nodes[0].port);
  await until(async () => await client.command("SET", "small", "") === "OK", "a leader");
  let isOver = false;
  const end = Promise.race([sleep(DURATION_MS), ...nodes.map(({ exited }) => exited)])
    .then(() => isOver = true);
  const left: string[] = [];
  const active: string[] = [];
  const consume = async (slot: number) => {
    while (!isOver) {
      if (left.length === 0) left.push(...Object.keys(CONSUMERS));
      const [name] = left.splice(prng.below(left.length), 1);
      const at = prng.below(nodes.length);
      const direct = [`at node ${at}`, nodes[at]] as const;
      const [way, ports] = ([direct, direct, [`at node ${at} with TLS`, nodes[at].tls], [
        "at the proxy",
        proxy,
      ]] as const)[prng.below(4)];
      const visitor = new Visitor(ports, SCALE);
      history.push(active[slot] = `${name} ${way}`);
      // The node may refuse a consumer, or disconnect it.
      await Promise.race([
        CONSUMERS[name](visitor, new Prng(prng.nextUint32())).catch(() => {}),
        sleep(CONSUMER_MS_MAX),
        end,
      ]);
      visitor.leave();
    }
  };
  const [longestMs] = await Promise.all([
    smallClient(nodes[0].port, () => isOver, (ms) => {
      if (ms >= REPORTED_MS) {
        console.log(
          `${new Date().toISOString()}: waited ${Math.round(ms)} ms beside ${active.join(", ")}`,
        );
      }
    }),
    ...times(AT_ONCE, consume),
  ]);
  console.log(
    `${history.length} consumers; the small client waited up to ${Math.round(longestMs)} ms`,
  );
  expect(longestMs).toBeLessThan(UNSERVED_MS_MAX);
  client.close();
}

const SETUPS = [["bun", 1], ["bun", 3], ["deno", 1], ["deno", 3]] as const;
for (const [at, [runtime, count]] of sample([...SETUPS.entries()], 3)) {
  const canRun = probe !== undefined && balsaCommand(runtime) !== undefined;
  testWhere(canRun, `cgroups and ${runtime}`)(
    `${count} on ${runtime}: no node dies in ${MEMORY_MB} MB`,
    async () => {
      const groups = times(count, () => makeGroup(MEMORY_MB)!);
      const nodes = await start(runtime, groups);
      const proxy = await startProxy(nodes.map(({ port }) => port));
      const history: string[] = [];
      const ended: string[] = [];
      for (const [at, node] of nodes.entries()) {
        node.exited.then(() => ended.push(`node ${at}: ${node.output().slice(-1500)}`));
      }
      proxy.exited.then(() => ended.push(`the proxy: ${proxy.output().slice(-1500)}`));
      let peakMb = 0;
      const sampler = setInterval(() => peakMb = Math.max(peakMb, ...groups.map(anonymousMb)), 10);
      const failure = await mix(nodes, proxy, new Prng(SEED * SETUPS.length + at), history).catch((
        error,
      ) => `${error}\n${nodes[0].output().slice(-1500)}`);
      clearInterval(sampler);
      console.log(`The largest node had ${peakMb} MB`);
      await sleep(100);
      const found = { failure, ended: [...ended], kills: groups.map(killsIn) };
      await Promise.all([proxy, ...nodes].map((each) => each.kill9()));
      for (const { path } of groups) removeGroup(path);
      expect(found, `seed ${SEED}, after ${history.slice(-6).join(", ")}`)
        .toEqual({ failure: undefined, ended: [], kills: groups.map(() => 0) });
    },
    DURATION_MS + 120_000,
  );
}
