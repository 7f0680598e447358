import type { Bytes } from "../../base/bytes.ts";
import { ErrorReply, type Reply } from "../../resp/reply.ts";
import { type TenantId, tenantOf } from "../../storage/databases.ts";
import type { RunGuarded, Waiters } from "../features/blocked_clients/waiters.ts";
import {
  NO_LONGER_MASTER,
  REWAIT_NAME,
  WaitingCommands,
} from "../features/blocked_clients/waiting_commands.ts";
import { digestReply } from "../cluster/digest.ts";
import type { Run } from "../entries/batch.ts";
import { isFollowStep } from "../features/replication/source_command.ts";
import { shardRefusal } from "../features/shards/request_route.ts";
import { SHARD_NAME } from "../features/shards/shard_command.ts";
import { Undo } from "../writes/undo.ts";
import type { MachineParts } from "./command_runner.ts";
import { type EntryProgress } from "./steps.ts";
import { NO_SPACE_NOW } from "../clients/unread_replies.ts";
import { ShortOfMemory } from "../../storage/meters/memory_pressure.ts";

export interface WakeupsOptions extends MachineParts {
  readonly undo: Undo;
  readonly waiters: Waiters;
  readonly waiting: WaitingCommands;
}

/** Serves or ends the blocked commands that are affected by a change of the data. */
export class Wakeups {
  readonly #parts: WakeupsOptions;

  constructor(parts: WakeupsOptions) {
    this.#parts = parts;
  }

  /**
   * Serves the blocked commands that wait for the last step's changes. `cause`: the node and
   * incarnation that sent the step's command.
   */
  serve(progress: EntryProgress, cause?: Run): void {
    const { context, local, waiters } = this.#parts;
    context.tenantEffects?.endCommand(context);
    local.notifications.beginChangesOf(undefined);
    if (waiters.hasReady) this.#serveWrites(progress, cause);
    this.serveReads();
  }

  #serveWrites(progress: EntryProgress, cause: Run | undefined): void {
    const { context, metadata, waiting } = this.#parts;
    context.beginCommand(/* db */ 0);
    waiting.serve(
      cause,
      (tryServe) => this.#attempt(progress, tryServe),
      (reply) => this.#addToDigest(progress, reply),
    );
    context.tenantEffects?.endCommand(context);
    metadata.changes.recorder.endCommand("waiting");
  }

  /** Runs `run` as a step of the entry. */
  #attempt<T>(progress: EntryProgress, run: () => T): T | ErrorReply {
    const { steps, limit } = this.#parts;
    const failure = steps.next(progress);
    if (failure !== undefined) return failure;
    steps.begin(progress);
    limit.begin();
    const reply = run();
    steps.end(progress);
    return reply;
  }

  /** Serves this node's blocked reads, which are not in the log. */
  serveReads(): void {
    const { context, local: { blocking } } = this.#parts;
    if (blocking.hasReadyReads) blocking.serveReads(context, this.#attemptRead);
  }

  /** Runs a blocked read outside the entry's memory limit, and turns an exception into a reply. */
  readonly #attemptRead: RunGuarded = (run) => {
    const { ops, context, undo } = this.#parts;
    try {
      return ops.work.memory.withSeparateLimit(Infinity, run);
    } catch (error) {
      context.beginCommand(/* db */ 0, /* isLocal */ true);
      return error instanceof ShortOfMemory ? NO_SPACE_NOW : undo.replyForReadError(error);
    }
  };

  /**
   * Call after a command. Fails the blocked commands of a tenant that has become a replica, and
   * those whose keys this shard no longer serves.
   */
  endRefused(progress: EntryProgress, argv: readonly Bytes[]): void {
    const { context, ops: { shards } } = this.#parts;
    const name = argv[0];
    if (context.isReplica && (name === REWAIT_NAME || isFollowStep(argv))) {
      this.#endAllOf(progress, context.tenantId);
    }
    if (shards.isSharded && (name === SHARD_NAME || name === REWAIT_NAME)) this.#endMoved(progress);
  }

  #endAllOf(progress: EntryProgress, tenant: TenantId): void {
    this.#parts.waiting.end(
      ({ db }) => tenantOf(db) === tenant ? NO_LONGER_MASTER : undefined,
      (reply) => this.#addToDigest(progress, reply),
    );
  }

  #endMoved(progress: EntryProgress): void {
    this.#parts.waiting.end(
      (waiter) => shardRefusal(this.#parts.ops.shards, waiter),
      (reply) => this.#addToDigest(progress, reply),
    );
  }

  #addToDigest({ state }: EntryProgress, reply: Reply): void {
    state.digest = digestReply(state.digest, reply, this.#parts.context.version);
  }
}
