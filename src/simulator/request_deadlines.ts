import type { DataCommand } from "../commands/command.ts";
import { resolve } from "../commands/table.ts";
import { ErrorReply } from "../resp/reply.ts";
import { KeySet } from "../server/admission/key_set.ts";
import { WAITING } from "../server/features/blocked_clients/waiting_commands.ts";
import type { Operation } from "./clients/workload.ts";
import type { OpenSession, World } from "./world.ts";

const CHECK_INTERVAL_MS = 100;
/** How long a request may wait for disk space. */
const SPACE_WAIT_MS = 3000;
/** The time for a node's periodic checks, and for the key reservations of a lost node to lapse. */
const MARGIN_MS = 2000;
/** The ID of the sessions in which a node runs the steps of local commands. */
const INNER_SESSION_ID = 0;

/** Each phase of a request has a time limit of its own. */
type Phase = "waiting for admission" | "running" | "blocked";

/** The start of a phase of a connection's oldest request. */
interface PhaseStart {
  readonly operation: Operation;
  readonly phase: Phase;
  readonly atMs: number;
  /** The time limit of the phase, by the node's clock. */
  readonly limitMs: number;
  /** `stoppedMs` of the node's process at that time. */
  readonly stoppedMs: number;
  /** The index that the node had applied at the last check. */
  appliedIndex: number;
}

/**
 * Checks that each request is answered in time, if only by an error, also during faults.
 *
 * A request's time starts when the previous request of its connection is answered. Only causes that
 * affect this request extend its deadline: the stops of its node, its own blocking timeout, the
 * progress of a queue that it is in (of large commands, or for memory), an earlier large write of
 * one of its keys, and a large script ahead of its own script.
 */
export class RequestDeadlines {
  readonly #world: World;
  readonly #requestTimeoutMs: number;
  readonly #starts = new WeakMap<OpenSession, PhaseStart>();
  readonly #keys = new WeakMap<Operation, KeySet>();
  #dueMs = 0;

  constructor(world: World, requestTimeoutMs: number) {
    this.#world = world;
    this.#requestTimeoutMs = requestTimeoutMs;
  }

  /** Reports a violation if a request is overdue. Call it after each event. */
  check(): void {
    const { scheduler: { nowMs }, unanswered, oracle } = this.#world;
    if (nowMs < this.#dueMs || oracle.hasLost) return;
    this.#dueMs = nowMs + CHECK_INTERVAL_MS;
    for (const session of unanswered) if (!session.process.isAlive) unanswered.delete(session);
    const largeSessions = [...unanswered].filter(({ largeInProgress }) => largeInProgress);
    for (const session of unanswered) {
      // A large write delays others even after its client has left, so it must end as well.
      if (session.isLive || session.largeInProgress) this.#checkOldest(session, largeSessions);
    }
  }

  #checkOldest(session: OpenSession, largeSessions: readonly OpenSession[]): void {
    const { scheduler: { nowMs }, oracle } = this.#world;
    const { node, process: { stoppedMs }, operations: [operation] } = session;
    const start = this.#starts.get(session);
    const appliedIndex = node.storage?.ops.applied.index ?? 0;
    const phase = phaseOf(session);
    const restartsDeadline = start?.operation !== operation || start.phase !== phase ||
      this.#hasAdvancedInQueue(session, start.appliedIndex, appliedIndex) ||
      (appliedIndex > start.appliedIndex && this.#awaitsMemory(session)) ||
      this.#awaitsEarlierWrite(session, largeSessions) ||
      this.#awaitsLargeScript(session, largeSessions);
    if (restartsDeadline) {
      const limitMs = this.#limitMs(session, phase) + MARGIN_MS;
      this.#starts.set(session, {
        operation,
        phase,
        atMs: nowMs,
        limitMs,
        stoppedMs,
        appliedIndex,
      });
      return;
    }
    start.appliedIndex = appliedIndex;
    // After a stop, a node waits as long again before it lets requests time out (loop_time.ts).
    const limitMs = start.limitMs / node.clockRules.rate + 2 * (stoppedMs - start.stoppedMs);
    if (nowMs - start.atMs <= limitMs) return;
    const request = operation.argv.join(" ").slice(0, 200);
    oracle.violate(
      "liveness: every request is answered in its time",
      `client ${session.id} at ${node.name}, ${phase} since ${start.atMs.toFixed(0)}: ${request}`,
    );
  }

  #limitMs({ operations: [operation] }: OpenSession, phase: Phase): number {
    const timeoutMs = this.#requestTimeoutMs;
    switch (phase) {
      case "waiting for admission":
        // The request timeout bounds the wait for memory while that queue makes no progress.
        return SPACE_WAIT_MS + timeoutMs;
      case "running":
        // A request may take two steps, such as a pop and the release of its element.
        return 2 * timeoutMs;
      case "blocked":
        // A blocked command ends with an entry that cancels or releases it.
        return blockingMs(operation) + timeoutMs;
    }
  }

  /**
   * Whether the oldest request is large, and its node has applied a chunk in the entries after
   * `from` up to `to`. A node sends its large commands in order, so the chunk is of this command or
   * of an earlier one.
   */
  #hasAdvancedInQueue(session: OpenSession, from: number, to: number): boolean {
    const { node, largeInProgress } = session;
    if (!(largeInProgress || isRunningLocally(session)) || node.group === undefined) return false;
    const indexes = this.#world.oracle.reference.chunkIndexes.get(node.id) ?? [];
    if ((indexes.findLast((index) => index <= to) ?? 0) <= from) return false;
    const id = largeInProgress ? session.id : INNER_SESSION_ID;
    const { large, outbox } = node.group.writes;
    // The outbox comes first. If it has a whole command of the session, that one waits for no chunk.
    for (const { pending } of outbox.held()) {
      if (pending.session.id !== id) continue;
      if (pending.piece !== undefined) return true;
      if (largeInProgress && !pending.isAbandoned) return false;
    }
    // A command that the node has dropped from its queue gains nothing from the chunks of others.
    return large.commands.some((pending) => pending.session.id === id);
  }

  /** Whether the oldest request waits in the queue for memory, which other requests are using. */
  #awaitsMemory(session: OpenSession): boolean {
    const { node, operations: [operation] } = session;
    if (operation.isTaken && !isRunningLocally(session)) return false;
    if (node.server?.budget.running.hasWaiters !== true) return false;
    // The steps of a local command, such as CONFIG SET, use memory in a session of their own.
    const hasStep = [...node.group!.writes.outbox.held()]
      .some(({ pending }) =>
        pending.session.id === INNER_SESSION_ID && pending.command !== WAITING
      );
    return hasStep ||
      [...this.#world.unanswered].some((other) =>
        other !== session && other.node === node && other.pendingLog > 0
      );
  }

  /**
   * Whether the oldest request has not begun, and an earlier large write has reserved one of its
   * keys (protocol.md, K1). That write has a deadline of its own.
   */
  #awaitsEarlierWrite(session: OpenSession, largeSessions: readonly OpenSession[]): boolean {
    const { node, operations: [ownOperation] } = session;
    if (ownOperation.isTaken || ownOperation.arrival === undefined) return false;
    const { nowMs } = this.#world.scheduler;
    // Ages are compared, so that rounding treats two requests that arrived together alike.
    const ownAgeMs = nowMs - ownOperation.arrival.atMs;
    return largeSessions.some((other) =>
      other.operations.some((write) => {
        if (!write.isTaken) return false;
        // Nodes exchange the age of a reservation, which a faster clock overstates.
        const skew = Math.max(1, other.node.clockRules.rate / node.clockRules.rate);
        const isEarlier = (nowMs - write.arrival!.atMs) * skew >= ownAgeMs;
        return isEarlier && this.#keysOf(ownOperation).overlaps(this.#keysOf(write));
      })
    );
  }

  /**
   * Whether the oldest request is a script that has not begun, while its node sends a large script.
   * A node has only one slow script in progress (pacing.ts). That one has a deadline of its own.
   */
  #awaitsLargeScript(session: OpenSession, largeSessions: readonly OpenSession[]): boolean {
    const { node, operations: [own] } = session;
    if (own.isTaken || own.arrival === undefined || !this.#keysOf(own).hasScript) return false;
    return largeSessions.some((other) =>
      other.node === node &&
      other.operations.some((write) => write.isTaken && this.#keysOf(write).hasScript)
    );
  }

  #keysOf(operation: Operation): KeySet {
    const keys = this.#keys.get(operation) ?? KeySet.of(operation.arrival!.commands);
    this.#keys.set(operation, keys);
    return keys;
  }
}

function phaseOf({ blocked, operations: [operation] }: OpenSession): Phase {
  if (!operation.isTaken) return "waiting for admission";
  return blocked === undefined ? "running" : "blocked";
}

/** Whether the oldest request is a local command in progress, whose steps may go to the log. */
function isRunningLocally(session: OpenSession): boolean {
  return phaseOf(session) === "running" && dataCommandOf(session.operations[0]) === undefined;
}

/** The timeout that a blocked request has asked for; Infinity if it has none. */
function blockingMs(operation: Operation): number {
  const { argv } = operation;
  // The last argument of WAIT and WAITAOF is their timeout.
  const timeoutMs = dataCommandOf(operation)?.waiting?.timeoutMs(argv) ?? Number(argv.at(-1));
  return timeoutMs === 0 ? Infinity : timeoutMs;
}

/** The command of a request; undefined if it is local or unknown. */
function dataCommandOf({ argv }: Operation): DataCommand | undefined {
  const command = resolve(argv);
  return command instanceof ErrorReply || command.path === "local" ? undefined : command;
}
