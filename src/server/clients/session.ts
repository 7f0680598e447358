import type { Bytes } from "../../base/bytes.ts";
import {
  ClientTraffic,
  type ClientView,
  type Consistency,
  type Durability,
  type ProxyFront,
  type TrackingState,
} from "../../commands/client_view.ts";
import type { DataCommand, LocalCommand, RunnableCommand } from "../../commands/command.ts";
import type { Fieldsets } from "../../commands/hashes/import.ts";
import { isStale } from "../../commands/levels.ts";
import { DATABASE_COUNT } from "../../constants.ts";
import type { ErrorReply, PushReply, Reply } from "../../resp/reply.ts";
import { databaseId, databaseNumber, type TenantId, tenantOf } from "../../storage/databases.ts";
import { type ClientTenant, DEFAULT_CLIENT_TENANT } from "./client_tenant.ts";
import { InProgress } from "./in_progress.ts";
import type { ChannelSpace, SubscriptionView } from "../../commands/pubsub/view.ts";
import { type QueuedCommand, Transaction } from "./transaction.ts";
import type { User } from "../../storage/metadata/users.ts";
import { UnwrittenShare } from "./unwritten_share.ts";
import type { OnNoSpace } from "./unread_replies.ts";
import type { KeyUseElsewhere } from "../../commands/keys/use_elsewhere.ts";
import type { Watches } from "./watches.ts";
import type { DefaultLevels } from "./levels.ts";
import type { ClientRequest } from "./request.ts";
import type { MessageCursor } from "../../base/log_place.ts";
import type { Ticket } from "../entries/ticket.ts";

const SUBSCRIPTION_COMMAND = /^[ps]?(un)?subscribe$/;
const NO_FIELDSETS: Fieldsets = new Map();

/** What a session needs of its subscriptions: see `Subscription` in ../features/pubsub/pubsub.ts. */
export interface SessionSubscription extends SubscriptionView {
  readonly bytes: number;
  readonly isJoinable: boolean;
  readonly delivered: MessageCursor;
  prepareReplay(cursor: MessageCursor): Promise<void>;
  replay(cursor: MessageCursor): readonly PushReply[] | undefined;
  has(space: ChannelSpace, name: Bytes): boolean;
  join(change: () => void): void;
  afterHeld(run: () => void): void;
  confirmed(): void;
  endShardChannels(isAffected: (name: Bytes) => boolean): void;
  close(): void;
}

/**
 * What the request path needs of an _attempt_: one stream from a proxy to this node for one client.
 * After a failure, the proxy repeats unanswered requests in a new attempt. See
 * ../features/proxy_sessions/attempt.ts.
 */
export interface AttemptView {
  /** The proxy session's ID. */
  readonly id: Bytes;
  /** The request number of the running PUBLISH, by which nodes recognize its retry. */
  readonly messageNumber: number;
  /** Whether the attempt has ended. Its requests that have not begun never run on this node. */
  readonly isOver: boolean;
  /** Whether the proxy replays requests only to restore their state. The client has the replies. */
  readonly isRestoring: boolean;
  /** Whether the request only rebuilds state: it is restored, or precedes a write that has run. */
  readonly isReplaying: boolean;
  /** Whether reads must go through the log. */
  readonly logsReads: boolean;
  /** Whether a write that seems to change nothing may be tried as a read (../reads/noops.ts). */
  readonly mayTry: boolean;
  /** Whether an earlier attempt has sent the current request. */
  readonly isRepeated: boolean;
  /**
   * Sets `messageNumber` for a PUBLISH. If the command runs later or in an EXEC, returns a variant
   * that sets the number again then. Otherwise returns undefined.
   */
  withMessageNumber(command: LocalCommand): LocalCommand | undefined;
  /** Whether a write must wait, because an earlier request could see it if the proxy repeats it. */
  mustDelayWrite(): boolean;
  /** A request has its reply. Without `pending`, it is the latest request. */
  onAnswered(reply: Reply, pending?: Pending): void;
  /** The current request is an EXEC of these commands. */
  onExec(queue: readonly QueuedCommand[]): void;
  /** The ticket of the current request, by which the state machine recognizes a repetition. */
  ticket(): Ticket;
  /** A command goes to the log. */
  onLogged(pending: Pending): void;
  /** A logged read runs again later, so the log does not have its reply. */
  onReadRerun(pending: Pending): void;
  /** The command's popped elements are held until the proxy confirms its reply. */
  onElementsHeld(pending: Pending): void;
  /** Ends the attempt if an error means that another node should run the command. */
  endIfUnavailable(reply: ErrorReply): void;
  /** The current command blocks. Returns for how long it has waited since its first attempt. */
  onBlocked(): number;
  /** The level that the proxy sets for clients that choose none. */
  readonly consistency: Consistency | undefined;
  readonly front: ProxyFront | undefined;
  /** Whether the client has just come from another shard. */
  readonly isRedirected: boolean;
}

/** An HTTP request behind a proxy, which the proxy sends again after a failure. */
export interface ProxiedRequest {
  /** Whether an earlier attempt may have run commands of the request. */
  readonly isRepeated: boolean;
  /** Whether this is the request's first batch of commands. */
  readonly isFirstBatch: boolean;
  /**
   * Has the proxy send the request to another shard. Resolves when the attempt has ended, or to
   * false if it cannot leave.
   */
  leaveFor(shard: string): Promise<boolean>;
}

/** Ends the hold on the elements of a pop: releases them, or else puts them back. */
export type SettlePop = (isDelivered: boolean) => void;

/**
 * Finds out whether replies with held elements are delivered. An at-least-once pop _holds_ its
 * elements until then, so that they can be put back if the client has disconnected.
 */
export interface PopReceiver {
  /** Call when the client's next reply has held elements. `settle` gets the outcome. */
  add(settle: SettlePop): void;
  /** Call when that reply was replaced by an error. Its elements are put back. */
  replyLost(): void;
  /** Puts back the elements of all unwritten replies, and closes the connection. */
  abort(): void;
}

/** The connection on which a client waits. Over HTTP, it carries a series of sessions. */
export interface ClientConnection {
  /** On the monotonic clock. */
  readonly createdAtMs: number;
  /** Whether it is closed, or the client has ended its side. */
  readonly hasEnded: boolean;
  /** Only for HTTP: the connection calls it when `hasEnded` becomes true. */
  onEnd?: () => void;
  /** The size of the input that waits. */
  readonly queryBufferBytes?: number;
  /** Tracks the delivery of replies with held elements; undefined if pops are final. */
  popReceiver(): PopReceiver | undefined;
  /** Only behind a proxy. */
  readonly attempt?: AttemptView;
  /**
   * Only for HTTP behind a proxy: attaches a request's session to the proxy session, and returns a
   * function that runs its commands. With `keepsReads`, the log also keeps the replies of reads.
   */
  readonly adopt?: (session: Session, keepsReads: boolean) => (argv: readonly Bytes[]) => boolean;
  /** Only for HTTP behind a proxy, with several shards: call it before each batch of commands. */
  readonly beginBatch?: () => ProxiedRequest;
}

/** One client: its settings, and its commands in progress. Listeners extend it to send replies. */
export abstract class Session extends InProgress<Pending> implements ClientView {
  // --- the connection, set by its listener -------------------------------------------------------
  readonly id: number;
  readonly createdAtMs: number;
  readonly remoteAddress: string;
  readonly localAddress: string;
  readonly isSecure: boolean;
  readonly isRemote: boolean;
  /** Undefined for the node's own commands. */
  connection: ClientConnection | undefined;
  /** The client will send no more. */
  inputEnded = false;
  /** The connection is gone: replies go nowhere. */
  closed = false;
  /** The connection closes when the requests that it has received are answered. */
  isFinishing = false;
  /** See DataContext. */
  readonly deepestFirst: boolean = false;
  /** SLOWLOG and COMMANDLOG omit this client's commands. */
  skipsCommandLogs = false;
  /** Makes the reply for a redirection, if the client cannot follow an address. */
  redirected?(moved: ErrorReply): ErrorReply;

  // --- chosen by the client (commands/connection) ------------------------------------------------
  /** The id of the selected database. */
  db = 0;
  protocol: 2 | 3 = 2;
  name: Bytes = "";
  libName: Bytes = "";
  libVersion: Bytes = "";
  noEvict = false;
  noTouch = false;
  /** What the other nodes have reported for OBJECT; undefined if only this node's reads count. */
  keyUseElsewhere: KeyUseElsewhere | undefined;
  wantsNotices = false;
  isReadOnly = false;
  replyMode: "on" | "off" | "skip" = "on";
  acceptsRedirects = false;
  reportedRole: ClientView["reportedRole"];
  knowsSlots = false;
  fieldsets: Fieldsets = NO_FIELDSETS;

  // --- login and permissions (features: access_control, tenants) ---------------------------------
  authenticated: boolean;
  user: Bytes = "default";
  /** For an HTTP request: the sender's name in logs, which may name a token from a flag. */
  sender: Bytes | undefined;
  /** The rules that restrict the user; undefined if it may do everything. */
  restriction: User | undefined;
  /** The tenant that the client has entered. It permits and counts the requests. */
  tenant: ClientTenant = DEFAULT_CLIENT_TENANT;

  // --- activity (answers.ts, client_table.ts) ----------------------------------------------------
  type: ClientView["type"] = "normal";
  lastActiveMs: number;
  lastCommand = "NULL";
  readonly traffic = new ClientTraffic();
  /** Whether something was delivered since the last flush. */
  touched = false;
  /** Set while ClientTable counts the client as inactive. Call it when the client may change. */
  onActivity: (() => void) | undefined;

  // --- transactions (../transactions.ts) ---------------------------------------------------------
  /** The commands queued since MULTI; undefined outside of a transaction. */
  transaction: Transaction | undefined;
  /** The watched keys; undefined unless a WATCH has begun since the last EXEC. */
  watches: Watches | undefined;

  // --- messages (features: pubsub, tracking, monitoring, replication) ----------------------------
  /** The channels that the client is subscribed to; undefined until the first. */
  subscription: SessionSubscription | undefined;
  /** Whether no output may be sent, because other nodes have yet to confirm the client's messages. */
  isOutputHeld = false;
  /** CLIENT TRACKING; undefined when it is off. */
  tracking: (TrackingState & { close(): void }) | undefined;
  /** MONITOR; undefined when it is off. */
  monitor: { close(): void } | undefined;
  /** The command by which the client became a replica. */
  replicationCommand: "sync" | "psync" | undefined;

  // --- reads and writes in progress (../reads, ../writes) ----------------------------------------
  /** Whether the leader's lease is enough for its reads in progress. */
  readsByLease = false;
  /** Until this time on the monotonic clock, no read of the session times out. */
  readsKeptUntilMs = 0;
  /**
   * When the client's last write was answered, and how promptly its writes have followed their
   * replies. The leader uses this for group commit (../writes/gathering.ts).
   */
  readonly writeHabit: { answeredMs: number; score: number } = { answeredMs: -Infinity, score: 0 };

  // --- admission (../admission) ------------------------------------------------------------------
  /** Whether the client has sent SCRIPT DEBUG YES or SYNC: see ../admission/script_debugging.ts. */
  wantsDebugger = false;
  /** Since when the next request has waited, on the monotonic clock; undefined if none waits. */
  waitingSinceMs: number | undefined;
  /** Whether the next request waits for memory, or has waited too long and must be rejected. */
  memoryWait: "none" | "waiting" | "overdue" = "none";
  /**
   * Whether the client ended its connection right after sending writes that are delayed. They have
   * reserved their keys, so they may run late: see ../admission/key_reservations.ts.
   */
  hasLeftEarly = false;
  /** The client's writes that state.db does not have yet. */
  readonly unwritten = new UnwrittenShare();
  /** The memory of its latest command that may block. */
  blockedBytes = 0;

  // --- blocking commands (feature: blocked_clients) ----------------------------------------------
  /** Set while the client is blocked. */
  blocked: Blocked | undefined;
  /** Called when the command that occupies the session (blocked, or EXEC) fails prematurely. */
  onGiveUp: (() => void) | undefined;

  // --- behind a proxy (feature: proxy_sessions) --------------------------------------------------
  /** Only for a client behind a proxy. */
  attempt: AttemptView | undefined;
  /** Called with the arguments that would resume a blocked read, with `$` resolved to an ID. */
  blockedAs?(argv: readonly Bytes[]): void;

  /** The levels that the client has chosen. */
  #consistency: Consistency | undefined;
  #durability: Durability | undefined;
  readonly #defaultConsistency: Consistency | undefined;
  readonly #levels: DefaultLevels | undefined;
  readonly #passwordRequired: () => boolean;
  readonly #restriction: (() => User | undefined) | undefined;

  constructor(options: SessionOptions) {
    super();
    this.id = options.id;
    this.createdAtMs = options.nowMs;
    this.lastActiveMs = options.nowMs;
    this.remoteAddress = options.remoteAddress;
    this.localAddress = options.localAddress;
    this.isSecure = options.isSecure === true;
    this.isRemote = options.isRemote === true;
    this.#defaultConsistency = options.defaultConsistency;
    this.#durability = options.durability;
    this.#levels = options.levels;
    this.#passwordRequired = options.passwordRequired;
    this.authenticated = !options.passwordRequired();
    this.#restriction = options.restriction;
    this.restriction = options.restriction?.();
  }

  abstract readonly queryBufferBytes: number;
  abstract readonly outputBufferBytes: number;
  /** Whether so much output is queued for the client that it gets no more for now. */
  abstract readonly outputBlocked: boolean;
  /**
   * Takes the reply to the oldest command in progress. `onNoSpace` decides what happens to a long
   * reply that does not fit in memory; without it, the reply is always accepted. Returns false if
   * the reply must wait until other clients have read theirs. For RESP: `RespSession.deliver`.
   */
  abstract deliver(reply: Reply, onNoSpace?: OnNoSpace): boolean | void;
  /** The part of its buffers and its transaction that is in no other account of the budget. */
  get ownBufferBytes(): number {
    return 0;
  }
  /** Sends raw bytes to a replica. Only RESP connections support this. */
  sendBytes(_bytes: Bytes): void {}
  /** The requests that have arrived whole and have not begun. May decode buffered input. */
  waitingRequests(): readonly (readonly Bytes[])[] {
    return [];
  }
  /** Submits the session's waiting request again. Called when its wait may be over. */
  abstract resume(): void;
  /** Sends the delivered replies at the end of a turn. For RESP: `RespSession.flush`. */
  abstract flush(): void;
  abstract close(now?: boolean): void;
  /**
   * Makes the client reconnect, perhaps to another node: closes its connection, `now` or after the
   * replies in progress. Has no effect on a session without a connection.
   */
  dismiss(_now: boolean): void {}

  /** Whether a command may share the wait of a SUBSCRIBE for the other nodes. */
  mayJoin({ name }: RunnableCommand): boolean {
    return this.localRunning && this.subscription?.isJoinable === true &&
      SUBSCRIPTION_COMMAND.test(name) && SUBSCRIPTION_COMMAND.test(this.lastCommand);
  }

  /** The client has published a message that a majority has yet to confirm. */
  holdOutput(): void {
    this.isOutputHeld = true;
  }

  /** The messages are confirmed. The next `flush` sends the output. */
  releaseOutput(): void {
    this.isOutputHeld = false;
  }

  /** The messages may be lost, so the client must not get the replies to its PUBLISH commands. */
  abandonOutput(): void {
    this.dismiss(/* now */ true);
  }

  /** The client may have missed messages, and must subscribe again. */
  missedMessages(): void {
    this.close();
  }

  /** Closes the connection between two commands. A blocked command is cancelled, or answered. */
  finish(): void {
    if (this.isFinishing) return;
    this.isFinishing = true;
    void this.blocked?.end("close");
    this.resume();
  }

  /** The tenant of the selected database. It may differ from `tenant` in an internal session. */
  get tenantId(): TenantId {
    return tenantOf(this.db);
  }

  /** The number by which the client has selected its database. */
  get dbNumber(): number {
    return databaseNumber(this.db);
  }

  get consistency(): Consistency {
    return this.#consistency ?? this.#defaultConsistency ??
      this.#levels?.consistencyOf(this.tenantId) ?? "linearizable";
  }

  set consistency(level: Consistency) {
    this.#consistency = level;
  }

  /** The levels that the client has set for itself. */
  get chosenLevels(): { readonly consistency?: Consistency; readonly durability?: Durability } {
    return { consistency: this.#consistency, durability: this.#durability };
  }

  get proxyFront(): ProxyFront | undefined {
    return this.attempt?.front;
  }

  get isProxied(): boolean {
    return this.attempt !== undefined;
  }

  /** Whether the client has asked for stale reads. The default of a read replica does not count. */
  get hasChosenStale(): boolean {
    const level = this.#consistency ?? this.attempt?.consistency;
    return level !== undefined && isStale(level);
  }

  get durability(): Durability {
    return this.#durability ?? this.#levels?.durabilityOf(this.tenantId) ?? "disk";
  }

  set durability(level: Durability) {
    this.#durability = level;
  }

  /** Moves the session to a tenant. The caller must then apply the user's rules again. */
  enter(tenant: ClientTenant): void {
    if (tenant.id !== this.tenantId) {
      this.release();
      const number = databaseNumber(this.db);
      this.db = databaseId(tenant.id, number < DATABASE_COUNT ? number : 0);
    }
    this.tenant = tenant;
    this.restriction = undefined;
  }

  beginTransaction(): void {
    this.transaction = new Transaction();
  }

  /** Leaves MULTI, and drops the queued commands and the watched keys. */
  endTransaction(): void {
    this.transaction = undefined;
    this.unwatch();
  }

  unwatch(): void {
    this.watches?.end();
    this.watches = undefined;
  }

  /** Releases what the client has on this node besides its connection, which ends or is reset. */
  release(): void {
    this.onActivity?.();
    void this.blocked?.end("gone");
    this.tracking?.close();
    this.tenant.release(this);
    this.monitor?.close();
    this.monitor = undefined;
    this.endTransaction();
    this.subscription?.close();
    this.subscription = undefined;
    this.fieldsets = NO_FIELDSETS;
  }

  reset(): void {
    this.release();
    this.name = "";
    this.db = 0;
    this.tenant = DEFAULT_CLIENT_TENANT;
    this.protocol = 2;
    this.authenticated = !this.#passwordRequired();
    this.user = "default";
    this.restriction = this.#restriction?.();
    this.noEvict = false;
    this.noTouch = false;
    this.wantsNotices = false;
    this.isReadOnly = false;
    this.wantsDebugger = false;
    this.replyMode = "on";
    this.#consistency = undefined;
    this.#durability = undefined;
  }
}

export interface SessionOptions {
  readonly id: number;
  /** On the monotonic clock, milliseconds. */
  readonly nowMs: number;
  readonly remoteAddress: string;
  readonly localAddress: string;
  /** Whether the client speaks TLS; not if absent. */
  readonly isSecure?: boolean;
  /** Whether the client is beyond loopback; not if absent. */
  readonly isRemote?: boolean;
  readonly passwordRequired: () => boolean;
  /** The levels until the client sets others. They override `levels`. */
  readonly defaultConsistency?: Consistency;
  readonly durability?: Durability;
  /** Without it, reads are linearizable, and writes wait for disks. */
  readonly levels?: DefaultLevels;
  /** The rules that restrict the default user; none if absent. */
  readonly restriction?: () => User | undefined;
}

/** Why a client is unblocked. After `close` it gets no reply, and its connection closes. */
export type UnblockReason = "timeout" | "error" | "gone" | "close";

/** What a session has while its client is blocked. */
export interface Blocked {
  /** Unblocks the client. Resolves to false if it was served before. */
  end(kind: UnblockReason): Promise<boolean>;
}

/** A data command in progress, whose session waits for the reply. */
export interface Pending extends ClientRequest<DataCommand> {
  readonly db: number;
  /** The session's rules when the command was checked. */
  readonly restriction: User | undefined;
  /** Only for a chunk of a large command in the outbox: the command that it belongs to. */
  readonly piece: PieceOf | undefined;
  /** Whether the client uses `memory` durability, and the command does not require disks. */
  readonly inMemory: boolean;
  /** CLIENT REPLY OFF or SKIP was on when the command was sent. */
  readonly silent: boolean;
  /** When the command came, on the monotonic clock. */
  readonly startMs: number;
  /** When the command times out, on the monotonic clock. Large commands get more time. */
  deadlineMs: number;
  /** Whether a copy was sent before the last resend, and so may still be applied. */
  wasSent: boolean;
  /** The command has timed out, so its outcome is ignored. */
  isAbandoned: boolean;
  /**
   * Whether the command was cancelled because its client may have left. An empty command is then
   * sent in its place, but a copy that reached the log first still runs.
   */
  isWithdrawn: boolean;
  /** Whether this is a pop whose elements were put back, so that the client must not get them. */
  isPutBack: boolean;
  /** Only for a client behind a proxy: identifies the request, so that a repetition is detected. */
  ticket: Ticket | undefined;
  /** Only for a write that is tried as a read: the result of its first check. */
  noopCheck: NoopCheck | undefined;
}

/**
 * The result of checking that a write changes nothing (../reads/noops.ts): its reply, the applied
 * index at the check, and when its key expires.
 */
export interface NoopCheck {
  readonly reply: Reply;
  readonly index: number;
  readonly expireAtMs: number;
}

/** Creates the pending command for a request, and consumes CLIENT REPLY SKIP. */
export function makePending(
  { session, argv, bytes }: ClientRequest,
  command: DataCommand,
  startMs: number,
  timeoutMs: number,
): Pending {
  const silent = session.replyMode !== "on";
  if (session.replyMode === "skip") session.replyMode = "on";
  return {
    session,
    command,
    db: session.db,
    argv,
    bytes,
    restriction: session.restriction,
    piece: undefined,
    inMemory: session.durability === "memory" && command.needsDisks?.(argv) !== true,
    silent,
    startMs,
    deadlineMs: startMs + timeoutMs,
    wasSent: false,
    isAbandoned: false,
    isWithdrawn: false,
    isPutBack: false,
    ticket: session.attempt?.ticket(),
    noopCheck: undefined,
  };
}

/** The large command of which an outbox item is a chunk. */
export interface PieceOf {
  readonly whole: Pending;
  /** Whether this chunk completes the command, which then runs. */
  readonly isLast: boolean;
  /** How long the command may wait until its next chunk is applied. */
  readonly timeoutMs: number;
}
