import type { Bytes } from "../../base/bytes.ts";
import {
  choice,
  choices,
  type ConfigParameter,
  type ConfigType,
  INT_MAX,
  integer,
  LONG_MAX,
  memory,
  text,
  ULONG_MAX,
  yesNo,
} from "./types.ts";

const SLICE_SIZE: ConfigType = {
  parse(text) {
    const parsed = integer(256n, 65536n).parse(text);
    if ("error" in parsed) return parsed;
    const isPowerOfTwo = (Number(parsed.value) & (Number(parsed.value) - 1)) === 0;
    return isPowerOfTwo ? parsed : { error: "array-slice-size must be a power of two" };
  },
};

/** CONFIG SET refuses the parameter, as it does in Redis. */
const IMMUTABLE = { immutable: true } as const;
/** CONFIG SET accepts only the parameter's current value. */
const UNCHANGEABLE = { immutable: "another value" } as const;

type Row = readonly [
  name: string,
  value: Bytes,
  type: ConfigType,
  more?: Pick<ConfigParameter, "alias" | "immutable"> & {
    /** A second value that matches Balsa's behaviour, and so causes no warning. */
    readonly alsoHonored?: Bytes;
  },
];

/**
 * Redis's parameters that have no effect, by reason. Valid values are accepted, because clients and
 * configuration files set them. Any value but the default causes a warning with the reason, which
 * is also a value of INFO and so has no colon or equals sign.
 */
export const ACCEPTED_PARAMETERS: readonly ConfigParameter[] = [
  ...because(
    "every write is in the log, and only --durability memory replies before the fsync",
    [
      ["appendfsync", "always", choice("everysec", "always", "no")],
      ["appendonly", "yes", yesNo()],
      ["no-appendfsync-on-rewrite", "no", yesNo()],
    ],
  ),
  ...because("writes are durable without the dump, which is renamed if it cannot be updated", [
    ["stop-writes-on-bgsave-error", "yes", yesNo(), { alsoHonored: "no" }],
  ]),
  ...because("there is no append-only file; the Raft log is compacted automatically", [
    ["aof-load-corrupt-tail-max-size", "0", memory(0n, ULONG_MAX)],
    ["aof-load-truncated", "yes", yesNo()],
    ["aof-rewrite-incremental-fsync", "yes", yesNo()],
    ["aof-timestamp-enabled", "no", yesNo()],
    ["aof-use-rdb-preamble", "yes", yesNo()],
    ["appenddirname", "appendonlydir", text(), IMMUTABLE],
    ["appendfilename", "appendonly.aof", text(), IMMUTABLE],
    ["auto-aof-rewrite-min-size", "64mb", memory(0n, ULONG_MAX)],
    ["auto-aof-rewrite-percentage", "100", integer(0n, INT_MAX)],
  ]),
  ...because("RDB files are always written and checked in the same way", [
    ["rdb-del-sync-files", "no", yesNo()],
    ["rdb-save-incremental-fsync", "yes", yesNo()],
    ["rdbchecksum", "yes", yesNo(), IMMUTABLE],
    ["rdbcompression", "yes", yesNo()],
  ]),
  ...because("RESTORE always checks the whole payload", [
    ["sanitize-dump-payload", "yes", choice("no", "yes", "clients")],
  ]),
  ...because(
    "each node has all the data of its shard, and clients of Redis Cluster work unchanged",
    [
      ["cluster-allow-pubsubshard-when-down", "yes", yesNo()],
      ["cluster-allow-reads-when-down", "no", yesNo()],
      ["cluster-allow-replica-migration", "yes", yesNo()],
      ["cluster-compatibility-sample-ratio", "0", integer(0n, 100n)],
      ["cluster-config-file", "nodes.conf", text(), IMMUTABLE],
      ["cluster-link-sendbuf-limit", "0", memory(0n, ULONG_MAX)],
      ["cluster-migration-barrier", "1", integer(0n, INT_MAX)],
      ["cluster-node-timeout", "15000", integer(0n, LONG_MAX)],
      ["cluster-port", "0", integer(0n, INT_MAX), IMMUTABLE],
      ["cluster-replica-no-failover", "no", yesNo(), { alias: "cluster-slave-no-failover" }],
      ["cluster-replica-validity-factor", "10", integer(0n, INT_MAX), {
        alias: "cluster-slave-validity-factor",
      }],
      ["cluster-require-full-coverage", "yes", yesNo()],
      ["cluster-slot-migration-handoff-max-lag-bytes", "1mb", memory(0n, LONG_MAX)],
      ["cluster-slot-migration-write-pause-timeout", "10000", integer(0n, LONG_MAX)],
      ["cluster-slot-stats-enabled", "no", choices("no", "yes", "cpu", "net", "mem")],
    ],
  ),
  ...because("nodes are named by their IDs", [
    ["cluster-announce-human-nodename", "", text()],
  ]),
  ...because("a cluster that follows a server evicts nothing", [
    ["replica-ignore-maxmemory", "yes", yesNo(), { alias: "slave-ignore-maxmemory" }],
  ]),
  ...because("a cluster that follows a server takes no writes", [
    ["replica-read-only", "yes", yesNo(), { alias: "slave-read-only" }],
  ]),
  ...because("replication with Redis has no such option", [
    ["propagation-error-behavior", "ignore", choice("ignore", "panic", "panic-on-replicas")],
    ["repl-disable-tcp-nodelay", "no", yesNo()],
    [
      "repl-diskless-load",
      "disabled",
      choice("disabled", "on-empty-db", "swapdb", "flushdb", "flush-before-load"),
    ],
    ["repl-diskless-sync", "yes", yesNo()],
    ["repl-diskless-sync-delay", "5", integer(0n, INT_MAX)],
    ["repl-diskless-sync-max-replicas", "0", integer(0n, INT_MAX)],
    ["replica-full-sync-buffer-limit", "0", memory(0n, ULONG_MAX)],
    ["replica-ignore-disk-write-errors", "no", yesNo()],
  ]),
  ...because("memory is managed by the runtime and bounded by --cache-mb", [
    ["active-defrag-cycle-max", "25", integer(0n, INT_MAX)],
    ["active-defrag-cycle-min", "1", integer(0n, INT_MAX)],
    ["active-defrag-ignore-bytes", "100mb", memory(1n, LONG_MAX)],
    ["active-defrag-max-scan-fields", "1000", integer(0n, LONG_MAX)],
    ["active-defrag-threshold-lower", "10", integer(0n, INT_MAX)],
    ["active-defrag-threshold-upper", "100", integer(0n, INT_MAX)],
    ["activedefrag", "no", yesNo()],
    ["activerehashing", "yes", yesNo()],
    ["disable-thp", "yes", yesNo(), { alsoHonored: "no", ...IMMUTABLE }],
    ["jemalloc-bg-thread", "yes", yesNo(), { alsoHonored: "no" }],
  ]),
  ...because("deleted data are always freed in the same way", [
    ["lazyfree-lazy-eviction", "no", yesNo()],
    ["lazyfree-lazy-expire", "no", yesNo()],
    ["lazyfree-lazy-server-del", "no", yesNo()],
    ["lazyfree-lazy-user-del", "no", yesNo()],
    ["lazyfree-lazy-user-flush", "no", yesNo()],
    ["replica-lazy-flush", "no", yesNo(), { alias: "slave-lazy-flush" }],
  ]),
  ...because("expiry, eviction and other periodic work have a fixed schedule", [
    ["active-expire-effort", "1", integer(1n, 10n)],
    ["dynamic-hz", "yes", yesNo(), { alsoHonored: "no" }],
    ["hz", "10", integer(0n, INT_MAX)],
    ["maxmemory-eviction-tenacity", "10", integer(0n, 100n)],
  ]),
  ...because("one thread serves all clients, with fixed socket options", [
    ["bind-source-addr", "", text()],
    ["io-threads", "1", integer(0n, INT_MAX), IMMUTABLE],
    ["io-threads-do-reads", "no", yesNo()],
    ["lookahead", "16", integer(1n, INT_MAX)],
    ["max-new-connections-per-cycle", "10", integer(0n, INT_MAX)],
    ["max-new-tls-connections-per-cycle", "1", integer(0n, INT_MAX)],
    ["socket-mark-id", "0", integer(0n, 2n * INT_MAX + 1n), IMMUTABLE],
    ["tcp-backlog", "511", integer(0n, INT_MAX), IMMUTABLE],
  ]),
  ...because("a script ends after a number of steps, the same on all nodes", [
    ["busy-reply-threshold", "5000", integer(0n, LONG_MAX), { alias: "lua-time-limit" }],
  ]),
  ...because("lists are not compressed", [
    ["list-compress-depth", "0", integer(0n, INT_MAX)],
  ]),
  ...because("strings are compared by their bytes", [
    ["locale-collate", "", text()],
  ]),
  ...because("arrays are stored in pages, not in slices", [
    ["array-slice-size", "4096", SLICE_SIZE],
    ["array-sparse-kmax", "10", integer(0n, 256n)],
    ["array-sparse-kmin", "5", integer(0n, 256n)],
  ]),
  ...because("this feature of Redis does not exist", [
    ["enable-module-command", "no", text(), IMMUTABLE],
    ["enable-protected-configs", "no", text(), IMMUTABLE],
    ["key-memory-histograms", "no", yesNo(), UNCHANGEABLE],
    ["vset-force-single-threaded-execution", "no", yesNo()],
  ]),
  ...because("clients log in with AUTH, not by the name in a certificate", [
    ["tls-auth-clients-user", "off", choice("off", "cn", "uri"), UNCHANGEABLE],
  ]),
  ...because("tls-peers turns on TLS between nodes", [
    ["tls-cluster", "no", yesNo(), UNCHANGEABLE],
  ]),
  ...because("the authorities must be in one file, tls-ca-cert-file", [
    ["tls-ca-cert-dir", "", text(), UNCHANGEABLE],
  ]),
  ...because("the key file must not be encrypted", [
    ["tls-client-key-file-pass", "", text(), UNCHANGEABLE],
    ["tls-key-file-pass", "", text(), UNCHANGEABLE],
  ]),
  ...because("outgoing connections use tls-cert-file and tls-key-file", [
    ["tls-client-cert-file", "", text(), UNCHANGEABLE],
    ["tls-client-key-file", "", text(), UNCHANGEABLE],
  ]),
  ...because("TLS has the key exchange, order of ciphers and session handling of the runtime", [
    ["tls-dh-params-file", "", text(), UNCHANGEABLE],
    ["tls-prefer-server-ciphers", "no", yesNo(), UNCHANGEABLE],
    ["tls-session-cache-size", "20480", integer(0n, INT_MAX)],
    ["tls-session-cache-timeout", "300", integer(0n, INT_MAX)],
    ["tls-session-caching", "yes", yesNo()],
  ]),
  ...because("the log goes to standard error, and only loglevel and --log-format change it", [
    ["always-show-logo", "no", yesNo(), IMMUTABLE],
    ["crash-log-enabled", "yes", yesNo()],
    ["crash-memcheck-enabled", "yes", yesNo(), { alsoHonored: "no" }],
    ["hide-user-data-from-log", "yes", yesNo()],
    ["ignore-warnings", "", text(), UNCHANGEABLE],
    ["logfile", "", text(), IMMUTABLE],
    ["syslog-enabled", "no", yesNo(), IMMUTABLE],
    ["syslog-facility", "local0", text(), IMMUTABLE],
    ["syslog-ident", "redis", text(), IMMUTABLE],
  ]),
  ...because("the process runs in the foreground, and writes no PID file", [
    ["daemonize", "no", yesNo(), IMMUTABLE],
    ["pidfile", "", text(), IMMUTABLE],
  ]),
  ...because("systemd is not notified of the start; use the service type exec", [
    ["supervised", "no", text(), IMMUTABLE],
  ]),
  ...because("set the title, CPU affinity and OOM score of the process in its service manager", [
    ["aof-rewrite-cpulist", "", text(), { alias: "aof_rewrite_cpulist", ...UNCHANGEABLE }],
    ["bgsave-cpulist", "", text(), { alias: "bgsave_cpulist", ...UNCHANGEABLE }],
    ["bio-cpulist", "", text(), { alias: "bio_cpulist", ...UNCHANGEABLE }],
    ["oom-score-adj", "no", choice("no", "yes", "relative", "absolute")],
    ["oom-score-adj-values", "0 200 800", text()],
    ["proc-title-template", "{title} {listen-addr} {server-mode}", text()],
    ["server-cpulist", "", text(), { alias: "server_cpulist", ...UNCHANGEABLE }],
    ["set-proc-title", "yes", yesNo(), { alsoHonored: "no", ...IMMUTABLE }],
  ]),
  ...because(
    "a node that stops waits up to 5 s for commands in progress, and treats SIGINT as SIGTERM",
    [
      ["shutdown-on-sigint", "default", text()],
      ["shutdown-timeout", "10", integer(0n, INT_MAX)],
    ],
  ),
];

/** Defines parameters that have no effect for this reason. */
function because(reason: string, table: readonly Row[]): ConfigParameter[] {
  return table.map(([name, value, type, { alsoHonored, ...more } = {}]) => {
    const parsed = type.parse(value);
    const honoredValues = ["value" in parsed ? parsed.value : value, alsoHonored];
    const whyNoEffect = (given: Bytes) => honoredValues.includes(given) ? undefined : reason;
    return { name, value, type, ...more, whyNoEffect };
  });
}

/** Pairs of seconds and changes, as "3600 1 300 100". */
export function savePoints(): ConfigType {
  return {
    parse: (text) => {
      const numbers = text.split(" ").filter((number) => number !== "");
      const seconds = numbers.filter((_, at) => at % 2 === 0);
      const isValid = numbers.length % 2 === 0 && numbers.every((each) => /^\d{1,9}$/.test(each)) &&
        seconds.every((each) => Number(each) > 0);
      return isValid ? { value: numbers.join(" ") } : { error: "Invalid save parameters" };
    },
  };
}
