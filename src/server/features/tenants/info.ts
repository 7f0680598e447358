import type { Bytes } from "../../../base/bytes.ts";
import { settingOf } from "../../../commands/tenant_admin/parameters.ts";
import type { Connections } from "../../connections.ts";
import type { RaftGroup } from "../../group.ts";
import { callsText, channelLines, formatSections, keyspaceSection } from "../monitoring/info.ts";
import { humanBytes } from "../monitoring/info_memory.ts";
import { formatLines, type InfoLines } from "../monitoring/info_sources.ts";
import { keySizesSection } from "../monitoring/key_sizes.ts";
import type { TenantActivity } from "./activity.ts";

export interface TenantInfoSources {
  readonly connections: Connections;
  readonly group: RaftGroup;
}

type Section = (activity: TenantActivity, sources: TenantInfoSources) => InfoLines;

/** The node's own fields that a tenant sees, by section. */
const SHARED_FIELDS: Readonly<Record<string, RegExp>> = {
  server:
    /^(redis_|balsa_|os$|arch_bits|process_id|run_id|tcp_port|server_time|uptime|hz|availab|proxied)/,
  memory: /^(command_memory_limit|total_system_memory(_human)?)$/,
  persistence:
    /^((async_)?loading|aof_enabled|aof_rewrite|rdb_last_save_time)|_(in_progress|status)$/,
  replication: /./,
  modules: /./,
  cluster: /./,
};

const TENANT_SECTIONS: Readonly<Record<string, Section>> = {
  server: ({ tenant }) => [["tenant", tenant.name]],
  clients,
  memory,
  stats,
  commandstats,
  errorstats: ({ statistics }) =>
    [...statistics.errors].map(([code, count]) => [`errorstat_${code}`, `count=${count}`]),
  keyspace: ({ tenant }, { group }) => keyspaceSection(group, tenant.id),
  keysizes: ({ tenant }, { group }) => keySizesSection(group.ops, tenant.id),
};

/** The text of INFO for a tenant. */
export function formatTenantInfo(
  sections: readonly string[],
  sources: TenantInfoSources,
  nodeSection: (name: string) => Bytes,
  activity: TenantActivity,
): Bytes {
  return formatSections(sections, (name) => {
    const tenantLines = TENANT_SECTIONS[name]?.(activity, sources);
    if (SHARED_FIELDS[name] === undefined) return tenantLines && formatLines(tenantLines);
    const lines = [...nodeSection(name).matchAll(/^([^#:\r\n]+):(.*)$/gm)]
      .map(([, field, value]) => [field, value] as const);
    const sharedLines = lines.filter(([field]) => SHARED_FIELDS[name].test(field));
    return formatLines([...sharedLines, ...tenantLines ?? []]);
  });
}

function clients({ tenant, connections, streams }: TenantActivity): InfoLines {
  const all = [...connections];
  return [
    ["connected_clients", all.length + streams],
    ["maxclients", tenant.limits.maxclients],
    ["blocked_clients", all.filter(({ blocked }) => blocked).length],
    ["tracking_clients", all.filter(({ tracking }) => tracking).length],
    ["pubsub_clients", all.filter(({ type }) => type === "pubsub").length],
    ["watching_clients", all.filter(({ watches }) => watches?.keys.length).length],
  ];
}

function memory(activity: TenantActivity, { group }: TenantInfoSources): InfoLines {
  const { tenant } = activity;
  const { dataLimits, scripting } = group;
  const used = dataLimits.usedBytes({ tenant: tenant.id });
  const data = dataLimits.dataBytes({ tenant: tenant.id });
  activity.peakBytes = Math.max(activity.peakBytes, used);
  const scripts = scripting.table.usage(tenant.id);
  const libraries = scripting.librariesOf(tenant.id);
  const sizeLines = (name: string, bytes: number) =>
    [[name, bytes], [`${name}_human`, humanBytes(bytes)]] as const;
  return [
    ...sizeLines("used_memory", used),
    ...sizeLines("used_memory_peak", activity.peakBytes),
    ["used_memory_overhead", used - data],
    ["used_memory_dataset", data],
    ...sizeLines("used_memory_scripts", scripts.bytes),
    ["used_memory_functions", libraries.bytes],
    ["number_of_cached_scripts", scripts.count],
    ["number_of_functions", libraries.functionCount],
    ["number_of_libraries", libraries.all.length],
    ...sizeLines("maxmemory", tenant.limits.maxmemory),
    ["maxmemory_policy", settingOf(tenant, "maxmemory-policy")],
    ["max_work", tenant.limits["max-work"]],
    ["lazyfree_pending_objects", 0],
  ];
}

function stats({ tenant, statistics }: TenantActivity, sources: TenantInfoSources): InfoLines {
  const { commands, events } = statistics;
  const pubsub = sources.connections.channels.of(tenant.id);
  return [
    ["total_connections_received", statistics.connections],
    ["total_commands_processed", [...commands.values()].reduce((sum, { calls }) => sum + calls, 0)],
    ["rejected_connections", statistics.rejectedConnections],
    ["expired_keys", events.expired],
    ["evicted_keys", events.evicted],
    ["keyspace_hits", events.hits],
    ["keyspace_misses", events.misses],
    ["total_error_replies", statistics.errorReplies],
    ...channelLines(pubsub, sources.group.ops.shards.isSpread(tenant.id)),
  ];
}

function commandstats({ statistics }: TenantActivity): InfoLines {
  return [...statistics.commands].map(([name, counts]) => [`cmdstat_${name}`, callsText(counts)]);
}
