// Helpers for tests that restore or replace shards.
import { expect } from "bun:test";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { countSlots, slotMask, SLOTS } from "../../../src/base/slots.ts";
import type { ShardsStatus } from "../../../src/commands/shards_view.ts";
import { runBalsa } from "../../cli/run_balsa.ts";
import { FAST } from "../backups/backed_up.ts";
import { type ClusterNode, orThrow, TestCluster } from "../cluster/cluster.ts";
import { scratchDirectory, sleep, until } from "../harness.ts";
import { TestShards } from "./sharded.ts";

export const KEYS: readonly string[] = Array.from({ length: 60 }, (_, at) => `key:${at}`).sort();

export function backupFlags(location: string): string[] {
  return ["--backup-to", `file://${location}`, ...FAST];
}

export async function fill(all: TestShards, value = "saved"): Promise<void> {
  for (const key of KEYS) orThrow(await all.command("SET", key, value));
}

/** The present time, with a pause in the writes around it. */
export async function now(): Promise<string> {
  await sleep(100);
  const time = new Date().toISOString();
  await sleep(100);
  return time;
}

export async function idOf(node: ClusterNode): Promise<string> {
  return (await node.info())!.raft_cluster_id;
}

/** Runs `balsa`, which must succeed. Returns all its output. */
export async function balsa(...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await runBalsa(args);
  if (code !== 0) throw new Error(stdout + stderr);
  return stdout + stderr;
}

export async function restored(...args: string[]): Promise<{ data: string; output: string }> {
  const data = join(scratchDirectory(), "restored");
  return { data, output: await balsa("restore", ...args, "--data", data) };
}

/** Starts a directory at a new address. */
export function startCopy(data: string, args: readonly string[] = []): Promise<TestCluster> {
  return TestCluster.start({ nodes: 1, data: [data], args });
}

/** Starts the shards below a directory, without connecting them. */
export async function startCopies(data: string, args?: readonly string[]): Promise<TestShards> {
  const shards: TestCluster[] = [];
  for (const name of readdirSync(data).sort()) shards.push(await startCopy(join(data, name), args));
  return new TestShards(shards);
}

export async function statusOf(node: ClusterNode): Promise<ShardsStatus> {
  return JSON.parse(String(await node.command("RAFT.SHARD", "STATUS")));
}

/** Expects that the shards agree, and have each slot and each of the keys exactly once. */
export async function expectWhole(all: TestShards, keys = KEYS): Promise<void> {
  await all.settled();
  await until(async () => {
    const { shards } = await statusOf(all.node(0));
    return shards.every(({ moves, isPurging }) => moves?.length === 0 && !isPurging);
  }, "the end of all moves");
  const { shards, problems } = await statusOf(all.node(0));
  const slots = shards.flatMap(({ slots }) => slots);
  expect([countSlots(slots), slotMask(slots).indexOf(0), problems]).toEqual([SLOTS, -1, []]);
  const stored = await Promise.all(all.shards.map((_, at) => all.node(at).command("KEYS", "*")));
  expect(stored.flat().sort()).toEqual([...keys]);
  for (const key of keys) expect(await all.command("GET", key)).toBe("saved");
}
