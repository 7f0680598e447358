/**
 * All kinds of consumers at random, on nodes in 256 MB. MIXED_SECONDS is the time for all four
 * tests, and MIXED_SEED chooses the consumers.
 */

import { afterAll, expect } from "bun:test";
import { existsSync, readFileSync, rmdirSync } from "node:fs";
import process from "node:process";
import { Prng } from "../../../src/base/prng.ts";
import { killsIn, makeGroup, type MemoryGroup } from "../../bench/memory_group.ts";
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
import { CONSUMERS, times, Visitor } from "./consumers.ts";

const DURATION_MS = Number(process.env.MIXED_SECONDS ?? 60) * 1000 / 4;
const SEED = Number(process.env.MIXED_SEED ?? 1);
const AT_ONCE = 3;
/** The machine may be busy with other tests, so this tells only a slow node from a stuck one. */
const UNSERVED_MS_MAX = 20_000;

afterAll(cleanupAll);

const probe = existsSync("/proc/self/cgroup") ? makeGroup(256) : undefined;
if (probe !== undefined) rmdirSync(probe.path);

async function start(runtime: Runtime, groups: readonly MemoryGroup[]): Promise<Server[]> {
  const ports: number[] = [];
  for (const _ of groups) ports.push(await freePort());
  const join = [
    "--join",
    ports.map((port) => `127.0.0.1:${port}`).join(),
    "--bootstrap-expect",
    "3",
  ];
  return await Promise.all(
    groups.map(({ wrapper }, at) =>
      startBalsa({
        runtime,
        wrapper,
        args: ["--peer-port", String(ports[at]), ...groups.length > 1 ? join : []],
      })
    ),
  );
}

/** The memory of a group that the kernel cannot take back. */
function anonymousMb({ path }: MemoryGroup): number {
  const [, bytes] = /^(?:rss|anon) (\d+)/m.exec(readFileSync(`${path}/memory.stat`, "latin1"))!;
  return Math.round(Number(bytes) / 2 ** 20);
}

/** Writes and reads on one connection, with a last success after the end. Returns the longest gap. */
async function smallClient(client: RespClient, isOver: () => boolean): Promise<number> {
  let longestMs = 0;
  for (let count = 0, servedMs = performance.now(); longestMs < UNSERVED_MS_MAX; count++) {
    const replies = await client.pipeline([["SET", "small", `${count}`], ["GET", "small"]]);
    longestMs = Math.max(longestMs, performance.now() - servedMs);
    for (const reply of replies) expect(String(textOf(reply))).not.toMatch(/OOM|BUSY|ERR/);
    if (replies[1] === `${count}`) {
      servedMs = performance.now();
      if (isOver()) break;
    }
    await sleep(50);
  }
  return longestMs;
}

async function mix(nodes: readonly Server[], prng: Prng, history: string[]): Promise<void> {
  const client = await RespClient.open(nodes[0].port);
  await until(async () => await client.command("SET", "small", "") === "OK", "a leader");
  let isOver = false;
  const end = Promise.race([sleep(DURATION_MS), ...nodes.map(({ exited }) => exited)])
    .then(() => isOver = true);
  const left: string[] = [];
  const consume = async () => {
    while (!isOver) {
      if (left.length === 0) left.push(...Object.keys(CONSUMERS));
      const [name] = left.splice(prng.below(left.length), 1);
      const at = prng.below(nodes.length);
      const visitor = new Visitor(nodes[at]);
      history.push(`${name} at node ${at}`);
      // The node may refuse a consumer, or disconnect it.
      await Promise.race([
        CONSUMERS[name](visitor, new Prng(prng.nextUint32())).catch(() => {}),
        end,
      ]);
      visitor.leave();
    }
  };
  const [longestMs] = await Promise.all([
    smallClient(client, () => isOver),
    ...times(AT_ONCE, consume),
  ]);
  console.log(
    `${history.length} consumers; the small client waited up to ${Math.round(longestMs)} ms`,
  );
  expect(longestMs).toBeLessThan(UNSERVED_MS_MAX);
  client.close();
}

const SETUPS = [["bun", 1], ["bun", 3], ["deno", 1], ["deno", 3]] as const;
for (const [at, [runtime, count]] of SETUPS.entries()) {
  const canRun = probe !== undefined && balsaCommand(runtime) !== undefined;
  testWhere(canRun, `cgroups and ${runtime}`)(
    `${count} on ${runtime}: no node dies in 256 MB`,
    async () => {
      const groups = times(count, () => makeGroup(256)!);
      const nodes = await start(runtime, groups);
      const history: string[] = [];
      const ended: string[] = [];
      for (const [at, node] of nodes.entries()) {
        node.exited.then(() => ended.push(`node ${at}: ${node.output().slice(-1500)}`));
      }
      let peakMb = 0;
      const sampler = setInterval(() => peakMb = Math.max(peakMb, ...groups.map(anonymousMb)), 10);
      const failure = await mix(nodes, new Prng(SEED * SETUPS.length + at), history).catch((
        error,
      ) => `${error}\n${nodes[0].output().slice(-1500)}`);
      clearInterval(sampler);
      console.log(`The largest node had ${peakMb} MB`);
      await sleep(100);
      const found = { failure, ended: [...ended], kills: groups.map(killsIn) };
      await Promise.all(nodes.map((node) => node.kill9()));
      for (const { path } of groups) rmdirSync(path);
      expect(found, `seed ${SEED}, after ${history.slice(-6).join(", ")}`)
        .toEqual({ failure: undefined, ended: [], kills: groups.map(() => 0) });
    },
    DURATION_MS + 120_000,
  );
}
