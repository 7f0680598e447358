import type { Bytes } from "../../src/base/bytes.ts";
import {
  ClientTraffic,
  type ClientView,
  type Consistency,
  type Durability,
  type TrackingOptions,
  type TrackingState,
} from "../../src/commands/client_view.ts";
import { ConfigStore } from "../../src/commands/config/store.ts";
import { defaultUser } from "../../src/commands/acl/user.ts";
import type { AclView } from "../../src/commands/acl/log_view.ts";
import { resolve } from "../../src/commands/table.ts";
import type {
  LatencyView,
  NodeView,
  RoleView,
  SlowLogEntry,
} from "../../src/commands/local_context.ts";
import type {
  ClusterAnswer,
  ClusterRequest,
  ClusterStatus,
  ClusterView,
} from "../../src/commands/server/cluster_view.ts";
import { encodeReply } from "../../src/resp/encoder.ts";
import type { PubSubView } from "../../src/commands/pubsub/view.ts";
import type { Fieldsets } from "../../src/commands/hashes/import.ts";
import { HotKeys } from "../../src/server/features/monitoring/hot_keys.ts";
import { LatencyMonitor } from "../../src/server/features/monitoring/latency_monitor.ts";
import { PubSub, type Subscription } from "../../src/server/features/pubsub/pubsub.ts";
import { Transaction } from "../../src/server/clients/transaction.ts";
import { err, ErrorReply, OK, type PushReply, type Reply } from "../../src/resp/reply.ts";
import { SlowLog } from "../../src/server/features/monitoring/slow_log.ts";
import { SettingsTable } from "../../src/storage/metadata/settings.ts";
import { WRONG_PASSWORD } from "../../src/commands/connection/hello_auth_select.ts";

export const NOW_US = 1_700_000_000_123_456;

/** A connection without a socket. */
export class FakeClient implements ClientView {
  tenant = { name: "" };
  readonly id: number;
  readonly remoteAddress: string;
  readonly localAddress = "127.0.0.1:6379";
  readonly isSecure: boolean = false;
  type: "normal" | "pubsub" = "normal";
  readonly createdAtMs = NOW_US / 1000 - 5000;
  readonly lastActiveMs = NOW_US / 1000 - 1000;
  lastCommand = "NULL";
  queryBufferBytes = 0;
  outputBufferBytes = 0;
  fieldsets: Fieldsets = new Map();
  name = "";
  libName = "";
  libVersion = "";
  db = 0;
  protocol: 2 | 3 = 2;
  authenticated = true;
  user = "default";
  durability: Durability = "disk";
  noEvict = false;
  noTouch = false;
  wantsNotices = false;
  isReadOnly = false;
  acceptsRedirects = false;
  readonly traffic = new ClientTraffic();
  subscription: Subscription | undefined;
  transaction: Transaction | undefined;
  readonly watches = undefined;
  readonly blocked = undefined;
  readonly monitor = undefined;
  tracking: TrackingState | undefined;
  consistency: Consistency = "linearizable";
  replyMode: "on" | "off" | "skip" = "on";
  readonly messages: PushReply[] = [];
  /** How the connection was closed: after its replies, or at once. */
  closed: "later" | "now" | undefined;

  constructor(id: number) {
    this.id = id;
    this.remoteAddress = `127.0.0.1:${50000 + id}`;
  }

  beginTransaction(): void {
    this.transaction = new Transaction();
  }

  endTransaction(): void {
    this.transaction = undefined;
  }

  unwatch(): void {}

  close(now?: boolean): void {
    this.closed = now ? "now" : "later";
  }

  reset(): void {
    this.name = "";
    this.db = 0;
    this.protocol = 2;
    this.replyMode = "on";
    this.consistency = "linearizable";
  }
}

/** A cluster as seen by its leader, node 1. It answers requests with a preset answer. */
export class FakeCluster implements ClusterView {
  current: ClusterStatus = {
    clusterId: "0123456789abcdef0123456789abcdef",
    nodeId: 1,
    role: "leader",
    term: 3,
    leader: 1,
    commit: 12,
    applied: 12,
    lastIndex: 13,
    snapshotIndex: 4,
    version: 2,
    digest: "00c0ffee",
    members: [
      { id: 1, address: "127.0.0.1:16379", role: "voter", isLeader: true, isConnected: true },
      {
        id: 7,
        address: "127.0.0.1:16380",
        role: "learner",
        isLeader: false,
        isConnected: false,
        isDiskFull: true,
        match: 10,
        lag: 3,
        state: "probe",
      },
    ],
  };
  readonly requests: ClusterRequest[] = [];
  answer: ClusterAnswer = { ok: true, id: 7 };
  snapshotAnswer: Awaited<ReturnType<ClusterView["snapshot"]>> = { ok: true, index: 12 };

  status(): ClusterStatus {
    return this.current;
  }
  isIsolated = false;

  waitForLeader(): undefined {
    return undefined;
  }
  request(request: ClusterRequest): Promise<ClusterAnswer> {
    this.requests.push(request);
    return Promise.resolve(this.answer);
  }
  join(addresses: readonly string[]): ReturnType<ClusterView["join"]> {
    return Promise.resolve({ ok: false, error: `cannot join ${addresses.join()}` });
  }
  resume(): undefined {}

  clearLostWrites(): Promise<number> {
    return Promise.resolve(0);
  }
  countHolders(): Promise<number> {
    return Promise.resolve(0);
  }
  snapshot(): ReturnType<ClusterView["snapshot"]> {
    return Promise.resolve(this.snapshotAnswer);
  }
  /** One copy of three bytes, with the id 1. */
  readonly copies: ClusterView["copies"] = {
    open: () => Promise.resolve({ ok: true, id: "1", bytes: 3, index: 12 }),
    read: (id, offset) => id === "1" ? "abc".slice(offset) : undefined,
    close: () => {},
  };
}

/** A node without sockets. */
export class FakeNode implements NodeView {
  readonly proxiedRole = { role: "master", offset: 0, replicas: [] } as const;
  readonly config = new ConfigStore();
  readonly all: FakeClient[] = [];
  readonly cluster = new FakeCluster();
  readonly shards = {
    table: new SettingsTable().shards,
    publish() {},
  } as unknown as NodeView["shards"];
  readonly hub = new PubSub();
  readonly clientsElsewhere = () => undefined;
  readonly pubsub: PubSubView = {
    here: { names: () => [], nameCount: () => 0, count: () => 0 },
    subscription: (client) => {
      const fake = client as FakeClient;
      fake.subscription ??= this.hub.open({ receive: (message) => fake.messages.push(message) });
      return fake.subscription;
    },
    publish: (space, channel, payload) => this.hub.publish(space, channel, payload),
    names: (space) => this.hub.names(space),
    nameCount: (space) => this.hub.nameCount(space),
    count: (...name) => this.hub.count(...name),
  };
  get search(): never {
    throw new Error("a node without data has no indexes");
  }
  readonly latencyMonitor = new LatencyMonitor();
  readonly hotKeys = new HotKeys({ wallMs: () => NOW_US / 1000, monotonicMs: () => 0 });
  slowLog = { entries: [] as SlowLogEntry[], reset: () => {} };
  readonly largeCommands = { requests: new SlowLog(), replies: new SlowLog() };
  readonly dumps = {
    isSaving: false,
    savedAtMs: NOW_US / 1000,
    save: () => Promise.resolve(undefined),
  };
  role: RoleView = { role: "master", offset: 0, replicas: [] };
  sleptMs = 0;
  paused: readonly [number, string] | undefined;
  infoAsked: readonly string[] = [];

  nowUs(): number {
    return NOW_US;
  }
  monotonicMs(): number {
    return NOW_US / 1000;
  }
  get passwordRequired(): boolean {
    return this.config.text("requirepass") !== "";
  }
  get acl(): AclView {
    const user = (name: Bytes) =>
      name === "default" ? defaultUser(this.config.text("requirepass")) : undefined;
    return {
      names: ["default"],
      user,
      checkPassword: (...pair) => this.#checkPassword(...pair),
      trusts: () => true,
      restToken: () => Promise.resolve("token"),
      log: { entries: [], reset: () => {} },
      randomHex: (digits) => "0".repeat(digits),
      nodePassword: this.config.text("requirepass"),
      newUserChannels: "resetchannels",
    };
  }

  authenticate(client: ClientView, user: Bytes, password: Bytes): ErrorReply | undefined {
    if (!this.#checkPassword(user, password)) return WRONG_PASSWORD;
    client.authenticated = true;
    client.user = user;
    return undefined;
  }

  #checkPassword(user: Bytes, password: Bytes): boolean {
    if (user !== "default") return false;
    return !this.passwordRequired || password === this.config.text("requirepass");
  }
  clients(): Iterable<ClientView> {
    return this.all;
  }
  client(id: number): ClientView | undefined {
    return this.all.find((client) => client.id === id);
  }
  info(sections: readonly string[]): Bytes {
    this.infoAsked = sections;
    return "";
  }
  searchResultsMax(): number {
    return 10_000;
  }

  configGet(pattern: Bytes): readonly (readonly [Bytes, Bytes])[] {
    return this.config.get(pattern);
  }
  configSet(pairs: readonly (readonly [Bytes, Bytes])[]): ErrorReply | undefined {
    return this.config.set(pairs);
  }
  readonly databaseCount = 16;
  get tenants(): never {
    throw new Error("Tenants are tested on a real node");
  }
  readonly sentinel = {
    isMaster: (_client: ClientView, name: Bytes) => name !== "other",
    names: () => ["mymaster"],
    infoSection: () => "",
  };

  configRewrite(): ErrorReply | undefined {
    return err("The server is running without a config file");
  }
  configResetStat(): void {}
  shutdown(): Promise<ErrorReply> {
    return Promise.resolve(err("shutdown was asked for"));
  }
  setActiveExpire(): void {}
  reload(): void {}
  latencies(): ReadonlyMap<string, LatencyView> {
    return new Map();
  }

  sleepBlocking(milliseconds: number): void {
    this.sleptMs = milliseconds;
  }
  waitForReplicas(): Promise<number> {
    return Promise.resolve(0);
  }
  waitForDisks(): Promise<[number, number]> {
    return Promise.resolve([1, 0]);
  }
  replicate(): void {}
  configureReplica(): void {}
  /** The addresses of REPLICAOF; undefined for NO ONE. */
  readonly followed: (readonly [host: Bytes, port: number] | undefined)[] = [];
  follow(address?: readonly [host: Bytes, port: number]): Promise<Reply> {
    this.followed.push(address);
    return Promise.resolve(OK);
  }
  migrate(): Promise<Reply> {
    return Promise.resolve(err("MIGRATE was asked for"));
  }
  monitor(): void {}
  readonly tracking = {
    enable: (client: ClientView, options: TrackingOptions) => {
      (client as FakeClient).tracking = { ...options, isCaching: false, isBroken: false };
    },
    disable: (client: ClientView) => {
      (client as FakeClient).tracking = undefined;
    },
  };
  unblockClient(): Promise<boolean> {
    return Promise.resolve(false);
  }
  pauseClients(timeoutMs: number, mode: "write" | "all"): void {
    this.paused = [timeoutMs, mode];
  }

  connect(): FakeClient {
    const client = new FakeClient(this.all.length + 1);
    this.all.push(client);
    return client;
  }

  /** Returns the reply of a local command. */
  async run(client: FakeClient, argv: readonly Bytes[]): Promise<Reply> {
    const command = resolve(argv);
    if (command instanceof ErrorReply) return command;
    if (command.path !== "local") throw new Error(`${command.name} is not local`);
    client.lastCommand = command.name;
    return await command.run({ client, node: this }, argv);
  }

  /** Returns the encoded reply of a local command, in the client's RESP version. */
  async runRaw(client: FakeClient, argv: readonly Bytes[]): Promise<Bytes> {
    return encodeReply(await this.run(client, argv), client.protocol);
  }
}
