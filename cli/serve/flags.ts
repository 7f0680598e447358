import { MAXCLIENTS_DEFAULT, REQUEST_TIMEOUT_MS } from "../../src/constants.ts";
import type { FlagTable, Settings } from "../flags.ts";
import { SQLITE_DRIVER_FLAG } from "../sqlite_driver_flag.ts";
import * as kinds from "../value_kinds.ts";

/** More voters make a cluster slower, not safer. */
export const VOTERS_MAX = 9;
/** Not a default of the table, because a port that is given also opens plain HTTP. */
export const HTTP_PORT_DEFAULT = 8080;

/**
 * The flags of `balsa serve`. The parser, help, environment variables and file keys all use this
 * table.
 */
export const SERVE_FLAGS = {
  config: {
    kind: kinds.name("FILE"),
    help: "configuration file: a redis.conf, or JSON with flag names",
    notInFile: true,
  },
  data: {
    kind: kinds.name("DIR"),
    default: "./balsa-data",
    help: "data directory",
    aliases: ["dir"],
  },
  host: {
    kind: kinds.name("ADDRESS"),
    default: "127.0.0.1",
    help: "addresses to listen on, comma-separated",
    aliases: ["bind"],
  },
  port: {
    kind: kinds.port(),
    default: 6379,
    help: "RESP port; 0 = off beside TLS or a Unix socket, else any",
  },
  "http-port": {
    kind: kinds.portOrAuto(),
    help: "HTTP port; 0 = off, auto = any free port",
    defaultText: `${HTTP_PORT_DEFAULT}`,
  },
  "plain-http": {
    kind: kinds.choice("all", "probes"),
    help: "what the HTTP port serves",
    defaultText: "all, or probes if --port is off",
  },
  "peer-port": {
    kind: kinds.port(),
    help: "port for other nodes; 0 = any free port",
    defaultText: "port + 10000",
  },
  join: {
    kind: kinds.joinTargets(),
    help: "peer addresses used to join or rediscover the cluster",
  },
  replica: {
    kind: kinds.toggle(),
    default: false,
    help: "join as a read replica, which never votes",
  },
  "dns-server": {
    kind: kinds.addresses("ADDRESS[:PORT]", 53),
    help: "DNS server for --join dns:NAME",
    defaultText: "the system's",
  },
  "feed-from": {
    kind: kinds.text("HOST:PORT"),
    help: "read replica that supplies the log",
    defaultText: "the leader",
  },
  "prefer-leader": {
    kind: kinds.toggle(),
    default: false,
    help: "make this node the leader whenever it is healthy",
  },
  "hold-upgrade": {
    kind: kinds.toggle(),
    default: false,
    help: "keep the cluster able to return to the previous release",
  },
  "future-shard": {
    kind: kinds.toggle(),
    default: false,
    help: "serve no keys until the cluster is added as a shard",
  },
  "bootstrap-expect": {
    kind: kinds.integer("N", 1, VOTERS_MAX),
    help: "bootstrap a cluster of the N nodes in --join",
  },
  advertise: {
    kind: kinds.advertisedAddress(),
    help: "address that other nodes connect to",
    defaultText: "host:peer-port",
  },
  "cluster-secret": {
    kind: kinds.text("TEXT"),
    help: "secret shared by all nodes; required beyond loopback",
    secret: true,
  },
  "old-cluster-secret": {
    kind: kinds.text("TEXT"),
    help: "previous secret, also accepted during a rotation",
    secret: true,
  },
  "request-timeout": {
    kind: kinds.duration(1),
    default: REQUEST_TIMEOUT_MS,
    defaultText: "10s",
    help: "how long a command waits for a leader or its commit",
  },
  drain: {
    kind: kinds.duration(0),
    default: 0,
    help: "after SIGTERM, fail /ready but go on serving for this long",
  },
  password: {
    kind: kinds.text("TEXT"),
    help: "password for RESP clients",
    aliases: ["requirepass"],
    secret: true,
  },
  user: {
    kind: kinds.text("NAME RULES"),
    help: "an ACL user, as in a redis.conf; repeatable",
    isCumulative: true,
    notInEnvironment: true,
    secret: true,
  },
  "rename-command": {
    kind: kinds.text("NAME NEW"),
    help: 'renames a command, or with "" disables it; repeatable',
    isCumulative: true,
    notInEnvironment: true,
    secret: true,
  },
  token: {
    kind: kinds.text("TEXT"),
    help: "token for HTTP clients",
    defaultText: "the password",
    secret: true,
  },
  "readonly-token": {
    kind: kinds.text("TEXT"),
    help: "token for read-only HTTP access",
    secret: true,
  },
  "metrics-token": {
    kind: kinds.text("TEXT"),
    help: "token that can only read /metrics",
    secret: true,
  },
  "trusted-proxies": {
    kind: kinds.text("NETWORKS"),
    help: "proxies whose X-Forwarded-For counts, comma-separated",
  },
  "cors-origin": {
    kind: kinds.text("ORIGINS"),
    help: "allowed CORS origins, comma-separated; * = any",
  },
  "http-host-names": {
    kind: kinds.text("NAMES"),
    help: "public host names allowed when no token is set; * = any",
  },
  console: {
    kind: kinds.choice("on", "off"),
    default: "on",
    help: "web console at /console on the HTTP port",
  },
  replicaof: {
    kind: kinds.hostAndPort(),
    help: "replicate this Redis or Valkey, until the first REPLICAOF",
    aliases: ["slaveof"],
  },
  "sentinel-name": {
    kind: kinds.text("NAME"),
    help: "master name for Redis Sentinel clients",
    defaultText: "any",
  },
  "sentinel-port": {
    kind: kinds.port(),
    help: "port where the node is a Redis Sentinel only",
    defaultText: "off",
  },
  "sentinel-announce-port": {
    kind: kinds.port(),
    help: "Sentinel port that clients are given",
    defaultText: "--sentinel-port",
  },
  "always-master": {
    kind: kinds.toggle(),
    default: false,
    help: "report the role master on every voter, for load balancers",
  },
  "tls-port": { kind: kinds.port(), help: "RESP port with TLS", defaultText: "off" },
  "https-port": { kind: kinds.port(), help: "HTTPS port", defaultText: "off" },
  "tls-cert-file": { kind: kinds.text("FILE"), help: "TLS certificate (PEM)", isFile: true },
  "tls-key-file": {
    kind: kinds.text("FILE"),
    help: "private key of the certificate (PEM)",
    isFile: true,
  },
  "tls-ca-cert-file": {
    kind: kinds.text("FILE"),
    help: "CA certificates to verify clients and nodes (PEM)",
    isFile: true,
  },
  "tls-auth-clients": {
    kind: kinds.choice("yes", "no", "optional"),
    help: "require client certificates",
    defaultText: "yes with a CA file, else no",
  },
  "tls-peers": {
    kind: kinds.choice("off", "optional", "required"),
    default: "off",
    help: "TLS between nodes; optional allows plaintext",
  },
  insecure: {
    kind: kinds.toggle(),
    default: false,
    help: "allow a non-loopback --host without a password",
  },
  "memory-mb": {
    kind: kinds.integer("MB", 192, 16 * 1024 * 1024),
    help: "memory that the node may use, on a shared machine",
    defaultText: "all",
  },
  "cache-mb": {
    kind: kinds.integer("MB", 1, 1024 * 1024),
    help: "cache for keys and pages",
    defaultText: "1/16 of memory, from 8 to 128",
  },
  "replies-mb": {
    kind: kinds.integer("MB", 1, 1024 * 1024),
    help: "memory for large replies being sent",
    defaultText: "1/8 of memory, at least 64",
  },
  "changes-mb": {
    kind: kinds.integer("MB", 1, 1024 * 1024),
    default: 16,
    help: "disk space for the change feed, GET /changes",
  },
  maxclients: {
    kind: kinds.integer("N", 1, 1_000_000),
    default: MAXCLIENTS_DEFAULT,
    help: "maximum number of RESP connections",
  },
  timeout: {
    kind: kinds.duration(),
    default: 0,
    help: "disconnect clients that are idle this long; 0 = never",
  },
  "backup-to": {
    kind: kinds.backupUrl(),
    help: "location for continuous backups: file:///DIR or s3://BUCKET",
  },
  "backup-keep": {
    kind: kinds.keepRules(),
    defaultText: "7d,4w",
    help: "retention of point-in-time restore, then of snapshots",
  },
  "backup-every": {
    kind: kinds.duration(1000),
    default: 6 * 3_600_000,
    defaultText: "6h",
    help: "interval between backup snapshots",
  },
  "backup-log-every": {
    kind: kinds.duration(100),
    default: 1000,
    defaultText: "1s",
    help: "interval between log uploads",
  },
  "backup-endpoint": {
    kind: kinds.httpUrl(),
    help: "S3 endpoint, if not Amazon's",
  },
  "backup-region": { kind: kinds.name("REGION"), help: "S3 region" },
  "backup-url-style": {
    kind: kinds.choice("host", "path"),
    help: "S3 addressing style",
    defaultText: "path with an endpoint, else host",
  },
  "backup-key-file": {
    kind: kinds.name("FILE"),
    help: "encrypt backups with the first key in this file",
    isFile: true,
  },
  "sqlite-driver": SQLITE_DRIVER_FLAG,
  "log-writer": {
    kind: kinds.choice("auto", "inline", "worker"),
    default: "auto",
    help: "thread for log fsyncs; auto = a worker if they are slow",
  },
  "log-level": {
    kind: kinds.withValueAliases(kinds.choice("debug", "info", "warn", "error", "none"), {
      verbose: "info",
      notice: "info",
      warning: "warn",
      nothing: "none",
    }),
    default: "info",
    help: "lowest level to log",
    aliases: ["loglevel"],
  },
  "log-format": {
    kind: kinds.withValueAliases(kinds.choice("text", "json"), { legacy: "text", logfmt: "text" }),
    default: "text",
    help: "log format",
  },
} as const satisfies FlagTable;

export type ServeSettings = Settings<typeof SERVE_FLAGS>;

/** The sections of `balsa serve --help`, by heading. Each flag is in exactly one. */
export const SERVE_FLAG_GROUPS: Readonly<Record<string, readonly (keyof typeof SERVE_FLAGS)[]>> = {
  "General": ["config", "data"],
  "Client connections": [
    "host",
    "port",
    "maxclients",
    "timeout",
    "request-timeout",
    "drain",
    "always-master",
    "sentinel-name",
    "sentinel-port",
    "sentinel-announce-port",
  ],
  "HTTP and the console": [
    "http-port",
    "plain-http",
    "cors-origin",
    "http-host-names",
    "trusted-proxies",
    "console",
  ],
  "Authentication": [
    "password",
    "user",
    "rename-command",
    "token",
    "readonly-token",
    "metrics-token",
    "insecure",
  ],
  "Cluster": [
    "peer-port",
    "advertise",
    "join",
    "bootstrap-expect",
    "dns-server",
    "cluster-secret",
    "old-cluster-secret",
    "prefer-leader",
    "hold-upgrade",
    "future-shard",
  ],
  "Read replicas and Redis replication": ["replica", "feed-from", "replicaof"],
  "TLS": [
    "tls-port",
    "https-port",
    "tls-cert-file",
    "tls-key-file",
    "tls-ca-cert-file",
    "tls-auth-clients",
    "tls-peers",
  ],
  "Memory and storage": [
    "memory-mb",
    "cache-mb",
    "replies-mb",
    "changes-mb",
    "sqlite-driver",
    "log-writer",
  ],
  "Backups": [
    "backup-to",
    "backup-keep",
    "backup-every",
    "backup-log-every",
    "backup-endpoint",
    "backup-region",
    "backup-url-style",
    "backup-key-file",
  ],
  "Logging": ["log-level", "log-format"],
};
