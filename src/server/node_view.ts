import { randomBytes } from "node:crypto";
import type { Bytes } from "../base/bytes.ts";
import type { Histogram } from "../base/histogram.ts";
import type { Clock } from "../base/clock.ts";
import type { AclView } from "../commands/acl/log_view.ts";
import type { ClientView, TrackingOptions } from "../commands/client_view.ts";
import type {
  DumpsView,
  InfoAsker,
  LatencyView,
  MigrateRequest,
  NodeView,
  RoleView,
  SearchView,
  SentinelView,
  WaitAofArguments,
} from "../commands/local_context.ts";
import type { ClusterView } from "../commands/server/cluster_view.ts";
import type { HotKeysView } from "../commands/server/hot_keys_view.ts";
import type { ConfigStore } from "../commands/config/store.ts";
import type { PubSubView } from "../commands/pubsub/view.ts";
import type { ShardsView } from "../commands/shards_view.ts";
import type { TenantsView } from "../commands/tenants/view.ts";
import type { ErrorReply, Reply } from "../resp/reply.ts";
import { DEFAULT_TENANT, type TenantId } from "../storage/databases.ts";
import type { ClientPause } from "./admission/pause.ts";
import type { AccessControl } from "./features/access_control/access_control.ts";
import type { Connections } from "./connections.ts";
import type { RaftGroup } from "./group.ts";
import type { Metrics } from "./metrics/metrics.ts";
import type { Diagnostics } from "./features/monitoring/diagnostics.ts";
import { formatInfo } from "./features/monitoring/info.ts";
import { type InfoSources } from "./features/monitoring/info_sources.ts";
import type { LatencyMonitor } from "./features/monitoring/latency_monitor.ts";
import type { Limits } from "./limits.ts";
import { waitForDisks, waitForReplicas } from "./features/blocked_clients/replica_wait.ts";
import { otherNodesOfServer, proxiedRoleOf, roleOf } from "./cluster/role.ts";
import type { LargeCommandLogs, SlowLog } from "./features/monitoring/slow_log.ts";
import type { Settings } from "./settings.ts";
import type { Session } from "./clients/session.ts";
import type { Replicas } from "./features/replication/replicas.ts";

export interface NodeViewOptions {
  readonly group: RaftGroup;
  readonly connections: Connections;
  readonly pause: Pick<ClientPause, "set">;
  readonly metrics: Metrics;
  readonly search: SearchView;
  readonly tenants: TenantsView;
  readonly shards: ShardsView;
  readonly config: ConfigStore;
  readonly settings: Settings;
  readonly aclFile: AclView["file"];
  readonly limits: Limits;
  readonly diagnostics: Diagnostics;
  readonly cluster: ClusterView;
  readonly sentinel: SentinelView;
  readonly dumps: DumpsView;
  readonly clock: Clock;
  readonly infoSources: () => InfoSources;
  /** Stops the node. The promise settles only if that failed. */
  readonly shutdown: (saves?: boolean) => Promise<ErrorReply>;
}

/** The interface through which local commands inspect and control this node. */
export class ServerNodeView implements NodeView {
  readonly slowLog: SlowLog;
  readonly largeCommands: LargeCommandLogs;
  readonly latencyMonitor: LatencyMonitor;
  readonly hotKeys: HotKeysView;
  readonly cluster: ClusterView;
  readonly sentinel: SentinelView;
  readonly pubsub: PubSubView;
  readonly dumps: DumpsView;
  readonly search: SearchView;
  readonly tenants: TenantsView;
  readonly shards: ShardsView;
  readonly #options: NodeViewOptions;

  constructor(options: NodeViewOptions) {
    this.#options = options;
    const { group, connections, diagnostics } = options;
    this.slowLog = diagnostics.slowLog;
    this.latencyMonitor = diagnostics.latencyMonitor;
    this.hotKeys = diagnostics.hotKeys;
    this.cluster = options.cluster;
    this.sentinel = options.sentinel;
    this.dumps = options.dumps;
    this.largeCommands = diagnostics.largeCommands;
    this.search = options.search;
    this.tenants = options.tenants;
    this.shards = options.shards;
    connections.peerClients.node = this;
    const pubsub = connections.channels.of(DEFAULT_TENANT);
    this.pubsub = {
      subscription: (client) => connections.subscriptionOf(client as Session),
      publish: (space, channel, payload, client) => {
        group.replicas.publish(DEFAULT_TENANT, space, channel, payload);
        return pubsub.publish(space, channel, payload, client as Session);
      },
      here: pubsub.here,
      names: (space) => pubsub.names(space),
      nameCount: (space) => pubsub.nameCount(space),
      count: (...name) => pubsub.count(...name),
    };
  }

  nowUs(): number {
    return this.#options.group.time.wallUs();
  }

  monotonicMs(): number {
    return this.#options.group.monotonicMs();
  }

  get passwordRequired(): boolean {
    return this.#access.passwordRequired;
  }

  get databaseCount(): number {
    return this.#access.databaseCount;
  }

  get #access(): AccessControl {
    return this.#options.connections.access;
  }

  get acl(): AclView {
    const access = this.#access;
    return {
      names: access.names,
      file: this.#options.aclFile,
      user: (name) => access.user(name),
      checkPassword: (...pair) => access.checkPassword(...pair),
      trusts: (client) => access.trusts(client),
      restToken: (...pair) =>
        this.#options.connections.restTokens.issue(...pair, randomBytes(32).toString("hex")),
      log: { entries: access.log, reset: () => access.log = [] },
      randomHex: (digits) => randomBytes(Math.ceil(digits / 2)).toString("hex").slice(0, digits),
      nodePassword: this.#options.limits.password,
      newUserChannels: this.#options.config.text("acl-pubsub-default") as "resetchannels",
    };
  }

  authenticate(
    client: ClientView,
    user: Bytes,
    password: Bytes,
    commandName: Bytes,
  ): ReturnType<NodeView["authenticate"]> {
    return this.#access.authenticate(client as Session, user, password, commandName);
  }

  clients(): Iterable<ClientView> {
    return this.#options.connections.sessions.values();
  }

  client(id: number): ClientView | undefined {
    return this.#options.connections.sessions.get(id);
  }

  clientsElsewhere(
    asker: ClientView,
    argv: readonly Bytes[],
  ): ReturnType<NodeView["clientsElsewhere"]> {
    const { group, connections: { peerClients } } = this.#options;
    const nodes = otherNodesOfServer(group, asker.isProxied === true);
    return nodes.length === 0
      ? undefined
      : peerClients.run(nodes, (asker as Session).tenantId, argv);
  }

  get proxiedRole(): RoleView {
    return proxiedRoleOf(this.#options.group, DEFAULT_TENANT);
  }

  info(sections: readonly string[], asker?: InfoAsker): Bytes {
    return formatInfo(sections, { ...this.#options.infoSources(), ...asker });
  }

  searchResultsMax(): number {
    return this.#options.limits.searchResultsMax;
  }

  configGet(pattern: Bytes): readonly (readonly [Bytes, Bytes])[] {
    return this.#options.settings.get(pattern);
  }

  configSet(pairs: readonly (readonly [Bytes, Bytes])[]): ReturnType<NodeView["configSet"]> {
    return this.#options.settings.set(this.#options.group, pairs);
  }

  configRewrite(): ErrorReply | undefined {
    return this.#options.settings.rewrite();
  }

  configResetStat(): void {
    const { group, connections, metrics, infoSources } = this.#options;
    metrics.reset();
    this.slowLog.resetCounts();
    connections.clientMemory.evictedCount = 0;
    metrics.keyMetricsAtReset = group.keyMetrics;
    metrics.freedAtReset = infoSources().cache().freedObjects;
  }

  latencies(): ReadonlyMap<string, LatencyView> {
    const { limits, metrics } = this.#options;
    const latencies = new Map<string, LatencyView>();
    if (!limits.tracksLatency) return latencies;
    for (const [name, { calls, latencyMs }] of metrics.commands) {
      if (calls > 0) latencies.set(name, { calls, upToUs: cumulativeBuckets(latencyMs) });
    }
    return latencies;
  }

  shutdown(saves?: boolean): Promise<ErrorReply> {
    return this.#options.shutdown(saves);
  }

  setActiveExpire(on: boolean): void {
    this.#options.group.expiresActively = on;
  }

  reload(dropsFilters: boolean): void {
    this.#options.group.ops.reload(dropsFilters);
  }

  sleepBlocking(milliseconds: number): void {
    this.#options.group.driver.syncAll();
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, milliseconds);
  }

  get role(): RoleView {
    return roleOf(this.#options.group, DEFAULT_TENANT);
  }

  waitForReplicas(
    client: ClientView,
    wanted: number,
    timeoutMs: number,
  ): Promise<number | ErrorReply> {
    const countFollowers = this.#replicasOf(client).acknowledgementCounter();
    const options = { ...this.#options, countFollowers };
    return waitForReplicas(options, client as Session, wanted, timeoutMs);
  }

  waitForDisks(
    client: ClientView,
    wanted: WaitAofArguments,
  ): Promise<[local: number, others: number] | ErrorReply> {
    return waitForDisks(this.#options, client as Session, wanted);
  }

  replicate(client: ClientView, position?: readonly [id: Bytes, offset: number]): void {
    this.#replicasOf(client).begin(client as Session, position);
  }

  configureReplica(client: ClientView, args: readonly Bytes[]): void {
    this.#replicasOf(client).configure(client as Session, args);
  }

  #replicasOf(client: ClientView): Replicas {
    return this.#options.group.replicas.of((client as Session).tenantId);
  }

  follow(address?: readonly [host: Bytes, port: number]): Promise<Reply> {
    return this.#options.group.sources.follow(DEFAULT_TENANT, address);
  }

  migrate(db: number, request: MigrateRequest): Promise<Reply> {
    return this.#options.connections.migrations.run(db, request);
  }

  readonly tracking = {
    enable: (client: ClientView, options: TrackingOptions) =>
      this.#options.connections.tracking.enable(client as Session, options),
    disable: (client: ClientView) => this.#options.connections.tracking.disable(client as Session),
  };

  monitor(client: ClientView): void {
    this.#options.connections.monitor(client as Session);
  }

  async unblockClient(id: number, reply: "timeout" | "error"): Promise<boolean> {
    return await this.#options.connections.sessions.get(id)?.blocked?.end(reply) ?? false;
  }

  pauseClients(timeoutMs: number, mode: "write" | "all", tenant?: TenantId): void {
    const { pause, clock } = this.#options;
    pause.set(clock.monotonicMs() + timeoutMs, timeoutMs === 0 ? "none" : mode, tenant);
  }
}

/**
 * Converts a histogram to pairs of an upper bound in microseconds and a cumulative count, without
 * the empty buckets. Values beyond the last bound count in the last bucket.
 */
function cumulativeBuckets({ bounds, counts }: Histogram): [number, number][] {
  const buckets: [number, number][] = [];
  let total = 0;
  for (let bucket = 0; bucket < bounds.length; bucket++) {
    const isLast = bucket === bounds.length - 1;
    const count = counts[bucket] + (isLast ? counts[bounds.length] : 0);
    total += count;
    if (count > 0) buckets.push([Math.round(bounds[bucket] * 1000), total]);
  }
  return buckets;
}
