import { ErrorReply } from "../../resp/reply.ts";
import {
  INDEXED_PATTERN_BYTES,
  LISTED_NAME_BYTES,
  OUTPUT_CHUNK_BYTES,
  PROMPT_CHECK_MS,
  SESSION_LOG_BYTES_MAX,
} from "../../constants.ts";
import type { ClientRequest } from "../clients/request.ts";
import type { Answers } from "../clients/answers.ts";
import { heldBytesOf, waiterBytes } from "../clients/client_memory.ts";
import { Wait } from "../clients/wait_queue.ts";
import type { Session } from "../clients/session.ts";
import type { MemoryBudget } from "../memory/budget.ts";
import type { Holder } from "../memory/byte_queue.ts";
import { LEVEL } from "../memory/gauge.ts";
import { ESTIMATE_BYTES_MAX, type ShortReads } from "../reads/short_reads.ts";
import type { Writes } from "../writes/writes.ts";
import type { Rule, Stage, Verdict } from "./rule.ts";
import { NO_MEMORY_IN_TIME } from "../errors.ts";

/**
 * Requests of at least this size reserve memory. Shorter ones are bounded by their number
 * (session_order.ts).
 */
export const QUEUED_BYTES_MIN = 4096;
/** Commands with fewer arguments need no extra charge: the size of their input covers them. */
const ARGUMENTS_MIN = 64;
/** The commands whose key or channel names stay in memory after the reply. */
const KEEPS_NAMES = /^(watch|[ps]?subscribe)$/;

const TOO_MANY_NAMES = new ErrorReply(
  "OOM This connection watches, waits for or subscribes to too many names for the memory of this node",
);

const REQUESTS_IN_PROGRESS = new Wait("the requests in progress have used up their memory");
const LONG_REPLY = new Wait(
  "the reply may not fit, so the read skips the log after earlier writes",
);

export interface RequestMemoryOptions {
  readonly budget: MemoryBudget;
  readonly unread: Answers["unread"];
  readonly shortReads: Pick<ShortReads, "estimateLongReply">;
  /** Has the node's writes that are not yet applied. */
  readonly outbox: Pick<Writes["outbox"], "bytes">;
  readonly requestTimeoutMs: number;
  readonly rulesChanged: () => void;
}

/** Makes data commands wait for memory, in the budget's queue `running`. */
export class RequestMemory implements Rule {
  readonly stages: readonly Stage[] = ["read", "log"];
  readonly timeouts: MemoryTimeouts = new MemoryTimeouts();
  readonly #options: RequestMemoryOptions;
  readonly #budget: MemoryBudget;
  /** The reservation of each session, which lasts until the session has no request in progress. */
  readonly #holders = new Map<Session, Holder>();
  /** The part of each reservation that is for the long replies of logged reads. */
  readonly #replyBytes = new Map<Session, number>();
  /** While memory is short, a long reply keeps its reservation until it is sent. */
  readonly #sendingHolders = new Map<Holder, Session>();

  constructor(options: RequestMemoryOptions) {
    this.#options = options;
    this.#budget = options.budget;
    options.unread.isReserved = () => this.#replyBytes.size > 0 && this.#isTight;
  }

  /** The memory of a command that may run is reserved, so no later rule may delay the command. */
  check(request: ClientRequest, stage: Stage): Verdict {
    const { session, command } = request;
    if (stage === "read") return this.#reserve(request, /* loggedBytes */ 0, /* replyBytes */ 0);
    const replyBytes = this.#longReplyBytes(request);
    if (replyBytes > 0 && command.path === "read" && !this.#mayLogReply(session, replyBytes)) {
      return LONG_REPLY;
    }
    return this.#reserve(request, this.#options.outbox.bytes, replyBytes);
  }

  /**
   * `loggedBytes`: the size of the node's earlier writes that are not yet applied. `replyBytes`:
   * the estimated size of the request's long replies.
   */
  #reserve({ session, bytes }: ClientRequest, loggedBytes: number, replyBytes: number): Verdict {
    bytes += replyBytes;
    const { running, plan } = this.#budget;
    // A small request needs no reservation, unless unapplied writes are far above their limit.
    const isSmall = bytes < QUEUED_BYTES_MIN && loggedBytes < 2 * plan.limits.writes;
    session.memoryWait = "none";
    if (isSmall && !running.hasWaiters) return "run";
    let holder = this.#holders.get(session);
    const heldBytes = holder === undefined ? 0 : running.bytesOf(holder);
    const heldReplyBytes = this.#replyBytes.get(session) ?? 0;
    // A pipeline must drain from time to time, because only then is its reservation released.
    const heldBytesMax = running.hasWaiters ? 0 : SESSION_LOG_BYTES_MAX + heldReplyBytes;
    if (heldBytes > heldBytesMax && !session.idle) return REQUESTS_IN_PROGRESS;
    if (isSmall) return "run";
    if (holder === undefined) {
      holder = this.#holderFor(session);
      this.#holders.set(session, holder);
    }
    const isAdmitted = running.add(holder, bytes);
    if (replyBytes > 0) {
      this.#replyBytes.set(session, heldReplyBytes + (isAdmitted ? replyBytes : 0));
    }
    if (isAdmitted) return "run";
    session.memoryWait = "waiting";
    return REQUESTS_IN_PROGRESS;
  }

  /** Estimates the long replies of a request, because a read in the log cannot wait for memory. */
  #longReplyBytes({ session: { db, transaction }, command, argv }: ClientRequest): number {
    const { shortReads } = this.#options;
    if (transaction !== undefined) {
      const { commands } = transaction;
      return commands.reduce((sum, each) => sum + shortReads.estimateLongReply(each), 0);
    }
    return command.path === "read" ? shortReads.estimateLongReply({ command, argv, db }) : 0;
  }

  /** Whether memory for a logged read's reply could be reserved now, without risk to others. */
  #mayLogReply({ attempt }: Session, bytes: number): boolean {
    // If the proxy session logs all its reads, waiting for earlier writes gains nothing.
    if (attempt?.logsReads) return true;
    if (bytes === ESTIMATE_BYTES_MAX) return false;
    const { running, plan } = this.#budget;
    const bytesMax = Math.min(plan.limits.writes, this.#options.unread.freeBytes / 2);
    return !this.#isTight && !running.hasWaiters && running.bytes + bytes <= bytesMax;
  }

  /** Releases the bytes of the requests that are answered, and resumes the waiting ones. */
  update(): void {
    const { arriving, running } = this.#budget;
    const countBefore = this.#holders.size;
    if (arriving.hasWaiters) arriving.serve();
    if (countBefore === 0) return;
    for (const [session, holder] of this.#holders) {
      // Deferred reads do not count, so that a client that reads no replies delays only itself.
      if (session.pendingLog + session.pendingReads > session.deferredReads.length) continue;
      const awaitsFirstBytes = running.isWaiting(holder) && running.bytesOf(holder) === 0;
      if (awaitsFirstBytes && !session.closed) continue;
      const hadLongReplies = this.#replyBytes.delete(session);
      if (hadLongReplies && this.#isSending(session) && !running.isWaiting(holder)) {
        this.#sendingHolders.set(holder, session);
        holder.movedBytes = () => session.outputBufferBytes;
        running.hold(holder, running.bytesOf(holder));
      } else running.release(holder);
      this.#holders.delete(session);
    }
    if (this.#holders.size < countBefore) running.serve();
  }

  /** As `update`, and releases the bytes of replies that are sent. Returns the next deadline. */
  tick(nowMs: number): number {
    this.update();
    for (const [holder, session] of this.#sendingHolders) {
      if (this.#isSending(session) && !this.#budget.running.isStalled(holder)) continue;
      this.#sendingHolders.delete(holder);
      this.#budget.running.release(holder);
    }
    return this.#sendingHolders.size > 0 ? nowMs + PROMPT_CHECK_MS : Infinity;
  }

  #isSending({ closed, outputBufferBytes }: Session): boolean {
    return !closed && outputBufferBytes > OUTPUT_CHUNK_BYTES && this.#isTight;
  }

  /** Whether memory is short, in the process or for unread replies. */
  get #isTight(): boolean {
    return this.#budget.isShort || this.#options.unread.areMany;
  }

  #holderFor(session: Session): Holder {
    const proceed = (hasSpace: boolean) => {
      if (!hasSpace) {
        this.timeouts.add(session);
        this.#options.rulesChanged();
      }
      if (!session.closed) session.resume();
    };
    return { proceed, timeoutMs: this.#options.requestTimeoutMs };
  }
}

/**
 * Rejects the requests whose wait for memory has timed out. This rule comes before those that only
 * delay, so that none of them makes the wait start again.
 */
export class MemoryTimeouts implements Rule {
  /** The steps of local commands run in inner sessions, which skip the stage "arrival". */
  readonly stages: readonly Stage[] = ["arrival", "read", "log"];
  /** Set at the first timeout. */
  isActive = false;

  /** The request that asked for the memory may be over, and a later one must not be rejected. */
  add(session: Session): void {
    if (session.memoryWait !== "waiting") return;
    this.isActive = true;
    session.memoryWait = "overdue";
  }

  check({ session }: ClientRequest): Verdict {
    return session.memoryWait === "overdue" ? NO_MEMORY_IN_TIME : "run";
  }

  rejected({ session }: ClientRequest): void {
    session.memoryWait = "none";
  }
}

/**
 * Announces the memory that an arriving request will take. Rejects a command that makes the node
 * keep more key or channel names than fit, because they take many times their size.
 */
export function keptNamesRule(budget: MemoryBudget): Rule {
  return {
    check(request) {
      const { session, command, argv } = request;
      if (request.bytes >= QUEUED_BYTES_MIN) budget.allocates(2 * request.bytes);
      const mayBlock = command.path !== "local" && command.waiting !== undefined;
      if (!session.localRunning) {
        // Only reads count here. Blocked writes are replicated, and have their own account.
        session.blockedBytes = mayBlock && command.path === "read" ? waiterBytes(request) : 0;
      }
      if (argv.length < ARGUMENTS_MIN || !(mayBlock || KEEPS_NAMES.test(command.name))) {
        return "run";
      }
      const indexBytes = command.name === "psubscribe" ? INDEXED_PATTERN_BYTES : 0;
      const bytes = request.bytes + argv.length * (LISTED_NAME_BYTES + indexBytes);
      const fits = heldBytesOf(session) + bytes <= budget.plan.heldBytes;
      return fits && budget.allocates(bytes, LEVEL.last) ? "run" : TOO_MANY_NAMES;
    },
  };
}
