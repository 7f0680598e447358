import { hashSlotsIn, shortShardId } from "../../base/placement.ts";
import process from "node:process";
import type { Histogram } from "../../base/histogram.ts";
import { countSlots } from "../../base/slots.ts";
import type { ClusterStatus } from "../../commands/server/cluster_view.ts";
import { BALSA_VERSION } from "../../constants.ts";
import type { RaftStatus } from "../../raft/types.ts";
import { RUNTIME_NAME, RUNTIME_VERSION } from "../../runtime/runtime.ts";
import type { RaftGroup } from "../group.ts";
import type { NodeStorage } from "../node_storage.ts";
import type { Server } from "../server.ts";
import { DEFAULT_TENANT } from "../../storage/databases.ts";
import {
  hasEnded,
  type ShardId,
  type ShardState,
  slotsOf,
} from "../../storage/metadata/shard_state.ts";
import type { TenantSeries } from "./metric_tenants.ts";
import type { CommandMetrics, HttpCounts, SnapshotCounts } from "./metrics.ts";
import type { Stalls } from "./stalls.ts";

export interface MetricSources {
  readonly server: Pick<Server, "metrics" | "sessions" | "budget">;
  readonly group: RaftGroup;
  readonly storage: NodeStorage;
  readonly cluster: ClusterStatus;
  readonly raft: RaftStatus;
  readonly http: HttpCounts | undefined;
  /** By the label `tenant`. */
  readonly tenants: () => ReadonlyMap<string, Readonly<TenantSeries>>;
  readonly snapshots: SnapshotCounts;
  /** How late the node's periodic work began, in milliseconds. */
  readonly loopDelayMs: Histogram;
  readonly stalls: Stalls["totals"];
  readonly sqliteVersion: string;
  readonly startedMs: number;
}

export interface Sample {
  readonly labels?: Readonly<Record<string, string | number>>;
  /** A histogram is in milliseconds here, and in seconds on the page. */
  readonly value: number | Histogram;
}

export interface MetricFamily {
  readonly name: string;
  readonly help: string;
  readonly type: "counter" | "gauge" | "histogram";
  readonly read: (sources: MetricSources) => readonly Sample[];
  /** The samples while this node is in no cluster; by default none. */
  readonly withoutCluster?: readonly Sample[];
}

/** `read` returns the only value of the family, or its samples. `[]` omits the family. */
function family(
  type: MetricFamily["type"],
  name: string,
  help: string,
  read: (sources: MetricSources) => number | Histogram | readonly Sample[],
): MetricFamily {
  return {
    name: `balsa_${name}`,
    help,
    type,
    read: (sources) => {
      const result = read(sources);
      return Array.isArray(result) ? result : [{ value: result as number | Histogram }];
    },
  };
}

const gauge = family.bind(undefined, "gauge");
const counter = family.bind(undefined, "counter");
const histogram = family.bind(undefined, "histogram");

function byCommand(
  value: (counts: CommandMetrics) => number | Histogram,
): (sources: MetricSources) => readonly Sample[] {
  return ({ server }) =>
    [...server.metrics.commands].map(([name, counts]) => ({
      labels: { command: name },
      value: value(counts),
    }));
}

function byPeer(
  value: (member: ClusterStatus["members"][number]) => number | undefined,
): (sources: MetricSources) => readonly Sample[] {
  return ({ cluster }) =>
    cluster.members.flatMap((member) => {
      const measured = member.id === cluster.nodeId ? undefined : value(member);
      return measured === undefined ? [] : [{ labels: { peer: member.id }, value: measured }];
    });
}

function byTenant(field: keyof TenantSeries): (sources: MetricSources) => readonly Sample[] {
  return ({ tenants }) =>
    [...tenants()].map(([tenant, series]) => ({ labels: { tenant }, value: series[field] }));
}

function byShard(
  value: (state: ShardState, id: ShardId) => number,
): (sources: MetricSources) => readonly Sample[] {
  return ({ group: { ops: { shards: { state, isSharded } } } }) =>
    (isSharded ? state.roster.shards : [])
      .map(({ id }) => ({ labels: { shard: shortShardId(id) }, value: value(state, id) }));
}

/** A sample for each entry, with the entry's key as the value of `label`. */
function samplesBy(label: string, values: Iterable<readonly [string | number, number]>): Sample[] {
  return Array.from(values, ([key, value]) => ({ labels: { [label]: key }, value }));
}

const ROLES = ["leader", "follower", "candidate", "pre_candidate", "learner", "replica"];

const CLIENT_FAMILIES: readonly MetricFamily[] = [
  histogram(
    "command_duration_seconds",
    "From the arrival of a command to its reply, its commit included.",
    byCommand(({ latencyMs }) => latencyMs),
  ),
  counter(
    "command_run_seconds_total",
    "Time that commands ran, without waiting.",
    byCommand(({ totalMs }) => totalMs / 1000),
  ),
  counter(
    "commands_failed_total",
    "Commands that answered an error.",
    byCommand(({ failed }) => failed),
  ),
  counter(
    "commands_rejected_total",
    "Commands that were refused before they ran.",
    byCommand(({ rejected }) => rejected),
  ),
  counter(
    "errors_total",
    "Errors answered, by their code.",
    ({ server }) => samplesBy("code", server.metrics.errors),
  ),
  gauge("clients", "Open RESP connections.", ({ server }) => server.sessions.size),
  counter(
    "connections_received_total",
    "RESP connections accepted.",
    ({ server }) => server.metrics.connectionsReceived,
  ),
  counter(
    "connections_rejected_total",
    "RESP connections over maxclients.",
    ({ server }) => server.metrics.connectionsRejected,
  ),
  counter(
    "subscribers_closed_total",
    "Subscribers that were closed, as they may have missed messages.",
    ({ server }) => server.metrics.missedSubscribers,
  ),
  counter(
    "publishes_delayed_total",
    "Times that a publisher waited for another node or shard.",
    ({ server }) => server.metrics.delayedPublishes,
  ),
  counter("received_bytes_total", "Bytes from RESP clients.", (s) => s.server.metrics.bytesIn),
  counter("sent_bytes_total", "Bytes to RESP clients.", (s) => s.server.metrics.bytesOut),
  counter(
    "http_requests_total",
    "HTTP requests answered, by status code.",
    ({ http }) => samplesBy("code", http?.answers ?? []),
  ),
  counter(
    "http_received_bytes_total",
    "Bytes of the bodies of HTTP requests.",
    ({ http }) => http?.bytesIn ?? 0,
  ),
  counter(
    "http_sent_bytes_total",
    "Bytes of the bodies of HTTP answers and of event streams.",
    ({ http }) => http?.bytesOut ?? 0,
  ),
  gauge(
    "http_requests_under_way",
    "HTTP requests that are not answered yet.",
    ({ http }) => http?.inProgress ?? 0,
  ),
  gauge("http_streams", "Open event streams.", ({ http }) => http?.streams ?? 0),
  counter(
    "http_streams_dropped_total",
    "Event streams ended because their reader was too slow.",
    ({ http }) => http?.streamsDropped ?? 0,
  ),
];

const RAFT_FAMILIES: readonly MetricFamily[] = [
  gauge("raft_term", "Current term.", ({ raft }) => raft.term),
  gauge(
    "raft_role",
    "1 for the role that this node has.",
    ({ cluster }) => samplesBy("role", ROLES.map((role) => [role, Number(role === cluster.role)])),
  ),
  gauge("raft_leader", "Node that leads; 0: unknown.", ({ raft }) => raft.leader),
  gauge("raft_commit_index", "Last entry known to be committed.", ({ raft }) => raft.commit),
  gauge(
    "raft_applied_index",
    "Last entry applied to the data.",
    ({ group }) => group.ops.applied.index,
  ),
  gauge(
    "raft_unsynced_age_seconds",
    "Age of the oldest write that this node has not synced.",
    ({ group }) => group.durability.unsyncedMs / 1000,
  ),
  gauge(
    "raft_memory_path",
    "1 while writes of memory durability do not wait for disks.",
    ({ group }) => Number(group.durability.path === "memory"),
  ),
  gauge("raft_last_index", "Last entry of the log.", ({ raft }) => raft.lastIndex),
  gauge(
    "raft_snapshot_index",
    "Entries up to this one are gone from the log.",
    ({ group }) => group.snapshotIndex,
  ),
  gauge(
    "raft_peer_lag_entries",
    "Entries that a peer lacks, as the leader knows.",
    byPeer(({ lag }) => lag),
  ),
  gauge(
    "raft_peer_connected",
    "Whether there is a connection to a peer.",
    byPeer(({ isConnected }) => isConnected ? 1 : 0),
  ),
  gauge(
    "raft_peer_tls",
    "Whether the connection to a peer speaks TLS.",
    byPeer(({ isSecure }) => isSecure ? 1 : 0),
  ),
  gauge(
    "raft_peer_disk_full",
    "Whether the disk of a peer is nearly full, as it says.",
    byPeer(({ isDiskFull }) => isDiskFull ? 1 : 0),
  ),
  gauge(
    "state_version",
    "Version of the state machine that the log is at.",
    ({ group }) => group.ops.applied.version,
  ),
  gauge(
    "wall_clock_ahead_seconds",
    "How far the wall clock is ahead of log time, which counts what passes.",
    ({ group }) => group.ops.applied.wall.offsetMs / 1000,
  ),
  gauge(
    "backup_age_seconds",
    "For how long the backup has lacked writes.",
    ({ cluster: { backup } }) => backup?.ageMs === undefined ? [] : backup.ageMs / 1000,
  ),
  gauge("backup_index", "Last entry in the backup.", ({ cluster }) => cluster.backup?.index ?? []),
  gauge(
    "backup_snapshot_time_seconds",
    "Time of day of the newest snapshot in the backup.",
    ({ cluster: { backup } }) =>
      backup?.snapshotTimeMs === undefined ? [] : backup.snapshotTimeMs / 1000,
  ),
  gauge(
    "backup_failures",
    "How often the last attempts to write the backup have failed.",
    ({ cluster }) => cluster.backup?.failures ?? [],
  ),
  gauge(
    "verify_time_seconds",
    "Time of day at which the last verification began.",
    ({ cluster: { verification: last } }) => last ? last.timeMs / 1000 : [],
  ),
  gauge(
    "verify_ok",
    "1 if it found all members intact and equal.",
    ({ cluster: { verification: last } }) => last ? Number(last.result === "ok") : [],
  ),
  counter("snapshots_made_total", "Snapshots made.", ({ snapshots }) => snapshots.made),
  counter("snapshots_sent_total", "Snapshots sent to peers.", ({ snapshots }) => snapshots.sent),
  counter(
    "snapshots_installed_total",
    "Snapshots installed here.",
    ({ snapshots }) => snapshots.installed,
  ),
];

const STORAGE_FAMILIES: readonly MetricFamily[] = [
  histogram(
    "log_fsync_seconds",
    "Commits of the log, each an fsync.",
    ({ storage }) => storage.log.metrics.fsyncMs,
  ),
  gauge("log_bytes", "Bytes of entries in the log.", ({ storage }) => storage.log.bytes),
  gauge("state_bytes", "Bytes of state.db and its WAL.", ({ storage }) => storage.stateBytes()),
  gauge(
    "state_durable_index",
    "Last entry whose effect is in state.db.",
    ({ storage }) => storage.ops.durable.index,
  ),
  gauge("keys", "Keys, by database.", ({ group: { ops } }) => {
    const databases = ops.databases(DEFAULT_TENANT);
    return databases.filter((db) => db === 0 || ops.size(db) > 0)
      .map((db) => ({ labels: { db }, value: ops.size(db) }));
  }),
  gauge("cache_bytes", "Keys and values in memory.", (s) => s.storage.ops.memory.heldBytes),
  gauge("cache_dirty_bytes", "Of them, not yet written.", (s) => s.storage.ops.memory.dirtyBytes),
  counter("cache_lookups_total", "Lookups of keys.", (s) => s.storage.ops.memory.lookups),
  counter(
    "cache_misses_total",
    "Lookups that memory could not answer.",
    (s) => s.storage.ops.memory.misses,
  ),
  histogram(
    "disk_read_wait_seconds",
    "Waits of clients for data from a slow disk.",
    (s) => s.storage.ops.misses.waitMs,
  ),
  counter(
    "disk_loads_total",
    "Keys, pages and ranges that were read from a slow disk beside the loop.",
    (s) => s.storage.ops.misses.loads,
  ),
  counter(
    "evicted_keys_total",
    "Keys evicted, as maxmemory-policy says.",
    ({ group }) => group.keyMetrics.evictedKeys,
  ),
  gauge(
    "held_elements",
    "Popped elements that await their delivery, on all nodes.",
    ({ group }) => group.held.elements,
  ),
  gauge("held_elements_bytes", "Size of the held elements.", ({ group }) => group.held.bytes),
  counter(
    "put_back_elements_total",
    "Held elements that returned to their key, as they may not have been delivered.",
    ({ group }) => group.keyMetrics.putBackElements,
  ),
  counter(
    "discarded_elements_total",
    "Held elements that could not return, as their key had expired or was replaced.",
    ({ group }) => group.keyMetrics.discardedElements,
  ),
  gauge(
    "data_bytes",
    "Size of the data as maxmemory counts it, by database.",
    ({ group: { ops } }) =>
      ops.databases(DEFAULT_TENANT).map((db) => ({ labels: { db }, value: ops.usage.bytes(db) }))
        .filter(({ value }) => value > 0),
  ),
  gauge(
    "maxmemory_bytes",
    "The limit of maxmemory; 0: none.",
    ({ group }) => group.dataLimits.maxBytes,
  ),
  counter(
    "expired_keys_total",
    "Keys deleted as their time had come.",
    ({ group }) => group.keyMetrics.expiredKeys,
  ),
  counter(
    "command_defects_total",
    "Commands that were undone because of a server bug.",
    ({ group }) => group.keyMetrics.defects,
  ),
  gauge(
    "remembered_replies",
    "Replies remembered by idempotency key.",
    ({ storage }) => storage.ops.replies.size + storage.metadata.idempotency.size,
  ),
  gauge(
    "changes_trimmed_index",
    "Changes up to this entry are gone.",
    ({ storage }) => storage.metadata.changes.trimmedIndex,
  ),
  gauge(
    "disk_full",
    "1 while the disk has no space for writes.",
    ({ group }) => group.disk.isFull ? 1 : 0,
  ),
  gauge(
    "cluster_disk_full",
    "1 while too few voters have free disk space, and data are refused everywhere.",
    ({ group }) => group.disk.acceptsData ? 0 : 1,
  ),
];

/** A problem, as far as the metrics show it. */
type CountedProblem = Pick<
  NonNullable<ClusterStatus["problems"]>[number],
  "code" | "severity" | "node"
>;

/** The problem of a node that waits for its cluster, and so refuses every command. */
const NO_CLUSTER: CountedProblem = { code: "no_leader", severity: "critical" };

function healthGauge(
  name: string,
  help: string,
  read: (problems: readonly CountedProblem[]) => readonly Sample[],
): MetricFamily {
  const withoutCluster = read([NO_CLUSTER]);
  return { ...gauge(name, help, ({ cluster }) => read(cluster.problems ?? [])), withoutCluster };
}

const HEALTH_FAMILIES: readonly MetricFamily[] = [
  healthGauge(
    "health_problems",
    "Number of problems of the cluster, by severity.",
    (problems) =>
      ["warning", "critical"].map((severity) => ({
        labels: { severity },
        value: problems.filter((problem) => problem.severity === severity).length,
      })),
  ),
  healthGauge(
    "health_problem",
    "Current problems, by code and by the node that has them; node 0: the cluster.",
    (problems) =>
      [...Map.groupBy(problems, ({ code, node }) => `${code} ${node}`).values()].map((same) => {
        const [{ code, severity, node = 0 }] = same;
        return { labels: { code, severity, node }, value: same.length };
      }),
  ),
];

const TENANT_FAMILIES: readonly MetricFamily[] = [
  gauge("tenants", "Number of tenants.", ({ storage }) => storage.metadata.tenants.size || []),
  gauge("tenant_keys", "Keys, by tenant.", byTenant("keys")),
  gauge("tenant_used_bytes", "Size as the tenant's maxmemory counts it.", byTenant("usedBytes")),
  gauge("tenant_maxmemory_bytes", "The tenant's maxmemory; 0: none.", byTenant("maxBytes")),
  gauge("tenant_connections", "Connections and event streams.", byTenant("connections")),
  counter("tenant_commands_total", "Commands that have run.", byTenant("commands")),
  counter(
    "tenant_commands_rejected_total",
    "Commands that were refused before they ran.",
    byTenant("rejected"),
  ),
];

const PROCESS_FAMILIES: readonly MetricFamily[] = [
  gauge("info", "1; what runs, in labels.", ({ sqliteVersion, cluster }) => [{
    labels: {
      version: BALSA_VERSION,
      runtime: `${RUNTIME_NAME} ${RUNTIME_VERSION}`,
      sqlite: sqliteVersion,
      node: cluster.nodeId,
    },
    value: 1,
  }]),
  histogram(
    "loop_delay_seconds",
    "How late the timers of the event loop were.",
    ({ loopDelayMs }) => loopDelayMs,
  ),
  counter(
    "loop_stalls_total",
    "Delays of the event loop of 5 ms or more.",
    ({ stalls }) => [...stalls].map(([cause, { count }]) => ({ labels: { cause }, value: count })),
  ),
  counter(
    "loop_stall_seconds_total",
    "The duration of those delays.",
    ({ stalls }) => [...stalls].map(([cause, { ms }]) => ({ labels: { cause }, value: ms / 1000 })),
  ),
  counter(
    "clock_jumps_total",
    "Times that the wall clock was set by over half a second.",
    ({ group }) => group.time.jumps,
  ),
  gauge("start_time_seconds", "Unix time of the start.", ({ startedMs }) => startedMs / 1000),
  gauge("resident_memory_bytes", "Memory of the process.", () => process.memoryUsage().rss),
  gauge(
    "memory_budget_bytes",
    "Memory that the process may use.",
    ({ server }) => server.budget.plan.totalBytes,
  ),
  gauge(
    "memory_account_bytes",
    "Memory in use, by account.",
    ({ server }) =>
      samplesBy("account", server.budget.usage.map((each) => [each.name, each.bytes])),
  ),
  gauge(
    "memory_account_max_bytes",
    "The limit of each account.",
    ({ server }) =>
      samplesBy("account", server.budget.usage.map(({ name, bytesMax }) => [name, bytesMax])),
  ),
  counter(
    "memory_collections_total",
    "Garbage collections that were forced near the memory limit.",
    ({ server }) => server.budget.gcCount,
  ),
  counter("cpu_seconds_total", "Processor time of the process.", () => {
    const { user, system } = process.cpuUsage();
    return (user + system) / 1e6;
  }),
];

const SHARD_FAMILIES: readonly MetricFamily[] = [
  gauge(
    "shard_own",
    "1 for the shard of this node.",
    byShard(({ self }, id) => Number(id === self)),
  ),
  gauge(
    "shard_slots",
    "Hash slots of the default tenant on a shard.",
    byShard(({ runs }, id) => countSlots(hashSlotsIn(slotsOf(runs, id), 0))),
  ),
  gauge(
    "shard_up",
    "0 if this node's shard reaches no leader of that one.",
    byShard(({ nodes }, id) => Number(!nodes[id]?.isDown)),
  ),
  gauge(
    "shard_moving_slots",
    "Slots in unfinished moves from or to this node's shard.",
    ({ group }) => {
      const moves = group.ops.shards.state.moves.filter((move) => !hasEnded(move));
      const byRoute = Map.groupBy(moves, ({ source, target }) => source + target);
      return [...byRoute.values()].map((same) => ({
        labels: { source: shortShardId(same[0].source), target: shortShardId(same[0].target) },
        value: countSlots(same.flatMap(({ slots }) => slots)),
      }));
    },
  ),
];

/** All metrics of GET /metrics. */
export const FAMILIES: readonly MetricFamily[] = [
  ...HEALTH_FAMILIES,
  ...CLIENT_FAMILIES,
  ...RAFT_FAMILIES,
  ...SHARD_FAMILIES,
  ...STORAGE_FAMILIES,
  ...TENANT_FAMILIES,
  ...PROCESS_FAMILIES,
];
