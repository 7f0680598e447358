import type { Bytes } from "../../base/bytes.ts";
import { DataContext } from "../../commands/data_context.ts";
import { ErrorReply, type Reply } from "../../resp/reply.ts";
import type { RedisOperations } from "../../storage/redis_operations.ts";
import type { Attempt, Waiters } from "../features/blocked_clients/waiters.ts";
import {
  NO_MASTER_ANY_MORE,
  REWAIT_NAME,
  WaitingCommands,
} from "../features/blocked_clients/waiting_commands.ts";
import { digestReply } from "../cluster/digest.ts";
import type { Run } from "../entries/batch.ts";
import type { Metadata } from "../metadata.ts";
import { shardRefusal } from "../features/shards/request_route.ts";
import { SHARD_NAME } from "../features/shards/shard_command.ts";
import { Undo } from "../writes/undo.ts";
import type { LocalReplies } from "./local_replies.ts";
import { type EntryProgress, Steps } from "./steps.ts";
import { WorkLimit } from "./work_limit.ts";
import { NO_SPACE_NOW } from "../clients/unread_replies.ts";
import { ShortOfMemory } from "../../storage/meters/memory_pressure.ts";

export interface WakeupsOptions {
  readonly ops: RedisOperations;
  readonly metadata: Metadata;
  readonly context: DataContext;
  readonly steps: Steps;
  readonly limit: WorkLimit;
  readonly undo: Undo;
  readonly waiters: Waiters;
  readonly waiting: WaitingCommands;
  readonly local: Pick<LocalReplies, "blocking" | "notifications">;
}

/** Serves or ends the blocked commands that are affected by a change of the data. */
export class Wakeups {
  readonly #ops: RedisOperations;
  readonly #metadata: Metadata;
  readonly #context: DataContext;
  readonly #steps: Steps;
  readonly #limit: WorkLimit;
  readonly #undo: Undo;
  readonly #waiters: Waiters;
  readonly #waiting: WaitingCommands;
  readonly #local: Pick<LocalReplies, "blocking" | "notifications">;

  constructor(options: WakeupsOptions) {
    this.#ops = options.ops;
    this.#metadata = options.metadata;
    this.#context = options.context;
    this.#steps = options.steps;
    this.#limit = options.limit;
    this.#undo = options.undo;
    this.#waiters = options.waiters;
    this.#waiting = options.waiting;
    this.#local = options.local;
  }

  /**
   * Serves the blocked commands that wait for the last step's changes. `cause`: the node and
   * incarnation that sent the step's command.
   */
  serve(progress: EntryProgress, cause?: Run): void {
    this.#context.effects?.endCommand(this.#context);
    this.#local.notifications.beginChangesOf(undefined);
    if (this.#waiters.hasReady) this.#serveWrites(progress, cause);
    this.serveReads();
  }

  #serveWrites(progress: EntryProgress, cause: Run | undefined): void {
    const context = this.#context;
    context.beginCommand(0);
    this.#waiting.serve(
      cause,
      (tryServe) => this.#attempt(progress, tryServe),
      (reply) => this.#digest(progress, reply),
    );
    context.effects?.endCommand(context);
    this.#metadata.changes.recorder.endCommand("waiting");
  }

  /** Runs `run` as a step of the entry. */
  #attempt<T>(progress: EntryProgress, run: () => T): T | ErrorReply {
    const failure = this.#steps.next(progress);
    if (failure !== undefined) return failure;
    this.#steps.begin(progress);
    this.#limit.begin();
    const reply = run();
    this.#steps.end(progress);
    return reply;
  }

  /** Serves this node's blocked reads, which are not in the log. */
  serveReads(): void {
    const { blocking } = this.#local;
    if (blocking.hasReadyReads) blocking.serveReads(this.#context, this.#attemptRead);
  }

  /** Runs a blocked read outside the entry's memory limit, and turns an exception into a reply. */
  readonly #attemptRead: Attempt = (run) => {
    try {
      return this.#ops.work.memory.aside(Infinity, run);
    } catch (error) {
      this.#context.beginCommand(0, true);
      return error instanceof ShortOfMemory ? NO_SPACE_NOW : this.#undo.readThrew(error);
    }
  };

  /**
   * Call after the command `name`. Fails all blocked commands if the cluster has become a replica,
   * and those whose keys this shard no longer serves.
   */
  endRefused(progress: EntryProgress, name: Bytes): void {
    if (this.#context.isReplica && this.#waiters.size > 0) this.#endAll(progress);
    const { shards } = this.#ops;
    if (shards.isSharded && (name === SHARD_NAME || name === REWAIT_NAME)) this.#endMoved(progress);
  }

  #endAll(progress: EntryProgress): void {
    this.#waiting.end(() => NO_MASTER_ANY_MORE, (reply) => this.#digest(progress, reply));
  }

  #endMoved(progress: EntryProgress): void {
    this.#waiting.end(
      (waiter) => shardRefusal(this.#ops.shards, waiter.argv),
      (reply) => this.#digest(progress, reply),
    );
  }

  #digest({ state }: EntryProgress, reply: Reply): void {
    state.digest = digestReply(state.digest, reply, this.#context.version);
  }
}
