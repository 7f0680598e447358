import { rmdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import {
  cpuSeconds,
  freePort,
  launch,
  residentBytes,
  scratchDirectory,
  type Server,
  sleep,
  until,
} from "../system/harness.ts";
import { TestCertificates } from "../system/cluster/certificates.ts";
import { limitProcessor } from "./processor_group.ts";
import { type ClusterNode, orThrow, TestCluster } from "../system/cluster/cluster.ts";
import { metricOf, Network, startProxy, StrictClients } from "../system/proxy/harness.ts";
import { RespClient } from "../system/resp_client.ts";
import { fill, type Load, median, runLoad } from "./load.ts";
import { rowName, table } from "./report.ts";

const LOADS: readonly Load[] = (["GET", "SET"] as const).flatMap((command) => [
  { command, clients: 1, pipeline: 1, requests: 2000 },
  { command, clients: 50, pipeline: 1, requests: 40_000 },
  { command, clients: 50, pipeline: 16, requests: 160_000 },
]);
const CONNECTIONS = 5000;
const CROWD = 1000;
const IDLE_MS = 20_000;
/** The headers of IP, TCP and TLS, and an acknowledgement. */
const PACKET_BYTES = 126;

/** Measures `balsa proxy` beside direct clients and twemproxy, in front of three nodes. Yields the tables. */
export async function* benchProxy(rounds: number): AsyncGenerator<string> {
  const cluster = await TestCluster.start();
  const proxy = await startProxy(cluster.nodes.map(({ port }) => port));
  const clients: RespClient[] = [];
  while (clients.length < CONNECTIONS) clients.push(await RespClient.open(proxy.port));
  for (let left = 10; left > 0; left--) {
    await Promise.all(clients.map((each) => each.command("SET", "k", "v")));
  }
  yield `the proxy with ${CONNECTIONS} connections: ${
    Math.round(residentBytes(proxy.pid) / 1e6)
  } MB`;
  for (const client of clients) client.close();
  yield await rates(await cluster.leader(), proxy, rounds);
  yield await measurePauses(cluster, proxy, await RespClient.open(proxy.port), rounds);
  yield await idleTraffic(await cluster.leader());
  await Promise.all([proxy.stop(), cluster.kill()]);
  const samples: number[] = [];
  while (samples.length < Math.min(rounds, 3)) samples.push(await crowdedPauseMs());
  yield `${CROWD} clients with TLS, nodes on a quarter of a core: a kill pauses them for ` +
    `${median(samples).toFixed(0)} ms (longest: ${Math.max(...samples).toFixed(0)})`;
}

/** twemproxy shares one connection too, but has no transactions, blocking commands or logins. */
async function rates(leader: ClusterNode, proxy: Server, rounds: number): Promise<string> {
  const ports = [proxy.port, leader.port, await freePort()];
  const file = join(scratchDirectory(), "pool.yml");
  writeFileSync(
    file,
    `pool:\n  listen: 127.0.0.1:${
      ports[2]
    }\n  redis: true\n  servers:\n    - 127.0.0.1:${leader.port}:1\n`,
  );
  const twemproxy = launch(
    ["nutcracker", "-c", file, "-a", "127.0.0.1", "-s", `${await freePort()}`],
    "",
    {},
  );
  for (const port of ports) await fill(port);
  const rows: string[][] = [];
  for (const load of LOADS) {
    const samples = ports.map(() => ({ rates: [] as number[], costs: [] as number[] }));
    for (let run = 0; run < rounds * ports.length; run++) {
      const side = (run + Math.floor(run / ports.length)) % ports.length;
      const before = cpuSeconds(leader.pid);
      samples[side].rates.push((await runLoad(ports[side], load)).requestsPerSecond);
      samples[side].costs.push((cpuSeconds(leader.pid) - before) * 1e6 / load.requests);
    }
    const cells = (["rates", "costs"] as const).flatMap((kind) => {
      const [own, ...others] = samples.map((each) => median(each[kind]));
      return [own.toFixed(0), ...others.map((other) => (own / other).toFixed(2))];
    });
    rows.push([rowName(load), ...cells]);
  }
  twemproxy.kill();
  return table([
    "balsa proxy",
    "requests/s",
    "to direct",
    "to twemproxy",
    "leader's µs",
    "to direct",
    "to twemproxy",
  ], rows);
}

async function idleTraffic({ port }: ClusterNode): Promise<string> {
  const network = await Network.to(port);
  const proxy = await startProxy([network.port]);
  const bytes = () => network.bytes + network.chunks * PACKET_BYTES;
  await sleep(3000);
  const before = bytes();
  await sleep(IDLE_MS);
  const gigabytes = (bytes() - before) / IDLE_MS * 30 * 86_400_000 / 1e9;
  await proxy.stop();
  return `an idle proxy and a node exchange ${gigabytes.toFixed(1)} GB a month`;
}

/** The longest wait of any client, each of which has logged in and writes once a second. */
async function crowdedPauseMs(): Promise<number> {
  const certificates = await TestCertificates.make("127.0.0.1");
  const env = certificates.environmentOf("127.0.0.1", "required");
  const ports = [await freePort(), await freePort(), await freePort()];
  const left = [...ports];
  const cluster = await TestCluster.start({
    env: { ...env, BALSA_TLS_AUTH_CLIENTS: "no" },
    wrapper: () => ["env", `BALSA_TLS_PORT=${left.pop()}`],
  });
  const leader = await cluster.leader();
  const proxy = await startProxy(ports, ["--tls", "--cacert", certificates.folder.pathOf("ca")]);
  orThrow(await leader.command("ACL", "SETUSER", "app", "on", ">pw", "~*", "+@all"));
  const clients = new StrictClients();
  let longestMs = 0;
  for (let at = 0; at < CROWD; at++) {
    const client = await RespClient.open(proxy.port);
    orThrow(await client.command("AUTH", "app", "pw"));
    clients.repeat(async () => {
      await sleep(500 + Math.random() * 1000);
      const startMs = performance.now();
      orThrow(await client.command("INCR", `n${at}`));
      longestMs = Math.max(longestMs, performance.now() - startMs);
    });
  }
  await clients.goOn();
  const groups = cluster.nodes.map(({ pid }) => limitProcessor(pid, 0.25));
  await sleep(2000);
  longestMs = 0;
  await (await cluster.leader()).kill9();
  await clients.goOn();
  clients.stop();
  await Promise.all([proxy.kill9(), cluster.kill()]);
  for (const path of groups) rmdirSync(path);
  return longestMs;
}

/** The longest wait of a client that counts, while the leader fails. */
export async function measurePauses(
  cluster: TestCluster,
  proxy: Server,
  client: RespClient,
  rounds: number,
): Promise<string> {
  const clients = new StrictClients();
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
