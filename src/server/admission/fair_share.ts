import { type Clock, stopwatchOf } from "../../base/clock.ts";
import type { Deadlines } from "../../base/deadlines.ts";
import { isTooMuchMemory, NO_MEMORY_NOW } from "../../commands/memory_limit.ts";
import { SESSION_LOG_BYTES_MAX } from "../../constants.ts";
import { ErrorReply, type Reply } from "../../resp/reply.ts";
import type { Pending, Session } from "../clients/session.ts";
import { WORK_LIMIT_EXCEEDED } from "../writes/undo.ts";
import type { ClientRequest } from "../clients/request.ts";
import { Wait, type WaitQueue } from "../clients/wait_queue.ts";
import type { Rule, Stage, Verdict } from "./rule.ts";

/** The node counts as shared for this long after commands of two different sessions alternate. */
const SHARED_MS = 1000;
/** The target time to apply the commands that one session has in the log. */
const SHARE_MS = 5;
/** A session may always have this many bytes in the log, however slow its commands are. */
const SHARE_BYTES_MIN = 16 * 1024;
/** A command that takes less time than this causes no pause. */
const SLOW_COMMAND_MS = 15;
/** A command with fewer arguments is slow only by accident, as during garbage collection. */
const ARGUMENTS_MIN = 1024;
/** The longest pause after a successful write. */
const PAUSE_MS_MAX = 250;
/** The longest pause after a write that exceeded a work or memory limit. */
const REFUSED_PAUSE_MS_MAX = 5000;

const SHARE_TAKEN = new Wait("the session has its share of the next entry");

export interface FairShareOptions {
  readonly clock: Pick<Clock, "monotonicMs" | "stopwatchMs">;
  /** Provides a recent, cached reading of the monotonic clock. */
  readonly deadlines: Pick<Deadlines, "nowMs">;
  readonly raft: { readonly hasOtherVoters: boolean };
  readonly waiting: WaitQueue;
  readonly rulesChanged: () => void;
}

/**
 * Keeps one session's writes from delaying the other clients. Two rules apply, but only while
 * several sessions are active, so a lone client is never throttled.
 * 1. An entry is applied without interruption, so the bytes that a session may have in the log are
 *    limited (`check`). The limit adapts so that these bytes take about SHARE_MS to apply. It
 *    follows the measured rate of the latest entries, at most doubles at each step, and stays
 *    between SHARE_BYTES_MIN and SESSION_LOG_BYTES_MAX.
 * 2. After a slow write, the session's writes pause for twice its duration (`pauses`), up to a
 *    cap. This applies to a write that exceeded a work or memory limit. In a cluster it also
 *    applies to a write with many arguments, because followers acknowledge nothing while they apply
 *    it.
 *
 * Both rules use local timings, so they act only at admission, and never affect how an entry is
 * applied. The constants trade a pipeline's throughput against the latency of other clients.
 */
export class FairShare implements Rule {
  readonly stages: readonly Stage[] = ["log"];
  readonly pauses: WritePauses;
  readonly #options: FairShareOptions;
  readonly #stopwatchMs: () => number;
  /** The share: how many bytes a session may have in the log while the node is shared. */
  #bytesMax = SESSION_LOG_BYTES_MAX;
  /** The session of the last command; undefined if it is on another node, null before the first. */
  #lastSession: Session | undefined | null = null;
  /** Until this time, several sessions count as active, and the two rules apply. */
  #sharedUntilMs = -Infinity;
  /** When this node began to apply the current entries. */
  #applyingSinceMs = 0;

  constructor(options: FairShareOptions) {
    this.#options = options;
    this.#stopwatchMs = stopwatchOf(options.clock);
    this.pauses = new WritePauses(options);
  }

  /** Call when a command arrives or is applied. `session`: its session, if that is on this node. */
  recordActivity(session: Session | undefined): void {
    if (session === this.#lastSession) return;
    if (this.#lastSession !== null) this.#sharedUntilMs = this.#options.deadlines.nowMs + SHARED_MS;
    this.#lastSession = session;
  }

  /** A session that has used up its share must wait for replies before it sends more. */
  check({ session }: Pick<ClientRequest, "session">): Verdict {
    const isShareUsedUp = session.unansweredBytes >= this.#bytesMax && this.#isShared;
    // Resume at half of the share, so that the next entry is written while the last is applied.
    session.resumeBelow(isShareUsedUp ? this.#bytesMax / 2 : 0);
    return isShareUsedUp ? SHARE_TAKEN : "run";
  }

  /** Call before applying entries. */
  beforeEntries(): void {
    this.#applyingSinceMs = this.#stopwatchMs();
  }

  /** Call after applying entries of `bytes` in total. Adapts the share to their duration. */
  afterEntries(bytes: number): void {
    const durationMs = this.#applyingMs;
    if (durationMs < SHARE_MS && bytes < this.#bytesMax / 2) return;
    const fittingBytes = durationMs > 0 ? bytes * SHARE_MS / durationMs : Infinity;
    const bytesMax = Math.min(fittingBytes, 2 * this.#bytesMax, SESSION_LOG_BYTES_MAX);
    this.#bytesMax = Math.max(bytesMax, SHARE_BYTES_MIN);
  }

  /** A command of this node's client took `durationMs` to apply. */
  recordDuration(
    { session, argv }: Pick<Pending, "session" | "argv">,
    reply: Reply,
    durationMs: number,
  ): void {
    if (reply instanceof ErrorReply && isLimitError(reply)) {
      // An undone command reports no duration, so use the time spent on the current entries.
      this.#pause(session, durationMs || this.#applyingMs, REFUSED_PAUSE_MS_MAX);
    } else if (argv.length >= ARGUMENTS_MIN && this.#options.raft.hasOtherVoters) {
      this.#pause(session, durationMs, PAUSE_MS_MAX);
    }
  }

  get #isShared(): boolean {
    return this.#options.deadlines.nowMs < this.#sharedUntilMs;
  }

  get #applyingMs(): number {
    return this.#stopwatchMs() - this.#applyingSinceMs;
  }

  #pause(session: Session, durationMs: number, maxMs: number): void {
    if (durationMs < SLOW_COMMAND_MS || !this.#isShared) return;
    this.pauses.add(session, this.#options.clock.monotonicMs() + Math.min(2 * durationMs, maxMs));
  }
}

/** Delays the writes of the sessions whose last write delayed other clients. */
class WritePauses implements Rule {
  readonly wait: Wait = new Wait("the session's last write delayed other clients");
  readonly #options: FairShareOptions;
  /** When the pause of each session ends, on the monotonic clock. */
  readonly #untilMs = new WeakMap<Session, number>();
  /** When the last pause of any session ends. */
  #lastEndMs = -Infinity;

  constructor(options: FairShareOptions) {
    this.#options = options;
  }

  get isActive(): boolean {
    return this.#options.deadlines.nowMs < this.#lastEndMs;
  }

  add(session: Session, untilMs: number): void {
    this.#untilMs.set(session, untilMs);
    this.#lastEndMs = Math.max(this.#lastEndMs, untilMs);
    this.#options.rulesChanged();
  }

  check({ session, command }: ClientRequest): Verdict {
    const { deadlines, waiting } = this.#options;
    const untilMs = this.#untilMs.get(session) ?? -Infinity;
    const isPaused = command.path === "write" && deadlines.nowMs < untilMs;
    return isPaused ? waiting.add(this.wait, session, untilMs) : "run";
  }
}

function isLimitError(reply: ErrorReply): boolean {
  return reply === WORK_LIMIT_EXCEEDED || reply === NO_MEMORY_NOW || isTooMuchMemory(reply);
}
