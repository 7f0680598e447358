import { cpuSeconds, DEFAULT_RUNTIME, residentBytes } from "../system/harness.ts";
import { ManualCluster } from "../system/manual_cluster.ts";
import { fill, type Load, median, runLoad, spread } from "./load.ts";
import { slowDisk } from "./overview/deployments.ts";
import { measurePauses } from "./proxy.ts";
import { rowName, table } from "./report.ts";

const LOADS: readonly Load[] = [
  { command: "GET", clients: 50, pipeline: 16, requests: 120_000 },
  { command: "GET", clients: 50, pipeline: 1, requests: 30_000 },
  { command: "GET", clients: 1, pipeline: 1, requests: 2000 },
  { command: "SET", clients: 50, pipeline: 16, requests: 40_000 },
  { command: "SET", clients: 50, pipeline: 1, requests: 12_000 },
  { command: "SET", clients: 1, pipeline: 1, requests: 300 },
];

/**
 * Measures the cluster of docs/first-cluster.md through its proxy, with each fsync `fsyncMs` longer.
 * Yields the tables. Throws if the cluster has a health problem after the load.
 */
export async function* benchManual(rounds: number, fsyncMs: number): AsyncGenerator<string> {
  const env = fsyncMs > 0 ? await slowDisk(fsyncMs) : undefined;
  const cluster = await ManualCluster.start({ env, proxies: [DEFAULT_RUNTIME] });
  const [proxy] = cluster.proxies;
  yield `three nodes and a proxy (${DEFAULT_RUNTIME}), TLS, backups, fsyncs ${fsyncMs} ms longer`;
  yield await rates(cluster, rounds);
  const [leaderMb, proxyMb] = [await cluster.leader(), proxy]
    .map(({ pid }) => Math.round(residentBytes(pid) / 1e6));
  yield `resident memory: the leader ${leaderMb} MB, the proxy ${proxyMb} MB`;
  await cluster.healthy();
  yield await measurePauses(cluster, proxy, await cluster.connect(), rounds);
  await cluster.kill();
}

/** The medians of each load, after a run that warms it up. */
async function rates(cluster: ManualCluster, rounds: number): Promise<string> {
  const [proxy] = cluster.proxies;
  const login = ["-a", cluster.password];
  const usedSeconds = (): number =>
    [proxy, ...cluster.nodes].reduce((sum, { pid }) => sum + cpuSeconds(pid), 0);
  await fill(proxy.port, login);
  const rows: string[][] = [];
  for (const load of LOADS) {
    await runLoad(proxy.port, load, login);
    const before = usedSeconds();
    const samples = [];
    while (samples.length < rounds) samples.push(await runLoad(proxy.port, load, login));
    const perSecond = samples.map((each) => each.requestsPerSecond);
    rows.push([
      rowName(load),
      median(perSecond).toFixed(0),
      `${(spread(perSecond) * 100).toFixed(0)} %`,
      median(samples.map((each) => each.p50Ms)).toFixed(1),
      median(samples.map((each) => each.p99Ms)).toFixed(1),
      ((usedSeconds() - before) * 1e6 / rounds / load.requests).toFixed(0),
    ]);
  }
  return table(["load", "requests/s", "spread", "p50 ms", "p99 ms", "µs of all four"], rows);
}
