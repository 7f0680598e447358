import { stopwatchOf } from "../base/clock.ts";
import type { Logger } from "../base/log.ts";
import type { Notifier } from "../commands/data_context.ts";
import type { ShardsView } from "../commands/shards_view.ts";
import { BACKGROUND_CHECK_MS } from "../constants.ts";
import { type Reply, Status } from "../resp/reply.ts";
import type { Identity } from "../storage/log/types.ts";
import { Blocking, type BlockingOptions } from "./features/blocked_clients/blocking.ts";
import type { Waiters } from "./features/blocked_clients/waiters.ts";
import { AccessControl } from "./features/access_control/access_control.ts";
import { Answers, type AnswersOptions } from "./clients/answers.ts";
import { Monitors, ObservedCalls } from "./features/monitoring/monitors.ts";
import { Channels, type ChannelsOptions } from "./features/pubsub/channels.ts";
import { RepeatedLines } from "../base/repeated_lines.ts";
import { ClientMemory } from "./clients/client_memory.ts";
import { ClientTable, type ClientTotals } from "./clients/client_table.ts";
import { InnerSession, type RunStep, type Submit } from "./clients/inner_session.ts";
import { KeyspaceEvents } from "./features/pubsub/keyspace_events.ts";
import { ClientNotifications } from "./features/pubsub/notifications.ts";
import { RestTokens } from "./features/access_control/rest_tokens.ts";
import {
  makePending,
  type Pending,
  type Session,
  type SessionSubscription,
} from "./clients/session.ts";
import type { Touches } from "./clients/touches.ts";
import { Tracking } from "./features/tracking/tracking.ts";
import type { LoopOptions } from "./options.ts";
import { Transactions, type TransactionsOptions } from "./transactions.ts";
import { Migrations } from "./features/migrate/migrations.ts";
import { MOVED_NAME } from "./writes/moved_key.ts";
import { EXEC_NAME } from "./writes/transaction_entry.ts";
import { ScriptCounts } from "./features/pubsub/script_counts.ts";
import { Deliveries } from "./clients/deliveries.ts";
import { SubscriberMode } from "./features/pubsub/subscriber_mode.ts";
import { PublishFlow } from "./features/pubsub/publish_flow.ts";
import { PeerClients } from "./features/monitoring/peer_clients.ts";
import { WaitQueue } from "./clients/wait_queue.ts";
import { type Bytes, utf8Decode } from "../base/bytes.ts";
import type { Durability } from "../commands/client_view.ts";
import { WAITING } from "./features/blocked_clients/waiting_commands.ts";
import { requestOf } from "./clients/request.ts";
import { OwnPops, type OwnPopsOptions } from "./features/pops/own_pops.ts";
import { Logins, type LoginsOptions } from "./features/access_control/logins.ts";
import { promisesToRead } from "./reads/script_reads.ts";
import type { ReplayState } from "./replay_state.ts";
import { OwnProxySessions } from "./features/proxy_sessions/own_sessions.ts";
import type { MemoryBudget } from "./memory/budget.ts";

const SCRIPT_LOG_BYTES_MAX = 1024;

export interface ConnectionsOptions extends Omit<LoopOptions, "node" | "schedule"> {
  readonly identity: Identity;
  readonly node: AnswersOptions["node"];
  readonly redirect: AnswersOptions["redirect"];
  readonly publishToShards: ShardsView["publish"];
  /** Requests another turn of the loop. */
  readonly schedule: () => void;
  readonly scheduleOutput: AnswersOptions["scheduleOutput"];
  /** Call when a rule of admission may have become active or inactive. */
  readonly rulesChanged: () => void;

  // Functions and state that are read from the Raft group.
  readonly hasLease: LoginsOptions["hasLease"];
  /** The position of the entry that is being applied. */
  readonly position: () => number;
  readonly configuration: ChannelsOptions["configuration"];
  readonly majorityContactMs: ChannelsOptions["majorityContactMs"];
  readonly whenReached: TransactionsOptions["whenReached"];
  readonly isAway: OwnPopsOptions["isAway"];
  readonly notices: OwnPopsOptions["notices"];
  readonly touches: Touches;
  readonly replay: ReplayState;
  readonly waiters: Waiters;
  /** The memory that a command may use, in bytes. */
  readonly memoryBytes: () => number;
  readonly whenDurable: BlockingOptions["whenDurable"];
  readonly isDurable: BlockingOptions["isDurable"];

  // Functions that send commands to the Raft group.
  readonly submit: Submit;
  readonly runStep: RunStep;
  /** Appends a command to the outbox, without admission checks. */
  readonly enqueue: (pending: Pending) => void;
  readonly logWait: BlockingOptions["logWait"];
  /** Sets the receiver of the keyspace events of commands; undefined: none. */
  readonly setNotifier: (notifier: Notifier | undefined) => void;
}

/**
 * The state that belongs to the client connections of this node: authentication, transactions,
 * subscriptions, tracking and blocked commands. None of it is replicated.
 */
export class Connections {
  readonly sessions: ClientTable = new ClientTable();
  readonly limits: ConnectionsOptions["limits"];
  readonly answers: Answers;
  readonly waiting: WaitQueue;
  readonly access: AccessControl;
  readonly logins: Logins;
  readonly restTokens: RestTokens;
  readonly transactions: Transactions;
  readonly blocking: Blocking;
  readonly pops: OwnPops;
  readonly ownProxySessions: OwnProxySessions;
  readonly tracking: Tracking;
  readonly channels: Channels;
  readonly deliveries: Deliveries;
  readonly peerClients: PeerClients;
  readonly scriptCounts: ScriptCounts;
  readonly events: KeyspaceEvents;
  readonly notifications: ClientNotifications;
  readonly monitors: Monitors;
  readonly migrations: Migrations;
  readonly clientMemory: ClientMemory;
  readonly budget: MemoryBudget;
  readonly subscriberMode: SubscriberMode = new SubscriberMode();
  readonly #rulesChanged: () => void;

  /** Builds each part after its dependencies. A callback may refer to a later part. */
  constructor(options: ConnectionsOptions) {
    const { clock, schedule, submit, runStep, metadata } = options;
    const { sessions } = this;
    this.limits = options.limits;
    this.#rulesChanged = options.rulesChanged;
    this.budget = options.budget;
    const accountLimits = this.budget.plan.limits;

    // Replies.
    const revoked = (pending: Pending) => this.access.refusalIfRevoked(pending);
    const answers = this.answers = new Answers({
      ...options,
      revoked,
      working: () => {
        options.ops.work.listener();
        options.loopTime.servedMs = options.loopTime.ranMs;
      },
      repliesBytes: accountLimits.replies,
    });
    this.waiting = new WaitQueue(options.deadlines, (session) => answers.touch(session));
    this.clientMemory = new ClientMemory(sessions, new RepeatedLines(options.logger, clock));
    this.peerClients = new PeerClients(options);

    // Access.
    this.logins = this.#makeLogins(options);
    this.access = this.#makeAccess(options);
    const { settings } = metadata;
    this.restTokens = new RestTokens({ access: this.access, settings, runStep });

    // Commands with several steps.
    const send: OwnPopsOptions["send"] = (argv, durability) =>
      this.#sendWithoutAdmission(options, argv, durability);
    this.migrations = new Migrations({ clock, submit });
    this.transactions = this.#makeTransactions(options);
    this.pops = new OwnPops({ ...options, held: metadata.held, send });
    const table = metadata.proxySessions;
    this.ownProxySessions = new OwnProxySessions({ clock, runStep, table, settings, send });
    this.blocking = new Blocking({
      ...options,
      answers,
      revoked,
      pops: this.pops,
      waiters: () => options.waiters,
      catchUp: () => this.ownProxySessions.catchUp(),
    });

    // Messages that clients get without a request.
    const deliveries = new Deliveries(schedule, this.waiting, accountLimits.messages);
    this.deliveries = deliveries;
    this.monitors = new Monitors(
      () => clock.wallUs(),
      (hasMonitors) => this.#setMonitorFeed(hasMonitors),
      deliveries,
    );
    const channels = this.channels = this.#makeChannels(options);
    const bytesMax = accountLimits.tracking;
    this.tracking = new Tracking({ ...options, bytesMax, answers, sessions, deliveries });
    this.notifications = new ClientNotifications({
      ...options,
      channels,
      tracking: this.tracking,
      watchers: this.transactions.watchers,
    });
    this.events = new KeyspaceEvents({
      ...options,
      channels,
      tenants: metadata.tenants,
      notifications: this.notifications,
    });
    this.scriptCounts = new ScriptCounts(channels, metadata.scripting, options.ops);

    this.#connectScripts(options);
    this.#startChecks(options);
  }

  #makeLogins(options: ConnectionsOptions): Logins {
    return new Logins({
      ...options,
      promisesToRead: (request) => promisesToRead(options.metadata.scripting, request),
      resume: (session) => this.answers.touch(session),
    });
  }

  #makeAccess(options: ConnectionsOptions): AccessControl {
    const { config, metadata: { users, tenants, settings } } = options;
    const { logins, answers, sessions } = this;
    return new AccessControl({
      ...options,
      logins,
      isInsecure: options.isInsecure === true,
      debugCommand: config.text("enable-debug-command"),
      users,
      tenants,
      settings,
      answers,
      sessions,
      keysRevoked: (session) => this.tracking.invalidateAll(session),
    });
  }

  #makeTransactions(options: ConnectionsOptions): Transactions {
    return new Transactions({
      ...options,
      answers: this.answers,
      access: this.access,
      settings: options.metadata.settings,
      changes: options.metadata.changes,
      monitor: (...command) => this.monitors.feed(...command),
      withReadTracking: (...read) => this.tracking.withReadTracking(...read),
    });
  }

  #makeChannels(options: ConnectionsOptions): Channels {
    const { logger, rulesChanged, identity, ops, metadata, budget } = options;
    const { answers, deliveries, waiting } = this;
    return new Channels({
      ...options,
      self: identity,
      startPosition: metadata.settings.timelines.positionOf(ops.applied.index),
      generationBytes: budget.plan.limits.messages / 8,
      wake: (publisher) => answers.touch(publisher as Session),
      deliveries,
      flow: new PublishFlow({
        waiting,
        rulesChanged,
        onHeld: () => answers.metrics.delayedPublishes++,
      }),
      onMissed: (subscribers) => {
        answers.metrics.missedSubscribers += subscribers;
        logger.warn("closed subscribers that may have missed messages", { subscribers });
      },
    });
  }

  /** Lets scripts publish, log and run local commands. */
  #connectScripts({ clock, logger, node, metadata: { scripting } }: ConnectionsOptions): void {
    const { answers, notifications } = this;
    scripting.outlets = {
      publish: (...message) => notifications.publish(...message),
      log: (level, text) => {
        if (!notifications.replay.isActive) logForScript(logger, level, text);
      },
      calls: new ObservedCalls(answers, this.monitors, stopwatchOf(clock)),
      runLocal: (client, command, argv) =>
        command.run({ client, node: node(client as Session) }, argv) as Reply,
      onSubscriberCountRequest: (tenant, name) => this.scriptCounts.recordQuery(tenant, name),
    };
  }

  /** Samples the metrics, and enforces `maxmemory-clients`. */
  #startChecks({ config, limits, deadlines }: ConnectionsOptions): void {
    const { answers } = this;
    this.clientMemory.maxBytes = limits.clientBytesMax;
    config.onChange(() => this.clientMemory.maxBytes = limits.clientBytesMax);
    deadlines.add((nowMs) => {
      answers.metrics.sample(nowMs);
      this.clientMemory.tick(nowMs);
      return Infinity;
    }, BACKGROUND_CHECK_MS);
  }

  get totals(): ClientTotals {
    return this.sessions.totals(this.answers.nowMs);
  }

  /** A snapshot has replaced the state, so any key may have changed after this position. */
  snapshotInstalled(appliedPosition: number): void {
    this.blocking.snapshotInstalled();
    this.pops.snapshotInstalled();
    this.transactions.snapshotInstalled(appliedPosition);
    this.tracking.onFlushed();
    this.channels.onEntriesSkipped();
  }

  /** MONITOR: reports all commands to a session until it is released. */
  monitor(session: Session): void {
    if (session.monitor !== undefined) return;
    const close = this.monitors.watch(session.tenantId, (line) => {
      this.answers.touch(session);
      session.deliver(new Status(line));
    });
    session.monitor = { close };
  }

  /** Returns the subscriptions of a session. The first call creates them. */
  subscriptionOf(session: Session): SessionSubscription {
    if (!this.subscriberMode.isActive) {
      this.subscriberMode.isActive = true;
      this.#rulesChanged();
    }
    session.subscription ??= this.channels.of(session.tenantId).open({
      isSecure: session.isSecure,
      localAddress: session.localAddress,
      receive: (message) => {
        this.answers.touch(session);
        this.answers.ownMessages.deliver(session, message);
      },
      missed: () => session.missedMessages(),
      onCursor: session.attempt && (() => this.answers.touch(session)),
      hasMoved: session.attempt?.isRestoring,
    }, (total) => session.type = total > 0 ? "pubsub" : "normal");
    return session.subscription;
  }

  /** Logs a command that settles held elements, even while the node is stopping or overloaded. */
  async #sendWithoutAdmission(
    { enqueue, clock, requestTimeoutMs }: ConnectionsOptions,
    argv: readonly Bytes[],
    durability: Durability,
  ): Promise<Reply> {
    const startMs = clock.monotonicMs();
    const submit: Submit = (session, command, argv) => {
      session.loggedBegins(/* isRead */ false);
      enqueue(makePending(requestOf(session, command, argv), command, startMs, requestTimeoutMs));
      return true;
    };
    const session = new InnerSession(submit, /* db */ 0, startMs);
    session.durability = durability;
    return (await session.run([[WAITING, argv]]))[0];
  }

  /** Reports each command that begins to MONITOR, but only while a client monitors. */
  #setMonitorFeed(hasMonitors: boolean): void {
    this.answers.onBegin = !hasMonitors ? undefined : (session, command, argv) => {
      // Skip EXEC and MIGRATE, which report themselves to MONITOR. EXEC does so after its commands.
      if (argv[0] !== EXEC_NAME && argv[0] !== MOVED_NAME) {
        this.monitors.feed(session, command, argv);
      }
    };
  }
}

/** Writes a line for redis.log, whose `level` is 0 or 1 for debugging, 2 for notices, or 3. */
function logForScript(logger: Logger, level: number, text: Bytes): void {
  const fields = { text: utf8Decode(text.slice(0, SCRIPT_LOG_BYTES_MAX)) };
  if (level >= 3) logger.warn("script log", fields);
  else if (level === 2) logger.info("script log", fields);
  else logger.debug("script log", fields);
}
