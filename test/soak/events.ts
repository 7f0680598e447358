// What happens to machines. A majority of the voters works, except in `hung-followers`.
import { rm } from "node:fs/promises";
import { Connections, Endpoint } from "../../cli/check/endpoint.ts";
import { messageOf } from "../../src/base/errors.ts";
import { encodeRequest } from "../../src/resp/encoder.ts";
import { Status } from "../../src/resp/reply.ts";
import { expectNoLeak } from "./checks/leaks.ts";
import { expectLevel } from "./checks/resources.ts";
import { Client } from "./client.ts";
import type { Dice } from "./dice.ts";
import type { Effect } from "./journal.ts";
import { moveTenant } from "./loads/tenants.ts";
import type { Machine } from "./machine.ts";
import type { Run } from "./run.ts";
import { hangDisk, hangFollowers, slowFsyncs, slowReads } from "./slow_nodes.ts";

/** Ends an event. */
export type Undo = () => void | Promise<void>;

export interface Event {
  /** Whom it strikes. Without this, it must cause no error and no election. */
  readonly victim?: "voter" | "leader" | "proxy";
  /** What it permits, beyond errors at the victim, and an election if that was the leader. */
  readonly effects: readonly Effect[];
  /** The problem that health must report while it lasts, about the victim if there is one. */
  readonly alarm?: RegExp;
  /** If it strikes the leader, another node must lead within this time. */
  readonly takeoverMs?: number;
  /** Whether no write can commit, so that the proxies return errors too. It ends without a wait. */
  readonly takesMajority?: boolean;
  /** Whether the nodes must start with a VariableDisk. */
  readonly slowsDisk?: true;
  /** The check that runs during the event. It takes minutes, so the event follows all other steps. */
  readonly longCheck?: (run: Run) => Promise<void>;
  /** Begins it, and may return how to end it. Cuts are healed, and processes revived, in any case. */
  begin(run: Run, victim: Machine, dice: Dice): void | Undo | Promise<void | Undo>;
}

const PLANNED: readonly Effect[] = ["alarm", "pause", "closed listeners"];
const ABRUPT: readonly Effect[] = [...PLANNED, "closed subscribers"];
const CRASH = { victim: "voter", effects: ABRUPT, alarm: /member_down/ } as const;
/** A slow node may be silent for so long that the proxies leave it as in a crash. */
const SLOW = { victim: "voter", effects: ABRUPT } as const;
const STALLED_DISK = { ...SLOW, slowsDisk: true, takeoverMs: 5000 } as const;

export const EVENTS = {
  "stop": { ...CRASH, effects: PLANNED, begin: (_, node) => node.stop() },
  "kill": { ...CRASH, effects: PLANNED, begin: (_, node) => node.kill() },
  "freeze": { ...CRASH, effects: PLANNED, begin: (_, node) => node.freeze() },
  "cut": { ...CRASH, begin: (run, node) => cut(run, node, "both") },
  "cut-incoming": { ...CRASH, begin: (run, node) => cut(run, node, "incoming") },
  "cut-outgoing": { ...CRASH, begin: (run, node) => cut(run, node, "outgoing") },
  "outage": { ...CRASH, effects: PLANNED, longCheck: expectLevel, begin: (_, node) => node.stop() },
  "slow-reads": { ...STALLED_DISK, alarm: /disk_slow|disk_stalled/, begin: slowReads },
  "slow-fsyncs": { ...SLOW, slowsDisk: true, begin: slowFsyncs },
  "hung-disk": { ...STALLED_DISK, alarm: /disk_stalled|member_down/, begin: hangDisk },
  "hung-followers": { effects: ABRUPT, slowsDisk: true, takesMajority: true, begin: hangFollowers },
  "slow-core": {
    ...SLOW,
    begin: (_, node) => {
      node.throttle(0.1);
      return () => node.unthrottle();
    },
  },
  "churn": { effects: [], longCheck: expectNoLeak, begin: () => {} },
  "transfer": {
    victim: "leader",
    effects: PLANNED,
    begin: transfer,
  },
  "move-tenant": { effects: [], begin: moveTenants },
  "new-replica": { effects: ["alarm", "errors at replica"], begin: startEmptyReplica },
  "freeze-proxy": {
    victim: "proxy",
    effects: ["closed subscribers", "closed listeners"],
    begin: (_, proxy) => proxy.freeze(),
  },
  "cut-proxy": {
    victim: "proxy",
    effects: ["closed subscribers", "closed listeners"],
    begin: (run, proxy) => cut(run, proxy, "both"),
  },
  "vanish": { effects: [], begin: vanish },
  "renew": {
    effects: [],
    begin: async ({ cluster }) =>
      void await cluster.balsa("certs", "--out", cluster.folder, "--renew"),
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

/** Each tenant changes its shard. At the end of the event, one of them returns. */
async function moveTenants(run: Run, _: Machine, dice: Dice): Promise<Undo> {
  for (const tenant of run.cluster.tenants) await moveTenant(run, tenant);
  return () => moveTenant(run, dice.pick(run.cluster.tenants));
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
