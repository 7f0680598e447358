// After each step, health, routes, latency and traffic must return to what they were.
import { callWithin, Connections, Endpoint } from "../../../cli/check/endpoint.ts";
import { sleep } from "../../system/harness.ts";
import { inSeconds } from "../journal.ts";
import type { Machine } from "../machine.ts";
import { lastingProblem, PATIENCE_MS, type Run } from "../run.ts";
import type { Bystander } from "./bystander.ts";

/** The manual's alert waits for a minute. */
const HEALTH_MS_MAX = 60_000;
const RETURN_MS_MAX = 15_000;
const CALM_MS = 2000;

/** The figures of a time without a burst or an event. */
export interface Calm {
  /** For each bystander. */
  readonly mediansMs: readonly number[];
  /** On the busiest link. */
  readonly bytesPerSecond: number;
}

/** Waits until all nodes are healthy, and have what was committed. Throws if they never are. */
export async function awaitHealth(run: Run): Promise<void> {
  const { cluster, journal, setup, watcher, watchers } = run;
  const startMs = performance.now();
  const numberOf = (node: Machine, name: string) =>
    Number(watcher.views.get(node)?.info[name] ?? 0);
  const committed = Math.max(...cluster.nodes.map((node) => numberOf(node, "raft_commit")));
  const problem = (): string | undefined => {
    const ended = cluster.processes.find(({ state }) => state === "down");
    if (ended !== undefined) throw new Error(`${ended.name} is down`);
    const behind = cluster.nodes.find((node) => numberOf(node, "raft_applied") < committed);
    const [reported] = watchers.flatMap((each) => each.problemSince(startMs) ?? []);
    return reported ?? (behind && `${behind.name} has not caught up`);
  };
  // A node may have to fetch the whole log.
  const logBytes = Math.max(...cluster.nodes.map((node) => numberOf(node, "raft_log_bytes")));
  const limitMs = HEALTH_MS_MAX + 1000 * logBytes / setup.capacity;
  const late = await lastingProblem(limitMs, problem);
  if (late === undefined) return;
  journal.failLasting("recovery", `after ${inSeconds(limitMs)}, ${late}`, startMs);
  const lasting = await lastingProblem(PATIENCE_MS, problem);
  if (lasting !== undefined) throw new Error(`the cluster does not recover: ${lasting}`);
}

/** Observes the cluster for two seconds. */
export async function measureCalm(
  { cluster }: Run,
  bystanders: readonly Bystander[],
): Promise<Calm> {
  const [startMs, before] = [performance.now(), cluster.traffic()];
  await sleep(CALM_MS);
  return {
    mediansMs: bystanders.map((each) => each.medianMs(startMs)),
    bytesPerSecond: 1000 * cluster.trafficSince(before) / (performance.now() - startMs),
  };
}

/** Waits until the cluster is as it was at `first`, and returns its figures. */
export async function awaitCalm(
  run: Run,
  bystanders: readonly Bystander[],
  first: Calm,
): Promise<Calm> {
  let calm = first;
  const problem = await lastingProblem(RETURN_MS_MAX, async () => {
    calm = await measureCalm(run, bystanders);
    for (const [i, bystander] of bystanders.entries()) {
      const [nowMs, firstMs] = [calm, first].map(({ mediansMs }) => Math.round(mediansMs[i]));
      // Another leader may be further from the proxy and from its majority.
      if (nowMs > 3 * firstMs + 2 * run.roundTripMs + 100) {
        return `small reads at ${bystander.proxy.name} take ${nowMs} ms, and took ${firstMs}`;
      }
      const route = await bystander.routeProblem();
      if (route !== undefined) return route;
    }
    const [now, before] = [calm, first].map((each) => Math.round(each.bytesPerSecond / 1000));
    if (now > 3 * before + 200) return `a link carries ${now} kB/s, and carried ${before}`;
  });
  if (problem === undefined) return calm;
  const text = `after ${inSeconds(RETURN_MS_MAX)} in health, ${problem}`;
  run.journal.failLasting("recovery", text, performance.now() - RETURN_MS_MAX);
  for (const bystander of bystanders) bystander.reconnect();
  return await measureCalm(run, bystanders);
}

/** Waits until the clients that only listen are served again. They move later than new ones. */
export async function awaitListeners({ journal, unserved }: Run): Promise<void> {
  const startMs = performance.now();
  for (const check of unserved) {
    const problem = await lastingProblem(RETURN_MS_MAX, () => check(startMs));
    if (problem === undefined) continue;
    journal.failLasting("recovery", `after ${inSeconds(RETURN_MS_MAX)}, ${problem}`, startMs);
  }
}

/** Waits until each proxy has its route again. It first uses any node that it reaches. */
export async function awaitRoutes(
  { journal }: Run,
  bystanders: readonly Bystander[],
): Promise<void> {
  const startMs = performance.now();
  await Promise.all(bystanders.map(async (bystander) => {
    const problem = await lastingProblem(RETURN_MS_MAX, () => bystander.routeProblem());
    if (problem === undefined) return;
    journal.failLasting("recovery", `after ${inSeconds(RETURN_MS_MAX)}, ${problem}`, startMs);
  }));
}

/** Waits until each of these nodes and proxies takes a write. Throws if one never does. */
export async function awaitService(
  { cluster }: Run,
  machines: readonly Machine[] = cluster.machines,
): Promise<void> {
  const connections = new Connections();
  await Promise.all(machines.map(async (machine) => {
    const endpoint = new Endpoint(cluster.endpointOf(machine));
    const problem = await lastingProblem(PATIENCE_MS, async () => {
      const client = await connections.to(endpoint).catch(() => undefined);
      const reply = client && await callWithin(client, ["INCR", "served"], RETURN_MS_MAX);
      return typeof reply === "number" ? undefined : JSON.stringify(reply ?? "no reply");
    });
    if (problem !== undefined) throw new Error(`${machine.name} takes no write: ${problem}`);
  }));
  connections.close();
}
