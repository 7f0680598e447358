import { assert, AssertionError } from "../../base/assert.ts";
import { ExpectedError, stackOf } from "../../base/errors.ts";
import type { Logger } from "../../base/log.ts";
import { NO_MEMORY_NOW } from "../../commands/memory_limit.ts";
import type { Entry } from "../../raft/types.ts";
import { err, type ErrorReply, unknownOutcome } from "../../resp/reply.ts";
import { DamagedStateError } from "../../storage/errors.ts";
import { TooMuchMemory } from "../../storage/meters/memory_meter.ts";
import { TooMuchWork } from "../../storage/meters/work_meter.ts";
import type { StateStorage } from "../../storage/redis_operations.ts";
import type { Pending } from "../clients/session.ts";
import type { ReplayState } from "../replay_state.ts";

/** The reply to a command that threw. It omits the message, which depends on the engine. */
export const FAILED: ErrorReply = err(
  "The command failed because of a server bug: nothing was written",
);
/** FAILED before `SINCE.serverBugReply`. */
export const LEGACY_FAILED: ErrorReply = err(
  "The command failed by a defect of the server: nothing of it was written",
);
/** The reply if only the client's node threw, in work that the other nodes do not do. */
export const REPLY_LOST: ErrorReply = unknownOutcome(
  "The command was executed, but its reply was lost because of a server bug",
);

/** The reply to a command that exceeded the work limit. */
export const WORK_LIMIT_EXCEEDED: ErrorReply = err(
  "The command was stopped, as it takes too long: nothing of it was written",
);

/** Thrown by a logged command to discard its own changes. Every node undoes the command. */
export class Aborted extends ExpectedError {
  readonly reply: ErrorReply;

  constructor(reply: ErrorReply) {
    super(reply.text);
    this.reply = reply;
  }
}

/** After this many failed writes in an entry, its remaining commands are answered as failed too. */
const FAILED_PER_ENTRY_MAX = 16;
/** Bytes of log entries that are read at a time. */
const ENTRIES_BYTES = 4 * 1024 * 1024;

export interface UndoOptions {
  /** This node's log, with all applied entries. */
  readonly log: {
    entries(from: number, to: number, bytesMax: number): readonly Entry[] | undefined;
    /** The last durable entry. Later entries must not be flushed to state.db. Absent: no limit. */
    readonly durableIndex?: number;
  };
  readonly logger: Logger;
}

/** The part of `StateMachine` that `Undo` needs to replay the log. */
export interface EntryApplier {
  /** Applies the next entry. Throws what a command throws. */
  applyOnce(entry: Entry): void;
  /** Announces that entries of this size will be read, which may trigger a garbage collection. */
  announce(entryBytes: number): void;
  readonly replay: ReplayState;
}

/**
 * A step that threw. A _step_ is a part of an entry that can be undone: the expiry pass, a command,
 * or an attempt to serve a blocked command. Its number is the same each time that the entry is
 * applied.
 */
export interface Step {
  readonly index: number;
  readonly step: number;
  /** The command, if one of this node's clients waits for it. */
  readonly pending: Pending | undefined;
}

/** The steps of an entry that must not run any more. */
interface FailedSteps {
  /** The error reply of each failed step, by step number. */
  readonly steps: Map<number, ErrorReply>;
  /** How many of the failed steps are writes. Invariant: at most FAILED_PER_ENTRY_MAX. */
  writes: number;
  /** The last step that may run. Invariant: finite only when `writes` is at its limit. */
  lastStep: number;
  /** The reply to all steps after `lastStep`. */
  rest: ErrorReply;
}

interface ThrownStep extends Step {
  /** How often the step threw: from 1 to `attemptsMaxOf(pending)`. */
  count: number;
}

/**
 * Rolls back a command that throws, without an undo journal: drops the cache, reloads from
 * state.db, and replays the log up to that command.
 *
 * The command is then retried, because the cause may have been in this node's memory only. A write
 * of this node's own client gets a third attempt, without the work for the client, exactly as the
 * other nodes run it. A command that still throws is assumed to throw on every node: it is recorded
 * as failed, and gets an error reply. A command that exceeds a limit fails without a retry, because
 * limits are deterministic.
 *
 * Invariants:
 * - state.db contains no effect of the entry that is being undone, and the log contains all entries
 *   after state.db.
 * - Each replay fails the same steps, and sends no reply twice (see `ReplayState`).
 * - An exception during a replay stops the node, because that step succeeded before.
 */
export class Undo {
  /**
   * Whether each step must be checked by `failureOf`.
   * Invariant: true while `#lastThrown` is set or `#failedByEntry` has an entry.
   */
  hasFailedSteps = false;
  /** The number of commands that failed because of a bug since the process started. */
  failures = 0;
  readonly #ops: StateStorage;
  readonly #options: UndoOptions;
  readonly #applier: EntryApplier;
  readonly #replay: ReplayState;
  /**
   * The failed steps, by the index of their entry. Invariant: an entry stays here until state.db
   * has its effect, so that each replay fails the same steps.
   */
  readonly #failedByEntry = new Map<number, FailedSteps>();
  /**
   * The step that threw last. Everything before it was applied and reported.
   * Invariant: set only until its entry is applied, and its step never decreases.
   */
  #lastThrown: ThrownStep | undefined;
  /** Whether a read has thrown since the cache was last reloaded. */
  #needsReload = false;

  constructor(ops: StateStorage, options: UndoOptions, applier: EntryApplier) {
    this.#ops = ops;
    this.#options = options;
    this.#applier = applier;
    this.#replay = applier.replay;
  }

  /**
   * Undoes a step that threw. The caller must then apply the entry again. Rethrows errors that are
   * not bugs, such as I/O errors. `refusal`: the reply to a step that exceeded a limit.
   */
  undoStep(step: Step, error: unknown, refusal = refusalOf(error)): void {
    // An exception during a replay is fatal: the step succeeded before, and its clients have their
    // replies.
    if (this.#replay.isActive) throw error;
    const last = this.#lastThrown ?? step;
    const isInOrder = last.index === step.index && last.step <= step.step;
    assert(isInOrder, "steps throw in the order of their entry");
    const earlierThrow = this.#isLastThrown(step.index, step.step) ? this.#lastThrown : undefined;
    // Apparent damage on disk may be caused by a corrupt cache, so it gets one retry.
    const mayBeTransient = earlierThrow === undefined && error instanceof DamagedStateError;
    const isCertain = refusal !== undefined;
    if (!mayBeTransient && !isCertain && !isDefect(error)) throw error;
    const pending = step.pending ?? earlierThrow?.pending;
    this.#lastThrown = { ...step, pending, count: (earlierThrow?.count ?? 0) + 1 };
    this.hasFailedSteps = true;
    // A refusal needs no retry, because it is the same in each attempt and on every node.
    if (isCertain || this.#lastThrown.count === attemptsMaxOf(pending)) {
      this.#recordFailure(this.#lastThrown, error, refusal);
    }
    this.#rollBackTo(step.index - 1);
    this.#replay.continueWithSteps();
  }

  /** Call before each step. Returns an error reply if the step must fail instead of running. */
  failureOf(index: number, step: number): ErrorReply | undefined {
    if (this.#isLastThrown(index, step)) this.#replay.end();
    const failed = this.#failedByEntry.get(index);
    if (failed === undefined) return undefined;
    return failed.steps.get(step) ?? (step > failed.lastStep ? failed.rest : undefined);
  }

  /** The command of this node's client that runs again in this step. */
  pendingOf(index: number, step: number): Pending | undefined {
    return this.#isLastThrown(index, step) ? this.#lastThrown!.pending : undefined;
  }

  /** Whether the command must now run as on other nodes, after two failures with its client. */
  mustRunWithoutClient(index: number, step: number): boolean {
    return this.#isLastThrown(index, step) && this.#lastThrown!.count === 2;
  }

  /** Call after an entry is applied. Ends the undo, and forgets failures that state.db covers. */
  onEntryApplied(): void {
    if (this.#replay.phase === "entries") return;
    this.#lastThrown = undefined;
    this.#replay.end();
    const { index } = this.#ops.durable;
    for (const at of this.#failedByEntry.keys()) if (at <= index) this.#failedByEntry.delete(at);
    this.hasFailedSteps = this.#failedByEntry.size > 0;
  }

  /** Returns the reply to a local read that threw. Rethrows errors that are not bugs. */
  replyForReadError(error: unknown): ErrorReply {
    if (!isDefect(error)) throw error;
    this.#reportBug("a read threw: it was answered with an error", error);
    this.#needsReload = true;
    return FAILED;
  }

  /** Reloads the cache if a read threw, because the read may have left a value partly loaded. */
  reloadIfNeeded(): void {
    if (!this.#needsReload || this.#replay.phase === "entries") return;
    this.#needsReload = false;
    this.applyAgain();
  }

  /** Replays the log from state.db. As a side effect, flushes all durable entries to state.db. */
  applyAgain(): void {
    this.#rollBackTo(this.#ops.applied.index);
    this.#replay.end();
  }

  #isLastThrown(index: number, step: number): boolean {
    const last = this.#lastThrown;
    return last !== undefined && last.index === index && last.step === step &&
      this.#replay.phase !== "entries";
  }

  #recordFailure(
    { index, step, pending }: Step,
    error: unknown,
    refusal: ErrorReply | undefined,
  ): void {
    const failed = this.#failedByEntry.get(index) ??
      { steps: new Map(), writes: 0, lastStep: Infinity, rest: FAILED };
    this.#failedByEntry.set(index, failed);
    assert(!failed.steps.has(step), "a step that has failed does not run again");
    failed.steps.set(step, refusal ?? FAILED);
    // Reads do not count towards the limit, because only one node runs them.
    const isWrite = pending?.command.path !== "read";
    if (isWrite) failed.writes++;
    // Only later steps fail. Earlier ones were answered, and must replay with the same result.
    if (isWrite && failed.writes === FAILED_PER_ENTRY_MAX) failed.lastStep = step;
    if (error instanceof TooMuchMemory) failed.rest = NO_MEMORY_NOW;
    if (error instanceof Aborted) return;
    if (refusal !== undefined) {
      const what = error instanceof TooMuchWork
        ? "exceeded the work limit"
        : "needs too much memory";
      this.#options.logger.warn(`a command ${what}: it was undone`, { index });
      return;
    }
    this.#reportBug("a command threw as it was applied: it was undone", error, index);
  }

  #reportBug(message: string, error: unknown, index?: number): void {
    this.failures++;
    const thrown = stackOf(error);
    this.#options.logger.error(message, { index, thrown });
  }

  /** Restores the state after the entry at `index`, and drops everything else from memory. */
  #rollBackTo(index: number): void {
    const ops = this.#ops;
    this.#replay.begin();
    // The chunks of a large command are reloaded while the last attempt's copies may still await
    // garbage collection.
    this.#applier.announce(ENTRIES_BYTES);
    ops.goBack();
    assert(ops.applied.index <= index, "state.db has nothing of what is undone");
    while (ops.applied.index < index) {
      const from = ops.applied.index + 1;
      this.#applier.announce(ENTRIES_BYTES);
      const entries = this.#options.log.entries(from, index + 1, ENTRIES_BYTES) ?? [];
      if (entries.length === 0) throw new Error(`Cannot undo a command: entry ${from} is gone`);
      for (const entry of entries) {
        this.#applier.applyOnce(entry);
        // Flush the durable entries now. The flush below must wait until the later entries are
        // durable, and another undo may come first.
        if (entry.index === this.#options.log.durableIndex && entry.index < index) ops.reload();
      }
    }
    // Flush, so that the next undo has little to replay.
    ops.reload();
    this.#applier.announce(ENTRIES_BYTES);
  }
}

function refusalOf(error: unknown): ErrorReply | undefined {
  if (error instanceof Aborted) return error.reply;
  return error instanceof TooMuchWork ? WORK_LIMIT_EXCEEDED : undefined;
}

/**
 * The attempts for a command that always throws: two, plus one as on other nodes for a non-blocking
 * write of this node's client.
 */
function attemptsMaxOf(pending: Pending | undefined): number {
  const isPlainWrite = pending?.command.path === "write" && pending.command.waiting === undefined;
  return isPlainWrite ? 3 : 2;
}

/**
 * Whether an error is a bug in the program: a broken invariant, or an error that the engine throws.
 * I/O failures and damaged files have their own error classes.
 */
export function isDefect(error: unknown): boolean {
  return error instanceof AssertionError || error instanceof TypeError ||
    error instanceof RangeError || error instanceof ReferenceError ||
    error instanceof SyntaxError || error instanceof WebAssembly.RuntimeError;
}
