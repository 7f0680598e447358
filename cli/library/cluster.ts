import { randomInt } from "node:crypto";
import { createServer, type Server } from "node:net";
import { join } from "node:path";
import { maxOf } from "../../src/base/arrays.ts";
import { ClusterProcess } from "./cluster_process.ts";
import { addressOf, dataDirectory, randomToken } from "./node.ts";
import { flagTextsOf, invocationOf } from "./settings.ts";
import type { BalsaCluster, StartCluster } from "./types.ts";

const NODES_DEFAULT = 3;
const NODES_MAX = 9;
const POLL_MS = 20;
const LEADER_WAIT_MS = 15_000;
/** The timeout of a status request, because the queried node may be paused. */
const ANSWER_TIMEOUT_MS = 1000;
/** The settings that differ between the nodes, or by which the nodes find each other. */
const PER_NODE_SETTINGS = [
  ...["host", "port", "http-port", "peer-port", "tls-port", "https-port", "sentinel-port"],
  ...["unixsocket", "advertise", "join", "bootstrap-expect"],
];

/** Starts a cluster on this machine, with a process for each node. */
export const startCluster: StartCluster = async (options = {}) => {
  const { nodes: requestedCount, proxy: hasProxy, log, ...settings } = options;
  const count = requestedCount ?? NODES_DEFAULT;
  if (!Number.isInteger(count) || count < 1 || count > NODES_MAX) {
    throw new RangeError(`nodes: ${count} is not a whole number from 1 to ${NODES_MAX}`);
  }
  const flagTexts = flagTextsOf(settings, PER_NODE_SETTINGS);
  const data = await dataDirectory(flagTexts.data);
  const token = flagTexts.token ?? randomToken();
  const block = await reserveBlock(CLUSTER_PORTS);
  // Two ports for the proxy, then three for each node: RESP, HTTP and peers.
  const [proxyPort, proxyHttpPort, ...rest] = block.ports;
  const nodePorts = Array.from({ length: count }, (_, i) => {
    const [port, httpPort, peerPort] = rest.slice(i * 3);
    return { port, httpPort, peerPort };
  });
  const peerAddresses = nodePorts.map(({ peerPort }) => `127.0.0.1:${peerPort}`);
  const secret = randomToken();
  const processes = nodePorts.map(({ port, httpPort, peerPort }, i) => {
    const invocation = invocationOf({
      "cluster-secret": secret,
      ...flagTexts,
      token,
      data: join(data.path, String(i)),
      port: `${port}`,
      "http-port": `${httpPort}`,
      "peer-port": `${peerPort}`,
      ...count > 1 && { join: peerAddresses.join(","), "bootstrap-expect": `${count}` },
    });
    return new ClusterProcess(invocation, log);
  });
  const addressAt = (port: number, httpPort: number) =>
    addressOf({ host: "127.0.0.1", port, httpPort, password: flagTexts.password }, token);
  const nodes = nodePorts.map(({ port, httpPort }) => addressAt(port, httpPort));
  const args = [
    `--nodes=${nodes.map(({ host, port }) => `${host}:${port}`)}`,
    `--port=${proxyPort}`,
    `--http-port=${proxyHttpPort}`,
  ];
  const proxy = hasProxy ? new ClusterProcess({ args, environment: {} }, log, "proxy") : undefined;
  const hasMajority = () => processes.filter((each) => each.isRunning).length * 2 > count;
  let isClosed = false;
  const close = async () => {
    isClosed = true;
    await proxy?.kill();
    await Promise.all(processes.map((each) => each.stop()));
    await block.release();
    await data.remove();
  };
  const cluster: BalsaCluster = {
    nodes,
    ...proxy && { proxy: addressAt(proxyPort, proxyHttpPort) },
    token,
    leader: () => leaderOf(nodes, processes),
    kill: async (node) => await processAt(processes, node).kill(),
    restart: async (node) => {
      const child = processAt(processes, node);
      if (isClosed) throw new Error("The cluster is closed");
      // Without a majority the node never becomes ready, so it is then enough that it listens.
      const ready = child.start().then(() => true);
      while (!await Promise.race([ready, waitWithoutTimers(POLL_MS)])) {
        const canBecomeReady = child.isRunning && hasMajority();
        if (child.isListening && !canBecomeReady) return;
      }
    },
    pause: async (node) => await processAt(processes, node).pause(),
    resume: async (node) => await processAt(processes, node).resume(),
    close,
    [Symbol.asyncDispose]: close,
  };
  try {
    await Promise.all([...processes, proxy].map((each) => each?.start()));
  } catch (error) {
    await close();
    throw error;
  }
  return cluster;
};

function processAt(processes: readonly ClusterProcess[], node: number): ClusterProcess {
  const child = processes[node];
  if (child !== undefined) return child;
  throw new RangeError(`There is no node ${node}: the nodes are 0 to ${processes.length - 1}`);
}

/** Asks the running nodes until one leads. Rejects after LEADER_WAIT_MS. */
async function leaderOf(
  nodes: BalsaCluster["nodes"],
  processes: readonly ClusterProcess[],
): Promise<number> {
  for (let waitedMs = 0; waitedMs < LEADER_WAIT_MS; waitedMs += POLL_MS) {
    const terms = await Promise.all(
      nodes.map((_, i) => processes[i].isRunning ? leaderTerm(nodes[i]) : 0),
    );
    const latestTerm = maxOf(terms);
    if (latestTerm > 0) return terms.indexOf(latestTerm);
    await waitWithoutTimers(POLL_MS);
  }
  throw new Error("There is no leader: a majority of the nodes must be running");
}

/** Waits without timers, which the host's tests may have faked. */
async function waitWithoutTimers(delayMs: number): Promise<void> {
  await Atomics.waitAsync(new Int32Array(new SharedArrayBuffer(4)), 0, 0, delayMs).value;
}

/** The term in which the node leads; 0 when it does not lead. */
async function leaderTerm({ httpUrl, token }: BalsaCluster["nodes"][number]): Promise<number> {
  try {
    const headers = { Authorization: `Bearer ${token}` };
    const response = await fetch(`${httpUrl}/cluster`, {
      headers,
      signal: AbortSignal.timeout(ANSWER_TIMEOUT_MS),
    });
    const { role, term } = await response.json() as { role?: string; term?: number };
    return role === "leader" ? term ?? 0 : 0;
  } catch {
    return 0;
  }
}

/** Consecutive blocks of `size` ports of 127.0.0.1. */
interface PortRange {
  readonly first: number;
  readonly size: number;
  readonly blocks: number;
}

interface PortBlock {
  readonly ports: readonly number[];
  release(): Promise<void>;
}

/** Below the ephemeral ports, which an outgoing connection could take while a node is down. */
export const CLUSTER_PORTS: PortRange = { first: 20_480, size: 32, blocks: 128 };

/**
 * Reserves a block of free ports, which no caller in any process gets until it is released. A
 * listener on the block's first port acts as the lock.
 */
export async function reserveBlock({ first, size, blocks }: PortRange): Promise<PortBlock> {
  const start = randomInt(blocks);
  for (let i = 0; i < blocks; i++) {
    const lockPort = first + (start + i) % blocks * size;
    const lock = await listen(lockPort);
    if (lock === undefined) continue;
    const ports = Array.from({ length: size - 1 }, (_, at) => lockPort + 1 + at);
    const probes = await Promise.all(ports.map(listen));
    await Promise.all(probes.map((probe) => probe && close(probe)));
    if (!probes.includes(undefined)) {
      lock.unref();
      return { ports, release: () => close(lock) };
    }
    await close(lock);
  }
  throw new Error(
    `Cannot find free ports from ${first} to ${first + size * blocks - 1}: close other clusters`,
  );
}

/** Undefined if the port is in use, or reserved by the system. */
function listen(port: number): Promise<Server | undefined> {
  return new Promise((resolve, reject) => {
    const server = createServer((socket) => socket.destroy());
    server.on("error", (error: Error & { code?: string }) => {
      if (error.code === "EADDRINUSE" || error.code === "EACCES") resolve(undefined);
      else reject(error);
    });
    server.listen({ port, host: "127.0.0.1", exclusive: true }, () => resolve(server));
  });
}

function close(server: Server): Promise<void> {
  return new Promise((resolve) => server.close(() => resolve()));
}
