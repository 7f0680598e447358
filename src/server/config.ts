import type { RenamedCommands } from "../commands/renamed.ts";
import type { PasswordAlias } from "./features/access_control/access_control.ts";
import type { IneffectiveSetting } from "../commands/config/types.ts";
import type { Bytes } from "../base/bytes.ts";
import type { Logger } from "../base/log.ts";
import type { SelfCommand } from "../runtime/self_command.ts";
import type { LogWriterMode } from "../storage/log/types.ts";
import type { SqliteDriverName } from "../storage/sqlite/types.ts";
import type { User } from "../storage/metadata/users.ts";
import type { TlsPolicy } from "../base/tls_policy.ts";
import type { MemoryPlan } from "./memory/plan.ts";

export type LogLevel = "debug" | "info" | "warn" | "error" | "none";
export type LogFormat = "text" | "json";

/** TLS for clients, and between nodes. */
export interface TlsConfig {
  /** The port for RESP, or "off"; 0 picks a free one. */
  readonly port: number | "off";
  /** The port for HTTPS, or "off"; 0 picks a free one. */
  readonly httpPort: number | "off";
  readonly certFile: string;
  readonly keyFile: string;
  /** The authorities that sign certificates of clients and nodes; "" without such a file. */
  readonly caFile: string;
  /** Whether clients need a certificate. */
  readonly authClients: "no" | "optional" | "yes";
  /** Whether this node uses TLS with other nodes: never, where possible, or always. */
  readonly peers: "off" | "optional" | "required";
  readonly policy?: TlsPolicy;
}

/** The TLS files for the connection to a replication source; "" for a file that is not set. */
export type SourceTls = Pick<TlsConfig, "certFile" | "keyFile" | "caFile" | "policy">;

/** A retention rule: keeps backups for `count` periods of `periodMs` each. */
export interface KeepRule {
  readonly count: number;
  readonly periodMs: number;
}

/** Where backups are, and how to read and write them. */
export interface BackupLocation {
  /** `file:///directory` or `s3://bucket/prefix`. */
  readonly url: string;
  /** Keys of 32 bytes. The first encrypts new backups, and any of them can decrypt. */
  readonly keys?: readonly Uint8Array[];
  /** The file that has the keys. */
  readonly keyFile?: string;
  /** For s3://: the server, if it is not Amazon's. */
  readonly endpoint?: string;
  readonly region?: string;
  /** For s3://: whether URLs have the bucket in their path, or in their host name. */
  readonly urlStyle?: "path" | "host";
}

/** Continuous backups of a cluster. */
export interface BackupConfig extends BackupLocation {
  readonly keep: readonly KeepRule[];
  /** The time between two snapshots. */
  readonly snapshotEveryMs: number;
  /** The time between two uploads of the log. */
  readonly logEveryMs: number;
}

/** The directory for the RDB file of SAVE. Other programs may write to it as well. */
export interface DumpPlace {
  readonly directory: string;
  /** Called before a complete `file` replaces `path`. Returns the file to rename. */
  prepare(file: string, path: string, logger: Logger): Promise<string>;
  /** Records that `path` has the data as of this log index. */
  recordWritten(path: string, index: number): void;
  /** The log index of the dump, for a node that starts at `current`. Undefined if unknown. */
  savedIndex(path: string, current: number): number | undefined;
  /** The data files in the directory that a redis-server would load, and this node did not write. */
  findForeignFiles(path: string): string[];
  /** Renames such files. */
  renameForeignFiles(paths: readonly string[], logger: Logger): void;
  /** Renames a dump that could not be updated. */
  renameOutdatedDump(path: string, logger: Logger): void;
}

/**
 * The names and aliases of the settings that do not come from a default. "before file": a flag or
 * variable that takes precedence over the configuration file.
 */
export type GivenSettings = ReadonlyMap<string, "before file" | "file or lower">;

/** All settings of a node at its start, from flags, environment and configuration file. */
export interface ServeConfig {
  /** The data directory; created if missing. */
  readonly dataDirectory: string;
  /** Absent: dumps go to the data directory. */
  readonly dumpPlace?: DumpPlace;
  /** The address that the RESP and HTTP listeners bind to. */
  readonly host: string;
  /** Further addresses for them. */
  readonly otherHosts?: readonly OtherHost[];
  /** Whether "::" among those addresses takes no IPv4 clients. */
  readonly isIpv6Only?: boolean;
  readonly renamedCommands?: RenamedCommands;
  /** Port for RESP; 0 picks a free one. May be "off" if clients have another way in. */
  readonly port: number | "off";
  /** Port for HTTP, or "off"; 0 picks a free one. */
  readonly httpPort: number | "off";
  /** Whether that port serves only /health and /ready. */
  readonly isHttpForProbes?: boolean;
  /** Port for other nodes; 0 picks a free one. */
  readonly peerPort: number;
  /** Absent without TLS. */
  readonly tls?: TlsConfig;
  /** The TLS files for a source, on a node that has no other TLS. */
  readonly sourceTls?: SourceTls;
  /** Why a node with neither `tls` nor `sourceTls` must not follow a source over TLS. */
  readonly whyNoSourceTls?: string;
  /** Password for RESP clients; "" asks for none. UTF-8 text, not Bytes. */
  readonly password: string;
  /** Another spelling of `password` that clients may send. */
  readonly passwordAlias?: PasswordAlias;
  /** Token for HTTP clients; "" asks for none. */
  readonly token: string;
  /** Token for HTTP clients that may only read; "": there is none. */
  readonly readonlyToken: string;
  /** Token that may only read /metrics. */
  readonly metricsToken?: string;
  /** Whether clients beyond loopback may get in without a password. */
  readonly isInsecure?: boolean;
  /** The addresses and networks of proxies whose X-Forwarded-For counts. */
  readonly trustedProxies?: readonly string[];
  /** Origins whose pages may use HTTP: "*", or origins separated by commas; "": none. */
  readonly corsOrigin: string;
  /** Whether HTTP has the console at /console. */
  readonly hasConsole: boolean;
  /** Public names under which HTTP is served without a token; "*": any. */
  readonly httpHostNames: readonly string[];
  /** The one name under which clients of Redis Sentinel know this cluster; "": any. */
  readonly sentinelName: string;
  /** A port on which the node acts only as a Sentinel. */
  readonly sentinelPort?: number;
  /** The port that is announced to clients in place of `sentinelPort`. */
  readonly sentinelAnnouncePort?: number;
  /** Whether the node reports the role "master" also as a follower. */
  readonly isAlwaysMaster?: boolean;
  /** The size of the cache of keys and values, in bytes. */
  readonly cacheBytes: number;
  /** The memory that this node can afford for one command, in bytes. Absent: no limit. */
  readonly commandMemoryBytes?: number;
  readonly memory: MemoryPlan;
  /** The node is a thread of another program, so the process size includes foreign memory. */
  readonly isEmbedded?: boolean;
  /** Size of the change feed on disk, bytes. */
  readonly changesBytes: number;
  /** The startup values of other CONFIG parameters, by name. */
  readonly parameters?: Readonly<Record<string, Bytes>>;
  readonly given?: GivenSettings;
  /** The path of the configuration file, if there is one. */
  readonly configFile?: string;
  /**
   * Writes values of parameters, by name, to the configuration file, for CONFIG REWRITE. Absent
   * without such a file. Throws if it cannot.
   */
  readonly rewriteFile?: (values: ReadonlyMap<string, Bytes>) => void;
  /** Absent: the users that an earlier start declared stay as they are. */
  readonly declaredUsers?: UsersConfig;
  /** Called whenever the node finds that it is a member of its cluster, or was removed. */
  readonly onMembership?: (isMember: boolean) => void;
  readonly clientsMax: number;
  /** A client that is silent this long is disconnected; 0 = never. */
  readonly clientIdleTimeoutMs: number;
  readonly logLevel: LogLevel;
  readonly logFormat: LogFormat;
  readonly sqliteDriver: SqliteDriverName | "auto";
  /** Which thread writes the log, and waits for its fsyncs. */
  readonly logWriter: LogWriterMode;
  /** Whether the peer port was set explicitly. If so, it is an error if the port is in use. */
  readonly isPeerPortFixed: boolean;
  /** The address that the peer listener binds to: `host`, or loopback if there is no secret. */
  readonly peerHost: string;
  /**
   * Where other nodes reach this node's peer listener: "host:port", or "host" if the port is the
   * listener's own. "": the listener's host and port.
   */
  readonly advertise: string;
  /** The source to replicate from, if the cluster has never received a REPLICAOF. */
  readonly replicaOf?: readonly [host: Bytes, port: number];
  /** Peer addresses of a cluster to join, or "dns:NAME[:PORT]"; empty: bootstrap a single node. */
  readonly join: readonly string[];
  /** The DNS servers for such names, as "ADDRESS:PORT"; absent: the system's. */
  readonly dnsServers?: readonly string[];
  /** The number of nodes that bootstrap the cluster together; 0: no joint bootstrap. */
  readonly bootstrapExpect: number;
  /** Whether the node joins as a replica, which never votes. */
  readonly replica?: boolean;
  /** The address of the node that feeds this replica; "" or absent: the leader does. */
  readonly feedFrom?: string;
  /** Whether leadership moves to this node when it is healthy. */
  readonly preferLeader?: boolean;
  /** Whether the cluster stays at the state machine version of the previous release. */
  readonly holdUpgrade?: boolean;
  /** Whether the node serves no keys until its cluster is added as a shard. */
  readonly futureShard?: boolean;
  /** The secret that nodes prove to each other; a second one while it is being changed. */
  readonly clusterSecrets: readonly string[];
  /** How long a command waits for a leader, or for its commit. */
  readonly requestTimeoutMs: number;
  /** How long the node goes on serving after a signal to stop; 0 if absent. */
  readonly drainMs?: number;
  /** The settings of this start that have no effect. */
  readonly withoutEffect?: readonly IneffectiveSetting[];
  /** Absent without backups. */
  readonly backup?: BackupConfig;
  /** How to start this program again. Absent if the node is embedded in another program. */
  readonly program?: SelfCommand;
}

/** A further address that the RESP and HTTP listeners bind to. */
export interface OtherHost {
  readonly host: string;
  /** Whether the user expects that the machine may not have the address. */
  readonly isOptional: boolean;
}

/** The address of a listener. */
export interface ListenAddress {
  readonly host: string;
  readonly port: number;
}

/** A running node, made by startServer. */
export interface RunningServer {
  /** The plain RESP address, or the TLS address if there is no plain one. */
  readonly respAddress: ListenAddress;
  /** Absent when HTTP is off. */
  readonly httpAddress?: ListenAddress;
  readonly peerAddress: ListenAddress;
  /** RESP over TLS, and HTTPS; absent where they are off. */
  readonly tlsAddress?: ListenAddress;
  readonly httpsAddress?: ListenAddress;
  /** Resolves once the node can serve reads and writes; rejects if it cannot start. */
  readonly ready: Promise<void>;
  /** Reads the TLS certificate files again, and logs the outcome. */
  reloadCertificates(): void;
  /** Serves for `drainMs` more, finishes the commands in progress and closes the databases. */
  stop(drainMs?: number): Promise<void>;
  /** Stops the node for an error. After damage, it closes all files before `stopped` rejects. */
  fail(error: unknown): void;
  /** Resolves when the node has stopped, by SHUTDOWN or stop(); rejects if it failed. */
  readonly stopped: Promise<void>;
  /** If the node stopped in order to join a cluster: that cluster's peer addresses. */
  readonly joinAddresses: readonly string[];
  /** After a stop to join a cluster: whether the node still held no data, and so can be reset. */
  readonly isUnused: boolean;
  /** Why the node has not joined the cluster that its clients may expect; undefined if it has. */
  readonly whyNotJoined: string | undefined;
  /** Whether the node answers a linearizable read, as GET /ready asks for, also on a full disk. */
  canServeReads(): Promise<boolean>;
}

/** The users of `user` lines or of an ACL file, by name. */
export interface UsersConfig {
  readonly users: ReadonlyMap<Bytes, User>;
  readonly file?: AclFile;
}

/** The file of `aclfile`. Both methods throw an error whose message is meant for the operator. */
export interface AclFile {
  read(): ReadonlyMap<Bytes, User>;
  write(users: ReadonlyMap<Bytes, User>): void;
}
