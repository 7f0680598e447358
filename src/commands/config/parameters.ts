import {
  ACL_LOG_DEFAULT,
  DATABASE_COUNT,
  DATABASES_MAX,
  MAXCLIENTS_DEFAULT,
} from "../../constants.ts";
import { PRODUCED_LIMITS } from "../../storage/streams/produced.ts";
import { ACCEPTED_PARAMETERS, savePoints } from "./accepted.ts";
import { databaseLimits } from "./database_limits.ts";
import { SPARSE_BYTES_DEFAULT } from "../hyperloglogs/value.ts";
import {
  choice,
  type ConfigParameter,
  type ConfigType,
  eventClasses,
  INT_MAX,
  integer,
  LONG_MAX,
  memory,
  memoryOrPercent,
  octal,
  outputLimits,
  percentiles,
  text,
  ULONG_MAX,
  yesNo,
} from "./types.ts";

const INT_MIN = -2147483648n;
const UINT_MAX = 4294967295n;
const MEBIBYTE = 1024n * 1024n;

/** Redis's defaults. */
const OUTPUT_LIMITS = "normal 0 0 0 slave 268435456 67108864 60 pubsub 33554432 8388608 60";

const POLICY = choice(
  "volatile-lru",
  "volatile-lfu",
  "volatile-random",
  "volatile-ttl",
  "volatile-lrm",
  "allkeys-lru",
  "allkeys-lfu",
  "allkeys-random",
  "allkeys-lrm",
  "noeviction",
);
const MAX_MEMORY = memory(0n, ULONG_MAX);
const ANNOUNCED_HOST = { value: "", type: hostName(), isOfNode: true };
const ANNOUNCED_PORT = { value: "0", type: integer(0n, 65535n), isOfNode: true };

/**
 * All configuration parameters, with Redis's names, types, ranges and defaults.
 *
 * Those listed here have an effect, except for the values that `whyNoEffect` names. Those without
 * any effect are in ACCEPTED_PARAMETERS. `isOfNode` marks a value that is not cluster-wide, and
 * `immutable` says what CONFIG SET refuses: see `ConfigParameter`.
 */
export const CONFIG_PARAMETERS: readonly ConfigParameter[] = [
  {
    name: "maxclients",
    value: `${MAXCLIENTS_DEFAULT}`,
    type: integer(1n, UINT_MAX),
    isOfNode: true,
  },
  {
    name: "databases",
    value: `${DATABASE_COUNT}`,
    type: integer(1n, BigInt(DATABASES_MAX)),
    immutable: "after start",
    whyNoEffect: (value) =>
      Number(value) < DATABASE_COUNT ? `there are at least ${DATABASE_COUNT} databases` : undefined,
  },
  { name: "timeout", value: "0", type: integer(0n, INT_MAX) },
  { name: "tcp-keepalive", value: "300", type: integer(0n, INT_MAX) },
  { name: "requirepass", value: "", type: text() },
  { name: "acllog-max-len", value: `${ACL_LOG_DEFAULT}`, type: integer(0n, LONG_MAX) },
  {
    name: "acl-pubsub-default",
    value: "resetchannels",
    type: choice("allchannels", "resetchannels"),
  },
  {
    name: "slowlog-log-slower-than",
    alias: "commandlog-execution-slower-than",
    value: "10000",
    type: integer(-1n, LONG_MAX),
  },
  {
    name: "slowlog-max-len",
    alias: "commandlog-slow-execution-max-len",
    value: "128",
    type: integer(0n, LONG_MAX),
  },
  { name: "slowlog-entry-max-argc", value: "32", type: integer(2n, INT_MAX) },
  { name: "slowlog-entry-max-string-len", value: "128", type: integer(1n, LONG_MAX) },
  { name: "commandlog-request-larger-than", value: "-1", type: integer(-1n, LONG_MAX) },
  { name: "commandlog-reply-larger-than", value: "-1", type: integer(-1n, LONG_MAX) },
  { name: "commandlog-large-request-max-len", value: "128", type: integer(0n, LONG_MAX) },
  { name: "commandlog-large-reply-max-len", value: "128", type: integer(0n, LONG_MAX) },
  { name: "latency-tracking", value: "yes", type: yesNo() },
  { name: "latency-tracking-info-percentiles", value: "50 99 99.9", type: percentiles() },
  {
    name: "client-output-buffer-limit",
    value: OUTPUT_LIMITS,
    type: outputLimits(OUTPUT_LIMITS),
  },
  { name: "search-max-search-results", value: "10000", type: integer(0n, 1_000_000n) },
  { name: "durability", value: "disk", type: choice("disk", "memory") },
  { name: "consistency", value: "linearizable", type: choice("linearizable", "lease") },
  { name: "pop-delivery", value: "at-least-once", type: choice("at-most-once", "at-least-once") },
  { name: "verify-interval", value: "86400", type: integer(0n, 2n ** 31n - 1n) },
  { name: "verify-rate", value: "4mb", type: memory(64n * 1024n, LONG_MAX) },
  { name: "latency-monitor-threshold", value: "0", type: integer(0n, LONG_MAX) },
  {
    name: "proto-max-bulk-len",
    value: "512mb",
    type: memory(MEBIBYTE, LONG_MAX),
    whyNoEffect: noEffectAbove(512n * MEBIBYTE),
  },
  {
    name: "client-query-buffer-limit",
    value: "1gb",
    type: memory(MEBIBYTE, LONG_MAX),
    whyNoEffect: noEffectAbove(1024n * MEBIBYTE),
  },
  {
    name: "loglevel",
    value: "notice",
    type: choice("debug", "verbose", "notice", "warning", "nothing"),
    isOfNode: true,
  },
  { name: "tracking-table-max-keys", value: "1000000", type: integer(0n, LONG_MAX) },
  { name: "notify-keyspace-events", value: "", type: eventClasses() },

  { name: "maxmemory", value: "0", type: MAX_MEMORY },
  { name: "maxmemory-policy", value: "noeviction", type: POLICY },
  { name: "maxmemory-samples", value: "5", type: integer(1n, INT_MAX) },
  { name: "maxmemory-clients", value: "0", type: memoryOrPercent(LONG_MAX) },
  // Not in Redis: the memory limit of a command. With 0, it is derived from the smallest member.
  { name: "command-memory-limit", value: "0", type: memory(0n, LONG_MAX) },
  { name: "lfu-log-factor", value: "10", type: integer(0n, INT_MAX) },
  { name: "lfu-decay-time", value: "1", type: integer(0n, INT_MAX) },
  // Not in Redis: limits and policies of single databases.
  { name: "db", value: "", type: databaseLimits(MAX_MEMORY, POLICY), isRepeatable: true },
  { name: "repl-backlog-size", value: "16mb", type: memory(1n, LONG_MAX) },
  {
    name: "min-replicas-to-write",
    alias: "min-slaves-to-write",
    value: "0",
    type: integer(0n, INT_MAX),
  },
  {
    name: "min-replicas-max-lag",
    alias: "min-slaves-max-lag",
    value: "10",
    type: integer(0n, INT_MAX),
    whyNoEffect: (value) =>
      value === "0" || value === "10" ? undefined : "a node counts for as long as it is connected",
  },

  {
    name: "hash-max-listpack-entries",
    alias: "hash-max-ziplist-entries",
    value: "512",
    type: integer(0n, LONG_MAX),
  },
  {
    name: "hash-max-listpack-value",
    alias: "hash-max-ziplist-value",
    value: "64",
    type: memory(0n, LONG_MAX),
  },
  {
    name: "list-max-listpack-size",
    alias: "list-max-ziplist-size",
    value: "-2",
    type: integer(INT_MIN, INT_MAX),
  },
  { name: "set-max-intset-entries", value: "512", type: integer(0n, LONG_MAX) },
  { name: "set-max-listpack-entries", value: "128", type: integer(0n, LONG_MAX) },
  { name: "set-max-listpack-value", value: "64", type: integer(0n, LONG_MAX) },
  {
    name: "zset-max-listpack-entries",
    alias: "zset-max-ziplist-entries",
    value: "128",
    type: integer(0n, LONG_MAX),
  },
  {
    name: "zset-max-listpack-value",
    alias: "zset-max-ziplist-value",
    value: "64",
    type: memory(0n, LONG_MAX),
  },
  stateMachineParameter("hll-sparse-max-bytes", SPARSE_BYTES_DEFAULT, memory(0n, LONG_MAX)),
  stateMachineParameter("stream-idmp-duration", PRODUCED_LIMITS.durationS, integer(1n, 86400n)),
  stateMachineParameter("stream-idmp-maxsize", PRODUCED_LIMITS.sizeMax, integer(1n, 10000n)),
  { name: "stream-node-max-bytes", value: "4096", type: memory(0n, LONG_MAX) },
  { name: "stream-node-max-entries", value: "100", type: integer(0n, LONG_MAX) },

  {
    name: "protected-mode",
    value: "yes",
    type: yesNo(),
    whyNoEffect: (value, atStart) =>
      value === atStart || value === "yes" ? undefined : "only a start can turn it off",
  },
  { name: "port", value: "6379", type: integer(0n, 65535n), immutable: "another value" },
  { name: "bind", value: "127.0.0.1", type: text(), immutable: "another value" },
  {
    name: "repl-ping-replica-period",
    alias: "repl-ping-slave-period",
    value: "10",
    type: integer(1n, INT_MAX),
  },
  {
    name: "replica-serve-stale-data",
    alias: "slave-serve-stale-data",
    value: "yes",
    type: yesNo(),
  },
  { name: "repl-timeout", value: "60", type: integer(0n, INT_MAX) },
  { name: "repl-backlog-ttl", value: "3600", type: integer(0n, LONG_MAX) },
  // Not Redis's default, because the Sentinels of a replication source must not promote this
  // cluster unless that is configured.
  { name: "replica-priority", alias: "slave-priority", value: "0", type: integer(0n, INT_MAX) },
  { name: "replica-announced", value: "yes", type: yesNo() },
  { name: "tls-replication", value: "no", type: yesNo() },
  { name: "masterauth", alias: "primaryauth", value: "", type: text() },
  { name: "masteruser", alias: "primaryuser", value: "", type: text() },
  { name: "replicaof", alias: "slaveof", value: "", type: text(), immutable: true },
  { name: "dir", value: "", type: text(), immutable: true },
  { name: "save", value: "", type: savePoints() },
  { name: "shutdown-on-sigterm", value: "default", type: text() },
  { name: "dbfilename", value: "dump.rdb", type: dumpName(), immutable: "after start" },
  { name: "tls-port", value: "0", type: integer(0n, 65535n), immutable: "another value" },
  { name: "tls-cert-file", value: "", type: text(), immutable: "another value" },
  { name: "tls-key-file", value: "", type: text(), immutable: "another value" },
  { name: "tls-ca-cert-file", value: "", type: text(), immutable: "another value" },
  {
    name: "tls-auth-clients",
    value: "yes",
    type: choice("no", "yes", "optional"),
    immutable: "another value",
  },
  { name: "tls-protocols", value: "", type: text(), immutable: "after start" },
  { name: "tls-ciphers", value: "", type: text(), immutable: "after start" },
  { name: "tls-ciphersuites", value: "", type: text(), immutable: "after start" },
  // Not Redis's default, so that tests and tools on the node's machine can use DEBUG.
  {
    name: "enable-debug-command",
    value: "local",
    type: choice("no", "yes", "local"),
    immutable: "after start",
  },
  { name: "aclfile", value: "", type: text(), immutable: "after start" },
  { name: "unixsocket", value: "", type: text(), immutable: "after start" },
  { name: "unixsocketperm", value: "0", type: octal(), immutable: "after start" },

  // Not Redis's default: every node answers clients of Redis Cluster.
  { name: "cluster-enabled", value: "yes", type: yesNo() },
  { name: "replica-announce-ip", alias: "slave-announce-ip", ...ANNOUNCED_HOST },
  { name: "replica-announce-port", alias: "slave-announce-port", ...ANNOUNCED_PORT },
  { name: "cluster-announce-ip", ...ANNOUNCED_HOST },
  { name: "cluster-announce-hostname", ...ANNOUNCED_HOST },
  { name: "cluster-announce-port", ...ANNOUNCED_PORT },
  { name: "cluster-announce-tls-port", ...ANNOUNCED_PORT },
  { name: "cluster-announce-bus-port", ...ANNOUNCED_PORT },
  {
    name: "cluster-preferred-endpoint-type",
    value: "ip",
    type: choice("ip", "hostname", "unknown-endpoint"),
  },
  // From Valkey: clients use it to read from a node in their own zone.
  { name: "availability-zone", value: "", type: zoneName(), isOfNode: true },
  ...ACCEPTED_PARAMETERS,
];

/** The `whyNoEffect` of a limit on requests, which cannot be raised above its default. */
function noEffectAbove(defaultBytes: bigint): ConfigParameter["whyNoEffect"] {
  return (value) => BigInt(value) > defaultBytes ? "a request is limited to 512 MiB" : undefined;
}

/** A host name or an IP address, or "" for none. */
function hostName(): ConfigType {
  return matching(
    /^([\w.-]{0,255}|[\da-f.]*(:[\da-f.]*){2,7})$/i,
    "argument must be a host name or an IP address, without port or brackets",
  );
}

/** The name is a value of INFO, so it must stay on one line. */
function zoneName(): ConfigType {
  const error = "argument must have at most 255 printable ASCII characters, without spaces";
  return matching(/^[!-~]{0,255}$/, error);
}

function matching(pattern: RegExp, error: string): ConfigType {
  return { parse: (text) => pattern.test(text) ? { value: text } : { error } };
}

/** The dump is stored in the data directory, so its name must not clash with the node's files. */
function dumpName(): ConfigType {
  return {
    parse: (text) => {
      if (/[/\\\0]/.test(text) || text === "." || text === "..") {
        return { error: "dbfilename can't be a path, just a filename" };
      }
      const reservedName = /^(state|log|lock)\.db|^(format|reserve|restoring|snapshots|\w+\.json)/i;
      return text === "" || reservedName.test(text)
        ? { error: `dbfilename can't be "${text}": a file of the node has such a name` }
        : { value: text };
    },
  };
}

/** A parameter that writes read with `DataContext.setting`, so only CONFIG SET can change it. */
function stateMachineParameter(name: string, initial: number, type: ConfigType): ConfigParameter {
  return {
    name,
    value: `${initial}`,
    type,
    whyNoEffect: (value, atStart) =>
      value === atStart && Number(value) !== initial
        ? "all nodes must use the same value, so set it with CONFIG SET"
        : undefined,
  };
}
