import type { Clock } from "../../../base/clock.ts";
import { SESSION_LOG_BYTES_MAX } from "../../../constants.ts";
import type { ErrorReply } from "../../../resp/reply.ts";
import { Attempt } from "../../../storage/misses/cache_misses.ts";
import type { RedisOperations } from "../../../storage/redis_operations.ts";
import { InnerSession } from "../../clients/inner_session.ts";
import type { Pending, Session } from "../../clients/session.ts";
import type { ClientRequest } from "../../clients/request.ts";
import { Wait } from "../../clients/wait_queue.ts";
import type { Rule, Stage, Verdict } from "../../admission/rule.ts";
import { loadData } from "./needed_data.ts";
import { DISK_READ_TIMEOUT } from "../../errors.ts";
import { decodeTransaction, EXEC_NAME } from "../../writes/transaction_entry.ts";
import type { TenantId } from "../../../storage/databases.ts";

/** Beyond this total size of waiting commands, further ones go to the log, and wait there. */
const WAITING_BYTES_MAX = 4 * 1024 * 1024;

const EARLIER_WRITES = new Wait("the session's earlier writes wait for data from a slow disk");

/** The commands of one session, of which the first waits for the disk. */
interface SessionQueue {
  readonly commands: Pending[];
  bytes: number;
  readonly attempt: Attempt;
  /** When its loads began, on the monotonic clock. */
  readonly sinceMs: number;
}

export interface ColdWritesOptions {
  readonly ops: RedisOperations;
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly requestTimeoutMs: number;
  /** Asks for a turn, in which `sendLoaded` is called. */
  readonly schedule: () => void;
  /** Takes a command for the log. */
  readonly send: (pending: Pending) => void;
  readonly giveUp: (pending: Pending, reply: ErrorReply) => void;
  readonly rulesChanged: () => void;
}

/**
 * Makes logged commands wait for their data from a slow disk before they are proposed, in one queue
 * per session. Waiting in the log instead would delay the commands of all other clients.
 */
export class ColdWrites implements Rule {
  readonly stages: readonly Stage[] = ["log"];
  readonly #options: ColdWritesOptions;
  readonly #queues = new Map<Session, SessionQueue>();
  /** The sessions whose loads have ended. */
  readonly #loadedSessions = new Set<Session>();
  #bytes = 0;
  /** During CLIENT PAUSE: the sessions whose writes were waiting when it began. */
  readonly #paused = new Set<Session>();

  constructor(options: ColdWritesOptions) {
    this.#options = options;
  }

  /** Whether any command waits for the disk. */
  get isActive(): boolean {
    return this.#queues.size > 0;
  }

  /** Whether commands must pass through `sendWhenLoaded`, because they may have to wait. */
  get isNeeded(): boolean {
    return this.#queues.size > 0 || this.#options.ops.misses.isSlow;
  }

  /** A session with a full or paused queue must wait until its earlier commands are answered. */
  check({ session }: ClientRequest): Verdict {
    const isFull = (this.#queues.get(session)?.bytes ?? 0) >= SESSION_LOG_BYTES_MAX;
    return isFull || this.#paused.has(session) ? EARLIER_WRITES : "run";
  }

  /** The commands of a session that wait for the disk. */
  waitingOf(session: Session): readonly Pending[] {
    return this.#queues.get(session)?.commands ?? [];
  }

  /**
   * Sends a command, once its data are loaded and the earlier ones of its session are sent.
   * `earlier`: the attempt that has already loaded some of the data.
   */
  sendWhenLoaded(pending: Pending, earlier?: Attempt): void {
    const { ops, clock, send } = this.#options;
    const { session, command, bytes } = pending;
    let queue = this.#queues.get(session);
    // Internal commands never wait, because they must keep their order across sessions.
    const mayWait = ops.misses.isSlow && !(session instanceof InnerSession) &&
      this.#bytes + bytes <= WAITING_BYTES_MAX && !watchesMissingKey(pending);
    if (!mayWait) {
      if (queue !== undefined) this.#endWait(session, queue).forEach(send);
      return send(pending);
    }
    const attempt = queue?.attempt ?? earlier ?? this.#newAttempt(session);
    if (queue === undefined || attempt.isReusable) loadData(attempt, ops, pending, command);
    if (queue === undefined) {
      if (!attempt.isWaiting) return send(pending);
      queue = { commands: [], bytes: 0, attempt, sinceMs: clock.monotonicMs() };
      this.#queues.set(session, queue);
      if (this.#queues.size === 1) this.#options.rulesChanged();
    }
    queue.commands.push(pending);
    queue.bytes += bytes;
    this.#bytes += bytes;
  }

  /** Call when CLIENT PAUSE begins or ends. Waiting writes are paused too, and do not time out. */
  setPaused(isPaused: (tenant: TenantId) => boolean): void {
    const { clock, requestTimeoutMs, schedule } = this.#options;
    for (const [session, { commands }] of this.#queues) {
      if (isPaused(session.tenantId)) {
        const writes = commands.some(({ command }) => (command.tries ?? command).path === "write");
        if (writes) this.#paused.add(session);
      } else if (this.#paused.delete(session)) {
        for (const each of commands) each.deadlineMs = clock.monotonicMs() + requestTimeoutMs;
        this.#loadedSessions.add(session);
        schedule();
      }
    }
  }

  /** Sends the commands whose loads have ended. */
  sendLoaded(): void {
    if (this.#loadedSessions.size === 0) return;
    for (const session of this.#loadedSessions) {
      this.#loadedSessions.delete(session);
      const queue = this.#queues.get(session);
      if (queue === undefined || queue.attempt.isWaiting || this.#paused.has(session)) continue;
      const { attempt } = queue;
      for (const [at, pending] of this.#endWait(session, queue).entries()) {
        this.sendWhenLoaded(pending, at === 0 || attempt.isReusable ? attempt : undefined);
      }
    }
  }

  /** Fails the commands that have timed out, and the later commands of their sessions. */
  abandonOverdue(nowMs: number): void {
    for (const [session, queue] of this.#queues) {
      const { commands } = queue;
      if (this.#paused.has(session)) continue;
      // Keep the replies in order: the session's earlier commands in the log are answered first.
      if (commands[0].deadlineMs > nowMs || session.pendingLog > commands.length) continue;
      for (const pending of this.#endWait(session, queue)) {
        this.#options.giveUp(pending, DISK_READ_TIMEOUT);
      }
    }
  }

  /** Ends the wait of a session, and returns its commands. */
  #endWait(session: Session, { commands, bytes, sinceMs }: SessionQueue): readonly Pending[] {
    this.#queues.delete(session);
    this.#paused.delete(session);
    this.#bytes -= bytes;
    this.#options.ops.misses.waitMs.observe(this.#options.clock.monotonicMs() - sinceMs);
    return commands;
  }

  #newAttempt(session: Session): Attempt {
    return new Attempt(this.#options.ops.misses, /* isUrgent */ true, () => {
      this.#loadedSessions.add(session);
      this.#options.schedule();
    });
  }
}

/**
 * Whether an EXEC watches a missing key. It must not wait, because versions would not show that the
 * key was created and deleted meanwhile.
 */
function watchesMissingKey({ argv }: Pending): boolean {
  return argv[0] === EXEC_NAME &&
    decodeTransaction(argv).watched.some(({ db, version }) => db >= 0 && version === 0);
}
