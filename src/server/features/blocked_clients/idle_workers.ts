import type { Bytes } from "../../../base/bytes.ts";
import type { Clock, Timer } from "../../../base/clock.ts";
import type { Pending, Session, UnblockReason } from "../../clients/session.ts";
import type { TouchKind } from "../../../storage/metadata/change_recorder.ts";
import type { Touches, TouchListener } from "../../clients/touches.ts";

/** The minimum time between two log entries with timeouts. Redis checks timeouts this often. */
export const TIMEOUT_INTERVAL_MS = 100;

export interface IdleWorkersOptions {
  readonly clock: Pick<Clock, "after" | "monotonicMs">;
  readonly touches: Touches;
}

/** A repeated command that is deferred until this node's next log entry. */
interface DeferredCommand {
  readonly pending: Pending;
  readonly send: (pending: Pending) => void;
  readonly sinceMs: number;
  /** Callbacks to run when the command's entry is applied. */
  readonly onApplied: (() => void)[];
  /** Makes the client count as blocked until the entry is applied. */
  readonly blocked: Session["blocked"];
}

/**
 * Lets workers that poll empty queues share one log entry per interval. Such a worker repeats a
 * blocking command, such as BRPOP, after each timeout, and both the command and the timeout must be
 * logged. The shared entry contains the timeouts of the interval, and the commands that workers
 * repeated after the timeouts of the previous interval. A change of one of their keys sends the
 * repeated commands immediately.
 */
export class IdleWorkers implements TouchListener {
  readonly #options: IdleWorkersOptions;
  /** "first": the interval after a timeout that was logged immediately. "shared": a later one. */
  #interval: "none" | "first" | "shared" = "none";
  /** The timeouts that wait for the end of the interval. */
  readonly #dueTimeouts = new Set<() => void>();
  /** The commands that timed out in this interval. */
  readonly #timedOutCommands = new Map<Session, Pending>();
  /** The keys of those commands. None of them has changed since the timeout. */
  readonly #unchangedKeys = new Set<Bytes>();
  readonly #deferred: DeferredCommand[] = [];
  /** Deferred commands that were sent to the log, but are not applied yet. */
  readonly #sentCommands = new WeakMap<Session, DeferredCommand>();

  constructor(options: IdleWorkersOptions) {
    this.#options = options;
    options.touches.add(this);
  }

  /** Whether this class has nothing to do: it defers no command, and observes no keys. */
  get isIdle(): boolean {
    return this.#interval !== "shared";
  }

  /** Calls `expire` now or, if another timeout has just occurred, at the end of the interval. */
  scheduleTimeout(expire: () => void): Timer | undefined {
    if (this.#interval !== "none") {
      this.#dueTimeouts.add(expire);
      return { cancel: () => void this.#dueTimeouts.delete(expire) };
    }
    this.#beginInterval("first");
    expire();
    return undefined;
  }

  /** Called when the timeout of a command that waited for these keys has been applied. */
  recordTimeout(pending: Pending, keys: readonly Bytes[]): void {
    if (this.isIdle || keys.length === 0) return;
    this.#timedOutCommands.set(pending.session, pending);
    for (const key of keys) this.#unchangedKeys.add(key);
  }

  /** Sends a command to the log, or defers it to the next entry if it would only block again. */
  sendOrDefer(pending: Pending, send: (pending: Pending) => void): void {
    if (this.isIdle) return send(pending);
    if (!this.#isRepeated(pending)) {
      this.#sendDeferred();
      return send(pending);
    }
    const deferred: DeferredCommand = {
      pending,
      send,
      sinceMs: this.#options.clock.monotonicMs(),
      onApplied: [],
      blocked: { end: (kind) => this.#unblockDeferred(deferred, kind) },
    };
    this.#deferred.push(deferred);
    pending.session.blocked = deferred.blocked;
  }

  /** How long the session's command has waited, if it was deferred; otherwise 0. */
  waitedMs(session: Session): number {
    const sent = this.#sentCommands.get(session);
    return sent === undefined ? 0 : this.#options.clock.monotonicMs() - sent.sinceMs;
  }

  /** The session's command is now blocked in the log, or has ended. */
  onCommandApplied(session: Session): void {
    const sent = this.#sentCommands.get(session);
    if (sent === undefined) return;
    this.#sentCommands.delete(session);
    if (session.blocked === sent.blocked) session.blocked = undefined;
    for (const run of sent.onApplied) run();
  }

  touched(kind: TouchKind, _db: number, key: Bytes): void {
    const isWholeDatabase = kind === "flush" || kind === "swap";
    // "aside" is a change of a stream's consumer groups, which cannot serve a blocked command.
    if (kind === "aside" || (!isWholeDatabase && !this.#unchangedKeys.has(key))) return;
    this.#clearTimedOut();
    // Sending may look up keys, which must not happen within another command.
    if (this.#deferred.length > 0) this.#options.clock.after(0, () => this.#sendDeferred());
  }

  #isRepeated({ session, db, argv }: Pending): boolean {
    const last = this.#timedOutCommands.get(session);
    if (last === undefined) return false;
    this.#timedOutCommands.delete(session);
    return !session.inputEnded && !session.isFinishing && last.db === db &&
      last.argv.length === argv.length && last.argv.every((arg, at) => arg === argv[at]);
  }

  /**
   * Unblocks a deferred command. Resolves to whether the client was still blocked, which the log
   * order decides.
   */
  #unblockDeferred(deferred: DeferredCommand, kind: UnblockReason): Promise<boolean> {
    const { pending } = deferred;
    pending.isWithdrawn ||= kind === "gone";
    this.#sendDeferred();
    return new Promise((settle) => {
      deferred.onApplied.push(() => settle(pending.session.blocked?.end(kind) ?? false));
    });
  }

  #sendDeferred(): void {
    if (this.#deferred.length === 0) return;
    const nowMs = this.#options.clock.monotonicMs();
    for (const deferred of this.#deferred.splice(0)) {
      const { pending, send, sinceMs } = deferred;
      pending.deadlineMs += nowMs - sinceMs;
      this.#sentCommands.set(pending.session, deferred);
      send(pending);
    }
  }

  #beginInterval(interval: "none" | "first" | "shared"): void {
    const { clock, touches } = this.#options;
    const wasIdle = this.isIdle;
    this.#interval = interval;
    if (this.isIdle !== wasIdle) touches.update();
    if (interval !== "none") clock.after(TIMEOUT_INTERVAL_MS, () => this.#endInterval());
  }

  #endInterval(): void {
    this.#clearTimedOut();
    this.#sendDeferred();
    this.#beginInterval(this.#dueTimeouts.size > 0 ? "shared" : "none");
    for (const expire of this.#dueTimeouts) expire();
    this.#dueTimeouts.clear();
  }

  #clearTimedOut(): void {
    this.#timedOutCommands.clear();
    this.#unchangedKeys.clear();
  }
}
