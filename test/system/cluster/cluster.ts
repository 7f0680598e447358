import { Database } from "bun:sqlite";
import { createHash } from "node:crypto";
import { copyFileSync, existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { hostPort } from "../../../src/runtime/addresses.ts";
import { SLOT_STRIDE } from "../../../src/storage/row_ids.ts";
import {
  balsaCommand,
  DEFAULT_RUNTIME,
  type Exit,
  freePort,
  launch,
  type Launched,
  type Runtime,
  scratchDirectory,
  sleep,
  until,
} from "../harness.ts";
import { type Decoded, RespClient, RespError } from "../resp_client.ts";
import { storedTrees } from "../../../src/simulator/stored_trees.ts";
import type { TestClock } from "../test_clock.ts";
import { CLUSTER_TUNING } from "../tuning.ts";

/** The interval for asking all nodes during a start or an election, which takes a while. */
export const SLOW_POLL_MS = 80;
/** How long a poll of all nodes waits for one, which may be stopped. */
const POLL_TIMEOUT_MS = 1000;

export interface ClusterOptions {
  readonly nodes?: number;
  /** The runtime of each node. Missing ones use the default. */
  readonly runtimes?: readonly Runtime[];
  /** Flags for all nodes. */
  readonly args?: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  /** The wall clock of each node. */
  readonly clocks?: readonly TestClock[];
  /** The data directories; new ones when absent. */
  readonly data?: readonly string[];
  /** See ClusterNode. */
  readonly program?: readonly string[];
  /** Returns the command prefix for each node. */
  readonly wrapper?: () => readonly string[];
}

/** The fields of INFO by name, such as `raft_*`. */
export type Info = Readonly<Record<string, string>>;

export interface ClusterNodeOptions {
  /** The listening address (127.0.0.1). */
  readonly host?: string;
  readonly port: number;
  readonly peerPort: number;
  readonly data: string;
  readonly runtime: Runtime;
  readonly args: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  /** The password for `command` and `info`, if the node has one. */
  readonly password?: string;
  /** A file of `balsa init`, which has the addresses. `port` then needs TLS. */
  readonly config?: string;
  /** The command prefix for the process. */
  readonly wrapper?: readonly string[];
}

/** A node of a cluster under test: its address, and its process while it runs. */
export class ClusterNode {
  readonly host: string;
  readonly port: number;
  readonly peerPort: number;
  readonly data: string;
  /** The runtime for the next start. */
  runtime: Runtime;
  /** The command of another release, for the next start. */
  program: readonly string[] | undefined;
  /** The flags for the next start. */
  args: readonly string[];
  readonly #options: ClusterNodeOptions;
  #running: Launched | undefined;
  #client: RespClient | undefined;
  #earlierOutput = "";

  constructor(options: ClusterNodeOptions) {
    this.#options = options;
    this.host = options.host ?? "127.0.0.1";
    this.port = options.port;
    this.peerPort = options.peerPort;
    this.data = options.data;
    this.runtime = options.runtime;
    this.args = options.args;
  }

  get address(): string {
    return hostPort(this.host, this.peerPort);
  }

  get isRunning(): boolean {
    return this.#running !== undefined;
  }

  get pid(): number {
    return this.#running?.server.pid ?? 0;
  }

  /** The output of this run and all earlier ones. */
  get output(): string {
    return this.#earlierOutput + (this.#running?.output() ?? "");
  }

  /** The exit of the latest finished run. */
  lastExit: Exit | undefined;

  /**
   * Starts the process with additional environment variables, without waiting until it is ready.
   */
  start(more: Readonly<Record<string, string>> = {}): void {
    const command = this.program ?? balsaCommand(this.runtime);
    if (command === undefined) throw new Error(`Cannot start: no ${this.runtime} here`);
    const { wrapper = [], env, config } = this.#options;
    const words = [...wrapper, ...command, "serve", "--data", this.data];
    if (config === undefined) {
      words.push("--host", this.host, "--port", String(this.port), "--http-port", "0");
      words.push("--peer-port", String(this.peerPort));
    } else words.push("--config", config);
    words.push(...this.args);
    this.#running = launch(words, this.data, { ...CLUSTER_TUNING, ...env, ...more });
    const running = this.#running;
    running.server.exited.then((exit) => {
      this.lastExit = exit;
      if (this.#running !== running) return;
      this.#earlierOutput += running.output();
      this.#running = undefined;
    });
  }

  /** Resolves when the node is ready. Rejects when it ends before that. */
  async ready(): Promise<void> {
    await this.#running?.waitFor(/ready to accept connections/);
  }

  /** Returns the connection for `command`, and opens a new one if it was closed. */
  async client(): Promise<RespClient> {
    if (this.#client === undefined || this.#client.closed) {
      this.#client = await this.connect();
    }
    return this.#client;
  }

  /** Opens a further connection, with TLS and the password if the node needs them. */
  async connect(): Promise<RespClient> {
    return await this.#authenticated(await this.#open());
  }

  #open(handshakeMs?: number): Promise<RespClient> {
    return this.#options.config === undefined
      ? RespClient.open(this.port, this.host)
      : RespClient.openSecure(this.port, handshakeMs);
  }

  async #authenticated(client: RespClient): Promise<RespClient> {
    const { password } = this.#options;
    const reply = password === undefined ? "OK" : await client.command("AUTH", password);
    if (reply instanceof RespError) client.close();
    orThrow(reply);
    return client;
  }

  async command(...argv: string[]): Promise<Decoded> {
    const client = await this.client();
    const reply = await client.command(...argv);
    // An isolated node closes the connection after these errors.
    if (
      reply instanceof RespError && /^(CLUSTERDOWN (No leader|This node)|UNKNOWN )/.test(reply.text)
    ) {
      client.close();
      this.#client = undefined;
    }
    return reply;
  }

  async kill9(): Promise<void> {
    this.#client?.close();
    await this.#running?.server.kill9();
    await sleep(0);
  }

  /** Kills the node after everything it has applied is in its state.db. */
  async kill9WhenDurable(): Promise<void> {
    orThrow(await this.command("RAFT.SNAPSHOT"));
    await this.kill9();
  }

  /** Kills the node and removes its data directory. */
  async wipe(): Promise<void> {
    await this.kill9();
    rmSync(this.data, { recursive: true });
  }

  /** Stops the node with SIGTERM. Resolves to its exit code. */
  async stop(): Promise<number | null> {
    const exit = await this.#running?.server.stop();
    await sleep(0);
    return exit?.code ?? null;
  }

  signal(name: "SIGSTOP" | "SIGCONT" | "SIGTERM"): void {
    if (this.pid !== 0) process.kill(this.pid, name);
  }

  /** Returns the fields of INFO; undefined when the node does not answer in time. */
  async info(section = "raft", timeoutMs = 10_000): Promise<Info | undefined> {
    if (!this.isRunning) return undefined;
    let client: RespClient | undefined;
    const timer = setTimeout(() => client?.close(), timeoutMs);
    try {
      client = await this.#open(timeoutMs);
      await this.#authenticated(client);
      const text = String(await client.command("INFO", section));
      const pairs = [...text.matchAll(/^([^#:\r\n]+):([^\r\n]*)/gm)];
      return Object.fromEntries(pairs.map(([, name, value]) => [name, value]));
    } catch {
      return undefined;
    } finally {
      clearTimeout(timer);
      client?.close();
    }
  }
}

/** The nodes of a cluster on this machine. */
export class TestCluster {
  readonly nodes: ClusterNode[];
  readonly #env: Readonly<Record<string, string>> | undefined;

  /** `env` is used for nodes that are added later. */
  constructor(nodes: ClusterNode[], env?: Readonly<Record<string, string>>) {
    this.nodes = nodes;
    this.#env = env;
  }

  /** Starts the nodes of a new cluster and waits until its first leader has raised the version. */
  static async start(options: ClusterOptions = {}): Promise<TestCluster> {
    const count = options.nodes ?? 3;
    const ports: number[] = [];
    for (let i = 0; i < 2 * count; i++) ports.push(await distinctPort(ports));
    const peers = ports.slice(count).map((port) => `127.0.0.1:${port}`).join();
    const founding = ["--bootstrap-expect", String(count), "--join", peers];
    const nodes = ports.slice(0, count).map((port, i) =>
      new ClusterNode({
        port,
        peerPort: ports[count + i],
        data: options.data?.[i] ?? join(scratchDirectory(), "data"),
        runtime: options.runtimes?.[i] ?? DEFAULT_RUNTIME,
        args: [...founding, ...(options.args ?? [])],
        env: options.env,
        wrapper: options.wrapper?.(),
        ...options.clocks?.[i].options,
      })
    );
    const cluster = new TestCluster(nodes, options.env);
    for (const node of nodes) {
      node.program = options.program;
      node.start();
    }
    await cluster.formed();
    return cluster;
  }

  /** Waits until the first leader has raised the version. */
  async formed(): Promise<void> {
    // Until the leader has heard from all members, commands behave as in the previous release.
    const isRaised = async () => {
      const info = await (await this.findLeader())?.info();
      if (info === undefined) return false;
      const isHeld = this.nodes.some(({ args }) => args.includes("--hold-upgrade"));
      const { raft_state_version: version, raft_state_version_known: known } = info;
      return Number(version) >= Number(known) - (isHeld ? 1 : 0);
    };
    await this.#until(isRaised, "a leader and its state machine version", 60_000, SLOW_POLL_MS);
  }

  /** Adds a node with a new data directory or `data`, without waiting until it is ready. */
  async add(args: readonly string[] = [], data?: string): Promise<ClusterNode> {
    const used = this.nodes.flatMap(({ port, peerPort }) => [port, peerPort]);
    const port = await distinctPort(used);
    const node = new ClusterNode({
      port,
      peerPort: await distinctPort([...used, port]),
      data: data ?? join(scratchDirectory(), "data"),
      runtime: DEFAULT_RUNTIME,
      args: ["--join", this.nodes.map(({ address }) => address).join(), ...args],
      env: this.#env,
    });
    this.nodes.push(node);
    node.start();
    return node;
  }

  /** Returns the leader, once a majority of the answering nodes follows it. */
  async leader(timeoutMs = 60_000): Promise<ClusterNode> {
    let found: ClusterNode | undefined;
    await this.#until(
      async () => {
        found = await this.findLeader();
        return found !== undefined;
      },
      "a leader",
      timeoutMs,
      SLOW_POLL_MS,
    );
    return found!;
  }

  async findLeader(): Promise<ClusterNode | undefined> {
    const infos = await Promise.all(this.nodes.map((node) => node.info("raft", POLL_TIMEOUT_MS)));
    for (const [i, info] of infos.entries()) {
      if (info?.raft_role !== "leader") continue;
      const followers = infos.filter((each) =>
        each?.raft_term === info.raft_term && each?.raft_leader === info.raft_node_id
      );
      if (followers.length * 2 > Number(info.raft_voters) && info.raft_applied !== "0") {
        return this.nodes[i];
      }
    }
    return undefined;
  }

  /** Returns the running nodes that do not lead. */
  async followers(): Promise<ClusterNode[]> {
    return (await this.leaderFirst()).slice(1);
  }

  /** Returns the leader and its followers, as of one moment. */
  async leaderFirst(): Promise<ClusterNode[]> {
    const leader = await this.leader();
    return [leader, ...this.nodes.filter((node) => node !== leader && node.isRunning)];
  }

  /** Makes a node the leader, unless it is. */
  async lead(node: ClusterNode): Promise<void> {
    const id = (await node.info())!.raft_node_id;
    await until(async () => {
      const leader = await this.leader();
      if (leader !== node) await leader.command("RAFT.TRANSFER_LEADER", id);
      return leader === node;
    }, "the transfer of the leadership");
  }

  /** Waits until all running nodes have the same index and the same digest. Returns the digest. */
  async converged(timeoutMs = 60_000): Promise<string> {
    let digest = "";
    let seen = "";
    await this.#until(
      async () => {
        const running = this.nodes.filter((node) => node.isRunning);
        const infos = await Promise.all(running.map((node) => node.info("raft", POLL_TIMEOUT_MS)));
        const states = infos.map((info) => `${info?.raft_applied} ${info?.raft_digest}`);
        const isQuiet = infos.every((info) =>
          info !== undefined && info.raft_applied === info.raft_last_index
        );
        seen = states.join(", ");
        digest = infos[0]?.raft_digest ?? "";
        return isQuiet && new Set(states).size === 1;
      },
      () => `equal digests (${seen})`,
      timeoutMs,
    );
    return digest;
  }

  async stop(): Promise<void> {
    for (const node of this.nodes) node.signal("SIGCONT");
    await Promise.all(this.nodes.map((node) => node.stop()));
  }

  async kill(): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.kill9()));
  }

  /** The output of all nodes, for error messages. */
  get output(): string {
    return this.nodes.map((node, i) => `--- node ${i + 1}\n${node.output}`).join("\n");
  }

  async #until(
    probe: () => Promise<boolean>,
    what: string | (() => string),
    timeoutMs: number,
    intervalMs?: number,
  ): Promise<void> {
    const text = typeof what === "string" ? () => what : what;
    try {
      await until(probe, text(), timeoutMs, intervalMs);
    } catch {
      const log = this.output.slice(-8000);
      throw new Error(`Timed out after ${timeoutMs} ms waiting for: ${text()}\n${log}`);
    }
  }
}

/** The contents of a stopped node's state.db. */
export interface StateContents {
  /** Hash of all keys and values, and of other data that is always the same on all nodes. */
  readonly hash: string;
  readonly rows: number;
  /** The index of the last applied entry. */
  readonly index: number;
  /** Hash of data that every entry changes, so it is only the same on nodes with the same index. */
  readonly progress: string;
}

/** Reads a stopped node's state.db. */
export function stateContents(data: string): StateContents {
  // Read a copy, because reading a database in WAL mode creates files beside it.
  const directory = mkdtempSync(join(tmpdir(), "balsa-test-state-"));
  const copy = join(directory, "state.db");
  for (const end of ["", "-wal"]) {
    const from = join(data, "state.db") + end;
    if (existsSync(from)) copyFileSync(from, copy + end);
  }
  const database = new Database(copy);
  const hash = createHash("sha256");
  let rows = 0;
  for (const table of dataTables(database)) {
    const lines = rowsOf(database, table).map((row) =>
      JSON.stringify(
        row.map((cell) => cell instanceof Uint8Array ? Buffer.from(cell).toString("latin1") : cell),
      )
    );
    rows += lines.length;
    hash.update(table + "\n" + lines.sort().join("\n"));
  }
  const [[index, ...progress]] = database.query(
    "SELECT log_index, log_term, log_time_ms, digest, origins FROM applied",
  ).values();
  database.close();
  rmSync(directory, { recursive: true });
  return {
    hash: hash.digest("hex"),
    rows,
    index: Number(index),
    progress: JSON.stringify(progress),
  };
}

/**
 * Compares the state.db of stopped nodes, which must be equal. A leader that stops transfers the
 * leadership, and the next leader may still append an entry about blocked clients. That entry
 * changes no data, and some nodes may stop before they apply it.
 */
export function equalStates(nodes: readonly ClusterNode[]): StateContents {
  const contents = nodes.map((node) => stateContents(node.data));
  for (const each of contents) {
    const sameIndex = contents.find(({ index }) => index === each.index)!;
    if (each.hash !== contents[0].hash || each.progress !== sameIndex.progress) {
      throw new Error(`state.db differs: ${JSON.stringify(contents, null, 2)}`);
    }
  }
  return contents[0];
}

/** Returns a reply, or throws if it is an error. */
export function orThrow(reply: Decoded): Decoded {
  if (reply instanceof RespError) throw new Error(reply.text);
  return reply;
}

/**
 * Returns all tables, except those with data about the node itself. That includes the lists of
 * deleted databases and collections, whose rows each node purges at its own pace.
 */
function dataTables(database: Database): string[] {
  const rows = database.query("SELECT name FROM sqlite_master WHERE type = 'table'").values();
  const names = rows.map(([name]) => String(name));
  return names.filter((name) => !/^(meta|sqlite_|purge)/.test(name)).sort();
}

/**
 * The rows of a table, with the entries of trees in place of their pages, which differ between
 * nodes.
 */
function rowsOf(database: Database, table: string): (readonly unknown[])[] {
  const select = (name: string, columns = "*") =>
    database.query(`SELECT ${columns} FROM "${name}"`).values();
  if (table === "applied") return select(table, "version, configuration");
  // The slot that FLUSHDB takes depends on the times of a node's flushes.
  if (table === "database") {
    return select(table, "db, keys, expiring, due, last_id, turns, data_bytes, expiring_hashes");
  }
  if (table === "keys") {
    const value = "iif(owner IS NULL, value, NULL)";
    return database.query(
      `SELECT id % ${SLOT_STRIDE}, (SELECT db FROM database WHERE slot = keys.slot), ` +
        `key, type, version, expire_at_ms, ${value}, due_at_ms, owner, details ` +
        "FROM keys WHERE slot NOT IN (SELECT slot FROM purge)",
    ).values();
  }
  if (table !== "page") return select(table);
  const trees = storedTrees((text) => database.query(text).all() as Record<string, unknown>[]);
  return [...trees].flatMap(([owner, entries]) =>
    entries.map((entry) => [owner, ...Object.values(entry)])
  );
}

/** Returns a free port that is not in `used`. */
export async function distinctPort(used: readonly number[]): Promise<number> {
  for (;;) {
    const port = await freePort();
    if (!used.includes(port)) return port;
  }
}
