// What happens to machines. A majority of the voters can always reach each other.
import { rm } from "node:fs/promises";
import { Connections, Endpoint } from "../../cli/check/endpoint.ts";
import { messageOf } from "../../src/base/errors.ts";
import { encodeRequest } from "../../src/resp/encoder.ts";
import { Status } from "../../src/resp/reply.ts";
import { Client } from "./client.ts";
import type { Effect } from "./journal.ts";
import type { Machine } from "./machine.ts";
import type { Run } from "./run.ts";

export interface Event {
  /** Whom it strikes. Without this, it must cause no error and no election. */
  readonly victim?: "voter" | "leader" | "proxy";
  /** What it permits, beyond errors at the victim, and an election if that was the leader. */
  readonly effects: readonly Effect[];
  /** The problem that health must report while it lasts. */
  readonly alarm?: RegExp;
  /** Whether it lasts for minutes, in which resources must stay level. */
  readonly isLong?: boolean;
  /** Begins it, and may return how to end it. Cuts are healed, and processes revived, in any case. */
  begin(run: Run, victim: Machine): void | Promise<void | (() => void | Promise<void>)>;
}

const PLANNED: readonly Effect[] = ["alarm", "pause", "closed listeners"];
const ABRUPT: readonly Effect[] = [...PLANNED, "lost messages"];
const CRASH = { victim: "voter", effects: ABRUPT, alarm: /member_down/ } as const;

export const EVENTS = {
  "stop": { ...CRASH, effects: PLANNED, begin: (_, node) => node.stop() },
  "kill": { ...CRASH, begin: (_, node) => node.kill() },
  "freeze": { ...CRASH, begin: (_, node) => node.freeze() },
  "cut": { ...CRASH, begin: (run, node) => cut(run, node, "both") },
  "cut-incoming": { ...CRASH, begin: (run, node) => cut(run, node, "incoming") },
  "cut-outgoing": { ...CRASH, begin: (run, node) => cut(run, node, "outgoing") },
  "outage": { ...CRASH, effects: PLANNED, isLong: true, begin: (_, node) => node.stop() },
  "transfer": {
    victim: "leader",
    effects: PLANNED,
    begin: transfer,
  },
  "new-replica": { effects: ["alarm", "errors at replica"], begin: startEmptyReplica },
  "freeze-proxy": {
    victim: "proxy",
    effects: ["lost messages", "closed listeners"],
    begin: (_, proxy) => proxy.freeze(),
  },
  "cut-proxy": {
    victim: "proxy",
    effects: ["lost messages", "closed listeners"],
    begin: (run, proxy) => cut(run, proxy, "both"),
  },
  "vanish": { effects: [], begin: vanish },
  "renew": {
    effects: [],
    begin: ({ cluster }) => cluster.balsa("certs", "--out", cluster.folder, "--renew"),
  },
  "full-share": {
    effects: ["alarm"],
    alarm: /backup_/,
    begin: async ({ cluster: { share } }) => {
      await share.fill();
      return () => share.free();
    },
  },
} as const satisfies Record<string, Event>;

export type EventName = keyof typeof EVENTS;

function cut({ cluster }: Run, { host }: Machine, way: "incoming" | "outgoing" | "both"): void {
  for (const other of cluster.network.hosts) {
    if (way !== "outgoing") cluster.network.cut(other, host);
    if (way !== "incoming") cluster.network.cut(host, other);
  }
}

/** The leader gives up a transfer whose target is slow. */
async function transfer(run: Run, leader: Machine): Promise<void> {
  const [client, startMs] = [new Client(run, leader), performance.now()];
  const reply = await (await client.connect())?.call("RAFT.TRANSFER_LEADER").catch(messageOf);
  client.close();
  if (reply instanceof Status) return;
  run.journal.failUnlessStalled("errors", `the transfer failed: ${JSON.stringify(reply)}`, startMs);
}

/** Adds the replica, or replaces its disk. */
async function startEmptyReplica({ cluster }: Run): Promise<void> {
  const { replica } = cluster;
  if (replica === undefined) return await cluster.addReplica();
  await replica.stop();
  await rm(cluster.dataOf(replica.host), { recursive: true });
  replica.start();
}

/** A pool of clients at each node and proxy falls silent in the middle of its requests. */
async function vanish(run: Run): Promise<() => void> {
  const request = encodeRequest(["SET", "unfinished", "x".repeat(run.setup.pageBytes)]);
  const part = Buffer.from(request.slice(0, Math.min(request.length / 2, run.setup.capacity / 10)));
  const pool = run.cluster.machines.flatMap((machine) => Array<Machine>(5).fill(machine));
  const connections = pool.map(() => new Connections());
  const startMs = performance.now();
  await Promise.all(pool.map(async (machine, i) => {
    const connection = await connections[i].to(new Endpoint(run.cluster.endpointOf(machine)));
    await connection.send(part);
  })).catch((error) => run.journal.failUnlessStalled("errors", messageOf(error), startMs));
  return () => connections.forEach((each) => each.close());
}
