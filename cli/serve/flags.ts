import { MAXCLIENTS_DEFAULT, REQUEST_TIMEOUT_MS } from "../../src/constants.ts";
import type { Flag, FlagTable } from "../flag.ts";
import { SQLITE_DRIVER_FLAG } from "../sqlite_driver_flag.ts";
import * as kinds from "../value_kinds.ts";

/** More voters make a cluster slower, not safer. */
const VOTERS_MAX = 9;

/**
 * The flags of `balsa serve`. The parser, help, environment variables and file keys all use this
 * table.
 */
export const SERVE_FLAGS = {
  config: {
    kind: kinds.name("FILE"),
    help: "read settings from a redis.conf, or JSON with these names",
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
    help: "address to listen on",
    aliases: ["bind"],
  },
  port: {
    kind: kinds.port(),
    default: 6379,
    help: "RESP port; 0 picks a free one, or with --tls-port: off",
  },
  "http-port": {
    kind: kinds.portOrAuto(),
    default: 8080,
    help: "HTTP port; 0 = off, auto picks a free one",
  },
  "peer-port": {
    kind: kinds.port(),
    help: "port for other nodes; 0 picks a free one",
    defaultText: "port + 10000",
  },
  join: {
    kind: kinds.joinTargets(),
    help: "nodes of the cluster, to join it or to find it where it moved",
  },
  replica: {
    kind: kinds.toggle(),
    default: false,
    help: "join as a replica: it has all data and never votes",
  },
  "dns-server": {
    kind: kinds.addresses("ADDRESS[:PORT]", 53),
    help: "DNS server for --join dns:NAME",
    defaultText: "the system's",
  },
  "feed-from": {
    kind: kinds.text("HOST:PORT"),
    help: "replica that sends this one its log",
    defaultText: "the leader",
  },
  "prefer-leader": {
    kind: kinds.toggle(),
    default: false,
    help: "have this node lead when it is healthy",
  },
  "bootstrap-expect": {
    kind: kinds.integer("N", 1, VOTERS_MAX),
    help: "found a cluster of the N nodes that --join names",
  },
  advertise: {
    kind: kinds.advertisedAddress(),
    help: "where other nodes reach this one",
    defaultText: "host:peer-port",
  },
  "cluster-secret": {
    kind: kinds.text("TEXT"),
    help: "secret shared by all nodes; required beyond loopback",
    secret: true,
  },
  "old-cluster-secret": {
    kind: kinds.text("TEXT"),
    help: "former secret, accepted too while it is being changed",
    secret: true,
  },
  "request-timeout": {
    kind: kinds.duration(1),
    default: REQUEST_TIMEOUT_MS,
    defaultText: "10s",
    help: "how long a command waits for a leader or its commit",
  },
  password: {
    kind: kinds.text("TEXT"),
    help: "ask RESP clients for this password",
    aliases: ["requirepass"],
    secret: true,
  },
  token: {
    kind: kinds.text("TEXT"),
    help: "ask HTTP clients for this token",
    defaultText: "the password",
    secret: true,
  },
  "readonly-token": {
    kind: kinds.text("TEXT"),
    help: "let HTTP clients with this token read only",
    secret: true,
  },
  "cors-origin": {
    kind: kinds.text("ORIGINS"),
    help: "origins (with commas) whose web pages may use HTTP; * = any",
  },
  "http-host-names": {
    kind: kinds.text("NAMES"),
    help: "public names that HTTP is served under without a token; * = any",
  },
  console: {
    kind: kinds.choice("on", "off"),
    default: "on",
    help: "the console, a web page at /console of the HTTP port",
  },
  replicaof: {
    kind: kinds.serverPlace(),
    help: "follow this Redis or Valkey, if the cluster has had no REPLICAOF",
    aliases: ["slaveof"],
  },
  "sentinel-name": {
    kind: kinds.text("NAME"),
    help: "the one name of the master for clients of Redis Sentinel",
    defaultText: "any",
  },
  "tls-port": { kind: kinds.port(), help: "RESP port with TLS", defaultText: "off" },
  "https-port": { kind: kinds.port(), help: "HTTPS port", defaultText: "off" },
  "tls-cert-file": { kind: kinds.text("FILE"), help: "certificate for TLS (PEM)" },
  "tls-key-file": { kind: kinds.text("FILE"), help: "its key (PEM)" },
  "tls-ca-cert-file": {
    kind: kinds.text("FILE"),
    help: "authorities for certificates of clients and nodes (PEM)",
  },
  "tls-auth-clients": {
    kind: kinds.choice("yes", "no", "optional"),
    help: "if clients need a certificate",
    defaultText: "yes with authorities, else no",
  },
  "tls-peers": {
    kind: kinds.choice("off", "optional", "required"),
    default: "off",
    help: "TLS between nodes; optional: with those that can",
  },
  insecure: {
    kind: kinds.toggle(),
    default: false,
    help: "allow a --host that others reach without a password",
  },
  "cache-mb": {
    kind: kinds.integer("MB", 1, 1024 * 1024),
    help: "memory for values in use",
    defaultText: "a sixteenth of the machine's, 8 to 128",
  },
  "replies-mb": {
    kind: kinds.integer("MB", 1, 1024 * 1024),
    help: "memory for long replies on their way",
    defaultText: "an eighth of the machine's",
  },
  "changes-mb": {
    kind: kinds.integer("MB", 1, 1024 * 1024),
    default: 16,
    help: "disk space for the change feed, GET /changes",
  },
  maxclients: {
    kind: kinds.integer("N", 1, 1_000_000),
    default: MAXCLIENTS_DEFAULT,
    help: "RESP connections at a time",
  },
  timeout: {
    kind: kinds.duration(),
    default: 0,
    help: "disconnect a client that is silent this long; 0 = never",
  },
  "backup-to": {
    kind: kinds.backupUrl(),
    help: "back up the cluster all the time, to a directory or a bucket",
  },
  "backup-keep": {
    kind: kinds.keepRules(),
    defaultText: "7d,4w",
    help: "how long to keep any moment, then periodic snapshots",
  },
  "backup-every": {
    kind: kinds.duration(1000),
    default: 6 * 3_600_000,
    defaultText: "6h",
    help: "time between two snapshots of a backup",
  },
  "backup-log-every": {
    kind: kinds.duration(100),
    default: 1000,
    defaultText: "1s",
    help: "time between two uploads of the log to a backup",
  },
  "backup-endpoint": {
    kind: kinds.httpUrl(),
    help: "for s3://: the server, if it is not Amazon's",
  },
  "backup-region": { kind: kinds.name("REGION"), help: "for s3://: the region of the bucket" },
  "backup-url-style": {
    kind: kinds.choice("host", "path"),
    help: "S3: where URLs name the bucket",
    defaultText: "path with an endpoint, else host",
  },
  "backup-key-file": {
    kind: kinds.name("FILE"),
    help: "encrypt backups with the first key in this file",
  },
  "sqlite-driver": SQLITE_DRIVER_FLAG,
  "log-writer": {
    kind: kinds.choice("auto", "inline", "worker"),
    default: "auto",
    help: "where fsyncs run; auto: in a thread if they are slow",
  },
  "log-level": {
    kind: kinds.alsoNamed(kinds.choice("debug", "info", "warn", "error", "none"), {
      verbose: "info",
      notice: "info",
      warning: "warn",
      nothing: "none",
    }),
    default: "info",
    help: "lowest level to log",
    aliases: ["loglevel"],
  },
  "log-format": { kind: kinds.choice("text", "json"), default: "text", help: "form of log lines" },
} as const satisfies FlagTable & Record<string, Flag<unknown>>;

/** The sections of `balsa serve --help`, by heading. Each flag is in exactly one. */
export const SERVE_FLAG_GROUPS: Readonly<Record<string, readonly (keyof typeof SERVE_FLAGS)[]>> = {
  "General": ["config", "data"],
  "Client connections": [
    "host",
    "port",
    "maxclients",
    "timeout",
    "request-timeout",
    "sentinel-name",
  ],
  "HTTP and the console": ["http-port", "cors-origin", "http-host-names", "console"],
  "Authentication": ["password", "token", "readonly-token", "insecure"],
  "Cluster": [
    "peer-port",
    "advertise",
    "join",
    "bootstrap-expect",
    "dns-server",
    "cluster-secret",
    "old-cluster-secret",
    "prefer-leader",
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
  "Memory and storage": ["cache-mb", "replies-mb", "changes-mb", "sqlite-driver", "log-writer"],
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
