import { Prng } from "../../base/prng.ts";
import { type DataCommand, withUniformShape } from "../../commands/command.ts";
import { DataContext } from "../../commands/data_context.ts";
import { mayBeNoop, noopReplyOf } from "../../commands/noops.ts";
import { err, type Reply } from "../../resp/reply.ts";
import { isExpiredAt } from "../../storage/expiry_rule.ts";
import type { Sources } from "../../storage/metadata/source.ts";
import { Attempt } from "../../storage/misses/cache_misses.ts";
import type { RedisOperations } from "../../storage/redis_operations.ts";
import type { Waiting } from "../../commands/waiting_part.ts";
import type { NoopCheck, Pending } from "../clients/session.ts";
import { isStale } from "../../commands/levels.ts";
import type { ClientRequest } from "../clients/request.ts";
import { withoutWrappers } from "../entries/run_as.ts";

/**
 * A write with more arguments or bytes than these limits goes straight to the log, because a second
 * check would cost too much.
 */
const TRIED_ARGUMENTS_MAX = 64;
const TRIED_BYTES_MAX = 64 * 1024;
/**
 * Commands whose check searches a tree, and so is costly to repeat. The result of the first check
 * can be reused, because it depends on the time only through the expiry of the command's one key.
 */
const CHECKED_ONCE: ReadonlySet<string> = new Set(["sadd", "srem", "zadd", "zrem"]);

/**
 * The result of a write that was tried as a read and would change something: it goes to the log
 * instead.
 */
export const NOT_A_NOOP = err("this write changes something");

/** A write that has passed its first check. */
export interface TriedWrite {
  /** The read that runs the second check. */
  readonly read: DataCommand;
  /** For a command in CHECKED_ONCE: the first result, with which the read may skip its check. */
  readonly noopCheck: NoopCheck | undefined;
}

/**
 * Runs writes that appear to change nothing (no-ops, such as SADD of an existing member) as reads,
 * because a log entry would cost an fsync on a majority of the nodes. Such a write is said to be
 * _tried_ as a read.
 *
 * A tried write is checked twice with its command's `noopReply`:
 * - On arrival, against this node's current data, so that a write that changes something goes to
 *   the log without delay. For a script, a prediction replaces this check (`seemsNoop`).
 * - At a read index, like any linearizable read. This check gives the reply, or `NOT_A_NOOP` if the
 *   write must go to the log after all.
 */
export class Noops {
  readonly #ops: RedisOperations;
  readonly #sources: Pick<Sources, "isFollowing">;
  readonly #context: DataContext;
  /** Caches the result of `#asRead` for each write command. */
  readonly #readsByWrite = new WeakMap<DataCommand, DataCommand>();

  constructor(
    ops: RedisOperations,
    sources: Pick<Sources, "isFollowing">,
    { scripting, polls }: Partial<Pick<DataContext, "scripting" | "polls">> = {},
  ) {
    this.#ops = ops;
    this.#sources = sources;
    this.#context = new DataContext(ops, new Prng(0), { scripting });
    this.#context.polls = polls;
  }

  /** Runs the first check. Returns undefined if the write must go to the log. */
  tryAsRead(request: ClientRequest<DataCommand>): TriedWrite | undefined {
    const { session, command } = request;
    // While the client has an earlier command in the log, the current data do not show what this
    // write will find.
    if (!mayBeNoop(command) || session.pendingLog > 0) return undefined;
    const reply = isStale(session.consistency) ? NOT_A_NOOP : this.#firstCheck(request);
    if (reply === NOT_A_NOOP) return undefined;
    let read = this.#readsByWrite.get(command);
    if (read === undefined) {
      read = withUniformShape(this.#asRead(command));
      this.#readsByWrite.set(command, read);
    }
    const noopCheck = CHECKED_ONCE.has(command.name)
      ? { reply, index: this.#ops.applied.index, expireAtMs: this.#context.seenExpireAtMs }
      : undefined;
    return { read, noopCheck };
  }

  /** Whether the result of a first check still holds at the time of the given context. */
  isCurrent({ index, expireAtMs }: NoopCheck, context: DataContext): boolean {
    return index === this.#ops.applied.index && !isExpiredAt(context, expireAtMs, context.nowMs) &&
      !this.#sources.isFollowing(context.tenantId);
  }

  /**
   * How a blocking write would wait without any effect on the current local data, if it would.
   * `nowMs` is the current log time, because no second check follows.
   */
  idleWait({ db, command, argv }: Pending, nowMs: number): Waiting | undefined {
    return this.#inspect(db, nowMs, (context) => {
      const waiting = command.waiting?.idleWait?.(context, argv);
      return context.hasSeenExpired ? undefined : waiting;
    });
  }

  /**
   * The reply of a write that would not change the current local data, or else `NOT_A_NOOP`. For a
   * prediction, the reply is null.
   */
  #firstCheck({ session, command, argv, bytes }: ClientRequest<DataCommand>): Reply {
    if (argv.length > TRIED_ARGUMENTS_MAX || bytes > TRIED_BYTES_MAX) return NOT_A_NOOP;
    const reply = this.#inspect(session.db, this.#ops.applied.logTimeMs, (context) => {
      if (command.seemsNoop === undefined) return noopReplyOf(context, command, argv);
      // Client-side caching records the reads of a script, so a trial would have an effect.
      if (session.tracking !== undefined) return undefined;
      return command.seemsNoop(context, withoutWrappers(argv)) ? null : undefined;
    });
    return reply === undefined ? NOT_A_NOOP : reply;
  }

  /** Runs a check of the current local data. Returns undefined if the check could not finish. */
  #inspect<T>(db: number, nowMs: number, check: (context: DataContext) => T): T | undefined {
    const { applied, misses } = this.#ops;
    const context = this.#context;
    context.beginEntry(applied, nowMs);
    context.beginCommand(db);
    try {
      if (!misses.isSlow) return check(context);
      // On a slow disk, a cache miss sends the write to the log.
      let result: T | undefined;
      new Attempt(misses, /* isUrgent */ true).run(() => result = check(context));
      return result;
    } catch {
      // The state machine will get the same error, and handles it: see undo.ts.
      return undefined;
    }
  }

  /** Returns the read command that runs the second check of a write. */
  #asRead(command: DataCommand): DataCommand {
    return {
      ...command,
      path: "read",
      tries: command,
      noopReply: undefined,
      seemsNoop: undefined,
      waiting: undefined,
      run: (context, argv) => {
        // The log refuses writes while the tenant follows another server.
        if (this.#sources.isFollowing(context.tenantId)) return NOT_A_NOOP;
        // Run the check as a write would run, so that its lookups count as neither keyspace hits
        // nor misses.
        context.isLocal = false;
        const { hits, misses } = context.lookups;
        try {
          const reply = noopReplyOf(context, command, argv);
          if (reply !== undefined) return reply;
          // A script's reads are counted when it runs again in the log.
          Object.assign(context.lookups, { hits, misses });
          return NOT_A_NOOP;
        } finally {
          context.isLocal = true;
        }
      },
    };
  }
}
