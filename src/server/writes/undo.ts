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

/** The reply to a command that threw. It leaves out the error, whose words depend on the engine. */
export const FAILED: ErrorReply = err(
  "The command failed because of a server bug: nothing was written",
);
/** FAILED before `SINCE.serverBugReply`. */
export const LEGACY_FAILED: ErrorReply = err(
  "The command failed by a defect of the server: nothing of it was written",
);
/** The reply if only the client's node threw, in work that it does for the client alone. */
export const REPLY_LOST: ErrorReply = unknownOutcome(
  "The command was executed, but its reply was lost because of a server bug",
);

/** The reply to a command that has done too much. */
export const TOO_MUCH: ErrorReply = err(
  "The command was stopped, as it takes too long: nothing of it was written",
);

/**
 * Thrown by a command of the log that must have no effect after all. It is undone on every node.
 */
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
    /** The last entry that state.db may have; absent: any. */
    readonly durableIndex?: number;
  };
  readonly logger: Logger;
}

/** Applies the log: see StateMachine. */
export interface Applying {
  /** Applies the next entry. Throws what a command throws. */
  applyOnce(entry: Entry): void;
  /** Announces the memory for entries of this size, which may collect garbage. */
  announce(entryBytes: number): void;
  readonly replay: ReplayState;
}

/** A part of an entry that threw. Its number is the same each time that the entry is applied. */
export interface Step {
  readonly index: number;
  readonly step: number;
  /** The command, if one of this node's clients waits for it. */
  readonly pending: Pending | undefined;
}

/** The steps of an entry that must not run any more. */
interface FailedSteps {
  /** The reply to each. */
  readonly steps: Map<number, ErrorReply>;
  /** How many of them are writes. Invariant: at most FAILED_PER_ENTRY_MAX. */
  writes: number;
  /** All later steps get the reply `rest`. Invariant: finite only when `writes` is at its limit. */
  lastStep: number;
  rest: ErrorReply;
}

interface Attempts extends Step {
  /** How often the step threw: from 1 to `attemptsOf(pending)`. */
  count: number;
}

/**
 * Undoes a command that throws, as if it had never run: drops what is in memory, reads state.db
 * again, and applies the log from there up to that command. Then the command runs once more, since
 * it may have thrown only because of this node's memory. A command of this node's client also runs
 * once as on other nodes. If it still throws, it does so on each node, and its reply is an error.
 */
export class Undo {
  /**
   * Whether each step must be checked by `failureOf`.
   * Invariant: true while `#last` is set or `#failed` has an entry.
   */
  hasFailedSteps = false;
  /** The number of commands that failed this way since the start. */
  failures = 0;
  readonly #ops: StateStorage;
  readonly #options: UndoOptions;
  readonly #applying: Applying;
  readonly #replay: ReplayState;
  /**
   * By the index of the entry. Invariant: an entry stays until state.db has its effect, so that
   * each replay fails the same steps.
   */
  readonly #failed = new Map<number, FailedSteps>();
  /**
   * The step that threw last. Everything before it was applied and reported.
   * Invariant: set only until its entry is applied, and its step never decreases.
   */
  #last: Attempts | undefined;
  /** A read has thrown since the data in memory were last read again. */
  #isSuspect = false;

  constructor(ops: StateStorage, options: UndoOptions, applying: Applying) {
    this.#ops = ops;
    this.#options = options;
    this.#applying = applying;
    this.#replay = applying.replay;
  }

  /**
   * Undoes a step that threw; the entry must then be applied again. Throws what is no defect.
   * `refusal`: the reply to a step that has exceeded a limit.
   */
  threw(
    step: Step,
    error: unknown,
    refusal = refusalOf(error),
  ): void {
    // The step has succeeded before, and its clients have their replies.
    if (this.#replay.isActive) throw error;
    const { index, step: earlier } = this.#last ?? step;
    assert(index === step.index && earlier <= step.step, "steps throw in the order of their entry");
    const before = this.#isLast(step.index, step.step) ? this.#last : undefined;
    // What seems to be missing on the disk may be an error in memory: the next attempt shows.
    const mayPass = before === undefined && error instanceof DamagedStateError;
    const isCertain = refusal !== undefined;
    if (!mayPass && !isCertain && !isDefect(error)) throw error;
    const pending = step.pending ?? before?.pending;
    this.#last = { ...step, pending, count: (before?.count ?? 0) + 1 };
    this.hasFailedSteps = true;
    // It would be the same at each attempt, and is so on every node.
    if (isCertain || this.#last.count === attemptsOf(pending)) {
      this.#fails(this.#last, error, refusal);
    }
    this.#goBack(step.index - 1);
    this.#replay.continueWithSteps();
  }

  /** A step begins. Returns the reply if it must fail. */
  failureOf(index: number, step: number): ErrorReply | undefined {
    if (this.#isLast(index, step)) this.#replay.end();
    const failed = this.#failed.get(index);
    if (failed === undefined) return undefined;
    return failed.steps.get(step) ??
      (step > failed.lastStep ? failed.rest : undefined);
  }

  /** The command of this node's client that runs again in this step. */
  pendingOf(index: number, step: number): Pending | undefined {
    return this.#isLast(index, step) ? this.#last!.pending : undefined;
  }

  /** Whether that command must run as on other nodes, since it threw twice in its own way. */
  mustRunWithoutClient(index: number, step: number): boolean {
    return this.#isLast(index, step) && this.#last!.count === 2;
  }

  /** An entry is applied. */
  applied(): void {
    if (this.#replay.phase === "entries") return;
    this.#last = undefined;
    this.#replay.end();
    const { index } = this.#ops.durable;
    for (const failed of this.#failed.keys()) if (failed <= index) this.#failed.delete(failed);
    this.hasFailedSteps = this.#failed.size > 0;
  }

  /** A read threw, on this node alone. Returns its reply. Throws what is no defect. */
  readThrew(error: unknown): ErrorReply {
    if (!isDefect(error)) throw error;
    this.#note("a read threw: it was answered with an error", error);
    this.#isSuspect = true;
    return FAILED;
  }

  /** Reads the data in memory again if a read threw, as it may have left something half read. */
  renew(): void {
    if (!this.#isSuspect || this.#replay.phase === "entries") return;
    this.#isSuspect = false;
    this.applyAgain();
  }

  /** Applies the log again from state.db on. On the way, state.db gets all durable entries. */
  applyAgain(): void {
    this.#goBack(this.#ops.applied.index);
    this.#replay.end();
  }

  #isLast(index: number, step: number): boolean {
    const last = this.#last;
    return last !== undefined && last.index === index && last.step === step &&
      this.#replay.phase !== "entries";
  }

  #fails({ index, step, pending }: Step, error: unknown, refusal: ErrorReply | undefined): void {
    const failed = this.#failed.get(index) ??
      { steps: new Map(), writes: 0, lastStep: Infinity, rest: FAILED };
    this.#failed.set(index, failed);
    assert(!failed.steps.has(step), "a step that has failed does not run again");
    failed.steps.set(step, refusal ?? FAILED);
    // Reads run on one node alone.
    const isWrite = pending?.command.path !== "read";
    // The steps before it have been answered, and must run again as they did.
    if (isWrite && ++failed.writes === FAILED_PER_ENTRY_MAX) failed.lastStep = step;
    if (error instanceof TooMuchMemory) failed.rest = NO_MEMORY_NOW;
    if (error instanceof Aborted) return;
    if (refusal !== undefined) {
      const what = error instanceof TooMuchWork
        ? "exceeded the work limit"
        : "needs too much memory";
      this.#options.logger.warn(`a command ${what}: it was undone`, { index });
      return;
    }
    this.#note("a command threw as it was applied: it was undone", error, index);
  }

  #note(message: string, error: unknown, index?: number): void {
    this.failures++;
    const thrown = stackOf(error);
    this.#options.logger.error(message, { index, thrown });
  }

  /** Goes back to the state after an earlier entry. Memory then holds only what that needs. */
  #goBack(index: number): void {
    const ops = this.#ops;
    this.#replay.begin();
    // The pieces of a large command are read again, while the last attempt's copies are garbage.
    this.#applying.announce(ENTRIES_BYTES);
    ops.goBack();
    assert(ops.applied.index <= index, "state.db has nothing of what is undone");
    while (ops.applied.index < index) {
      const from = ops.applied.index + 1;
      this.#applying.announce(ENTRIES_BYTES);
      const entries = this.#options.log.entries(from, index + 1, ENTRIES_BYTES) ?? [];
      if (entries.length === 0) throw new Error(`Cannot undo a command: entry ${from} is gone`);
      for (const entry of entries) {
        this.#applying.applyOnce(entry);
        // The flush below must wait for later entries, and another undo may come first.
        if (entry.index === this.#options.log.durableIndex && entry.index < index) ops.reload();
      }
    }
    // After this, the next command that throws leaves little to apply again.
    ops.reload();
    this.#applying.announce(ENTRIES_BYTES);
  }
}

function refusalOf(error: unknown): ErrorReply | undefined {
  if (error instanceof Aborted) return error.reply;
  return error instanceof TooMuchWork ? TOO_MUCH : undefined;
}

/** How often a command that always throws is run: twice in its own way, then as on other nodes. */
function attemptsOf(pending: Pending | undefined): number {
  const isOthersToo = pending?.command.path === "write" && pending.command.waiting === undefined;
  return isOthersToo ? 3 : 2;
}

/**
 * Whether an error is a defect of the program: a broken invariant, or an error that the engine
 * throws. Failed reads and writes, and damaged files, have errors of their own.
 */
export function isDefect(error: unknown): boolean {
  return error instanceof AssertionError || error instanceof TypeError ||
    error instanceof RangeError || error instanceof ReferenceError ||
    error instanceof SyntaxError || error instanceof WebAssembly.RuntimeError;
}
