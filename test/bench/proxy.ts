import { freePort, launch, residentBytes, type Server, sleep, until } from "../system/harness.ts";
import { TestCluster } from "../system/cluster/cluster.ts";
import { metricOf, startProxy, StrictClients } from "../system/proxy/harness.ts";
import { RespClient } from "../system/resp_client.ts";
import { proxyCommand } from "../system/ways_in.ts";
import { fill, type Load, median, runLoad } from "./load.ts";
import { rowName, table } from "./report.ts";

const LOADS: readonly Load[] = (["GET", "SET"] as const).flatMap((command) => [
  { command, clients: 1, pipeline: 1, requests: 2000 },
  { command, clients: 1, pipeline: 16, requests: 16_000 },
  { command, clients: 50, pipeline: 1, requests: 20_000 },
  { command, clients: 50, pipeline: 16, requests: 80_000 },
]);
const CONNECTIONS = 1000;

/** Measures `balsa proxy` beside HAProxy, in front of three nodes. Yields the tables. */
export async function* benchProxy(rounds: number): AsyncGenerator<string> {
  const cluster = await TestCluster.start();
  const proxy = await startProxy(cluster.nodes.map(({ port }) => port));
  yield await rates((await cluster.leader()).port, proxy, rounds);
  const clients: RespClient[] = [];
  while (clients.length < CONNECTIONS) clients.push(await RespClient.open(proxy.port));
  for (let left = 10; left > 0; left--) {
    await Promise.all(clients.map((each) => each.command("SET", "k", "v")));
  }
  yield `the proxy with ${CONNECTIONS} connections: ${
    Math.round(residentBytes(proxy.pid) / 1e6)
  } MB`;
  for (const client of clients) client.close();
  yield await pauses(cluster, proxy, rounds);
}

async function rates(leaderPort: number, proxy: Server, rounds: number): Promise<string> {
  const ports = [proxy.port, await freePort()];
  const haproxy = launch(
    proxyCommand({ proxy: "haproxy", protocol: "resp" }, ports[1], leaderPort),
    "",
    {},
  );
  await fill(proxy.port);
  await fill(ports[1]);
  const rows: string[][] = [];
  for (const load of LOADS) {
    const samples: number[][] = [[], []];
    for (let round = 0; round < rounds; round++) {
      for (const side of [round % 2, 1 - round % 2]) {
        samples[side].push((await runLoad(ports[side], load)).requestsPerSecond);
      }
    }
    const [own, other] = samples.map(median);
    rows.push([rowName(load), own.toFixed(0), other.toFixed(0), (own / other).toFixed(2)]);
  }
  haproxy.kill();
  return table(["requests/s", "balsa proxy", "HAProxy", "ratio"], rows);
}

/** The longest wait of a client that counts, while the leader fails. */
async function pauses(cluster: TestCluster, proxy: Server, rounds: number): Promise<string> {
  const [client, clients] = [await RespClient.open(proxy.port), new StrictClients()];
  let [count, longestMs] = [0, 0];
  clients.repeat(async () => {
    const startMs = performance.now();
    if (await client.command("INCR", "count") !== ++count) throw new Error(`Wrong reply ${count}`);
    longestMs = Math.max(longestMs, performance.now() - startMs);
    await sleep(2);
  });
  const rows: string[][] = [];
  for (const fault of ["stopped", "killed", "frozen"]) {
    const samples: number[] = [];
    while (samples.length < rounds) {
      await until(async () => await metricOf(proxy, "serving_nodes") === 3, "all nodes");
      await sleep(1500);
      const leader = await cluster.leader();
      longestMs = 0;
      if (fault === "frozen") leader.signal("SIGSTOP");
      else await (fault === "killed" ? leader.kill9() : leader.stop());
      await clients.goOn();
      samples.push(longestMs);
      if (fault === "frozen") leader.signal("SIGCONT");
      else leader.start();
    }
    rows.push([fault, median(samples).toFixed(0), Math.max(...samples).toFixed(0)]);
  }
  clients.stop();
  return table(["pause in ms, if the leader is", "median", "longest"], rows);
}
