import { formatLines } from "./info_sources.ts";

/** Fields of INFO about work that Balsa never has: forks, defragmentation, threads for sockets. */
const FIELDS: Readonly<Record<string, readonly string[]>> = {
  memory: [
    "mem_not_counted_for_evict",
    "mem_total_replication_buffers",
    "mem_overhead_db_hashtable_rehashing",
    "active_defrag_running",
    "allocator_muzzy",
    "mem_clients_normal_shared",
    "mem_clients_normal_unshared",
    "mem_replica_full_sync_buffer",
    "mem_cluster_slot_migration_output_buffer",
    "mem_cluster_slot_migration_input_buffer",
    "mem_cluster_slot_migration_input_buffer_peak",
  ],
  persistence: [
    "current_cow_peak",
    "current_cow_size",
    "current_cow_size_age",
    "current_fork_perc",
    "rdb_last_cow_size",
    "aof_rewrites",
    "aof_rewrites_consecutive_failures",
    "aof_pending_rewrite",
    "aof_buffer_length",
    "aof_pending_bio_fsync",
    "aof_delayed_fsync",
    "aof_last_cow_size",
    "module_fork_in_progress",
    "module_fork_last_cow_size",
  ],
  stats: [
    "expired_stale_perc",
    "expired_time_cap_reached_count",
    "total_eviction_exceeded_time",
    "current_eviction_exceeded_time",
    "dump_payload_sanitizations",
    "slave_expires_tracked_keys",
    "active_defrag_hits",
    "active_defrag_misses",
    "active_defrag_key_hits",
    "active_defrag_key_misses",
    "total_active_defrag_time",
    "current_active_defrag_time",
    "unexpected_error_replies",
    "io_threaded_reads_processed",
    "io_threaded_writes_processed",
    "io_threaded_total_prefetch_batches",
    "io_threaded_total_prefetch_entries",
    "acl_access_denied_tls_cert",
    "reply_buffer_shrinks",
    "reply_buffer_expands",
  ],
};

const TEXTS = new Map<string, string>();
for (const [section, names] of Object.entries(FIELDS)) {
  TEXTS.set(section, formatLines(names.map((name) => [name, 0])));
}

/** The lines of a section whose values are always 0. */
export function unusedText(section: string): string {
  return TEXTS.get(section) ?? "";
}
