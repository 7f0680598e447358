import type { Bytes } from "../base/bytes.ts";
import type { ErrorReply, Reply } from "../resp/reply.ts";
import type { AclView } from "./acl/log_view.ts";
import type { ClientView, ClusterMode, TrackingOptions } from "./client_view.ts";
import type { DataContext } from "./data_context.ts";
import type { PubSubView } from "./pubsub/view.ts";
import type { Aggregation } from "./search/aggregate/aggregation.ts";
import type { Cursors } from "./search/aggregate/cursors.ts";
import type { SearchCatalog } from "./search/index/catalog.ts";
import type { LongRead } from "./search/task.ts";
import type { ClusterView } from "./server/cluster_view.ts";
import type { HotKeysView } from "./server/hot_keys_view.ts";
import type { ShardsView } from "./shards_view.ts";
import type { TenantsView } from "./tenants/view.ts";
import type { TenantId } from "../storage/databases.ts";

/** The master names of this cluster for clients of Redis Sentinel. */
export interface SentinelView {
  /** Whether the name belongs to this cluster. */
  isMaster(client: ClientView, name: Bytes): boolean;
  /** The names that clients of the same tenant use. */
  names(client: ClientView): readonly Bytes[];
  /** The section Sentinel of INFO, with the addresses for this client. */
  infoSection(client: ClientView): Bytes;
  /** The ID of the latest leader that this node has seen; absent before the first. */
  readonly lastLeader?: number;
}

/** A request to move keys to another server. */
export interface MigrateRequest {
  readonly host: Bytes;
  readonly port: Bytes;
  /** Without duplicates. */
  readonly keys: readonly Bytes[];
  /** The argument for SELECT on the target. */
  readonly targetDb: Bytes;
  /** The longest time that the target may take for each answer. */
  readonly timeoutMs: number;
  readonly copy: boolean;
  readonly replace: boolean;
  /** The arguments of AUTH: a password, or a user name and a password. */
  readonly credentials: readonly Bytes[];
}

/** The work that the searches of one transaction have done, in steps of about 1 µs. */
export interface Budget {
  spent: number;
}

/** What search commands use of their node. */
export interface SearchView {
  /** Read it only within a long read. */
  readonly catalog: SearchCatalog;
  readonly cursors: Cursors<Aggregation>;
  /**
   * Runs a read once this node has applied the writes that the client's consistency level needs. In
   * a transaction, it returns the reply synchronously.
   */
  run(client: ClientView, read: LongRead): Reply | Promise<Reply>;
  /** Runs a command as a step of a transaction. Its reads run to completion without yielding. */
  inOneStep(context: DataContext, budget: Budget, command: () => Reply): Reply;
}

/** The longest duration of an event within one second. */
export interface LatencySample {
  /** Unix time. */
  readonly atSeconds: number;
  readonly durationMs: number;
}

/** The samples of one kind of event. */
export interface LatencyEvent {
  /** The latest samples, oldest first; at least one. */
  readonly samples: readonly LatencySample[];
  /** The longest duration since the last reset, even if its sample has been dropped. */
  readonly maxMs: number;
}

/** The events that took at least `latency-monitor-threshold`. */
export interface LatencyMonitorView {
  /** By name: "command", "fast-command", "expire-cycle". */
  readonly events: ReadonlyMap<string, LatencyEvent>;
  /** Removes the event with this name in any case, or all events. Returns how many were removed. */
  reset(name?: Bytes): number;
}

/** The RDB file that SAVE and BGSAVE write on this node. */
export interface DumpsView {
  /** Whether a file is being written. */
  readonly isSaving: boolean;
  /** Unix time in milliseconds of the latest file, or of the node's start if there is none. */
  readonly savedAtMs: number;
  /**
   * Writes the file. Resolves to the reason if that failed. Call it only if none is being written.
   */
  save(): Promise<string | undefined>;
}

/** One entry of SLOWLOG or COMMANDLOG. */
export interface SlowLogEntry {
  readonly id: number;
  readonly atMs: number;
  /** The duration in microseconds, or the size in bytes. */
  readonly amount: number;
  readonly argv: readonly Bytes[];
  readonly remoteAddress: string;
  readonly clientName: Bytes;
}

/** A log of commands. */
export interface CommandLogView {
  /** Newest first. */
  readonly entries: readonly SlowLogEntry[];
  reset(): void;
}

/** The latency histogram of a command. */
export interface LatencyView {
  readonly calls: number;
  /**
   * For each bucket that isn't empty: its upper bound in µs, and the number of calls up to that
   * bound.
   */
  readonly upToUs: readonly (readonly [upTo: number, calls: number])[];
}

/** What ROLE answers. */
export type RoleView =
  | {
    readonly role: "master";
    /** The log index of this node. */
    readonly offset: number;
    readonly replicas: readonly {
      readonly host: string;
      readonly port: number;
      readonly offset: number;
      /** The time since the last message from the replica, in whole seconds. */
      readonly silentSeconds: number;
      /** Whether WAIT counts the replica. Such replicas are listed first. */
      readonly isAwaited: boolean;
    }[];
  }
  | {
    readonly role: "slave";
    readonly leaderHost: string;
    readonly leaderPort: number;
    readonly state: "connect" | "connecting" | "sync" | "connected";
    readonly offset: number;
  };

/** What INFO needs to know of the client. */
export interface InfoAsker {
  /** Whether the client is behind a proxy. */
  readonly isProxied?: boolean;
  /** Absent if the node asks itself. */
  readonly mode?: ClusterMode;
  /** The tenant that the replication section describes. Absent: the default tenant. */
  readonly tenant?: TenantId;
}

/** What a command may read and do on this node. Each tenant has its own view. */
export interface NodeView {
  /** Unix time in microseconds. */
  nowUs(): number;
  /**
   * A monotonic clock in milliseconds, for the timestamps of connections. Changes of the system
   * time don't affect it.
   */
  monotonicMs(): number;
  /** Whether commands need AUTH on this node. */
  readonly passwordRequired: boolean;
  readonly acl: AclView;
  readonly tenants: TenantsView;
  /** How many databases the client can select. */
  readonly databaseCount: number;
  /** Authenticates a client as a user, or returns the error. `arg` is the command's name. */
  authenticate(
    client: ClientView,
    user: Bytes,
    password: Bytes,
    arg: Bytes,
  ): ErrorReply | undefined | Promise<ErrorReply | undefined>;
  /** Every open connection, ascending by id. */
  clients(): Iterable<ClientView>;
  client(id: number): ClientView | undefined;
  /**
   * Runs a subcommand of CLIENT on the other members: see `answerOtherNode`. Undefined unless they
   * are one server with this node to the asker, as with --always-master or a proxy.
   */
  clientsElsewhere(
    asker: ClientView,
    argv: readonly Bytes[],
  ): Promise<readonly NodeAnswer[]> | undefined;
  /** The text of INFO for these sections in lower case ("all", "everything", "default", names). */
  info(sections: readonly string[], asker?: InfoAsker): Bytes;
  /** The value of `search-max-search-results`. */
  searchResultsMax(): number;
  /** The names and values of the configuration parameters that match a glob pattern. */
  configGet(pattern: Bytes): readonly (readonly [Bytes, Bytes])[];
  /**
   * Sets all parameters, or none if one is unknown, immutable or invalid: then returns the error.
   */
  configSet(
    pairs: readonly (readonly [Bytes, Bytes])[],
  ): ErrorReply | undefined | Promise<ErrorReply | undefined>;
  /**
   * Writes the changes of CONFIG SET to the configuration file; an error if there is no such file.
   */
  configRewrite(): ErrorReply | undefined;
  configResetStat(): void;
  /** The latency of each command by full name, from arrival to reply. */
  latencies(): ReadonlyMap<string, LatencyView>;
  readonly latencyMonitor: LatencyMonitorView;
  readonly hotKeys: HotKeysView;
  readonly slowLog: CommandLogView;
  readonly largeCommands: { readonly requests: CommandLogView; readonly replies: CommandLogView };
  /**
   * Shuts the node down cleanly, with a dump if `saves`, or by default if there are save points.
   * The promise settles only if the shutdown fails.
   */
  shutdown(saves?: boolean): Promise<ErrorReply>;
  /** Enables or disables the background deletion of expired keys while this node is the leader. */
  setActiveExpire(on: boolean): void;
  /** Makes all data durable and clears the caches, for DEBUG RELOAD. */
  reload(dropsFilters: boolean): void;
  /** Blocks the event loop of this node, as DEBUG SLEEP does. */
  sleepBlocking(milliseconds: number): void;
  readonly role: RoleView;
  /** The role that a client behind a proxy sees. */
  readonly proxiedRole: RoleView;
  readonly cluster: ClusterView;
  readonly shards: ShardsView;
  readonly sentinel: SentinelView;
  readonly pubsub: PubSubView;
  readonly dumps: DumpsView;
  readonly search: SearchView;
  /**
   * WAIT: returns how many other nodes have stored all writes of this connection. It settles when
   * `wanted` nodes have, or after the timeout (0: none). CLIENT UNBLOCK can end it with an error.
   */
  waitForReplicas(
    client: ClientView,
    wanted: number,
    timeoutMs: number,
  ): Promise<number | ErrorReply>;
  /** WAITAOF: as WAIT, and whether the writes are synced on this node and on a majority. */
  waitForDisks(
    client: ClientView,
    wanted: WaitAofArguments,
  ): Promise<[local: number, others: number] | ErrorReply>;
  /** PSYNC id offset, or SYNC without a position: the client gets all data and then each change. */
  replicate(client: ClientView, position?: readonly [id: Bytes, offset: number]): void;
  /** REPLCONF name value … */
  configureReplica(client: ClientView, args: readonly Bytes[]): void;
  /** REPLICAOF host port; without an address REPLICAOF NO ONE. */
  follow(address?: readonly [host: Bytes, port: number]): Promise<Reply>;
  /** MIGRATE: moves keys of a database to another server. */
  migrate(db: number, request: MigrateRequest): Promise<Reply>;
  /**
   * CLIENT PAUSE: delays the writes, or all commands, of all clients for a time; 0 ends the pause.
   * With a named `tenant`, it concerns only the clients of that tenant.
   */
  pauseClients(timeoutMs: number, mode: "write" | "all", tenant?: TenantId): void;
  /** CLIENT TRACKING. */
  readonly tracking: {
    enable(client: ClientView, options: TrackingOptions): void;
    disable(client: ClientView): void;
  };
  /** MONITOR: sends the client every later command. */
  monitor(client: ClientView): void;
  /** CLIENT UNBLOCK: unblocks a client; false when the client is not blocked. */
  unblockClient(id: number, reply: "timeout" | "error"): Promise<boolean>;
}

/** What a local command runs with. */
export interface LocalContext {
  readonly client: ClientView;
  readonly node: NodeView;
}

export interface WaitAofArguments {
  /** How many local copies to wait for: WAITAOF's `numlocal`. */
  readonly local: number;
  /** How many other nodes to wait for: WAITAOF's `numreplicas`. */
  readonly wanted: number;
  readonly timeoutMs: number;
}

/** The part of a node that lists and controls its clients. */
export type ClientsView = Pick<
  NodeView,
  "clients" | "client" | "unblockClient" | "pauseClients" | "acl" | "databaseCount" | "monotonicMs"
>;

/** Another member's result of a command. `values` is undefined if it has not answered in time. */
export interface NodeAnswer {
  readonly node: number;
  readonly values: readonly Bytes[] | undefined;
}
