// Helpers for tests that run clusters of a release, and upgrade them.
import { expect } from "bun:test";
import {
  type ClusterNode,
  type ClusterOptions,
  orThrow,
  TestCluster,
} from "../system/cluster/cluster.ts";
import { balsaCommand, DEFAULT_RUNTIME, runToEnd, until } from "../system/harness.ts";
import type { Decoded } from "../system/resp_client.ts";
import { programOf } from "./release.ts";
import type { Release } from "./table.ts";
import { everyForm } from "./workload.ts";

/** The time limit of one test. */
export const TIMEOUT_MS = 450_000;

/** Starts three nodes of a release, by default with values of every form. */
export async function releasedCluster(
  release: Release,
  options: ClusterOptions,
  values = everyForm(1300),
): Promise<TestCluster> {
  const cluster = await TestCluster.start({ ...options, program: programOf(release) });
  const leader = await cluster.leader();
  await untilVersion(leader, release.stateVersion);
  (await (await leader.client()).pipeline(values)).forEach(orThrow);
  return cluster;
}

export async function statusOf(node: ClusterNode): Promise<Decoded[]> {
  return orThrow(await node.command("RAFT.CLUSTER", "STATUS")) as Decoded[];
}

export function untilVersion(node: ClusterNode, version: number): Promise<void> {
  return until(async () => {
    const status = await statusOf(node);
    return status[status.indexOf("version") + 1] === version;
  }, `version ${version} of the state machine`);
}

/** The last entry in the continuous backup; 0 before its first snapshot. */
export async function backedUpIndex(node: ClusterNode): Promise<number> {
  const status = await statusOf(node);
  const backup = status[status.indexOf("backup") + 1] as Decoded[];
  const field = (name: string) => Number(backup[backup.indexOf(name) + 1]);
  return field("snapshot_index") > 0 ? field("index") : 0;
}

/** Runs `balsa` of this release, which must succeed. */
export async function run(...words: string[]): Promise<void> {
  const { code, output } = await runToEnd([...balsaCommand(DEFAULT_RUNTIME)!, ...words]);
  expect(code, output).toBe(0);
}

/** Restarts a node with the previous release, or else with this one. */
export async function restartAs(
  node: ClusterNode,
  release?: Release,
  ...flags: string[]
): Promise<void> {
  if (node.isRunning) await node.kill9();
  node.program = release && programOf(release);
  node.args = [...node.args.filter((flag) => flag !== "--hold-upgrade"), ...flags];
  node.start();
  await node.ready();
}
