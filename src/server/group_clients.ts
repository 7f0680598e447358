import { LISTED_NAME_BYTES } from "../constants.ts";
import type { CountedEvent } from "../commands/data_context.ts";
import type { ErrorReply, Reply } from "../resp/reply.ts";
import type { TenantId } from "../storage/databases.ts";
import type { Blocking } from "./features/blocked_clients/blocking.ts";
import type { LocalBlocking } from "./features/blocked_clients/waiting_commands.ts";
import type { OwnMessages } from "./clients/answers.ts";
import type { RunStep } from "./clients/inner_session.ts";
import type { Pending, Session } from "./clients/session.ts";
import type { UnreadReplies } from "./clients/unread_replies.ts";
import { NO_LEADER_IN_TIME, NO_MEMORY_IN_TIME, NOT_APPLIED_IN_TIME, OVERLOADED } from "./errors.ts";
import type { Loop } from "./loop.ts";
import { INPUT_FACTOR } from "./memory/budget.ts";
import type { OwnPops } from "./features/pops/own_pops.ts";
import type { LocalPops } from "./features/pops/pop_commands.ts";
import type { Notifications } from "./features/pubsub/notifications.ts";

/**
 * The Raft group's only interface to this node's clients, through which replies return to them.
 * Members that the parts of the group take as callbacks are arrow functions.
 */
export class GroupClients {
  readonly blocking: LocalBlocking & Pick<Blocking, "waitsInSnapshot" | "count" | "unloggedWaits">;
  readonly pops: LocalPops & Pick<OwnPops, "onPause" | "onReturn">;
  readonly notifications: Notifications;
  readonly ownMessages: OwnMessages;
  readonly unread: UnreadReplies;
  /** Runs a command of the group itself as if a client had sent it. */
  readonly runStep: RunStep;
  readonly #loop: Loop;

  /** The loop must have its `connections`. Its other parts are used only later. */
  constructor(loop: Loop, runStep: RunStep) {
    const { answers, blocking, pops, notifications } = loop.connections;
    this.#loop = loop;
    this.blocking = blocking;
    this.pops = pops;
    this.notifications = notifications;
    this.ownMessages = answers.ownMessages;
    this.unread = answers.unread;
    this.runStep = runStep;
  }

  /** Delivers the reply of a command that was sent to the log. */
  readonly reply = (pending: Pending, reply: Reply, durationMs: number): void => {
    if (pending.isAbandoned) return;
    const { connections: { answers }, group: { reads }, server: { admission } } = this.#loop;
    if (reply === NO_LEADER_IN_TIME) reply = this.#timeoutError(pending);
    pending.session.loggedEnds();
    admission.share.recordDuration(pending, reply, durationMs);
    if (!reads.retryIfNoSpace(pending, reply)) answers.complete(pending, reply, durationMs);
  };

  /** Answers a command on its way through the log with an error, unless it already has one. */
  readonly giveUpLogged = (pending: Pending, error: ErrorReply): void => {
    if (pending.isAbandoned) return;
    pending.session.onGiveUp?.();
    this.reply(pending, error, /* durationMs */ 0);
    this.#loop.server.admission.separation.onTimeout(pending);
  };

  /** Delivers the reply of a read. Returns false if there is no memory for the reply now. */
  readonly completeRead = (pending: Pending, reply: Reply, durationMs: number): boolean => {
    const { answers, budget } = this.#loop.connections;
    budget.running.recordProgress();
    return answers.complete(pending, reply, durationMs, /* onNoSpace */ "wait");
  };

  /**
   * Frees memory between two reads if necessary, which may close sessions. One iteration may run
   * the reads of many clients that keep key names, or that do not read their replies.
   */
  readonly beforeRead = ({ bytes, argv }: Pending): void => {
    const namesBytes = (argv.length - 1) * LISTED_NAME_BYTES;
    this.#loop.connections.budget.receives(INPUT_FACTOR * bytes + namesBytes);
  };

  /** Answers a read with an error instead of running it. */
  readonly giveUpRead = (pending: Pending, error: ErrorReply): void => {
    pending.session.onGiveUp?.();
    const reply = error === NO_LEADER_IN_TIME ? this.#timeoutError(pending) : error;
    this.#loop.connections.answers.complete(pending, reply, /* durationMs */ 0);
    this.#loop.server.admission.separation.onTimeout(pending);
  };

  /** Sends a read to the log, because it cannot be answered at its read index. */
  readonly toLog = (pending: Pending): void => void this.#loop.server.sendToLog(pending);

  /** Records the duration of an expiry pass. */
  readonly recordExpiryPass = (durationMs: number): void =>
    this.#loop.connections.answers.recordExpiryPass(durationMs);

  /** Counts bytes received from the Redis server that the cluster follows. */
  readonly countSourceBytes = (bytes: number): void => {
    this.#loop.connections.answers.metrics.sourceBytesIn += bytes;
  };

  readonly countForTenant = (tenant: TenantId, event: CountedEvent): void =>
    this.#loop.tenants.count(tenant, event);

  /** A tenant's writes in an entry have spent this many units of work, on every node. */
  readonly chargeTenantWork = (tenant: TenantId, units: number): void =>
    this.#loop.tenants.recordWork(tenant, units);

  /** Whether a client's command waits for an eviction. */
  readonly isEvictionAwaited = (): boolean => this.#loop.maxmemory.isEvictionAwaited;

  readonly rulesChanged = (): void => this.#loop.server.admission.rules.review();

  /** Called when more is known about a pause or partition of this node. */
  readonly absenceChanged = (): void => this.#loop.server.admission.absenceChanged();

  /** Whether any client is connected or subscribed, or has sent a request recently. */
  arePresent(): boolean {
    const { connections: { sessions, channels }, server } = this.#loop;
    return sessions.size > 0 || server.hasRecentRequest || channels.hasSubscribers;
  }

  /** The node begins to apply entries. */
  beforeEntries(): void {
    this.#loop.server.admission.share.beforeEntries();
  }

  /** A command has made its changes. `session` is undefined if its client is on another node. */
  readonly commandApplied = (session: Session | undefined): void => {
    const { throttle, share } = this.#loop.server.admission;
    this.#loop.group.writes.large.onOtherApplied();
    throttle.chargeLastCommand(session);
    share.recordActivity(session);
  };

  /** The node has applied entries with a total size of `bytes`. */
  entriesApplied(bytes: number): void {
    this.#loop.shards.onApplied();
    this.#loop.server.admission.entriesApplied(bytes);
    this.#loop.maxmemory.retry();
  }

  /** A snapshot has replaced the state, so any key may have changed after this position. */
  snapshotInstalled(appliedPosition: number): void {
    this.#loop.shards.onApplied();
    this.#loop.server.admission.rules.review();
    this.#loop.connections.snapshotInstalled(appliedPosition);
  }

  /**
   * The error for a command that timed out before it ran. `NO_LEADER_IN_TIME` blames a missing
   * leader, which is wrong on a leader that is the only voter or is short of memory.
   */
  #timeoutError({ session }: Pending): ErrorReply {
    const { group, connections: { budget } } = this.#loop;
    if (!group.leadership.isLeader || !session.connection) return NO_LEADER_IN_TIME;
    const isAlone = !group.raft.hasOtherVoters;
    // A proxy reacts to CLUSTERDOWN, so keep that error code.
    if (session.isProxied) return isAlone ? NOT_APPLIED_IN_TIME : NO_LEADER_IN_TIME;
    if (budget.isShort) return NO_MEMORY_IN_TIME;
    return isAlone ? OVERLOADED : NO_LEADER_IN_TIME;
  }
}
