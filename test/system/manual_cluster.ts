// The cluster of docs/first-cluster.md on 127.0.0.1: `balsa init`, a password, TLS, backups, proxies.
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { ClusterNode, orThrow, SLOW_POLL_MS, TestCluster } from "./cluster/cluster.ts";
import {
  balsaCommand,
  DEFAULT_RUNTIME,
  reservePorts,
  type Runtime,
  runToEnd,
  scratchDirectory,
  type Server,
  until,
} from "./harness.ts";
import { metricOf, startProxy } from "./proxy/harness.ts";
import { RespClient } from "./resp_client.ts";

export interface ManualClusterOptions {
  /** The runtime of each node. Missing ones use the default. */
  readonly runtimes?: readonly Runtime[];
  /** Flags for all nodes, which override their files. */
  readonly args?: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  /** Returns the command prefix for each node. */
  readonly wrapper?: () => readonly string[];
  /** The runtime of each proxy (two, on the default runtime). */
  readonly proxies?: readonly Runtime[];
  readonly proxyArgs?: readonly string[];
}

interface Ports {
  readonly port: number;
  readonly peerPort: number;
  readonly httpsPort: number;
}

const NODES = 3;

/** Three nodes that accept only TLS, and proxies that accept plain connections. */
export class ManualCluster extends TestCluster {
  readonly proxies: Server[] = [];
  /** The output of `balsa init`. */
  readonly directory: string;
  readonly backupUrl: string;
  readonly password: string;
  /** In the order of `nodes`. */
  readonly httpsPorts: readonly number[];

  private constructor(directory: string, ports: readonly Ports[], options: ManualClusterOptions) {
    const settings = readFileSync(configIn(directory, ports[0].port), "utf8");
    const password = /^password (.*)/m.exec(settings)![1];
    super(ports.map(({ port, peerPort }, i) =>
      new ClusterNode({
        port,
        peerPort,
        password,
        config: configIn(directory, port),
        data: join(scratchDirectory(), "data"),
        runtime: options.runtimes?.[i] ?? DEFAULT_RUNTIME,
        args: options.args ?? [],
        env: options.env,
        wrapper: options.wrapper?.(),
      })
    ));
    this.directory = directory;
    this.backupUrl = /^backup-to (.*)/m.exec(settings)![1];
    this.password = password;
    this.httpsPorts = ports.map(({ httpsPort }) => httpsPort);
  }

  /** Starts the nodes and the proxies, and waits until each proxy can use each node. */
  static override async start(options: ManualClusterOptions = {}): Promise<ManualCluster> {
    // Within one block, no port that `balsa init` derives is the RESP port of another node.
    const block = await reservePorts();
    const ports = Array.from({ length: NODES }, (_, i): Ports => {
      const [port, peerPort, httpsPort] = block.slice(3 * i);
      return { port, peerPort, httpsPort };
    });
    const cluster = new ManualCluster(await initialize(ports), ports, options);
    for (const node of cluster.nodes) node.start();
    await cluster.formed();
    const { proxies = [DEFAULT_RUNTIME, DEFAULT_RUNTIME], proxyArgs = [] } = options;
    const flags = ["--tls", "--cacert", cluster.caFile, ...proxyArgs];
    const starts = proxies.map((each) => startProxy(ports.map(({ port }) => port), flags, each));
    cluster.proxies.push(...await Promise.all(starts));
    await cluster.allServe();
    return cluster;
  }

  /** The certificate that direct clients must trust. */
  get caFile(): string {
    return join(this.directory, "certs/ca.pem");
  }

  /** A node's balsa.conf, for `--config`. */
  configOf({ port }: ClusterNode): string {
    return configIn(this.directory, port);
  }

  /** The address of a proxy or a node for an application, with the password. */
  urlOf(server: Server | ClusterNode): string {
    const scheme = server instanceof ClusterNode ? "rediss" : "redis";
    return `${scheme}://default:${this.password}@127.0.0.1:${server.port}`;
  }

  /** Opens a connection through a proxy, and logs in. */
  async connect(proxy: Server = this.proxies[0]): Promise<RespClient> {
    const client = await RespClient.open(proxy.port);
    orThrow(await client.command("AUTH", this.password));
    return client;
  }

  /** Kills the leader, and returns it when another node leads. */
  async killLeader(): Promise<ClusterNode> {
    const leader = await this.leader();
    await leader.kill9();
    await this.leader();
    return leader;
  }

  /** Suspends the leader, and returns it when another node leads. */
  async freezeLeader(): Promise<ClusterNode> {
    const leader = await this.leader();
    leader.signal("SIGSTOP");
    await this.leader();
    return leader;
  }

  /** Resumes the suspended nodes, starts the ended ones, and waits until all serve. */
  async heal(): Promise<void> {
    for (const node of this.nodes) {
      if (node.isRunning) node.signal("SIGCONT");
      else node.start();
    }
    await this.allServe();
  }

  /** Stops and starts one node after the other, the leader first. */
  async rollingRestart(): Promise<void> {
    for (const node of await this.leaderFirst()) {
      const code = await node.stop();
      if (code !== 0) throw new Error(`A node stopped with exit code ${code}:\n${node.output}`);
      await this.heal();
    }
  }

  /** Waits until each node answers a linearizable read, and each proxy can use each node. */
  async allServe(): Promise<void> {
    for (const node of this.nodes) {
      await node.ready();
      // A node that was isolated closes its connections.
      const reads = async () => await node.command("EXISTS", "").catch(() => undefined) === 0;
      await until(reads, `a read at port ${node.port}`, undefined, SLOW_POLL_MS);
    }
    for (const proxy of this.proxies) {
      const hasAll = async () => await metricOf(proxy, "serving_nodes") === this.nodes.length;
      await until(hasAll, "a proxy to reach all nodes", undefined, SLOW_POLL_MS);
    }
  }

  /** Waits until `balsa status --check` finds no problem. Throws with its last report. */
  async healthy(): Promise<void> {
    const words = ["status", "--check", "--config", this.configOf(this.nodes[0])];
    let report = "";
    const passes = async () => {
      const { code, output } = await runToEnd([...balsaCommand(DEFAULT_RUNTIME)!, ...words]);
      report = output;
      return code === 0;
    };
    await until(passes, "a healthy cluster", undefined, 1000).catch((cause) => {
      throw new Error(report, { cause });
    });
  }

  /** Stops the proxies, and then the nodes. */
  override async stop(): Promise<void> {
    await Promise.all(this.proxies.splice(0).map((proxy) => proxy.stop()));
    await super.stop();
  }

  /** Kills the proxies and the nodes. */
  override async kill(): Promise<void> {
    await Promise.all([...this.proxies.splice(0).map((proxy) => proxy.kill9()), super.kill()]);
  }
}

function configIn(directory: string, port: number): string {
  return join(directory, `127.0.0.1-${port}`, "balsa.conf");
}

/** Runs `balsa init`, and returns its directory. */
async function initialize(ports: readonly Ports[]): Promise<string> {
  const directory = scratchDirectory();
  const list = (name: keyof Ports) => ports.map((each) => `127.0.0.1:${each[name]}`).join();
  const { code, output } = await runToEnd([
    ...balsaCommand(DEFAULT_RUNTIME)!,
    "init",
    `--out=${directory}`,
    `--nodes=${list("port")}`,
    `--backup-to=${pathToFileURL(scratchDirectory())}`,
  ]);
  if (code !== 0) throw new Error(`balsa init: ${output}`);
  // The ports that it derives from the RESP port may belong to another test.
  for (const { port, peerPort, httpsPort } of ports) {
    const file = configIn(directory, port);
    const settings = readFileSync(file, "utf8")
      .replace(/^peer-port .*/m, `peer-port ${peerPort}`)
      .replace(/^https-port .*/m, `https-port ${httpsPort}`)
      .replace(/^join .*/m, `join ${list("peerPort")}`);
    writeFileSync(file, settings);
  }
  return directory;
}
