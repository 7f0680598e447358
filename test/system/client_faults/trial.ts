// Runs clients while the node that they use fails, and measures their pauses.
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { NamespaceNetwork } from "../../chaos/network.ts";
import { ClusterNode, TestCluster } from "../cluster/cluster.ts";
import {
  DEFAULT_RUNTIME,
  freePort,
  launch,
  type Launched,
  ROOT,
  scratchDirectory,
  sleep,
  until,
} from "../harness.ts";
import { RespClient } from "../resp_client.ts";
import { type Client, PROGRAMS, type Setup } from "./clients.ts";

const PASSWORD = "secret";
const NODES = [0, 1, 2];
/** A fault lasts at least this long, so that it includes the closing of connections. */
const FAULT_MS_MIN = 6000;
const START_MS_MAX = 60_000;
/** A client works if it has completed this many requests without an error. */
const REQUESTS_MIN = 4;
/** A longer time between two completed requests is an interruption. */
const GAP_MS_MAX = 2000;

interface Victim {
  readonly node: ClusterNode;
  readonly n: number;
  readonly network: NamespaceNetwork;
}

function cutFromPeers({ n, network }: Victim): void {
  for (const other of NODES.filter((each) => each !== n)) {
    network.cut(n, other);
    network.cut(other, n);
  }
}

export const FAULTS = {
  "kill": ({ node }: Victim) => node.kill9(),
  "freeze": ({ node }: Victim) => node.signal("SIGSTOP"),
  "cut-from-peers": cutFromPeers,
  "cut-from-all": (victim: Victim) => {
    cutFromPeers(victim);
    victim.network.cutFromClients(victim.n);
  },
};

export type Fault = keyof typeof FAULTS;

/** The processes of a client, and its progress. */
class RunningClient {
  readonly name: string;
  readonly #processes: readonly Launched[];
  readonly #readChars: number[];
  /** Only requests that were sent after this time count. */
  #sinceMs = 0;
  /** The requests that were completed since the last failed one, and when the last was. */
  #doneCount = 0;
  #doneMs = 0;
  #resumedMs = 0;

  constructor({ name, commands }: Client, env: Readonly<Record<string, string>>) {
    this.name = name;
    this.#processes = commands.map((words) => launch(words, "", { ...env, NAME: name }));
    this.#readChars = commands.map(() => 0);
  }

  /** Its distinct messages, without stack traces. */
  get output(): string {
    const lines = this.#processes.flatMap((each) => each.output().split("\n"));
    return [...new Set(lines)].filter((line) => !/^(done| )/.test(line)).join("\n");
  }

  /** The time from `begin` until its requests have succeeded without an error or a gap. */
  get pauseMs(): number {
    return this.#resumedMs - this.#sinceMs;
  }

  begin(nowMs: number): void {
    this.#sinceMs = nowMs;
    this.#doneCount = 0;
  }

  /** Reads its new output, and returns whether it works. */
  check(nowMs: number): boolean {
    for (const [i, each] of this.#processes.entries()) {
      const lines = each.output().slice(this.#readChars[i], each.output().lastIndexOf("\n") + 1);
      this.#readChars[i] += lines.length;
      for (const [, time] of lines.matchAll(/done (\d{13})|^failed /gm)) {
        if (time === undefined) {
          this.#doneCount = 0;
        } else if (Number(time) > this.#sinceMs) {
          const isInterrupted = this.#doneCount++ === 0 || nowMs - this.#doneMs > GAP_MS_MAX;
          if (isInterrupted) this.#resumedMs = nowMs;
          this.#doneMs = nowMs;
        }
      }
    }
    return this.#doneCount >= REQUESTS_MIN && nowMs - this.#doneMs <= GAP_MS_MAX;
  }

  async stop(): Promise<void> {
    // After SIGKILL, Celery's worker could leave its child processes behind.
    for (const { server } of this.#processes) {
      const timer = setTimeout(() => void server.kill9(), 3000);
      void server.exited.then(() => clearTimeout(timer));
    }
    await Promise.all(this.#processes.map(({ server }) => server.stop()));
  }
}

export interface Result {
  readonly client: string;
  /** Infinity if the client has not worked again, during the fault or after its end. */
  readonly pauseMs: number;
  readonly output: string;
}

export interface TrialOptions {
  readonly network: NamespaceNetwork;
  readonly setup: Setup;
  readonly fault: Fault;
  /** How often the fault strikes, each time the node that leads then. */
  readonly rounds: number;
  /** How long to wait for a client. */
  readonly patienceMs: number;
}

/** At first the failing node leads, is each client's first address, and has the proxy's clients. */
export async function trial(options: TrialOptions): Promise<readonly Result[]> {
  const { network, setup, fault, rounds, patienceMs } = options;
  const cluster = await startCluster(network, setup.flags);
  const hosts = cluster.nodes.map(({ host }) => host);
  const proxyPort = setup.hasProxy ? await freePort() : undefined;
  const proxy = proxyPort === undefined ? undefined : startProxy(hosts, proxyPort);
  // HAProxy gives up a node that fails its first check.
  await until(async () => proxyPort === undefined || await isServing(proxyPort), "HAProxy");
  const env = {
    HOSTS: hosts.join(" "),
    PROXY: `${proxyPort ?? ""}`,
    PASSWORD,
    PYTHONPATH: PROGRAMS,
    PYTHONDONTWRITEBYTECODE: "1",
  };
  const clients = setup.clients.map((client) => new RunningClient(client, env));
  const pauses = clients.map(() => 0);
  /** Waits for all clients, and gives up those that do not work. */
  const observe = async (minMs: number, maxMs: number) => {
    const sinceMs = Date.now();
    for (const client of clients) client.begin(sinceMs);
    for (;; await sleep(50)) {
      const stuck = clients.filter((each, i) => pauses[i] < Infinity && !each.check(Date.now()));
      const elapsedMs = Date.now() - sinceMs;
      if (elapsedMs < (stuck.length === 0 ? minMs : maxMs)) continue;
      for (const each of stuck) pauses[clients.indexOf(each)] = Infinity;
      return;
    }
  };
  try {
    await observe(0, START_MS_MAX);
    const idle = clients[pauses.indexOf(Infinity)];
    if (idle !== undefined) throw new Error(`${idle.name} does not start:\n${idle.output}`);
    for (let round = 0; round < rounds; round++) {
      const node = await cluster.leader();
      await FAULTS[fault]({ node, n: cluster.nodes.indexOf(node), network });
      await observe(FAULT_MS_MIN, patienceMs);
      clients.forEach(({ pauseMs }, i) => pauses[i] = Math.max(pauses[i], pauseMs));
      network.heal();
      if (node.isRunning) node.signal("SIGCONT");
      else node.start();
      await until(() => isReady(node), "the node's return", 60_000, 200).catch((cause) => {
        throw new Error(cluster.output, { cause });
      });
      await observe(round + 1 < rounds ? FAULT_MS_MIN : 0, patienceMs);
    }
  } finally {
    network.heal();
    await Promise.all(clients.map((client) => client.stop()));
    await Promise.all([proxy?.server.kill9(), cluster.kill()]);
  }
  return clients.map(({ name, output }, i) => ({ client: name, pauseMs: pauses[i], output }));
}

async function startCluster(
  network: NamespaceNetwork,
  flags: readonly string[],
): Promise<TestCluster> {
  const places = NODES.map((n) => network.place(n));
  const peers = places.map((place) => place.address(16379)).join();
  const args = ["--bootstrap-expect", "3", "--join", peers, "--http-port", "8080", ...flags];
  const env = { BALSA_PASSWORD: PASSWORD, BALSA_CLUSTER_SECRET: "a-secret-for-the-nodes" };
  const nodes = places.map(({ host, wrapper }) => {
    const data = join(scratchDirectory(), "data");
    const ports = { port: 6379, peerPort: 16379 };
    const options = { host, ...ports, data, runtime: DEFAULT_RUNTIME, args, env, wrapper };
    return new ClusterNode({ ...options, password: PASSWORD });
  });
  const cluster = new TestCluster(nodes);
  for (const node of nodes) node.start();
  await Promise.all(nodes.map((node) => node.ready()));
  await until(async () => {
    if (await cluster.leader() === nodes[0]) return true;
    await nodes[0].command("CLUSTER", "FAILOVER");
    return false;
  }, "the first node to lead");
  return cluster;
}

async function isReady(node: ClusterNode): Promise<boolean> {
  return typeof await node.command("DBSIZE").catch(() => undefined) === "number";
}

async function isServing(port: number): Promise<boolean> {
  const client = await RespClient.open(port).catch(() => undefined);
  const reply = await client?.command("AUTH", PASSWORD).catch(() => undefined);
  client?.close();
  return reply === "OK";
}

/** Starts HAProxy with the configuration of the manual. It prefers the first node. */
function startProxy(hosts: readonly string[], port: number): Launched {
  const manual = readFileSync(join(ROOT, "docs/sentinel.md"), "utf8");
  const [, text] = /^## Behind HAProxy$[^]*?^```\n([^]*?)^```/m.exec(manual)!;
  const file = join(scratchDirectory(), "haproxy.cfg");
  const server = (_: string, n: string) =>
    `${hosts[Number(n) - 1]}:6379${n > "1" ? " backup" : ""}`;
  writeFileSync(
    file,
    text.replace("127.0.0.1:6379", `127.0.0.1:${port}`).replace(/10\.0\.0\.(\d):6379/g, server),
  );
  return launch(["haproxy", "-db", "-f", file], "", {});
}
