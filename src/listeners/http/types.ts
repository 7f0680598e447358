import type { Bytes } from "../../base/bytes.ts";
import type { Access, HttpClient, HttpUsers } from "./auth.ts";
import type { ClusterStatus, CopiesView } from "../../commands/server/cluster_view.ts";
import type { ShardsStatus } from "../../commands/shards_view.ts";
import type { Consistency, Durability } from "../../commands/client_view.ts";
import type { ErrorReply, Reply } from "../../resp/reply.ts";
import type { Monitors } from "../../server/features/monitoring/monitors.ts";
import type { PubSub } from "../../server/features/pubsub/pubsub.ts";
import type { KeyReservations } from "../../server/admission/key_reservations.ts";
import type { UnreadReplies } from "../../server/clients/unread_replies.ts";
import type { WatchedKey } from "../../server/clients/watches.ts";
import type { Readiness } from "../../server/cluster/readiness.ts";
import type { ChangeFeed, Positions } from "../../server/features/monitoring/change_feed.ts";
import type { ClientTenant } from "../../server/clients/client_tenant.ts";
import type { TenantId } from "../../server/features/tenants/ids.ts";
import type { Shards } from "../../server/features/shards/shards.ts";
import type { TenantLogin } from "../../server/features/tenants/named_tenant.ts";
import type { Server } from "../../server/server.ts";
import type { TenantReport } from "./tenant_types.ts";
import type { HttpRequest } from "./protocol/request_body.ts";
import type { ClientConnection, ProxiedRequest } from "../../server/clients/session.ts";
import type { HttpOrigin } from "./origins.ts";
import type { MessageCursor } from "../../base/log_place.ts";
import type { LogFields } from "../../base/log.ts";

/** A request, with its connection if it has one. */
export interface ConnectedRequest extends HttpRequest {
  origin?: HttpOrigin;
  connection?: ClientConnection;
  /** Only behind a proxy that moves event streams. */
  move?: StreamMove;
}

export interface StreamMove {
  /** Only if the request continues a stream of another node: up to where the client has events. */
  readonly cursor?: MessageCursor;
  /** Whether another shard has sent the client here. */
  readonly isRedirected?: boolean;
  /** Absent if the proxy cannot take its client to another shard. */
  readonly leaveFor?: ProxiedRequest["leaveFor"];
}

/** How the commands of a request are run. */
export interface ExecuteOptions {
  /** Absent for the node's own commands. */
  readonly client?: HttpClient;
  /** The levels; when absent, those of the tenant or the cluster. */
  readonly consistency?: Consistency;
  readonly durability?: Durability;
  /** The id of the commands' database; 0 when absent. */
  readonly db?: number;
  /** The sender's tenant; the default tenant when absent, as for the node's own commands. */
  readonly tenant?: ClientTenant;
  /** The user who runs the commands; when absent, everything is allowed. */
  readonly user?: Bytes;
  /**
   * Without `user`, this is called when users change. Returns the sender's user if it is now
   * restricted.
   */
  readonly userNow?: () => Bytes | undefined;
  /** The first EXEC compares these, as if WATCH had read them. */
  readonly watched?: readonly WatchedKey[];
  /** Whether the commands may include VERSION_NAME. */
  readonly readsVersions?: boolean;
  /** See `Session`. Default: whether `client` is a page of the console. */
  readonly skipsCommandLogs?: boolean;
  /** Whether the caller sends commands with a `Moved` reply to their shard. */
  readonly takesRedirects?: boolean;
  /** Whether the commands run outside the session of their proxy, which cannot cover two shards. */
  readonly skipsProxySession?: boolean;
  /** Absent for the node's own commands. */
  readonly connection?: ClientConnection;
}

/** A position in the log. */
export interface Position {
  readonly index: number;
  /** The number of the command within the entry, so that each write has its own position. */
  readonly position: number;
  /** `Balsa-Index` for a whole tenant of a cluster with shards, which need not be in this log. */
  readonly ofTenant?: number;
}

/** The result of a request's commands. */
export interface Outcome {
  /** One reply for each command, in order. */
  readonly replies: readonly Reply[];
  /** The position of this node at the last reply. */
  readonly position: Position;
}

/** The state of the node, for the headers of each response. */
export interface NodeState {
  /** Index of the last applied log entry. */
  readonly index: number;
  readonly node: number;
  readonly role: string;
  /** The cluster ID; "" while the node is in no cluster. */
  readonly clusterId: string;
  /** Whether the cluster has several shards. The fields above then describe this node's shard. */
  readonly isSharded?: boolean;
  /** Whether it has, or once had, several shards. */
  readonly hadShards?: boolean;
}

/** What the HTTP listener needs from the server. Its promises never reject. */
export interface HttpExecutor {
  /**
   * Runs commands in order in a new session, like a pipeline: each command sees the writes of
   * earlier ones, and they share commits. Replies to writes come after the commit.
   */
  execute(commands: readonly (readonly Bytes[])[], options?: ExecuteOptions): Promise<Outcome>;
  state(): NodeState;
  /** The consistency of reads whose request asks for none, if this node has one of its own. */
  defaultConsistency(): Consistency | undefined;
  readonly timelines: Positions;
  /** Waits until this node has passed a client's position. Resolves to false if that takes too long. */
  waitForPosition(position: number): Promise<boolean>;
  /** Whether this node can serve requests now, or the reason why not. */
  readiness(): Promise<Readiness>;
  /** The state of the cluster as this node knows it; undefined while it is in no cluster. */
  cluster(): ClusterStatus | undefined;
  /** Asks all shards for their state; undefined while this node is in no cluster. */
  shards(): Promise<ShardsStatus> | undefined;
  /** The text of GET /metrics and its content type. */
  metrics(): Promise<{ readonly text: string; readonly contentType: string }>;
  /** The metrics of the last hour after a time, as the JSON of GET /history. */
  history(sinceMs: number): string;
  /** What can be restored, as the JSON of GET /backups; undefined if no backups are kept. */
  backups(): Promise<{ readonly json: string } | { readonly error: string }> | undefined;
  readonly users: HttpUsers;
  readonly audit: HttpAudit;
  readonly tenants: HttpTenants;
  /** How many databases the default tenant has. */
  databaseCount(): number;
  /** The replies that clients have not read yet; undefined while this node is in no cluster. */
  readonly unread: UnreadReplies | undefined;
  /** Keeps the place of large writes; undefined while this node is in no cluster. */
  readonly reservations?: Pick<KeyReservations, "onPartialRequest">;
  /** A tenant's Pub/Sub channels; undefined while this node is in no cluster. */
  pubsub(tenant: TenantId): PubSub | undefined;
  /** The MONITOR feed of this node; undefined while it is in no cluster. */
  readonly monitors: Monitors | undefined;
  /** Copies of the data; undefined while this node is in no cluster. */
  readonly copies: CopiesView | undefined;
  /** The change feed; undefined while this node is in no cluster. */
  readonly changes: ChangeSource | undefined;
  /** Where tenants live; undefined while this node is in no cluster. */
  readonly homes?: HttpHomes;
}

/** What event streams and positions need to know of shards. */
export interface HttpHomes {
  readonly shards: Pick<Shards, "table" | "calls" | "listeners" | "usersDigest">;
  readonly server: Pick<Server, "departureOf" | "whenMessagesArrived">;
  /** The tenant of a client that another node has authenticated. */
  readonly withLogin: (login: TenantLogin) => ClientTenant;
}

/** ACL LOG and the audit log, for what happens outside of commands. */
export interface HttpAudit {
  loginFailed(client: HttpClient): void;
  /** A client was refused a command, or a route that stands for it. */
  denied(client: HttpClient, access: Access, argv: readonly Bytes[], db: number): void;
  record(event: string, client: HttpClient, fields: LogFields): void;
}

/** The tenants, for HTTP requests. */
export interface HttpTenants {
  /** Resolves once this node knows all tokens that were issued before, or to the error. */
  catchUp(): Promise<ErrorReply | undefined>;
  /** Undefined for a tenant that is not valid. */
  report(tenant: ClientTenant): TenantReport | undefined;
}

/** The changes of the latest log entries. */
export type ChangeSource = Pick<
  ChangeFeed,
  | "durableIndex"
  | "trimmedIndex"
  | "timelines"
  | "locate"
  | "positionOf"
  | "read"
  | "isReadable"
  | "follow"
>;

export type HttpStatus = 400 | 401 | 403 | 404 | 405 | 408 | 409 | 410 | 413 | 429 | 500 | 503;

/** An error for a request that is refused before any command runs. */
export class HttpProblem {
  readonly status: HttpStatus;
  /** The error text for the `error` member of the body. */
  readonly text: string;
  /** The value of the Allow header, for status 405. */
  readonly allow: string | undefined;
  /** Additional members of the body. */
  readonly members: Readonly<Record<string, number>> | undefined;

  constructor(
    status: HttpStatus,
    text: string,
    more: { allow?: string; members?: Readonly<Record<string, number>> } = {},
  ) {
    this.status = status;
    this.text = text;
    this.allow = more.allow;
    this.members = more.members;
  }
}

/** Why a request is not run: a problem of HTTP, or the error that a command would give. */
export type HttpRefusal = HttpProblem | ErrorReply;

export const NOT_STARTED = new HttpProblem(503, "LOADING This node has not joined its cluster yet");
export const NO_CLUSTER = new HttpProblem(503, "not ready: in no cluster yet");
export const NO_BACKUPS = new HttpProblem(404, "ERR this node keeps no backups: see --backup-to");
export const NOT_FOR_TENANTS: HttpProblem = new HttpProblem(
  403,
  "NOPERM A tenant has no permissions for this request: it needs an administrator's token",
);
/** The commands of the request may have run before the error. */
export const INTERNAL_ERROR = new HttpProblem(500, "UNKNOWN internal error");
