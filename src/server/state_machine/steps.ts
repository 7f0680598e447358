import { DataContext } from "../../commands/data_context.ts";
import type { Entry } from "../../raft/types.ts";
import { ErrorReply } from "../../resp/reply.ts";
import { SINCE } from "../../state_versions.ts";
import type { AppliedState } from "../../storage/redis_operations.ts";
import type { Notifications } from "../features/pubsub/notifications.ts";
import type { Pending } from "../clients/session.ts";
import { FAILED, LEGACY_FAILED, Undo, WORK_LIMIT_EXCEEDED } from "../writes/undo.ts";
import { WorkLimit } from "./work_limit.ts";

/** The progress of one attempt to apply an entry. An undo discards it, and starts a new attempt. */
export interface EntryProgress {
  /** The state after the entry, as far as it is known. */
  readonly state: AppliedState;
  /** The number of the current command in the entry. */
  position: number;
  /** How many of the commands so far can change no data other than keys. */
  keyCommands: number;
  /** The number of the current step. */
  step: number;
  /** Whether that step is running, so that an exception belongs to it and can be undone. */
  isRunning: boolean;
  /** The request of the running step, if a client of this node waits for it. */
  client: Pending | undefined;
}

/** The progress before anything of `entry` is applied. */
export function progressOf(
  { index, term }: Pick<Entry, "index" | "term">,
  { logTimeMs, wall, digest, origins, configuration, version }: Readonly<AppliedState>,
): EntryProgress {
  const state = { index, term, logTimeMs, wall, digest, origins, configuration, version };
  return { state, position: 0, keyCommands: 0, step: 0, isRunning: false, client: undefined };
}

export interface StepsOptions {
  readonly undo: Undo;
  readonly limit: WorkLimit;
  readonly context: Pick<DataContext, "version">;
  readonly notifications: Notifications;
}

/**
 * The parts of an entry that can be undone: the expiry pass, each command, and each attempt to
 * serve a blocked command. A step has the same number each time that the entry is applied.
 */
export class Steps {
  readonly #undo: Undo;
  readonly #limit: WorkLimit;
  readonly #context: StepsOptions["context"];
  readonly #notifications: Notifications;

  constructor({ undo, limit, context, notifications }: StepsOptions) {
    this.#undo = undo;
    this.#limit = limit;
    this.#context = context;
    this.#notifications = notifications;
  }

  /**
   * Advances to the next step. Returns an error reply if the step must not run, because the entry
   * has used up its work limit, or because the step failed in an earlier attempt.
   */
  next(progress: EntryProgress): ErrorReply | undefined {
    progress.step++;
    if (this.#limit.isUsedUp) return WORK_LIMIT_EXCEEDED;
    if (!this.#undo.hasFailedSteps) return undefined;
    const failure = this.#undo.failureOf(progress.state.index, progress.step);
    if (failure === WORK_LIMIT_EXCEEDED) this.#limit.chargeSkippedWrite();
    if (failure === FAILED && this.#context.version < SINCE.serverBugReply) return LEGACY_FAILED;
    return failure;
  }

  /** The step begins to run. `client`: its request, if a client of this node waits for it. */
  begin(progress: EntryProgress, client?: Pending): void {
    progress.isRunning = true;
    progress.client = client;
  }

  /** Ends a step that did not throw, and releases the Pub/Sub messages that it has published. */
  end(progress: EntryProgress): void {
    progress.isRunning = false;
    progress.client = undefined;
    this.#limit.end();
    if (this.#notifications.hasMessages) this.#notifications.release();
  }

  /**
   * Undoes the running step, so that the entry can be applied again. Rethrows `error` if no step is
   * running.
   */
  undoRunning(progress: EntryProgress, error: unknown): void {
    // An exception between steps is specific to this node, so it cannot become a reply.
    if (!progress.isRunning) throw error;
    progress.isRunning = false;
    const { state: { index }, step, client: pending } = progress;
    this.#undo.undoStep({ index, step, pending }, error, this.#limit.refusalFor(error));
  }

  /** The request that this step had in an earlier attempt, if it threw then. */
  earlierClient({ state, step }: EntryProgress): Pending | undefined {
    return this.#undo.hasFailedSteps ? this.#undo.pendingOf(state.index, step) : undefined;
  }

  /** Whether a command must run as on other nodes, because it threw when run for its client. */
  mustRunWithoutClient({ state, step }: EntryProgress): boolean {
    return this.#undo.hasFailedSteps && this.#undo.mustRunWithoutClient(state.index, step);
  }
}
