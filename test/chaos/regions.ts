import { join } from "node:path";
import { parseArgs } from "node:util";
import { STATE_VERSION_NEWEST } from "../../src/state_versions.ts";
import { runBalsa } from "../cli/run_balsa.ts";
import { ClusterNode, distinctPort, TestCluster } from "../system/cluster/cluster.ts";
import { DEFAULT_RUNTIME, scratchDirectory, sleep, until } from "../system/harness.ts";
import { RespClient } from "../system/resp_client.ts";
import { median } from "../bench/load.ts";
import { DistantLink } from "../bench/regions/link.ts";

const ROUND_TRIPS_MS = [20, 80, 200];
const VOTERS = 3;
/**
 * With as many replicas, the second one is stopped for a while, and the third one is slow. Later
 * ones are fed by the first.
 */
const REPLICAS_IN_TROUBLE = 4;
/** A slow replica runs for one step, and then stands still for so many. */
const SLOW_STEP_MS = 10;
const SLOW_STEPS = 9;
/** The command of many clients. */
const LARGE_SET = ["SET", "k", "v".repeat(1000)];
const ONE_BY_ONE = 20;
const CLIENTS = 50;
const CALM_MS = 10_000;
const FAILOVERS = 3;

interface Row {
  readonly roundTripMs: number;
  readonly writeMs: number;
  readonly busyWriteMs: number;
  readonly farWriteMs: number;
  readonly farReadMs: number;
  readonly replicaReadMs: number;
  readonly elections: number;
  readonly pausesMs: readonly number[];
  readonly trouble?: Trouble;
}

/** The figures while one replica stands still and another one is slow. */
interface Trouble {
  readonly busyWriteMs: number;
  readonly replicaReadMs: number;
  /** How long the replicas took to have all data again. */
  readonly catchUpMs: number;
}

/** The ports of a node, and the address that others know. */
interface Place {
  readonly port: number;
  readonly peerPort: number;
  readonly proxyPort: number;
  readonly address: string;
}

/** Three voters and some replicas, each in a region of its own. */
class World {
  readonly #proxies: DistantLink[] = [];
  readonly #roundTripMs: number;
  readonly #ports: number[] = [];
  readonly cluster = new TestCluster([]);

  readonly #replicas: number;

  constructor(roundTripMs: number, replicas: number) {
    this.#roundTripMs = roundTripMs;
    this.#replicas = replicas;
  }

  async start(): Promise<void> {
    const places: Place[] = [];
    for (let i = 0; i < VOTERS; i++) places.push(await this.#place());
    const peers = places.map(({ address }) => address).join();
    const founding = ["--bootstrap-expect", `${VOTERS}`, "--join", peers];
    for (const place of places) this.#startNode(place, founding);
    const { cluster } = this;
    await cluster.leader();
    await until(
      async () =>
        (await (await cluster.leader()).info())?.raft_state_version === `${STATE_VERSION_NEWEST}`,
      "a cluster that knows replicas",
    );
    let feeder = "";
    for (let i = 0; i < this.#replicas; i++) {
      const place = await this.#place();
      const flags = ["--replica", "--join", peers];
      if (i === 0) feeder = place.address;
      else if (i >= REPLICAS_IN_TROUBLE - 1) flags.push("--feed-from", feeder);
      await this.#startNode(place, flags).ready();
    }
  }

  async stop(): Promise<void> {
    await this.cluster.kill();
    for (const proxy of this.#proxies) proxy.close();
  }

  async #place(): Promise<Place> {
    const ports: number[] = [];
    for (let i = 0; i < 3; i++) {
      ports.push(await distinctPort(this.#ports));
      this.#ports.push(ports[i]);
    }
    const [port, peerPort, proxyPort] = ports;
    return { port, peerPort, proxyPort, address: `127.0.0.1:${proxyPort}` };
  }

  #startNode(
    { port, peerPort, proxyPort, address }: Place,
    flags: readonly string[],
  ): ClusterNode {
    this.#proxies.push(new DistantLink(proxyPort, peerPort, this.#roundTripMs / 2));
    const node = new ClusterNode({
      port,
      peerPort,
      data: join(scratchDirectory(), "data"),
      runtime: DEFAULT_RUNTIME,
      args: ["--advertise", address, ...flags],
    });
    this.cluster.nodes.push(node);
    node.start();
    return node;
  }
}

/** The median time of a command, sent one after the other on each of some connections. */
async function timeOf(
  { port }: ClusterNode,
  words: readonly string[],
  clients = 1,
  consistency?: readonly string[],
): Promise<number> {
  const times: number[] = [];
  await Promise.all(Array.from({ length: clients }, async () => {
    const client = await RespClient.open(port);
    if (consistency !== undefined) await client.command("CLIENT", "CONSISTENCY", ...consistency);
    // Clients that begin together would share each round trip.
    await sleep(Math.random() * 400);
    for (let i = 0; i < ONE_BY_ONE; i++) {
      const startMs = performance.now();
      await client.command(...words);
      times.push(performance.now() - startMs);
    }
    client.close();
  }));
  return median(times);
}

async function termOf(cluster: TestCluster): Promise<number> {
  return Number((await (await cluster.leader()).info())?.raft_term);
}

/** How long a client of another voter has no acknowledged write when the leader is killed. */
async function failover(cluster: TestCluster): Promise<number> {
  const leader = await cluster.leader();
  const other = cluster.nodes.slice(0, VOTERS).find((node) => node !== leader)!;
  const client = await RespClient.open(other.port);
  await client.command("SET", "k", "v");
  await leader.kill9();
  const startMs = performance.now();
  await until(async () => await client.command("SET", "k", "w") === "OK", "a write");
  const pauseMs = performance.now() - startMs;
  client.close();
  leader.start();
  await leader.ready();
  await cluster.converged();
  return pauseMs;
}

/** Lets a node run for a tenth of the time, until the returned function is called. */
function slowDown(node: ClusterNode): () => void {
  let step = 0;
  const timer = setInterval(() => {
    const at = step++ % (SLOW_STEPS + 1);
    if (at === 0) node.signal("SIGCONT");
    if (at === 1) node.signal("SIGSTOP");
  }, SLOW_STEP_MS);
  return () => {
    clearInterval(timer);
    node.signal("SIGCONT");
  };
}

/** Measures while the second replica stands still and the third one is slow. */
async function measureTrouble(
  cluster: TestCluster,
  leader: ClusterNode,
  [healthy, stopped, slow]: readonly ClusterNode[],
): Promise<Trouble> {
  stopped.signal("SIGSTOP");
  const endSlow = slowDown(slow);
  await sleep(CALM_MS);
  const busyWriteMs = await timeOf(leader, LARGE_SET, CLIENTS);
  const replicaReadMs = await timeOf(healthy, ["GET", "k"], 1, ["stale", "2s"]);
  const { port } = await cluster.leader();
  console.error((await runBalsa(["status", "-p", `${port}`])).stdout);
  endSlow();
  stopped.signal("SIGCONT");
  const startMs = performance.now();
  await cluster.converged();
  return { busyWriteMs, replicaReadMs, catchUpMs: performance.now() - startMs };
}

async function measure(roundTripMs: number, replicas: number): Promise<Row> {
  const world = new World(roundTripMs, replicas);
  const { cluster } = world;
  await world.start();
  const leader = await cluster.leader();
  const other = cluster.nodes.slice(0, VOTERS).find((node) => node !== leader)!;
  const replica = cluster.nodes[VOTERS];
  const term = await termOf(cluster);
  const set = ["SET", "k", "v"];
  const get = ["GET", "k"];
  const row = {
    roundTripMs,
    writeMs: await timeOf(leader, set),
    busyWriteMs: await timeOf(leader, LARGE_SET, CLIENTS),
    farWriteMs: await timeOf(other, set),
    farReadMs: await timeOf(other, get),
    replicaReadMs: await timeOf(replica, get, 1, ["stale", "2s"]),
  };
  await sleep(CALM_MS);
  const trouble = replicas < REPLICAS_IN_TROUBLE
    ? undefined
    : await measureTrouble(cluster, leader, cluster.nodes.slice(VOTERS));
  const elections = await termOf(cluster) - term;
  const pausesMs: number[] = [];
  for (let i = 0; i < FAILOVERS; i++) pausesMs.push(await failover(cluster));
  await world.stop();
  return { ...row, elections, pausesMs, trouble };
}

const { values, positionals } = parseArgs({
  options: { replicas: { type: "string", default: "1" } },
  allowPositionals: true,
});
const replicas = Number(values.replicas);
const delaysMs = positionals.map(Number);
if (!Number.isInteger(replicas) || replicas < 1 || delaysMs.some((ms) => !(ms > 0))) {
  console.error("usage: bun test/chaos/regions.ts [--replicas N] [MS …]");
  process.exit(2);
}
const rows: Row[] = [];
for (const roundTripMs of delaysMs.length > 0 ? delaysMs : ROUND_TRIPS_MS) {
  const row = await measure(roundTripMs, replicas);
  console.error(JSON.stringify(row));
  rows.push(row);
}
const line = (name: string, value: (row: Row) => number | undefined) => {
  const cells = rows.map(value);
  if (cells.includes(undefined)) return [];
  const texts = cells.map((cell = 0) => cell.toFixed(cell < 10 ? 1 : 0));
  return [`| ${name} | ${texts.join(" | ")} |`];
};
const meanwhile = "one replica stopped, one slow";
console.log([
  `| ms between the nodes, there and back | ${rows.map((row) => row.roundTripMs).join(" | ")} |`,
  `| --- | ${rows.map(() => "---:").join(" | ")} |`,
  ...line("SET at the leader", (row) => row.writeMs),
  ...line(`SET at the leader, ${CLIENTS} clients`, (row) => row.busyWriteMs),
  ...line(`the same, ${meanwhile}`, (row) => row.trouble?.busyWriteMs),
  ...line("SET at another voter", (row) => row.farWriteMs),
  ...line("GET at another voter", (row) => row.farReadMs),
  ...line("GET at a replica, `stale 2s`", (row) => row.replicaReadMs),
  ...line(`the same, ${meanwhile}`, (row) => row.trouble?.replicaReadMs),
  ...line("until both have all data again", (row) => row.trouble?.catchUpMs),
  ...line("no writes after the leader is killed", (row) => median(row.pausesMs)),
  ...line("elections without a reason", (row) => row.elections),
].join("\n"));
process.exit(0);
