import type { Bytes } from "../base/bytes.ts";
import type { Fieldsets } from "./hashes/import.ts";
import type { SubscriptionView } from "./pubsub/view.ts";

/** The options of CLIENT TRACKING ON. */
export interface TrackingOptions {
  /** ID of the connection that receives the invalidation messages instead; 0: none. */
  readonly redirect: number;
  readonly bcast: boolean;
  readonly optin: boolean;
  readonly optout: boolean;
  readonly noloop: boolean;
  readonly prefixes: readonly Bytes[];
}

/** The tracking state of a connection. */
export interface TrackingState extends TrackingOptions {
  /** Whether CLIENT CACHING applies to the next command. */
  isCaching: boolean;
  /** Whether the connection for redirected messages is closed. */
  isBroken: boolean;
}

/** How a client sees the server: as a spread tenant's Redis Cluster, or at least as a Cluster. */
export interface ClusterMode {
  readonly isSpread: boolean;
  /** Whether CLUSTER INFO succeeds, which some applications take as the sign of a Cluster. */
  readonly isEnabled: boolean;
}

/** Where a client has connected to its proxy. */
export interface ProxyFront {
  readonly host: string;
  readonly port: number;
  /** Whether the port is one of those that the proxy has for Cluster clients. */
  readonly isShardPort: boolean;
  /** Those ports by the ID of their shard, with TLS if the client uses it. */
  readonly shardPorts: Readonly<Record<string, number>>;
}

/** What a connection command may read and change of its connection. Times are Unix milliseconds. */
export interface ClientView {
  /** Whether the client connects from an address other than loopback. */
  readonly isRemote?: boolean;
  /** Whether the client has sent an HTTP request with a read-only token. */
  readonly hasReadOnlyToken?: boolean;
  /** Whether `..` in a JSONPath finds inner values first. */
  readonly deepestFirst?: boolean;
  readonly id: number;
  /** "127.0.0.1:50000", or "" when the connection is gone. */
  readonly remoteAddress: string;
  readonly localAddress: string;
  /** Whether the client speaks TLS. */
  readonly isSecure: boolean;
  /** Whether the client is connected to --sentinel-port. */
  readonly isSentinel?: boolean;
  /** The role of this node that INFO, ROLE or HELLO last reported to the client. */
  reportedRole?: "master" | "slave";
  /** Whether the current request only serves to detect the server's mode. */
  readonly isProbingMode?: boolean;
  /** Behind a proxy, a client sees one primary, and no addresses that would bypass the proxy. */
  readonly isProxied?: boolean;
  /** Undefined for a direct client, and behind a proxy of 0.9.0. */
  readonly proxyFront?: ProxyFront;
  /** Whether the client has asked for the slots, as a Cluster client does. */
  knowsSlots?: boolean;
  /** The type that CLIENT LIST TYPE and CLIENT KILL TYPE filter by. "slave": a replica. */
  readonly type: "normal" | "pubsub" | "slave";
  readonly createdAtMs: number;
  readonly lastActiveMs: number;
  /**
   * Full name of the last command in lower case, as "client|list"; "NULL" before the first command.
   */
  readonly lastCommand: string;
  /** Bytes of an incomplete request. */
  readonly queryBufferBytes: number;
  /** Bytes of replies that are not yet written to the socket. */
  readonly outputBufferBytes: number;
  readonly traffic: ClientTraffic;
  /** The channels that the client has subscribed to; undefined when there are none. */
  readonly subscription: SubscriptionView | undefined;
  /** The state of CLIENT TRACKING; undefined when tracking is off. */
  readonly tracking: TrackingState | undefined;
  /** Defined while MONITOR is on. */
  readonly monitor: object | undefined;
  /** Defined while the client is blocked. */
  readonly blocked: object | undefined;
  /** The commands queued since MULTI; undefined outside a transaction. */
  readonly transaction:
    | {
      readonly commands: readonly { readonly argv: readonly Bytes[] }[];
      readonly bytes: number;
    }
    | undefined;
  /** The watched keys, if any. `isDirty`: a watched key has changed. */
  readonly watches:
    | { readonly isDirty: boolean; readonly keys: readonly { readonly key: Bytes }[] }
    | undefined;
  /** The field sets that HIMPORT PREPARE has defined. */
  fieldsets: Fieldsets;
  name: Bytes;
  libName: Bytes;
  libVersion: Bytes;
  /** The id of the selected database. */
  db: number;
  /** The default tenant's name is empty. */
  readonly tenant: { readonly name: Bytes };
  protocol: 2 | 3;
  /** Whether replies to the client may be encoded in either protocol, as over HTTP. */
  readonly takesBothProtocols?: boolean;
  authenticated: boolean;
  /** The user name that the client authenticated with, or "default". */
  user: Bytes;
  noEvict: boolean;
  noTouch: boolean;
  /** Whether CLIENT MAINT_NOTIFICATIONS is on. */
  wantsNotices: boolean;
  /** Whether the client sent READONLY. */
  isReadOnly: boolean;
  /** Whether the client sent CLIENT CAPA REDIRECT. */
  acceptsRedirects: boolean;
  /** The level set by CLIENT CONSISTENCY, or else the default. */
  consistency: Consistency;
  /** The level set by CLIENT DURABILITY, or else the default. */
  durability: Durability;
  /**
   * The mode set by CLIENT REPLY. The server sends replies only in mode "on". Mode "skip" drops the
   * reply of the next command and then returns to "on". CLIENT REPLY itself follows its new mode.
   */
  replyMode: "on" | "off" | "skip";
  /** Closes the connection after the pending replies are sent, or immediately if `now` is set. */
  close(now?: boolean): void;
  beginTransaction(): void;
  /** Leaves MULTI: drops the queued commands and the watched keys. */
  endTransaction(): void;
  unwatch(): void;
  /**
   * Returns the connection to its initial state (RESET). It stays authenticated if no password is
   * needed.
   */
  reset(): void;
}

/**
 * How fresh the data of a read must be, strongest level first. A stale read may limit the age of
 * the data: see levels.ts.
 */
export type Consistency = "linearizable" | "lease" | `stale ${number}ms` | "stale";

/** What a connection has transferred so far. */
export class ClientTraffic {
  bytesIn = 0;
  bytesOut = 0;
  /** The number of socket reads that returned data. */
  reads = 0;
  /** Requests that have begun. */
  requests = 0;
  /** How many of the reads completed a request. */
  readsWithRequests = 0;
  /** Completed commands, including those inside transactions. */
  commands = 0;
  #lastReadWithRequest = 0;

  /** Counts the start of a request. Returns whether it is the first request of a socket read. */
  countRequest(): boolean {
    this.requests++;
    if (this.#lastReadWithRequest === this.reads) return false;
    this.#lastReadWithRequest = this.reads;
    this.readsWithRequests++;
    return true;
  }
}

/**
 * When a write is acknowledged. With `disk`, that is once a majority has synced it. With `memory`,
 * it is also enough that every voter has received it.
 */
export type Durability = "disk" | "memory";
