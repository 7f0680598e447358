/** Directives of Redis 8.8, Valkey 9.1 and their modules that are not parameters of Balsa. */

const IGNORED: readonly (readonly [reason: string, names: RegExp])[] = [
  [
    "Redis ignores it too",
    oneOf(["list-max-ziplist-(entries|value) lua-replicate-commands events-per-io-thread"]),
  ],
  [
    "it is for tests of the server",
    oneOf([
      "use-exit-on-panic aof-disable-auto-gc req-res-logfile (rdb-key-save|key-load)-delay",
      "watchdog-period client-default-resp enable-debug-assert debug-context",
    ]),
  ],
  [
    "it tunes a mechanism that Balsa does not have",
    oneOf([
      "repl-rdb-channel dual-channel-replication-enabled lazyexpire-nested-arbitrary-keys",
      "prefetch-batch-max-size loading-process-events-interval-bytes active-defrag-cycle-us",
      "io-threads-always-active min-(io-threads|string-size)-avoid-copy-reply(-threaded)?",
      "cluster-(ping-interval|blacklist-ttl|config-save-behavior|manual-failover-timeout)",
      "cluster-message-gossip-perc slot-migration-max-failover-repl-bytes",
      "cluster-slot-migration-(max-archived-tasks|sync-buffer-drain-timeout|log-max-len)",
    ]),
  ],
  [
    "this feature does not exist",
    oneOf([
      "lua-enable-(deprecated|insecure)-api extended-redis-compatibility log-timestamp-format",
      "hash-seed import-mode rdb-version-check (repl-)?mptcp tls-auto-reload-interval",
      "rdma-(bind|port|rx-size|completion-vector)",
    ]),
  ],
  ["the parameter databases sets their number", oneOf(["cluster-databases"])],
  [
    "set cluster-announce-ip and cluster-announce-port",
    oneOf(["cluster-announce-client-(ipv4|ipv6|port|tls-port)"]),
  ],
  [
    "give each series its settings with TS.CREATE, TS.ALTER and TS.CREATERULE",
    oneOf(["ts-[\\w-]+"]),
  ],
  ["give each filter its settings with BF.RESERVE or CF.RESERVE", oneOf(["(bf|cf)-[\\w-]+"])],
  [
    "the built-in modules have no such setting",
    oneOf(["search-(?!max-search-results$)[\\w-]+ (search|json|bf|lua)\\.[\\w-]+"]),
  ],
];

function oneOf(lines: readonly string[]): RegExp {
  return new RegExp(`^(${lines.join(" ").replaceAll(" ", "|")})$`);
}

/** Why a directive has no effect; undefined if it is not one of these. */
export function whyIgnored(name: string): string | undefined {
  return IGNORED.find(([, names]) => names.test(name))?.[0];
}
