import process from "node:process";
import { hostPort } from "../../src/runtime/addresses.ts";
import { createLogger } from "../../src/server/log.ts";
import { parseCommandLine, type Settings } from "../flags.ts";
import { hideSecrets } from "../process_list.ts";
import { stopRequested } from "../serve/stop_signals.ts";
import { addShard } from "../shards/add.ts";
import { Rebalancer } from "../shards/rebalancer.ts";
import { shardLines } from "../shards/report.ts";
import { retryTransient, ShardAdmin, TransientError } from "../shards/shard_admin.ts";
import { UsageError } from "../usage_error.ts";
import { DEV_FLAGS } from "./flags.ts";
import { DevNode, type DevNodeEvents } from "./node.ts";
import { type DevNodePlan, type DevPlan, HOST, planDev } from "./plan.ts";
import { LeaderWatch } from "./watch.ts";

/** How long the nodes may take to shut down. */
const STOP_TIMEOUT_MS = 15_000;
const RESTART_DELAY_MS = 1000;

const HELP = `Usage: balsa dev [FLAGS]

Runs a local cluster, with one process per node on consecutive ports, and reports leader
changes. Ctrl-C stops all nodes. Starting again with the same directory keeps the data.
With --shards, it is a Redis Cluster whose slots are spread evenly.`;
const HELP_FOOTER = `Other settings of the nodes are read from the environment, as balsa serve does:
BALSA_CACHE_MB, BALSA_TOKEN, BALSA_SQLITE_DRIVER and so on.`;

/** `balsa dev`: runs a cluster on this machine until it is stopped. Returns the exit code. */
export async function dev(args: readonly string[]): Promise<number> {
  for (const warning of hideSecrets(DEV_FLAGS, args)) console.error(`balsa: ${warning}`);
  const { settings, positionals } = parseCommandLine(DEV_FLAGS, {
    args,
    environment: process.env,
    helpText: HELP,
    helpFooter: HELP_FOOTER,
  });
  if (positionals.length > 0) throw new UsageError(`dev takes flags only: ${positionals[0]}`);
  const plan = planDev(settings);
  const shards = plan.shards.length > 1 ? ` of ${plan.shards.length} shards` : "";
  const nodes = plan.nodes.length === 1 ? "1 node" : `${plan.nodes.length} nodes`;
  console.log(`${nodes}${shards} in ${settings.data}:`);
  for (const line of nodeLines(plan)) console.log(line);
  await startDevProxy(plan, settings);
  return await new DevCluster(plan, settings).run();
}

/** Runs a proxy until this process ends, if one of its ports is given. */
async function startDevProxy(plan: DevPlan, settings: Settings<typeof DEV_FLAGS>): Promise<void> {
  const { "proxy-port": port, "proxy-http-port": httpPort, "log-level": level } = settings;
  if (port === undefined && httpPort === undefined) return;
  const { PROXY_DEFAULTS, startProxy } = await import("../../src/proxy/start.ts");
  const nodes = plan.nodes.map(({ respPort }) => hostPort(HOST, respPort));
  const write = (line: string) => console.error(`proxy | ${line.trimEnd()}`);
  await startProxy(
    { ...PROXY_DEFAULTS, nodes, port, httpPort, areNodesWatched: true },
    createLogger({ level, format: "text", write }),
  )
    .catch((error) => Promise.reject(new UsageError(`the proxy: ${error.message}`)));
  const resp = port === undefined ? "" : `  RESP ${hostPort(HOST, port)}`;
  console.log(
    `  proxy${resp}${httpPort === undefined ? "" : `  HTTP http://${hostPort(HOST, httpPort)}`}`,
  );
}

function nodeLines(plan: DevPlan): string[] {
  const width = plan.shards.at(-1)![0].name.length;
  return plan.nodes.map(({ name, respPort, httpPort, peerPort }) => {
    const http = httpPort === 0 ? "" : `  HTTP http://${hostPort(HOST, httpPort)}`;
    const peers = hostPort(HOST, peerPort);
    return `  ${name.padEnd(width)}  RESP ${hostPort(HOST, respPort)}${http}  peers ${peers}`;
  });
}

/** Runs the node processes and prints their state. */
class DevCluster {
  readonly #plan: DevPlan;
  readonly #nodes: readonly DevNode[];
  readonly #password: string;
  readonly #clientPort: number;
  readonly #watches: readonly LeaderWatch[];
  readonly #restartsNodes: boolean;
  readonly #unreadyNodes: Set<DevNode>;
  /** Whether the cluster has been bootstrapped. Until then, a node's exit aborts the start. */
  #isBootstrapped: boolean;
  /** The shards that have not had a leader yet. */
  readonly #leaderless: Set<readonly DevNodePlan[]>;
  #isReadyReported = false;
  #isStopping = false;
  readonly #failure = Promise.withResolvers<string>();

  constructor(plan: DevPlan, settings: Settings<typeof DEV_FLAGS>) {
    const { password = "" } = settings;
    this.#plan = plan;
    this.#restartsNodes = settings.restart;
    this.#clientPort = settings["proxy-port"] ?? plan.nodes[0].respPort;
    this.#isBootstrapped = plan.isResumed;
    const environment: Record<string, string> = { BALSA_CLUSTER_SECRET: plan.clusterSecret };
    if (password !== "") environment.BALSA_PASSWORD = password;
    const events: DevNodeEvents = {
      onLog: (node, line) => console.error(`${node.plan.name} | ${line}`),
      onReady: (node) => this.#onNodeReady(node),
      onEnded: (node, how) => this.#onNodeEnded(node, how),
    };
    this.#nodes = plan.nodes.map((each) => new DevNode(each, environment, events));
    this.#unreadyNodes = new Set(this.#nodes);
    this.#password = password;
    this.#leaderless = new Set(plan.shards);
    this.#watches = plan.shards.map((nodes, at) =>
      this.#watch(nodes, plan.shards.length > 1 ? ` in shard ${at + 1}` : "")
    );
  }

  #watch(nodes: readonly DevNodePlan[], shardSuffix: string): LeaderWatch {
    const watched = nodes.map(({ respPort }) => ({ host: HOST, port: respPort }));
    return new LeaderWatch(watched, this.#password, (leader) => {
      if (leader === undefined) return console.log(`no leader${shardSuffix}`);
      const { name, respPort } = nodes[leader.node];
      const address = hostPort(HOST, respPort);
      console.log(`${name} leads (${address}, node ${leader.id}, term ${leader.term})`);
      this.#leaderless.delete(nodes);
      this.#reportReady();
    });
  }

  async run(): Promise<number> {
    const stopped = stopRequested();
    // When the output is closed, there is no terminal left to press Ctrl-C in.
    process.stderr.on("error", () => {});
    process.stdout.on("error", () => this.#failure.resolve("the output was closed"));
    process.on("SIGHUP", () => {
      // This fails if the signal came from a terminal that was closed.
      process.stdout.write("received SIGHUP: the nodes reload their certificates\n");
      for (const node of this.#nodes) node.hangUp();
    });
    for (const node of this.#nodes) node.start();
    for (const watch of this.#watches) void watch.run();
    const reason = await Promise.race([stopped.then(() => undefined), this.#failure.promise]);
    if (reason !== undefined) console.error(`balsa: ${reason}`);
    await this.#stop();
    return reason === undefined ? 0 : 1;
  }

  async #stop(): Promise<void> {
    this.#isStopping = true;
    for (const watch of this.#watches) watch.stop();
    const running = this.#nodes.filter((node) => node.isRunning).length;
    console.log(`stopping ${running} ${running === 1 ? "node" : "nodes"}`);
    const timer = setTimeout(() => {
      for (const node of this.#nodes) {
        if (!node.isRunning) continue;
        console.error(`${node.plan.name} did not stop in time and was killed`);
        node.kill();
      }
    }, STOP_TIMEOUT_MS);
    await Promise.all(this.#nodes.map((node) => node.stop()));
    clearTimeout(timer);
    console.log("stopped");
  }

  #onNodeReady(node: DevNode): void {
    this.#unreadyNodes.delete(node);
    if (this.#unreadyNodes.size === 0) this.#isBootstrapped = true;
    this.#reportReady();
  }

  #reportReady(): void {
    if (this.#isReadyReported || this.#leaderless.size > 0 || this.#unreadyNodes.size > 0) return;
    this.#isReadyReported = true;
    const example = `-p ${this.#clientPort} SET hello world`;
    if (this.#plan.shards.length === 1) return console.log(`ready: redis-cli ${example}`);
    joinShards(this.#plan, this.#password).then(
      () => console.log(`ready: redis-cli -c ${example}`),
      (error) => this.#failure.resolve(`cannot join the shards: ${error.message}`),
    );
  }

  #onNodeEnded(node: DevNode, how: string): void {
    if (this.#isStopping) return;
    const { name, respPort, configPath } = node.plan;
    const address = hostPort(HOST, respPort);
    if (!this.#isBootstrapped) {
      return this.#failure.resolve(`${name} (${address}) did not start: ${how}`);
    }
    console.log(`${name} died (${address}, ${how})`);
    if (!this.#restartsNodes) console.log(`start it again: balsa serve --config ${configPath}`);
    if (this.#restartsNodes) {
      setTimeout(() => {
        if (this.#isStopping) return;
        console.log(`${name} starts again`);
        node.start();
      }, RESTART_DELAY_MS);
    } else if (!this.#nodes.some((each) => each.isRunning)) {
      this.#failure.resolve("all nodes died");
    }
  }
}

/**
 * Adds the new shards of `balsa dev`, and rebalances. Without new ones, the slots stay as the user
 * has left them. Throws ConnectionError or AnswerError.
 */
async function joinShards(plan: DevPlan, password: string): Promise<void> {
  const port = plan.nodes[0].respPort;
  const admin = await ShardAdmin.connect({ host: HOST, port, password, user: "", db: undefined });
  try {
    const added = plan.shards.slice(plan.joinedShards);
    for (const [{ peerPort }] of added) await addShard(admin, hostPort(HOST, peerPort));
    if (added.length > 0) {
      await retryTransient(() => admin.call(["RAFT.SHARD", "SPREAD", "default"]));
      await new Rebalancer(admin, console.log).run();
      plan.recordJoined();
    }
    // After a restart, a shard may still count as down.
    await retryTransient(async () => {
      const isUp = (await admin.refreshShards()).every(({ nodes: [leader] }) => leader.isOnline);
      if (!isUp) throw new TransientError("a shard is down: see balsa status");
    }).catch((error) => console.error(`warning: ${error.message}`));
    await admin.awaitAgreement();
    console.log(shardLines(await admin.status()).join("\n"));
  } finally {
    admin.close();
  }
}
