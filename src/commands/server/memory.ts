import type { Bytes } from "../../base/bytes.ts";
import { DoubleReply, MapReply, OK, type Reply, VerbatimReply } from "../../resp/reply.ts";
import { localContainer } from "../define_local.ts";
import { formatShortDouble } from "../numbers/double.ts";
import { helpReply } from "../help.ts";
import type { LocalContext } from "../local_context.ts";
import { memoryUsage } from "../keys/memory_usage.ts";

const DOCTOR_TEXT =
  "Balsa keeps its data in SQLite on disk and has no memory detectors. What the " +
  "process takes is in INFO memory.\n";

/** Fields of MEMORY STATS in Redis's order, with the names of the same metrics in INFO. */
const LEADING_FIELDS: readonly (readonly [name: string, infoName: string])[] = [
  ["peak.allocated", "used_memory_peak"],
  ["total.allocated", "used_memory"],
  ["startup.allocated", "used_memory_startup"],
  ["replication.backlog", "mem_replication_backlog"],
  ["replica.fullsync.buffer", "mem_replica_full_sync_buffer"],
  ["clients.slaves", "mem_clients_slaves"],
  ["clients.normal", "mem_clients_normal"],
  ["clients.normal.shared", "mem_clients_normal_shared"],
  ["clients.normal.unshared", "mem_clients_normal_unshared"],
  ["cluster.links", "mem_cluster_links"],
  ["aof.buffer", "mem_aof_buffer"],
  ["lua.caches", "used_memory_scripts"],
];

/** MEMORY STATS. The overhead per database is unknown, as the tables are partly on disk. */
function stats({ node }: LocalContext): Reply {
  const lines = node.info(["memory", "keyspace"]).split("\r\n");
  const info = new Map(lines.map((line) => line.split(":") as [string, string]));
  const metric = (name: string) => Number.parseFloat(info.get(name) ?? "0");
  const databases = [...info].filter(([name]) => /^db\d+$/.test(name));
  let keyCount = 0;
  for (const [, text] of databases) keyCount += Number(/^keys=(\d+)/.exec(text)?.[1]);
  const [total, peak, resident] = ["used_memory", "used_memory_peak", "used_memory_rss"]
    .map(metric);
  const usedSinceStartup = total - metric("used_memory_startup");
  const data = metric("used_memory_dataset");
  const allocated = metric("allocator_allocated");
  const active = metric("allocator_active");
  return new MapReply([
    ...LEADING_FIELDS.map(([name, infoName]): [Bytes, Reply] => [name, metric(infoName)]),
    ["functions.caches", 0],
    ["script.VMs", metric("used_memory_vm_total")],
    ...databases.map(([name]): [Bytes, Reply] => [`db.${name.slice(2)}`, ZERO_DATABASE_OVERHEAD]),
    ["overhead.db.hashtable.lut", 0],
    ["overhead.db.hashtable.rehashing", 0],
    ["overhead.total", metric("used_memory_overhead")],
    ["db.dict.rehashing.count", 0],
    ["keys.count", keyCount],
    ["keys.bytes-per-key", keyCount === 0 ? 0 : Math.floor(usedSinceStartup / keyCount)],
    ["dataset.bytes", data],
    ["dataset.percentage", ratio(100 * data, usedSinceStartup)],
    ["peak.percentage", ratio(100 * total, peak)],
    ["allocator.allocated", allocated],
    ["allocator.active", active],
    ["allocator.resident", resident],
    ["allocator.muzzy", 0],
    ["allocator-fragmentation.ratio", ratio(active, allocated)],
    ["allocator-fragmentation.bytes", active - allocated],
    ["allocator-rss.ratio", ratio(resident, active)],
    ["allocator-rss.bytes", resident - active],
    ["rss-overhead.ratio", ratio(1, 1)],
    ["rss-overhead.bytes", 0],
    ["fragmentation", new DoubleReply(formatShortDouble(metric("mem_fragmentation_ratio")))],
    ["fragmentation.bytes", metric("mem_fragmentation_bytes")],
    ["rss.allocated", resident],
  ]);
}

const ZERO_DATABASE_OVERHEAD = new MapReply([
  ["overhead.hashtable.main", 0],
  ["overhead.hashtable.expires", 0],
]);

function ratio(part: number, whole: number): Reply {
  return new DoubleReply(formatShortDouble(part / Math.max(1, whole)));
}

function mallocStats(): Reply {
  return "Stats not supported for the current allocator";
}

const HELP_LINES = [
  "DOCTOR",
  "    Return memory problems reports.",
  "MALLOC-STATS",
  "    Return internal statistics report from the memory allocator.",
  "PURGE",
  "    Attempt to purge dirty pages for reclamation by the allocator.",
  "STATS",
  "    Return information about the memory usage of the server.",
  "USAGE <key> [SAMPLES <count>]",
  "    Return memory in bytes used by <key> and its value. Nested values are",
  "    sampled up to <count> times (default: 5, 0 means sample all).",
];

/** The command MEMORY. PURGE does nothing, as the runtime controls the allocator. */
export const memoryCommand = localContainer("memory", [
  ["doctor", 2, () => new VerbatimReply("txt", DOCTOR_TEXT)],
  ["malloc-stats", 2, mallocStats],
  ["purge", 2, () => OK],
  ["stats", 2, stats],
  ["help", 2, () => helpReply("MEMORY", HELP_LINES)],
], [memoryUsage]);
