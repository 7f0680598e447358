// The events in which a voter keeps running, but its disk or its processor is slow.
import { join } from "node:path";
import { HANGS_MS } from "../system/disks/variable_disk.ts";
import { runToEnd, sleep } from "../system/harness.ts";
import { Client } from "./client.ts";
import type { Dice } from "./dice.ts";
import type { Undo } from "./events.ts";
import { inSeconds } from "./journal.ts";
import { sumRecords } from "./loads/archive.ts";
import type { Machine } from "./machine.ts";
import { lastingProblem, PATIENCE_MS, type Run } from "./run.ts";

/** The delays of a cloud volume that is throttled. */
const READ_MS = 8;
const SYNC_MS = 200;
/** After some fsyncs of this duration, a node writes its log on another thread. */
const DEGRADED_SYNC_MS = 20;
/** The timeout that the manual recommends for clients. */
const CLIENT_TIMEOUT_MS = 15_000;
/** A later answer to PING means that the host has stalled, which may delay a timeout. */
const PING = { intervalMs: 100, countedMsMax: 300 };
/** 30 kB a second, which saturates no link. */
const CHAT = { bytes: 3000, intervalMs: 100 };

/** Empties the node's file cache and slows its reads. A script then reads thousands of records. */
export async function slowReads(run: Run, node: Machine, dice: Dice): Promise<Undo> {
  const { cluster } = run;
  for (const name of ["state.db", "state.db-wal"]) {
    const file = join(cluster.dataOf(node.host), name);
    await runToEnd([
      "dd",
      `of=${file}`,
      "oflag=nocache",
      "conv=nocreat,notrunc,fdatasync",
      "count=0",
    ]);
  }
  node.disk!.set({ readMs: READ_MS });
  const script = sumRecords(run, dice.pick(cluster.proxies));
  return async () => {
    node.disk!.set();
    await script;
  };
}

export function slowFsyncs(_: Run, node: Machine): Undo {
  node.disk!.set({ syncMs: SYNC_MS });
  return () => node.disk!.set();
}

/** A sudden hang stops the event loop. After a slow period, it stops only the log's thread. */
export async function hangDisk(run: Run, node: Machine, dice: Dice): Promise<Undo> {
  if (dice.pick([true, false])) await degrade(run, [node]);
  node.disk!.set({ readMs: HANGS_MS, syncMs: HANGS_MS });
  return () => node.disk!.set();
}

/**
 * Hangs the disks of both followers, while messages flow to them. No write can commit, and the
 * leader must say so before its client gives up.
 */
export async function hangFollowers(run: Run, leader: Machine): Promise<Undo> {
  const followers = run.cluster.voters.filter((each) => each !== leader);
  const endChat = await startChat(run, leader, followers);
  await degrade(run, followers);
  for (const { disk } of followers) disk!.set({ syncMs: HANGS_MS });
  await expectTimeout(run, leader);
  return async () => {
    for (const { disk } of followers) disk!.set();
    await endChat();
  };
}

/** Expects that a write fails in time. Only the time in which the node answers PING counts. */
async function expectTimeout(run: Run, node: Machine): Promise<void> {
  const [writer, pinger] = [new Client(run, node), new Client(run, node)];
  await writer.connect();
  let outcome: { readonly reply: unknown } | undefined;
  void writer.call("INCR", "uncommitted").then((reply) => outcome = { reply });
  let waitedMs = 0;
  while (outcome === undefined && waitedMs <= CLIENT_TIMEOUT_MS) {
    const startMs = performance.now();
    await Promise.all([pinger.call("PING"), sleep(PING.intervalMs)]);
    waitedMs += Math.min(performance.now() - startMs, PING.countedMsMax);
  }
  const text = `a write without a majority waited ${inSeconds(waitedMs)} at ${node.name}`;
  if (outcome === undefined) run.journal.fail("errors", `${text}, and got no answer`);
  else if (outcome.reply !== undefined) run.journal.fail("data", `${text}, and succeeded`);
  else run.journal.note(`  ${text}`);
  for (const client of [writer, pinger]) client.close();
}

/** Slows the fsyncs of some nodes, until they write their logs on another thread. */
async function degrade({ journal, watcher }: Run, nodes: readonly Machine[]): Promise<void> {
  for (const { disk } of nodes) disk!.set({ syncMs: DEGRADED_SYNC_MS });
  const problem = await lastingProblem(PATIENCE_MS, () => {
    const node = nodes.find((each) => watcher.views.get(each)?.info.raft_log_writer !== "worker");
    return node && `${node.name} still waits for its slow fsyncs on its event loop`;
  });
  if (problem !== undefined) journal.fail("errors", problem);
}

async function startChat(run: Run, from: Machine, to: readonly Machine[]): Promise<Undo> {
  const subscribers = to.map((node) => new Client(run, node, { onMessage: () => {} }));
  await Promise.all(subscribers.map((each) => each.call("SUBSCRIBE", "chat")));
  const publisher = new Client(run, from);
  // It does not wait for replies, so that a slow host does not lower the rate.
  const publish = () => publisher.call("PUBLISH", "chat", "x".repeat(CHAT.bytes));
  const timer = setInterval(publish, CHAT.intervalMs);
  return () => {
    clearInterval(timer);
    for (const client of [publisher, ...subscribers]) client.close();
  };
}
