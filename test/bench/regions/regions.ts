import { rmdirSync } from "node:fs";
import { canRelayPackets, RELAY_NEEDS } from "../../soak/network/packet_network.ts";
import { benchBursts } from "./bursts.ts";
import { benchProxyBulk } from "./proxy_bulk.ts";
import { cpuSeconds, sleep, until } from "../../system/harness.ts";
import { metricOf, startProxy } from "../../system/proxy/harness.ts";
import { RespClient } from "../../system/resp_client.ts";
import { median } from "../load.ts";
import { limitProcessor } from "../processor_group.ts";
import { table } from "../report.ts";
import type { DistantLink } from "./link.ts";
import { linkTo, startBalsaStore, startEtcdStore, type Store, TRIP_MS } from "./stores.ts";

const SAMPLES = 9;
/** Requests a second at the leader. A fifth of the clients write. */
const RATE = 100;
const CLIENTS = 50;
const KEYS = 1000;
const SHARES = [0.25, 0.1, 0.06, 0.03];
const MONTH_MS = 30 * 86_400_000;

type Rows = string[][];

/** Measures three distant nodes, and those of `etcd` if it is given. Yields the tables. */
export async function* benchRegions(seconds: number, etcd?: string): AsyncGenerator<string> {
  if (canRelayPackets()) {
    yield* benchBursts(3 * seconds, etcd);
    yield await benchProxyBulk(3 * seconds);
  } else yield `Thin links are left out without ${RELAY_NEEDS}.`;
  yield `Three regions, ${TRIP_MS} ms apart. The load is ${RATE} requests a second.`;
  const balsa = await startBalsaStore();
  yield await proxyLatencies(balsa, seconds);
  yield* measure(balsa, seconds);
  if (etcd === undefined) yield "ETCD names no executable, so etcd is left out.";
  else yield* measure(await startEtcdStore(etcd), seconds);
}

async function* measure(store: Store, seconds: number): AsyncGenerator<string> {
  const { name, nodes: [leader, follower], peerLinks } = store;
  yield table([`${name}: ms`, ...store.kinds], [
    ["beside the leader", ...await latencies(store, leader.port)],
    ["to a distant leader", ...await latencies(store, (await linkTo(leader.port)).port)],
    ["beside a follower", ...await latencies(store, follower.port)],
  ]);

  const load = await makeLoad(store, seconds);
  const costs: Rows = [];
  await load();
  for (const [label, run] of [["loaded", load], ["idle", () => sleep(seconds * 1000)]] as const) {
    const before = store.nodes.map(({ pid }) => cpuSeconds(pid));
    const traffic = await monthlyGigabytes(peerLinks, run);
    const used = store.nodes.map(({ pid }, at) => 100 * (cpuSeconds(pid) - before[at]) / seconds);
    costs.push([label, traffic, ...used.map((percent) => percent.toFixed(1))]);
  }
  yield table(
    [name, "GB a month, all links", "% of a core: leader", "follower", "follower"],
    costs,
  );

  const shares: Rows = [];
  let groups: string[] = [];
  try {
    for (const share of SHARES) {
      const term = await store.term();
      groups = store.nodes.map(({ pid }) => limitProcessor(pid, share));
      const cells = await load();
      for (const { pid } of store.nodes) limitProcessor(pid, 1);
      shares.push([`${100 * share} %`, ...cells, `${await store.term() - term}`]);
    }
  } finally {
    await store.stop();
    for (const path of groups) rmdirSync(path);
  }
  yield table([`${name}: share`, "requests/s", "p50 ms", "p99 ms", "errors", "elections"], shares);
}

/** Measures proxies in the region of a follower. */
async function proxyLatencies(store: Store, seconds: number): Promise<string> {
  const [leader, near, other] = store.nodes;
  const links: DistantLink[] = [];
  for (const { port } of [leader, other]) {
    links.unshift(await linkTo(port));
    const client = await RespClient.open(port);
    await client.command("CONFIG", "SET", "replica-announce-port", `${links[0].port}`);
    client.close();
  }
  const rows: Rows = [];
  for (const route of ["leader", "nearest"]) {
    const proxy = await startProxy([near, ...links].map(({ port }) => port), ["--route", route]);
    await until(async () => await metricOf(proxy, "serving_nodes") === 3, "all nodes");
    const traffic = await monthlyGigabytes(links, () => sleep(seconds * 1000));
    rows.push([`--route ${route}`, ...await latencies(store, proxy.port), traffic]);
    await proxy.stop();
  }
  return table(["balsa proxy: ms", ...store.kinds, "idle, GB a month"], rows);
}

async function latencies(store: Store, port: number): Promise<string[]> {
  const cells: string[] = [];
  for (const kind of store.kinds) {
    const send = await store.connect(port, kind);
    const timesMs: number[] = [];
    while (timesMs.length < SAMPLES) {
      const startMs = performance.now();
      await send("k");
      timesMs.push(performance.now() - startMs);
    }
    cells.push(median(timesMs).toFixed(0));
  }
  return cells;
}

async function monthlyGigabytes(
  links: readonly DistantLink[],
  run: () => Promise<unknown>,
): Promise<string> {
  for (const link of links) link.bytes = 0;
  const startMs = performance.now();
  await run();
  const bytes = links.reduce((sum, link) => sum + link.bytes, 0);
  return (bytes / 1e9 * MONTH_MS / (performance.now() - startMs)).toFixed(1);
}

/** Resolves to what runs the load once. A latency counts from when its request was due. */
async function makeLoad(store: Store, seconds: number): Promise<() => Promise<string[]>> {
  const clients = await Promise.all(
    Array.from(
      { length: CLIENTS },
      (_, at) => store.connect(store.nodes[0].port, at % 5 === 0 ? "write" : "linearizable"),
    ),
  );
  const intervalMs = 1000 * CLIENTS / RATE;
  return async () => {
    const endMs = performance.now() + seconds * 1000;
    const timesMs: number[] = [];
    let errors = 0;
    await Promise.all(clients.map(async (send) => {
      let dueMs = performance.now() + Math.random() * intervalMs;
      for (; Math.max(dueMs, performance.now()) < endMs; dueMs += intervalMs) {
        await sleep(Math.max(0, dueMs - performance.now()));
        await send(`k${Math.floor(Math.random() * KEYS)}`).catch(() => errors++);
        timesMs.push(performance.now() - dueMs);
      }
    }));
    const p99 = timesMs.sort((a, b) => a - b)[Math.floor(0.99 * timesMs.length)];
    return [timesMs.length / seconds, median(timesMs), p99, errors].map((each) => each.toFixed(0));
  };
}
