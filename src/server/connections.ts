import type { Clock } from "../base/clock.ts";
import type { Logger } from "../base/log.ts";
import type { Notifier } from "../commands/data_context.ts";
import type { NodeView } from "../commands/local_context.ts";
import type { ScriptSurroundings } from "../commands/scripting/surroundings.ts";
import { Status } from "../resp/reply.ts";
import type { SettingsTable } from "../storage/metadata/settings.ts";
import type { UsersTable } from "../storage/metadata/users.ts";
import type { Identity } from "../storage/log/types.ts";
import type { RedisOperations } from "../storage/redis_operations.ts";
import { Blocking } from "./blocked_clients/blocking.ts";
import type { Waiters } from "./blocked_clients/waiters.ts";
import { AccessControl } from "./clients/access_control.ts";
import type { Answers } from "./clients/answers.ts";
import { ClientMemory } from "./clients/client_memory.ts";
import type { RunStep, Submit } from "./clients/inner_session.ts";
import { KeyspaceEvents } from "./clients/keyspace_events.ts";
import { ClientNotifications } from "./clients/notifications.ts";
import { ClientPause } from "./admission/pause.ts";
import { PubSub, type Subscription } from "./clients/pubsub.ts";
import { PubSubPeers } from "./clients/pubsub_peers.ts";
import { RestTokens } from "./clients/rest_tokens.ts";
import { Outlets } from "./clients/script_outlets.ts";
import type { Pending, Session } from "./clients/session.ts";
import type { Touches } from "./clients/touches.ts";
import { Tracking } from "./clients/tracking.ts";
import { Transactions } from "./transactions.ts";
import type { PeerLink } from "./cluster/peer_link.ts";
import type { StateVersions } from "./cluster/state_versions.ts";
import { Migrations } from "./migrate/migrations.ts";
import { Monitors } from "./monitoring/monitors.ts";
import { ObservedCalls } from "./monitoring/observed_calls.ts";
import { MOVED_NAME } from "./writes/moved_key.ts";
import { EXEC_NAME } from "./writes/transaction_entry.ts";

export interface ConnectionsOptions {
  readonly sessions: Map<number, Session>;
  readonly answers: Answers;
  readonly identity: Identity;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Carries pub/sub messages to the other nodes. */
  readonly link: PeerLink;
  /** How long a command may wait for a leader or for its commit. */
  readonly requestTimeoutMs: number;
  /** The view of this node for local commands. */
  readonly node: () => NodeView;
  /** Requests another turn of the loop. */
  readonly schedule: () => void;
  readonly fatal: (error: unknown) => void;

  // What connections read from the Raft group.
  readonly ops: RedisOperations;
  readonly users: UsersTable;
  readonly settings: SettingsTable;
  readonly scripting: ScriptSurroundings;
  readonly versions: StateVersions;
  readonly touches: Touches;
  readonly waiters: Waiters;
  /** The memory that a command may use, in bytes. */
  readonly memoryBytes: () => number;

  // How they send commands to it.
  readonly submit: Submit;
  readonly runStep: RunStep;
  /** Appends a command to the outbox, without admission checks. */
  readonly enqueue: (pending: Pending) => void;
  /** Sets the receiver of the keyspace events of commands; undefined: none. */
  readonly setNotifier: (notifier: Notifier | undefined) => void;
}

/**
 * The state that belongs to the client connections of this node: authentication, transactions,
 * subscriptions, tracking and blocked commands. None of it is replicated.
 */
export class Connections {
  readonly access: AccessControl;
  readonly restTokens: RestTokens;
  readonly transactions: Transactions;
  readonly blocking: Blocking;
  readonly tracking: Tracking;
  readonly pubsub: PubSub = new PubSub();
  readonly pubsubPeers: PubSubPeers;
  readonly events: KeyspaceEvents;
  readonly notifications: ClientNotifications;
  readonly monitors: Monitors;
  readonly migrations: Migrations;
  readonly clientMemory: ClientMemory;
  /** CLIENT PAUSE. Clients resume at the end of the turn, after the reply to CLIENT UNPAUSE. */
  readonly pause: ClientPause;
  readonly #answers: Answers;

  constructor(options: ConnectionsOptions) {
    const { sessions, answers, identity, clock, logger, link, node, schedule, fatal } = options;
    const { ops, users, settings, scripting, versions, touches, submit, runStep } = options;
    const { pubsub } = this;
    this.#answers = answers;
    this.clientMemory = new ClientMemory(sessions);
    this.pause = new ClientPause(scripting, (session) => answers.touch(session));
    this.migrations = new Migrations({ clock, submit });
    this.monitors = new Monitors(() => clock.wallUs(), (isUsed) => this.#feedMonitors(isUsed));
    pubsub.relay = this.pubsubPeers = new PubSubPeers(pubsub, link, clock);

    const access = this.access = new AccessControl({
      users,
      answers,
      clock,
      sessions,
      keysRevoked: (session) => this.tracking.invalidateAll(session),
    });
    answers.revoked = (pending) => access.revoked(pending);
    this.restTokens = new RestTokens({ access, settings, versions, runStep });

    const { watchers } = this.transactions = new Transactions({
      answers,
      touches,
      node,
      submit,
      fatal,
      memoryBytes: options.memoryBytes,
      refusal: (...request) => access.refusalAtExec(...request),
      asUser: (...request) => access.asUser(...request),
      monitor: (...command) => this.monitors.feed(...command),
      noting: (...read) => this.tracking.noting(...read),
    });
    this.blocking = new Blocking({
      answers,
      clock,
      touches,
      identity,
      waiters: () => options.waiters,
      requestTimeoutMs: options.requestTimeoutMs,
      revoked: (pending) => access.revoked(pending),
      enqueue: options.enqueue,
    });

    const tracking = this.tracking = new Tracking({ answers, touches, sessions, schedule });
    const notifications = new ClientNotifications({ pubsub, touches, tracking, watchers, access });
    this.notifications = notifications;
    const { setNotifier } = options;
    this.events = new KeyspaceEvents({ pubsub, notifications, touches, ops, setNotifier });
    const calls = new ObservedCalls(answers, this.monitors);
    scripting.outlets = new Outlets(notifications, logger, calls);
  }

  /** Runs the periodic work. `nowMs` is monotonic time. */
  tick(nowMs: number): void {
    this.pause.tick(nowMs);
    this.clientMemory.tick(nowMs);
  }

  /** A snapshot has replaced the state, so any key may have changed. */
  snapshotInstalled(): void {
    this.blocking.snapshotInstalled();
    this.transactions.watchers.allTouched();
    this.tracking.flushed();
  }

  /** MONITOR: reports all commands to a session until it is released. */
  monitor(session: Session): void {
    if (session.monitor !== undefined) return;
    const close = this.monitors.watch((line) => {
      this.#answers.touch(session);
      session.deliver(new Status(line));
    });
    session.monitor = { close };
  }

  /** Returns the subscriptions of a session. The first call creates them. */
  subscriptionOf(session: Session): Subscription {
    session.subscription ??= this.pubsub.open({
      isSecure: session.isSecure,
      localAddress: session.localAddress,
      receive: (message) => {
        this.#answers.touch(session);
        this.#answers.ownMessages.deliver(session, message);
      },
    }, (total) => session.type = total > 0 ? "pubsub" : "normal");
    return session.subscription;
  }

  #feedMonitors(isUsed: boolean): void {
    this.#answers.onBegin = !isUsed ? undefined : (session, command, argv) => {
      // EXEC reports its commands and then itself, and so does MIGRATE.
      if (argv[0] !== EXEC_NAME && argv[0] !== MOVED_NAME) {
        this.monitors.feed(session, command, argv);
      }
    };
  }
}
