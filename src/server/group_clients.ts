import type { Blocking } from "./blocked_clients/blocking.ts";
import type { LocalBlocking } from "./blocked_clients/waiting_commands.ts";
import type { RunStep } from "./clients/inner_session.ts";
import type { Pending } from "./clients/session.ts";
import type { Loop } from "./loop.ts";
import type { ReadsOptions } from "./reads/reads.ts";
import type { LocalReplies } from "./state_machine/local_replies.ts";
import { LISTED_NAME_BYTES } from "../constants.ts";
import { INPUT_FACTOR } from "./memory/budget.ts";
import { BEHIND, NO_MEMORY_IN_TIME, NOT_DONE, OVERLOADED } from "./errors.ts";
import type { Reply } from "../resp/reply.ts";

/** All that a Raft group knows of this node's clients. */
export interface GroupClients extends
  Pick<
    LocalReplies,
    "pops" | "notifications" | "ownMessages" | "reply" | "expired" | "applied" | "tenantWorked"
  >,
  Pick<ReadsOptions, "unread" | "beforeRead" | "complete" | "giveUp" | "toLog" | "countForTenant"> {
  readonly blocking: LocalBlocking & Pick<Blocking, "waitsInSnapshot">;
  /** Runs a command of the group itself as that of a client. */
  readonly runStep: RunStep;
  /** A command has timed out, or was lost, and its reply is about to be sent. */
  timedOut(pending: Pending): void;
  /** Whether any client is connected or subscribed, or has sent a request lately. */
  arePresent(): boolean;
  /** Whether a client's command waits for an eviction. */
  isEvictionAwaited(): boolean;
  /** Counts bytes received from the Redis server that the cluster follows. */
  countSourceBytes(bytes: number): void;
  /** More is known about an absence of this node. */
  absenceChanged(): void;
  /** The node begins to apply entries. */
  entriesBegin(): void;
  /** It has applied them. `bytes` is their size. */
  entriesApplied(bytes: number): void;
  /** A snapshot has replaced the state, so any key may have changed. */
  snapshotInstalled(): void;
}

/** The clients of a loop. Its `connections` must exist; the other parts are reached when called. */
export function groupClientsOf(loop: Loop, runStep: RunStep): GroupClients {
  const { answers, blocking, pops, notifications, budget, sessions, channels } = loop.connections;
  const timedOut = (pending: Pending) => loop.server.admission.separationGate.timedOut(pending);
  // A node that leads alone, or is slow for lack of memory, lacks no leader.
  const withCause = ({ session }: Pending, reply: Reply): Reply => {
    if (reply !== NOT_DONE || !loop.group.leadership.isLeader || !session.connection) return reply;
    const isAlone = !loop.group.raft.hasOtherVoters;
    // A proxy acts on CLUSTERDOWN.
    if (session.isProxied) return isAlone ? BEHIND : reply;
    return budget.isShort ? NO_MEMORY_IN_TIME : isAlone ? OVERLOADED : reply;
  };
  return {
    blocking,
    pops,
    notifications,
    runStep,
    ownMessages: answers.ownMessages,
    unread: answers.unread,
    reply: (pending, reply, durationMs) =>
      loop.server.completeLogged(pending, withCause(pending, reply), durationMs),
    // One turn may run the reads of many clients, which keep names, or do not take their replies.
    beforeRead: ({ bytes, argv }) =>
      budget.receives(INPUT_FACTOR * bytes + (argv.length - 1) * LISTED_NAME_BYTES),
    complete: (pending, reply, durationMs) => {
      budget.running.progressed();
      return answers.complete(pending, reply, durationMs, "wait");
    },
    giveUp: (pending, reply) => {
      pending.session.onGiveUp?.();
      answers.complete(pending, withCause(pending, reply), 0);
      timedOut(pending);
    },
    timedOut,
    toLog: (pending) => loop.server.toLog(pending),
    expired: (durationMs) => answers.expired(durationMs),
    countSourceBytes: (bytes) => answers.metrics.sourceBytesIn += bytes,
    countForTenant: (tenant, event) => loop.tenants.count(tenant, event),
    tenantWorked: (tenant, units) => loop.tenants.worked(tenant, units),
    arePresent: () => sessions.size > 0 || loop.server.hasRecentRequest || channels.isHeard,
    isEvictionAwaited: () => loop.server.admission.isEvictionAwaited,
    absenceChanged: () => loop.server.admission.absenceChanged(),
    entriesBegin: () => loop.server.admission.entriesBegin(),
    applied: (session) => loop.server.admission.commandApplied(session),
    entriesApplied: (bytes) => {
      loop.shards.applied();
      loop.server.admission.entriesApplied(bytes);
    },
    snapshotInstalled: () => {
      loop.shards.applied();
      loop.server.admission.gates.review();
      loop.connections.snapshotInstalled();
    },
  };
}
