import { totalmem } from "node:os";
import process from "node:process";
import { RUNTIME_NAME } from "../../../runtime/runtime.ts";
import { DEFAULT_TENANT } from "../../../storage/databases.ts";
import type { InfoLines, InfoSources } from "./info_sources.ts";
import type { MemoryBudget } from "../../memory/budget.ts";

/** The lines of INFO memory, most of which MEMORY STATS has too. */
export function memorySection(sources: InfoSources): InfoLines {
  const { group, metrics, config, cache, logCacheBytes, programBytes } = sources;
  const { heldBytes, dirtyBytes, freeBytes, freedObjects } = cache();
  const { scripting, dataLimits } = group;
  const scripts = scripting.table.usage(DEFAULT_TENANT);
  const libraries = scripting.librariesOf(DEFAULT_TENANT);
  const { rss, heapTotal, heapUsed } = process.memoryUsage();
  const systemBytes = totalmem();
  // Bun counts off-heap buffers in `heapUsed`, but not in `heapTotal`.
  const active = Math.max(heapTotal, heapUsed);
  const clients = sources.connections.totals;
  const clientBytes = clients.normalBytes + clients.replicaBytes;
  // As in Redis, this is the value compared with maxmemory: all data, in memory or on disk.
  const used = dataLimits.usedBytes();
  const data = dataLimits.dataBytes();
  const nowMs = group.monotonicMs();
  const { bytes: peak, atMs: peakAtMs } = dataLimits.updatePeak(nowMs);
  // The live memory by the node's own accounting. used_memory_heap also includes garbage.
  const liveBytes = programBytes + logCacheBytes() + clientBytes + scripts.bytes + heldBytes;
  return [
    ["used_memory", used],
    ["used_memory_human", humanBytes(used)],
    ["used_memory_rss", rss],
    ["used_memory_rss_human", humanBytes(rss)],
    ["used_memory_peak", peak],
    ["used_memory_peak_human", humanBytes(peak)],
    ["used_memory_peak_time", Math.floor((group.wallMs() - (nowMs - peakAtMs)) / 1000)],
    ["used_memory_peak_perc", percent(used, peak)],
    ["used_memory_overhead", used - data],
    ["used_memory_startup", dataLimits.emptyBytes],
    ["used_memory_dataset", data],
    ["used_memory_dataset_perc", percent(data, used - dataLimits.emptyBytes)],
    ["used_memory_heap", heapTotal],
    ["allocator_allocated", heapUsed],
    ["allocator_active", active],
    ["allocator_resident", rss],
    ["total_system_memory", systemBytes],
    ["total_system_memory_human", humanBytes(systemBytes)],
    ["command_memory_limit", Math.min(group.commandLimit.bytes, Number.MAX_SAFE_INTEGER)],
    ...budgetLines(sources.connections.budget),
    ["cache_bytes_max", config.cacheBytes],
    ["cache_bytes", heldBytes],
    ["cache_dirty_bytes", dirtyBytes],
    ["cache_free_bytes", freeBytes],
    ["kept_messages_bytes", sources.connections.channels.kept.bytes],
    ["used_memory_scripts", scripts.bytes],
    ["used_memory_scripts_human", humanBytes(scripts.bytes)],
    ["used_memory_scripts_eval", scripts.bytes],
    ["used_memory_functions", libraries.bytes],
    ["used_memory_vm_eval", scripting.engineBytes],
    ["used_memory_vm_functions", 0],
    ["used_memory_lua", scripting.engineBytes],
    ["used_memory_lua_human", humanBytes(scripting.engineBytes)],
    ["used_memory_vm_total", scripting.engineBytes],
    ["used_memory_vm_total_human", humanBytes(scripting.engineBytes)],
    ["number_of_cached_scripts", scripts.count],
    ["number_of_functions", libraries.functionCount],
    ["number_of_libraries", libraries.all.length],
    ["maxmemory", dataLimits.maxBytes],
    ["maxmemory_human", humanBytes(dataLimits.maxBytes)],
    ["maxmemory_policy", dataLimits.policyName],
    ["maxmemory_used", used],
    ["allocator_frag_ratio", ratio(active, heapUsed)],
    ["allocator_frag_bytes", active - heapUsed],
    ["allocator_rss_ratio", ratio(rss, active)],
    ["allocator_rss_bytes", rss - active],
    ["rss_overhead_ratio", "1.00"],
    ["rss_overhead_bytes", 0],
    ["mem_fragmentation_ratio", ratio(rss, liveBytes)],
    ["mem_fragmentation_bytes", rss - liveBytes],
    // Recent entries of the log, which are sent to other nodes.
    ["mem_replication_backlog", logCacheBytes()],
    ["mem_clients_slaves", clients.replicaBytes],
    ["mem_clients_normal", clients.normalBytes],
    ["mem_cluster_links", 0],
    ["mem_aof_buffer", 0],
    ["mem_allocator", RUNTIME_NAME],
    // Deleted keys leave the keyspace immediately; their rows leave the disk later.
    ["lazyfree_pending_objects", 0],
    ["lazyfreed_objects", freedObjects - metrics.freedAtReset],
  ];
}

function budgetLines(
  { plan, gauge, usage, processBytes, isShort, gcCount }: MemoryBudget,
): InfoLines {
  return [
    ["budget_total", plan.totalBytes],
    ["budget_shared", plan.sharedBytes],
    ["budget_available", gauge.capacityBytes],
    ["budget_high", gauge.capacityBytes - gauge.marginBytes],
    ["budget_process", processBytes],
    ["budget_short", Number(isShort)],
    ["budget_collections", gcCount],
    ...usage.flatMap(({ name, bytes, bytesMax }): InfoLines => [
      [`account_${name}`, bytes],
      [`account_${name}_max`, bytesMax],
    ]),
  ];
}

function ratio(part: number, whole: number): string {
  return (part / Math.max(1, whole)).toFixed(2);
}

function percent(part: number, whole: number): string {
  return `${(100 * part / Math.max(1, whole)).toFixed(2)}%`;
}

/** A size as INFO shows it, such as "1.50M". */
export function humanBytes(bytes: number): string {
  const units = ["B", "K", "M", "G", "T"];
  let unit = 0;
  let value = bytes;
  for (; value >= 1024 && unit < units.length - 1; unit++) value /= 1024;
  return unit === 0 ? `${value}B` : `${value.toFixed(2)}${units[unit]}`;
}
