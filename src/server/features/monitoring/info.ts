import { databaseNumber, DEFAULT_TENANT, type TenantId } from "../../../storage/databases.ts";
import {
  type BackupHealth,
  formatLines,
  type InfoLines,
  type InfoSources,
} from "./info_sources.ts";
import { machine, release, type } from "node:os";
import process from "node:process";
import { type Bytes, utf8Encode } from "../../../base/bytes.ts";
import { MODULES } from "../../../commands/module_types.ts";
import { BALSA_VERSION, REDIS_VERSION } from "../../../constants.ts";
import { RUNTIME_NAME, RUNTIME_VERSION } from "../../../runtime/runtime.ts";
import { metricsSince } from "../../metrics/key_metrics.ts";
import { memorySection } from "./info_memory.ts";
import { unusedText } from "./info_unused.ts";
import { keySizesSection } from "./key_sizes.ts";
import { isVoter } from "../../../raft/quorum.ts";
import { proxiedRoleOf, roleOf } from "../../cluster/role.ts";
import type { SlowCounts } from "./slow_log.ts";
import type { ChannelSpace } from "../../../commands/pubsub/view.ts";
import type { PubSub } from "../pubsub/pubsub.ts";

type Lines = InfoLines;
type Section = (sources: InfoSources) => Lines;

const SECTIONS: Record<string, Section> = {
  server: serverSection,
  clients: clientsSection,
  memory: memorySection,
  persistence: persistenceSection,
  stats: statsSection,
  replication: replicationSection,
  threads: threadsSection,
  cpu: cpuSection,
  modules: modulesSection,
  commandstats: commandStatsSection,
  latencystats: latencyStatsSection,
  errorstats: errorStatsSection,
  cluster: clusterSection,
  raft: raftSection,
  hotkeys: hotKeysSection,
  keyspace: ({ group }) => keyspaceSection(group, DEFAULT_TENANT),
  keysizes: ({ group }) => keySizesSection(group.ops, DEFAULT_TENANT),
};
const NOT_IN_DEFAULT = new Set(["commandstats", "latencystats", "keysizes", "threads"]);
/** Left out of "all", which many programs request every few seconds, because it reads many keys. */
const NOT_IN_ALL = "keysizes";

/** The sections in the order of the reply, each with its first line. */
const HEADINGS = Object.keys(SECTIONS).map((name) => {
  const title = name === "cpu" ? "CPU" : `${name[0].toUpperCase()}${name.slice(1)}`;
  return { name, heading: `# ${title}\r\n` };
});

/** The text of INFO for these sections, with their names in lower case. */
export function formatInfo(names: readonly string[], sources: InfoSources): Bytes {
  return formatSections(names, (name) => formatLines(SECTIONS[name](sources)) + unusedText(name));
}

/** Like `formatInfo`, with the text that `textOf` returns for each section; undefined omits it. */
export function formatSections(
  names: readonly string[],
  textOf: (name: string) => Bytes | undefined,
): Bytes {
  const everything = names.includes("everything");
  const all = everything || names.includes("all");
  const byDefault = names.length === 0 || names.includes("default");
  let reply = "";
  for (const { name, heading } of HEADINGS) {
    const wanted = names.includes(name) || (all && (everything || name !== NOT_IN_ALL)) ||
      (byDefault && !NOT_IN_DEFAULT.has(name));
    const text = wanted ? textOf(name) : undefined;
    if (text !== undefined) reply += `${reply === "" ? "" : "\r\n"}${heading}${text}`;
  }
  return reply;
}

function hotKeysSection({ hotKeys }: InfoSources): Lines {
  const report = hotKeys.report();
  if (report === undefined) return [];
  return [
    ["hotkeys-tracking-active", report.isActive ? 1 : 0],
    ["hotkeys-cmd-cpu-time", Math.round(report.totalUs / 1000)],
  ];
}

function modulesSection(): Lines {
  return MODULES.map(({ name, version }) => [
    "module",
    `name=${name},ver=${version},api=1,filters=0,usedby=[],using=[],options=[]`,
  ]);
}

/** The name of the operating system. It is read once, because it cannot change. */
let osName: string | undefined;

function serverSection(sources: InfoSources): Lines {
  const { group, config, sqlite, respPort, startedMs, limits, runId } = sources;
  const { httpPort = 0, httpsPort = 0 } = sources.httpPorts();
  const uptimeSeconds = Math.floor((group.monotonicMs() - startedMs) / 1000);
  return [
    ["redis_version", REDIS_VERSION],
    ["balsa_version", BALSA_VERSION],
    ["redis_git_sha1", "00000000"],
    ["redis_git_dirty", 0],
    ["redis_build_id", 0],
    ["redis_mode", sources.mode?.isSpread ? "cluster" : "standalone"],
    ["balsa_sharded", Number(sources.group.ops.shards.isSharded)],
    ["os", osName ??= `${type()} ${release()} ${machine()}`],
    ["arch_bits", 64],
    ["runtime", `${RUNTIME_NAME} ${RUNTIME_VERSION}`],
    ["sqlite_driver", sqlite.name],
    ["sqlite_version", sqlite.version],
    ["process_id", process.pid],
    ["process_supervised", "no"],
    ["run_id", runId],
    ["tcp_port", respPort],
    ["http_port", httpPort],
    ["https_port", httpsPort],
    ["proxied", Number(sources.isProxied === true)],
    ["tenants", sources.tenantCount()],
    ["server_time_usec", group.wallMs() * 1000],
    ["uptime_in_seconds", uptimeSeconds],
    ["uptime_in_days", Math.floor(uptimeSeconds / 86400)],
    ["hz", limits.hz],
    ["configured_hz", limits.hz],
    // Seconds in 24 bits, as Redis keeps the time of a key's last use.
    ["lru_clock", Math.floor(group.wallMs() / 1000) & 0xffffff],
    ["multiplexing_api", RUNTIME_NAME],
    ["io_threads_active", 0],
    ["executable", process.execPath],
    ["data_directory", config.dataDirectory],
    ["listener0", `name=tcp,bind=${config.host},port=${respPort}`],
    ["config_file", utf8Encode(config.configFile ?? "")],
    ["availability_zone", limits.availabilityZone],
    ...noEffectLines(sources),
  ];
}

/** CONFIG SET must answer OK for a setting without effect, so INFO lists such settings. */
function noEffectLines({ withoutEffect }: InfoSources): Lines {
  const settings = withoutEffect();
  return [
    ["settings_without_effect", settings.length],
    ...settings.map(({ name, reason }) =>
      [`no_effect_${name.replaceAll("-", "_")}`, reason] as const
    ),
  ];
}

function clientsSection({ group, connections, admission, metrics, limits }: InfoSources): Lines {
  const { pause } = admission;
  const { active, blocked, subscribed, watching } = connections.totals;
  const blocking = group.waiters.countKeys(connections.blocking.unloggedWaits.all());
  return [
    ["connected_clients", connections.sessions.size],
    ["cluster_connections", connections.channels.peerCount],
    ["maxclients", limits.clientsMax],
    ["client_recent_max_input_buffer", metrics.recentInputBytes.value],
    ["client_recent_max_output_buffer", metrics.recentOutputBytes.value],
    ["blocked_clients", blocked + pause.heldCount],
    ["throttled_clients", admission.throttle.heldCount],
    ["tracking_clients", connections.tracking.clientCount],
    ["pubsub_clients", subscribed],
    ["watching_clients", watching],
    ["clients_in_timeout_table", 0],
    ["active_clients", active],
    ["total_watched_keys", connections.transactions.watchers.keyCount],
    ["total_blocking_keys", blocking.all],
    ["total_blocking_keys_on_nokey", blocking.unblockedByDeletion],
    ["pop_delivery", group.popDelivery(DEFAULT_TENANT)],
    ["held_elements", group.held.elements],
    ["held_elements_bytes", group.held.bytes],
    ["paused_reason", pause.mode === "none" ? "none" : "client_pause"],
    ["paused_actions", pause.mode],
    ["paused_timeout_milliseconds", Math.ceil(pause.leftMs(group.monotonicMs()))],
  ];
}

/** Whole seconds, or -1 for no time. */
function seconds(ms: number | undefined): number {
  return ms === undefined ? -1 : Math.floor(ms / 1000);
}

function persistenceSection({ group, backup, log, stateBytes, dumps }: InfoSources): Lines {
  const { metrics } = log;
  const baseBytes = stateBytes();
  return [
    ["loading", 0],
    ["async_loading", 0],
    ["current_save_keys_processed", dumps.progress.done],
    ["current_save_keys_total", dumps.progress.total],
    ["rdb_changes_since_last_save", dumps.changes],
    ["rdb_bgsave_in_progress", dumps.isSaving ? 1 : 0],
    ["rdb_last_save_time", Math.floor(dumps.savedAtMs / 1000)],
    ["rdb_last_bgsave_status", dumps.failures > 0 ? "err" : "ok"],
    ["rdb_last_bgsave_time_sec", seconds(dumps.lastDurationMs)],
    ["rdb_current_bgsave_time_sec", seconds(dumps.elapsedMs)],
    ["rdb_saves", dumps.saves],
    ["rdb_saves_consecutive_failures", dumps.failures],
    ["rdb_last_load_keys_expired", 0],
    ["rdb_last_load_keys_loaded", 0],
    ["aof_enabled", 1],
    ["aof_rewrite_in_progress", 0],
    ["aof_rewrite_scheduled", 0],
    ["aof_last_rewrite_time_sec", -1],
    ["aof_current_rewrite_time_sec", -1],
    ["aof_last_bgrewrite_status", "ok"],
    ["aof_last_write_status", group.disk.isLogFull ? "err" : "ok"],
    ["disk_full", group.disk.isFull ? 1 : 0],
    ["cluster_disk_full", group.disk.acceptsData ? 0 : 1],
    // The log is Redis's append-only file, and state.db its base.
    ["aof_current_size", log.bytes + baseBytes],
    ["aof_base_size", baseBytes],
    ["log_bytes", log.bytes],
    ["state_bytes", baseBytes],
    ["durable_applied_index", group.ops.durable.index],
    ["fsyncs", metrics.fsyncs],
    ["fsync_ms_total", metrics.fsyncMsTotal.toFixed(3)],
    ["fsync_ms_max", metrics.fsyncMsMax.toFixed(3)],
    ...backupLines(backup()),
  ];
}

/** The continuous backup: its state is absent on a node without a report from the leader. */
function backupLines({ status: backup, lacksShard }: BackupHealth): Lines {
  if (backup === undefined) return [["backup_enabled", 0]];
  const { index, ageMs = 0, snapshotIndex = 0, snapshotTimeMs = 0, failures = 0 } = backup;
  if (index === undefined) return [["backup_enabled", 1]];
  return [
    ["backup_enabled", 1],
    ["backup_index", index],
    ["backup_age_seconds", Math.floor(ageMs / 1000)],
    ["backup_snapshot_index", snapshotIndex],
    ["backup_snapshot_time", Math.floor(snapshotTimeMs / 1000)],
    ["backup_last_status", failures === 0 && !lacksShard ? "ok" : "err"],
  ];
}

function statsSection({ group, connections, metrics, slowLog }: InfoSources): Lines {
  const keyMetrics = metricsSince(metrics.keyMetricsAtReset, group.keyMetrics);
  const { refusalCounts } = connections.access;
  const pubsub = connections.channels.of(DEFAULT_TENANT);
  const { syncs } = group.replicas;
  return [
    ["total_connections_received", metrics.connectionsReceived],
    ["tracking_total_keys", connections.tracking.keyCount],
    ["tracking_total_items", connections.tracking.itemCount],
    ["tracking_total_prefixes", connections.tracking.prefixCount],
    ["total_commands_processed", metrics.commandsProcessed],
    ["instantaneous_ops_per_sec", metrics.operationsPerSecond],
    ["clock_jumps", group.time.jumps],
    ["clock_last_jump_ms", group.time.lastJumpMs],
    ["loop_late_ms_max", metrics.loopLateMsMax.toFixed(3)],
    ["total_net_input_bytes", metrics.bytesIn + metrics.sourceBytesIn],
    ["total_net_output_bytes", metrics.bytesOut],
    ["total_net_repl_input_bytes", metrics.sourceBytesIn],
    ["total_net_repl_output_bytes", metrics.replicaBytesOut],
    ["instantaneous_input_kbps", kib(metrics.bytesInPerSecond + metrics.sourceBytesInPerSecond)],
    ["instantaneous_output_kbps", kib(metrics.bytesOutPerSecond)],
    ["instantaneous_input_repl_kbps", kib(metrics.sourceBytesInPerSecond)],
    ["instantaneous_output_repl_kbps", kib(metrics.replicaBytesOutPerSecond)],
    ["total_reads_processed", metrics.socketReads],
    ["total_writes_processed", metrics.socketWrites],
    ["rejected_connections", metrics.connectionsRejected],
    ["sync_full", syncs.full],
    ["sync_partial_ok", syncs.partial],
    ["sync_partial_err", syncs.refused],
    ["expired_subkeys", keyMetrics.expiredFields],
    // Valkey's name.
    ["expired_fields", keyMetrics.expiredFields],
    ["expired_keys", keyMetrics.expiredKeys],
    // No read deletes an expired key.
    ["expired_subkeys_active", keyMetrics.expiredFields],
    ["expired_keys_active", keyMetrics.expiredKeys - keyMetrics.expiredAtWrite],
    ["expire_cycle_cpu_milliseconds", Math.round(metrics.expiryMs)],
    ["evicted_keys", keyMetrics.evictedKeys],
    ["put_back_elements", keyMetrics.putBackElements],
    ["discarded_elements", keyMetrics.discardedElements],
    ["client_query_buffer_limit_disconnections", metrics.oversizedRequests],
    ["client_output_buffer_limit_disconnections", metrics.oversizedOutputs],
    ["evicted_clients", connections.clientMemory.evictedCount],
    ["evicted_scripts", group.scripting.table.evictedCount],
    ["keyspace_hits", keyMetrics.hits],
    ["keyspace_misses", keyMetrics.misses],
    ["migrate_cached_sockets", connections.migrations.connections.idleCount],
    ["acl_access_denied_auth", refusalCounts.auth],
    ["acl_access_denied_cmd", refusalCounts.command],
    ["acl_access_denied_key", refusalCounts.key],
    ["acl_access_denied_channel", refusalCounts.channel],
    ["acl_access_denied_db", refusalCounts.database],
    ["latest_fork_usec", 0],
    ["total_forks", 0],
    ["total_error_replies", metrics.errorReplies],
    ["total_command_defects", keyMetrics.defects],
    ...channelLines(pubsub, group.ops.shards.isSpread(DEFAULT_TENANT)),
    ["pubsub_delayed_commands", metrics.delayedPublishes],
    ["pubsub_missed_message_disconnections", metrics.missedSubscribers],
    ["eventloop_cycles", metrics.turns],
    ["eventloop_duration_sum", Math.round(metrics.turnsMs * 1000)],
    ["eventloop_duration_cmd_sum", Math.round(metrics.commandsMs * 1000)],
    ["instantaneous_eventloop_cycles_per_sec", metrics.turnsPerSecond],
    ["instantaneous_eventloop_duration_usec", Math.round(metrics.recentTurnMs * 1000)],
    ["eventloop_cycles_with_clients_processing", metrics.turnsWithRequests],
    ["total_client_processing_events", metrics.socketReads],
    ["avg_pipeline_length_sum", metrics.requests],
    ["avg_pipeline_length_cnt", metrics.readsWithRequests],
    ["avg_pipeline_length", (metrics.requests / Math.max(1, metrics.readsWithRequests)).toFixed(2)],
    ["slowlog_commands_count", slowLog.counts.count],
    ["slowlog_commands_time_ms_max", slowLog.counts.maxMs.toFixed(2)],
    ["slowlog_commands_time_ms_sum", slowLog.counts.totalMs.toFixed(2)],
  ];
}

/** With several shards each node reports its own subscriptions, as PUBSUB does. */
export function channelLines(hub: PubSub, isSpread: boolean): Lines {
  const count = (space: ChannelSpace) => (isSpread ? hub.here : hub).nameCount(space);
  return [
    ["pubsub_channels", count("channel")],
    ["pubsub_patterns", count("pattern")],
    ["pubsubshard_channels", count("shard")],
  ];
}

function kib(bytes: number): string {
  return (bytes / 1024).toFixed(2);
}

/** The link to the leader, or to the server that the tenant follows. */
function linkLines(group: InfoSources["group"], tenant: TenantId): [string, string | number][] {
  const { isFollowing, state: { link, problem } } = group.sources.table.of(tenant);
  if (!isFollowing) return leaderLinkLines(group);
  const silentSeconds = group.sources.silentSeconds(tenant);
  const isUp = link === "connected";
  const lines: [string, string | number][] = [
    ["master_last_io_seconds_ago", isUp ? silentSeconds : -1],
    ["master_sync_in_progress", link === "sync" ? 1 : 0],
    ["master_link_state", link],
  ];
  if (!isUp) lines.push(["master_link_down_since_seconds", silentSeconds]);
  return problem === "" ? lines : [...lines, ["master_link_problem", oneLine(problem)]];
}

function leaderLinkLines(group: InfoSources["group"]): [string, number][] {
  const { leader, contactMs } = group.raft.status();
  const silentSeconds = Math.max(0, Math.floor((group.monotonicMs() - contactMs) / 1000));
  const seconds = Number.isFinite(silentSeconds) ? silentSeconds : -1;
  return [
    ["master_last_io_seconds_ago", leader === 0 ? -1 : seconds],
    ["master_sync_in_progress", group.isReceivingSnapshot ? 1 : 0],
    ...(leader === 0 ? [["master_link_down_since_seconds", seconds] as [string, number]] : []),
  ];
}

function replicationSection(sources: InfoSources): Lines {
  const { group, admission, parameters, log, isProxied, tenant = DEFAULT_TENANT } = sources;
  const view = isProxied ? proxiedRoleOf(group, tenant) : roleOf(group, tenant);
  const { id, offset, backlog, problem } = group.replicas.of(tenant);
  // `id` and `offset` describe the stream to Redis replicas. Without one, `id` is undefined.
  const isFollowing = group.sources.table.isFollowing(tenant);
  const isVoting = isVoter(group.raft.status().configuration, log.identity!.nodeId);
  let lines: [string, string | number][];
  if (view.role === "master") {
    const awaited = view.replicas.filter((each) => each.isAwaited);
    lines = [["role", "master"], ["connected_slaves", awaited.length]];
    for (const [i, { host, port, offset, silentSeconds }] of view.replicas.entries()) {
      const text = `ip=${host},port=${port},state=online,offset=${offset},lag=${silentSeconds}`;
      lines.push([`slave${i}`, text]);
    }
  } else {
    // Sentinel never promotes a replica with priority 0.
    const memberPriority = isVoting ? 100 : 0;
    lines = [
      ["role", "slave"],
      ["master_host", view.leaderHost],
      ["master_port", view.leaderPort],
      ["master_link_status", view.state === "connected" ? "up" : "down"],
      ...linkLines(group, tenant),
      ["slave_read_repl_offset", view.offset],
      ["slave_repl_offset", view.offset],
      ["slave_priority", isFollowing ? parameters.number("replica-priority") : memberPriority],
      ["slave_read_only", isFollowing ? 1 : 0],
      ["replica_announced", parameters.flag("replica-announced") ? 1 : 0],
      ["connected_slaves", 0],
    ];
  }
  const { min, connectedCount } = admission.replicaLimit;
  if (min > 0) lines.push(["min_slaves_good_slaves", connectedCount]);
  if (problem !== "") lines.push(["repl_stream_problem", oneLine(problem)]);
  const offsetWithoutStream = isFollowing ? Math.max(0, view.offset) : log.lastIndex;
  return [
    ...lines,
    ["master_failover_state", "no-failover"],
    ["master_replid", id ?? (log.identity?.clusterId ?? "").padEnd(40, "0")],
    ["master_replid2", "0".repeat(40)],
    ["master_repl_offset", id === undefined ? offsetWithoutStream : offset],
    ["second_repl_offset", -1],
    ["repl_backlog_active", id === undefined ? 0 : 1],
    ["repl_backlog_size", backlog.bytesMax],
    ["repl_backlog_first_byte_offset", id === undefined ? 0 : offset - backlog.bytes + 1],
    ["repl_backlog_histlen", backlog.bytes],
  ];
}

/** The main thread serves all sockets. */
function threadsSection({ connections: { sessions }, metrics }: InfoSources): Lines {
  const { socketReads, socketWrites } = metrics;
  return [["io_thread_0", `clients=${sessions.size},reads=${socketReads},writes=${socketWrites}`]];
}

function cpuSection({ metrics }: InfoSources): Lines {
  const { user, system } = process.cpuUsage();
  // Bun and Deno report no CPU time per thread. The main thread uses nearly all of the total.
  const main = (process as { threadCpuUsage?: typeof process.cpuUsage }).threadCpuUsage?.() ??
    { user, system };
  return [
    ["used_cpu_sys", (system / 1e6).toFixed(6)],
    ["used_cpu_user", (user / 1e6).toFixed(6)],
    ["used_cpu_sys_children", "0.000000"],
    ["used_cpu_user_children", "0.000000"],
    ["used_cpu_sys_main_thread", (main.system / 1e6).toFixed(6)],
    ["used_cpu_user_main_thread", (main.user / 1e6).toFixed(6)],
    ["used_active_time_main_thread", (metrics.turnsMs / 1000).toFixed(6)],
  ];
}

function commandStatsSection({ metrics, slowLog }: InfoSources): Lines {
  return [...metrics.commands].map(([name, counts]) => [
    `cmdstat_${name}`,
    callsText(counts) + slowFields(slowLog.countsByCommand.get(name)),
  ]);
}

export type CallCounts = Record<"calls" | "totalMs" | "rejected" | "failed", number>;

/** The value of a line of INFO commandstats. */
export function callsText({ calls, totalMs, rejected, failed }: CallCounts): string {
  const perCall = calls === 0 ? "0.00" : (totalMs * 1000 / calls).toFixed(2);
  return `calls=${calls},usec=${Math.round(totalMs * 1000)},usec_per_call=${perCall},` +
    `rejected_calls=${rejected},failed_calls=${failed}`;
}

function slowFields(counts: SlowCounts | undefined): string {
  if (counts === undefined) return "";
  return `,slowlog_count=${counts.count},slowlog_time_ms_sum=${counts.totalMs.toFixed(2)}` +
    `,slowlog_time_ms_max=${counts.maxMs.toFixed(2)}`;
}

function latencyStatsSection({ metrics, limits }: InfoSources): Lines {
  if (!limits.tracksLatency) return [];
  const called = [...metrics.commands].filter(([, { calls }]) => calls > 0);
  return called.map(([name, { latencyMs }]) => {
    const textOf = (percent: number) =>
      `p${percent}=${(latencyMs.percentile(percent) * 1000).toFixed(3)}`;
    return [`latency_percentiles_usec_${name}`, limits.latencyPercentiles.map(textOf).join(",")];
  });
}

function errorStatsSection({ metrics }: InfoSources): Lines {
  return [...metrics.errors].map(([code, count]) => [`errorstat_${code}`, `count=${count}`]);
}

/** Clients of Redis Cluster look here before they ask for slots. */
function clusterSection({ mode }: InfoSources): Lines {
  return [["cluster_enabled", Number(mode?.isEnabled === true)]];
}

function raftSection({ group, log }: InfoSources): Lines {
  const status = group.raft.status();
  const { learners, replicas = [] } = status.configuration;
  const lines: [string, string | number][] = [
    ["raft_role", status.role],
    ["raft_node_id", status.id],
    ["raft_cluster_id", log.identity?.clusterId ?? ""],
    ["raft_term", status.term],
    ["raft_voted_for", status.votedFor],
    ["raft_leader", status.leader],
    ["raft_commit", status.commit],
    ["raft_applied", status.applied],
    ["raft_last_index", status.lastIndex],
    ["raft_last_term", status.lastTerm],
    ["raft_persisted_index", status.persistedIndex],
    ["raft_durable_commit", status.durableCommit],
    ["raft_write_path", group.durability.path],
    ["raft_unsynced_ms", group.durability.unsyncedMs],
    ["raft_snapshot_index", log.snapshot.index],
    ["raft_snapshot_term", log.snapshot.term],
    ["raft_log_bytes", log.bytes],
    ["raft_digest", group.ops.applied.digest.toString(16).padStart(8, "0")],
    ["raft_state_version", group.versions.applied],
    ["raft_state_version_known", group.versions.newest],
    ["raft_log_time_ms", group.ops.applied.logTimeMs],
    ["raft_wall_ahead_ms", group.ops.applied.wall.offsetMs],
    ["raft_log_writer", log.writer],
    ["raft_fsyncs", log.metrics.fsyncs],
    ["raft_fsync_ms_total", log.metrics.fsyncMsTotal.toFixed(3)],
    ["raft_fsync_ms_max", log.metrics.fsyncMsMax.toFixed(3)],
    ["raft_voters", status.configuration.voters.length],
    ["raft_learners", learners.length - replicas.length],
    ["raft_replicas", replicas.length],
  ];
  for (const peer of status.peers) {
    lines.push([
      `raft_peer_${peer.id}`,
      `state=${peer.state},match=${peer.match},lag=${status.lastIndex - peer.match},` +
      `next=${peer.next},inflight=${peer.inflight},active=${peer.active ? 1 : 0}`,
    ]);
  }
  return lines;
}

function oneLine(text: Bytes): Bytes {
  return text.replace(/[\r\n]+/g, " ");
}

export function keyspaceSection(
  group: Pick<InfoSources["group"], "ops" | "time">,
  tenant: TenantId,
): Lines {
  const lines: [string, string][] = [];
  for (const db of group.ops.databases(tenant)) {
    const keys = group.ops.size(db);
    const expires = group.ops.sizeWithExpiry(db);
    if (keys === 0) continue;
    const ttl = group.ops.usage.averageTtlMs(db, group.time.nowMs());
    const hashes = group.ops.sizeWithFieldExpiry(db);
    // No fifth field, such as Valkey's name for `subexpiry`: redis_exporter would ignore the line.
    const counts = `keys=${keys},expires=${expires},avg_ttl=${ttl},subexpiry=${hashes}`;
    lines.push([`db${databaseNumber(db)}`, counts]);
  }
  return lines;
}
