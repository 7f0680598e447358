import type { Submit } from "./clients/inner_session.ts";
import type { AccessControl } from "./features/access_control/access_control.ts";
import type { Monitors } from "./features/monitoring/monitors.ts";
import type { Tracking } from "./features/tracking/tracking.ts";
import type { Bytes } from "../base/bytes.ts";
import { tooMuchMemory } from "../commands/memory_limit.ts";
import { mayBeNoop, noopReplyOf } from "../commands/noops.ts";
import { CROSS_SLOT } from "../commands/sharding/rules.ts";
import { resolve } from "../commands/table.ts";
import { isTenantPassword } from "../commands/tenants/passwords.ts";
import type { SettingsTable } from "../storage/metadata/settings.ts";
import {
  type DataCommand,
  type LocalCommand,
  type RunnableCommand,
  withUniformShape,
} from "../commands/command.ts";
import type { DataContext } from "../commands/data_context.ts";
import type { NodeView } from "../commands/local_context.ts";
import {
  err,
  ErrorReply,
  NIL_ARRAY,
  OK,
  QUEUED,
  type Reply,
  TransactionReply,
} from "../resp/reply.ts";
import { memoryBytes } from "../resp/reply_slices.ts";
import { readWithin } from "./clients/unread_replies.ts";
import { SLOT_DB } from "./clients/versions.ts";
import type { Answers } from "./clients/answers.ts";
import { TOO_LARGE } from "./errors.ts";
import { hasUndecidedExpiry } from "./reads/reads.ts";
import type { Session } from "./clients/session.ts";
import type { Touches } from "./clients/touches.ts";
import {
  countedBytes,
  QUEUED_BYTES_MAX,
  type QueuedCommand,
  selectedBy,
  type Transaction,
} from "./clients/transaction.ts";
import { queueRefusal, shardRefusal } from "./features/shards/request_route.ts";
import { areUnchanged, type WatchedKey, watchedKey, Watchers, Watches } from "./clients/watches.ts";
import {
  type WatchedSince,
  WatchHistory,
  type WatchHistoryOptions,
} from "./clients/watch_history.ts";
import { databaseNumber } from "../storage/databases.ts";
import { siblingDatabase } from "../storage/tenant_traits.ts";
import type { ClientRequest } from "./clients/request.ts";
import { withoutWrappers } from "./entries/run_as.ts";
import { encodeTransaction, EXEC_NAME, WrittenReplies } from "./writes/transaction_entry.ts";

const EXEC_ABORTED = new ErrorReply("EXECABORT Transaction discarded because of previous errors.");
const NOT_IN_TRANSACTION = err("Command not allowed inside a transaction");
const SEARCH_AND_WRITE = err(
  "A transaction cannot both search and write: send the search outside MULTI",
);
/** EXEC, as MONITOR reports it. */
const EXEC: LocalCommand = { name: "exec", arity: 1, path: "local", run: () => null };
/** WATCH, as ACL rules see it. */
const WATCH = resolve(["WATCH", "key"]) as RunnableCommand;

/** Runs the writes of an EXEC, and has their replies. */
type Writer = Pick<WrittenReplies, "all" | "run">;

export interface TransactionsOptions extends WatchHistoryOptions {
  /** The position of the entry that is being applied, or was applied last. */
  readonly position: () => number;
  /** The limit for the memory of a command, in bytes. */
  readonly memoryBytes: () => number;
  readonly touches: Touches;
  readonly answers: Answers;
  readonly node: (session: Session) => NodeView;
  readonly settings: Pick<SettingsTable, "databaseCount" | "timelines">;
  readonly submit: Submit;
  readonly access: Pick<AccessControl, "refusal" | "refusalAtExec" | "asUser">;
  /** Wraps a read so that it records its keys for client-side caching. */
  readonly withReadTracking: Tracking["withReadTracking"];
  /** Reports a command to clients that monitor. */
  readonly monitor: Monitors["feed"];
}

/**
 * MULTI, EXEC and WATCH. The session holds the queued commands. EXEC becomes a single logged
 * command, or a single read if it writes nothing.
 *
 * The logged command contains only the watched keys with their versions, and the writes. Every node
 * compares the versions, and runs the writes. The client's node also runs the reads and local
 * commands, in their places between the writes (`TransactionRun`). These must not affect the
 * replicated state, the work counts or the digest, because the other nodes do not run them.
 */
export class Transactions {
  readonly watchers: Watchers;
  readonly #history: WatchHistory;
  readonly #options: TransactionsOptions;

  constructor(options: TransactionsOptions) {
    this.#options = options;
    this.watchers = new Watchers(() => options.touches.update());
    options.touches.add(this.watchers);
    this.#history = new WatchHistory(options);
  }

  /**
   * Handles a command after MULTI: queues it, refuses it, or runs it (as for EXEC and DISCARD).
   * Returns false if it must wait for the session's commands in progress.
   */
  handleInMulti({ session, command, argv, bytes }: ClientRequest): boolean {
    const { answers } = this.#options;
    if (command.path === "local") {
      if (command.name === "exec") return this.#exec(session, command, argv);
      if (command.inMulti === "immediate") return answers.runLocal(session, command, argv);
    }
    if (command.inMulti === "refused" || mayChangeTenant(session, command, argv)) {
      return answers.reject(session, command, NOT_IN_TRANSACTION);
    }
    const { transaction } = session;
    if (!session.mayAnswerLater || transaction === undefined) return false;
    if (transaction.bytes + bytes > QUEUED_BYTES_MAX) {
      return answers.reject(session, command, TOO_LARGE);
    }
    const bytesMax = this.#options.memoryBytes();
    if (transaction.countedBytes + countedBytes(argv, bytes) > bytesMax) {
      return answers.reject(session, command, tooMuchMemory(bytesMax));
    }
    const queued = command.path === "local" && command.inMulti === "one step"
      ? this.#searchAsRead(session, transaction, command)
      : command;
    transaction.writes ||= queued.path === "write";
    if (transaction.writes && transaction.searchBudget !== undefined) {
      return answers.reject(session, command, SEARCH_AND_WRITE);
    }
    transaction.push({ command: queued, argv, db: session.db }, bytes, this.#options.settings);
    answers.sendReply(session, QUEUED);
    return true;
  }

  /** Wraps a search so that it runs as an ordinary read, without slices. */
  #searchAsRead(client: Session, transaction: Transaction, command: LocalCommand): DataCommand {
    const isFirst = transaction.searchBudget === undefined;
    const budget = transaction.searchBudget ??= { spent: 0 };
    const run = (context: DataContext, argv: readonly Bytes[]) => {
      const node = this.#options.node(client);
      // Reset the budget, because an EXEC that finds an expired key runs again in the log.
      if (isFirst) budget.spent = 0;
      return node.search.inOneStep(
        context,
        budget,
        () => command.run({ client, node }, argv) as Reply,
      );
    };
    return withUniformShape<DataCommand>({ ...command, path: "read", run });
  }

  /** WATCH key [key …]: a read that notes the versions of the keys. */
  watch(session: Session, argv: readonly Bytes[]): boolean {
    const watches = session.watches ??= new Watches(this.watchers);
    const run = (context: DataContext) => {
      const keys = argv.slice(1).map((key) => watchedKey(context, context.db, key));
      if (!hasUndecidedExpiry(context, session) && !session.closed) {
        watches.add(keys);
        watches.position = Math.max(watches.position, this.#options.position());
      }
      return OK;
    };
    const watch: DataCommand = { name: "watch", arity: -2, path: "read", run };
    return this.#options.submit(session, watch, argv);
  }

  /** Lets a proxy's client watch the keys that it has watched at another node. */
  resumeWatches(session: Session, keys: readonly WatchedSince[], seenPosition: number): Watches {
    const watches = session.watches = new Watches(this.watchers);
    // Check the permissions again, because a node trusts no proxy.
    const permitted = keys.filter(({ db, key }) =>
      siblingDatabase(session.db, databaseNumber(db), this.#options.settings.databaseCount) ===
        db &&
      this.#options.access.refusal(session, WATCH, ["WATCH", key], db) === undefined
    );
    watches.isUncertain = permitted.length < keys.length;
    this.#history.resume(watches, permitted, seenPosition);
    return watches;
  }

  /** A snapshot has replaced the entries after this position, so their changes were not observed. */
  snapshotInstalled(appliedPosition: number): void {
    for (const watches of this.watchers.all) {
      const position = Math.max(watches.position, appliedPosition);
      this.#history.check(watches, watches.keys.map((each) => ({ ...each, position })));
    }
  }

  /**
   * Handles EXEC. Returns false if it must wait for the session's commands in progress.
   * - A transaction with a refused command, or with a watched key that is known to have changed, is
   *   answered immediately. If it cannot be known whether a key has changed, the connection closes.
   * - A transaction with only local commands and no watched keys runs as a local command.
   * - A transaction with only reads is submitted as one read.
   * - Any other transaction, even of reads and local commands alone, is submitted as one write.
   *   Like a single write, it is tried as a read if it seems to change nothing.
   */
  #exec(session: Session, command: LocalCommand, argv: readonly Bytes[]): boolean {
    const { answers, submit } = this.#options;
    const { transaction, watches } = session;
    if (!session.idle && (dependsOnEarlierCommands(session) || !session.mayAnswerLater)) {
      return false;
    }
    if (transaction === undefined) return answers.runLocal(session, command, argv);
    const answer = (reply: Reply) => {
      session.endTransaction();
      return answers.runLocal(session, { ...command, run: () => reply }, argv);
    };
    if (transaction.isBroken) return answer(EXEC_ABORTED);
    if (watches?.isDirty) return answer(NIL_ARRAY);
    if (watches?.isChecking) {
      watches.onChecked = () => answers.touch(session);
      return false;
    }
    if (watches?.isUncertain) {
      session.close();
      return false;
    }
    const watched = watches?.keys ?? [];
    const queue = session.restriction === undefined && transaction.db === undefined
      ? transaction.commands
      : this.#resolveQueue(session, transaction.commands);
    const run = new TransactionRun(this.#options, session, argv, watched, queue);
    const isAllLocal = watched.length === 0 && queue.every((each) => each.command.path === "local");
    if (!session.idle && (isAllLocal || run.needsSession)) return false;
    if (isAllLocal) return this.#execLocal(session, command, argv, queue);
    const writes = queue.filter((each) => each.command.path === "write");
    const path = writes.length > 0 || run.hasLocal ? "write" : "read";
    const { slot } = transaction;
    // An EXEC without a slot has passed no check of its keys, and its tenant may be spread or moved
    // before it runs.
    const isUnrouted = path === "read" && slot === undefined;
    const exec = withUniformShape<DataCommand>({
      name: "exec",
      arity: 1,
      path,
      refusedOnReplica: false,
      needsDisks: () => queue.some(({ command, argv }) => command.needsDisks?.(argv)),
      run: (context) =>
        (isUnrouted ? queueRefusal(context.ops.shards, context.tenantId, queue) : undefined) ??
          run.run(context),
      // A local command cannot be taken back if the EXEC must run again in the log.
      ...path === "write" && !run.hasLocal && writes.every(isCheckable) && noopChecks(run, writes),
    });
    // The log gets the slot as one more watched key, because it does not get the keys of the reads.
    const conditions = slot === undefined
      ? watched
      : [...watched, { db: SLOT_DB, key: `${slot}`, version: 0 }];
    session.attempt?.onExec(queue);
    if (!submit(session, exec, encodeTransaction(path, conditions, writes))) return false;
    session.endTransaction();
    run.onSubmitted();
    return true;
  }

  /**
   * Answers an EXEC that a proxy already ran through another node. `storedReply`: the reply that
   * the proxy session has kept. Only the local commands run again, because they change the session.
   */
  answerRepeatedExec(session: Session, storedReply: Reply): void {
    const commands = session.transaction?.commands ?? [];
    if (!Array.isArray(storedReply) || storedReply.length !== commands.length) {
      session.endTransaction();
      return this.#options.answers.sendReply(session, storedReply);
    }
    const queue = commands.map((each, at): QueuedCommand => {
      if (each.command.path !== "local") return answeredWith(each, storedReply[at]);
      return session.restriction === undefined ? each : this.#recheckPermission(session, each);
    });
    this.#execLocal(session, EXEC, ["EXEC"], queue);
  }

  /** Checks the commands' permissions again, and gives each the database in which it runs. */
  #resolveQueue(session: Session, commands: readonly QueuedCommand[]): readonly QueuedCommand[] {
    let selectedDb: number | undefined;
    return commands.map((queued) => {
      let each = selectedDb === undefined ? queued : { ...queued, db: selectedDb };
      if (session.restriction !== undefined) each = this.#recheckPermission(session, each);
      // A refused SELECT does not change the database of the commands after it.
      selectedDb = selectedBy(each, this.#options.settings) ?? selectedDb;
      return each;
    });
  }

  /**
   * Returns a queued command or, if it is no longer permitted, a stub that replies with the error.
   */
  #recheckPermission(session: Session, each: QueuedCommand): QueuedCommand {
    const { access } = this.#options;
    const refusal = access.refusalAtExec(session, each.command, each.argv, each.db);
    if (refusal !== undefined) return answeredWith(each, refusal);
    // The user may have had no restrictions when a script was queued.
    const [command, argv] = access.asUser(session, each.command, each.argv);
    return { ...each, command, argv };
  }

  /** Runs an EXEC without data commands. */
  #execLocal(
    session: Session,
    command: LocalCommand,
    argv: readonly Bytes[],
    queue: readonly QueuedCommand[],
  ): boolean {
    const run = new TransactionRun(this.#options, session, argv, /* watched */ [], queue);
    const { answers } = this.#options;
    session.endTransaction();
    const exec: LocalCommand = { ...command, run: () => run.runLocal() };
    return answers.runLocal(session, exec, [EXEC_NAME]);
  }
}

/** One EXEC, from its submission to its reply. */
class TransactionRun {
  readonly hasLocal: boolean;
  /** Whether a local command may change the session or answer later, unlike PUBLISH. */
  readonly needsSession: boolean;
  readonly #options: TransactionsOptions;
  readonly #session: Session;
  /** The arguments of the EXEC itself. */
  readonly #argv: readonly Bytes[];
  readonly #watched: readonly WatchedKey[];
  readonly #queue: readonly QueuedCommand[];
  /** The ACL rules by which the queue was checked. */
  readonly #restriction: Session["restriction"];
  #isDone = false;
  /** Whether the client has already got an error for the EXEC, so that no local command may run. */
  #isGivenUp = false;
  /**
   * Whether the EXEC blocks the session's later commands. A timeout ends that, even if the EXEC
   * runs later.
   */
  #isHoldingSession = false;
  /** The size of the reads' replies so far, which count as unread replies during `run`. */
  #heldReplyBytes = 0;
  /** When the last data command ended, on the monotonic clock; undefined after any other. */
  #lastEndedMs: number | undefined;
  /** The protocol version of each reply. */
  #protocols: (2 | 3)[] = [];

  constructor(
    options: TransactionsOptions,
    session: Session,
    argv: readonly Bytes[],
    watched: readonly WatchedKey[],
    queue: readonly QueuedCommand[],
  ) {
    this.#options = options;
    this.#session = session;
    this.#argv = argv;
    this.#watched = watched;
    this.#queue = queue;
    this.#restriction = session.restriction;
    this.hasLocal = queue.some((each) => each.command.path === "local");
    this.needsSession = this.hasLocal &&
      queue.some(({ command }) => command.path === "local" && !command.runsInTurn);
  }

  /** If the EXEC may change the session, makes later commands wait until it is done. */
  onSubmitted(): void {
    // A refused EXEC is already answered, and leaves its session idle.
    if (!this.needsSession || this.#isDone || this.#session.idle) return;
    this.#holdSession();
    this.#session.onGiveUp = () => {
      this.#isGivenUp = true;
      this.#markDone();
    };
  }

  /**
   * Runs the whole EXEC on the data, with reads and local commands: its client is on this node.
   * `written` gives the replies of the writes.
   */
  run(context: DataContext, written: Writer = new WrittenReplies()): Reply {
    if (!areUnchanged(context, this.#watched)) {
      this.#markDone();
      return NIL_ARRAY;
    }
    const replies: (Reply | Promise<Reply>)[] = [];
    this.#protocols = [];
    this.#heldReplyBytes = 0;
    this.#lastEndedMs = undefined;
    const { work } = context.ops;
    try {
      for (const each of this.#queue) {
        // Only writes count towards the limits, because the other nodes run only the writes.
        const isCounted = each.command.path === "write" || work === undefined;
        const reply = isCounted
          ? this.#runOne(context, each, written)
          : work.unmetered(() => this.#runOne(context, each, written));
        replies.push(reply);
        this.#protocols.push(this.#session.protocol);
      }
    } finally {
      // Release these bytes, because the code that sends the whole reply counts them again.
      this.#options.answers.unread.hold(-this.#heldReplyBytes);
    }
    return this.#finish(replies, written.all);
  }

  #runOne(
    context: DataContext,
    each: QueuedCommand,
    written: Writer,
  ): Reply | Promise<Reply> {
    if (each.command.path !== "local") return this.#runData(context, each, written);
    this.#lastEndedMs = undefined;
    return this.#runLocal(each.command, each.argv);
  }

  /** Runs an EXEC without data commands. */
  runLocal(): Reply | Promise<Reply> {
    // Commands that would block by themselves (WAIT) do not block in a transaction.
    this.#holdSession();
    const replies = this.#queue.map(({ command, argv }) => {
      const reply = this.#runLocal(command as LocalCommand, argv);
      this.#protocols.push(this.#session.protocol);
      return reply;
    });
    this.#markDone();
    return hasNoPromise(replies)
      ? this.#replyOf(replies, [])
      : Promise.all(replies).then((settled) => this.#replyOf(settled, []));
  }

  /**
   * Returns the EXEC's reply. If a local command answers asynchronously, the client gets its reply
   * later, and the result is only a placeholder with the replies of the writes, for the digest.
   */
  #finish(replies: (Reply | Promise<Reply>)[], written: readonly Reply[]): Reply {
    if (hasNoPromise(replies)) {
      this.#markDone();
      return this.#replyOf(replies, written);
    }
    const { answers, fatal } = this.#options;
    Promise.all(replies).then((settled) => {
      this.#markDone();
      answers.sendReply(this.#session, this.#replyOf(settled, written));
      this.#session.subscription?.confirmed();
    }).catch(fatal);
    const placeholders = replies.map((reply) => reply instanceof Promise ? null : reply);
    return new TransactionReply(placeholders, written);
  }

  #replyOf(replies: readonly Reply[], written: readonly Reply[]): Reply {
    const hasSwitched = this.#protocols.some((protocol) => protocol !== this.#session.protocol);
    return new TransactionReply(replies, written, hasSwitched ? this.#protocols : undefined);
  }

  #holdSession(): void {
    this.#isHoldingSession = true;
    this.#session.localBegins();
  }

  #markDone(): void {
    this.#isDone = true;
    if (this.#session.tracking !== undefined) this.#session.tracking.isCaching = false;
    this.#options.monitor(this.#session, EXEC, this.#argv);
    if (!this.#isHoldingSession) return;
    this.#isHoldingSession = false;
    this.#session.localEnds();
    this.#session.onGiveUp = undefined;
  }

  /** Runs a local command, unless the client has disconnected or already got an error. */
  #runLocal(command: LocalCommand, argv: readonly Bytes[]): Reply | Promise<Reply> {
    if (this.#isGivenUp || this.#session.closed) return OK;
    const { answers, node, monitor } = this.#options;
    const startMs = answers.monotonicMs();
    const reply = command.run({ client: this.#session, node: node(this.#session) }, argv);
    monitor(this.#session, command, argv);
    const audited = (value: Reply) => {
      answers.audit?.recordCommand(this.#session, command, argv, value);
      return value;
    };
    if (reply instanceof Promise) return reply.then(audited);
    answers.recordExecCommand(this.#session, command, argv, startMs, reply);
    return audited(reply);
  }

  #runData(
    context: DataContext,
    { command, argv, db }: QueuedCommand,
    written: Writer,
  ): Reply {
    context.db = db;
    context.deepestFirst = this.#session.deepestFirst;
    const { isLocal: wasLocalRead } = context;
    if (command.path === "read") context.isLocal = true;
    this.#options.monitor(this.#session, command, argv, db);
    const isTracked = this.#session.tracking !== undefined;
    const dataCommand = command as DataCommand;
    const startMs = this.#lastEndedMs ?? this.#options.answers.monotonicMs();
    const runnable = isTracked
      ? this.#options.withReadTracking(this.#session, dataCommand, /* isOneOfMany */ true)
      : dataCommand;
    const reply = command.path === "read"
      ? this.#runRead(context, runnable, argv)
      : written.run(context, runnable, argv);
    context.callObserver?.release();
    context.isLocal = wasLocalRead;
    const { answers } = this.#options;
    answers.audit?.recordCommand(this.#session, command, argv, reply, db);
    this.#lastEndedMs = answers.recordExecCommand(this.#session, command, argv, startMs, reply);
    return reply;
  }

  /** Returns a read's reply, or an error in its place if all replies together become too long. */
  #runRead(context: DataContext, command: DataCommand, argv: readonly Bytes[]): Reply {
    if (this.#restriction !== this.#session.restriction) {
      const revoked = this.#options.access.refusalAtExec(this.#session, command, argv, context.db);
      if (revoked !== undefined) return revoked;
    }
    // The EXEC was sent before its tenant was spread.
    if (shardRefusal(context.ops.shards, { db: context.db, argv }) !== undefined) return CROSS_SLOT;
    const { unread } = this.#options.answers;
    const reply = readWithin(unread, context, command, argv, this.#heldReplyBytes);
    const bytes = memoryBytes(reply);
    const refusal = unread.refusalOf(reply, bytes, this.#heldReplyBytes);
    if (refusal !== undefined) return refusal;
    unread.hold(bytes);
    this.#heldReplyBytes += bytes;
    return reply;
  }
}

function isCheckable({ command }: QueuedCommand): boolean {
  return mayBeNoop(command as DataCommand);
}

/**
 * The checks by which an EXEC is answered as a read if none of its writes changes anything. All its
 * commands then see the same data, so the writes are checked first, and only then does it run.
 */
function noopChecks(
  run: TransactionRun,
  writes: readonly QueuedCommand[],
): Pick<DataCommand, "seemsNoop" | "noopReply"> {
  return {
    seemsNoop: (context) =>
      writes.every(({ command, argv, db }) => {
        const write = command as DataCommand;
        context.db = db;
        return write.seemsNoop?.(context, withoutWrappers(argv)) ??
          noopReplyOf(context, write, argv) !== undefined;
      }),
    noopReply: (context) => {
      const all: Reply[] = [];
      for (const { command, argv, db } of writes) {
        context.db = db;
        const reply = noopReplyOf(context, command as DataCommand, argv);
        if (reply === undefined || context.dueSeen) return undefined;
        all.push(reply);
      }
      let at = 0;
      const reply = run.run(context, { all, run: () => all[at++] });
      // The writes have seen no expired key, and reads leave expired keys to the log's own expiry.
      context.hasSeenExpired = false;
      return reply;
    },
  };
}

/** Replaces a queued command with a stub that only gives this reply. */
function answeredWith(queued: QueuedCommand, reply: Reply): QueuedCommand {
  return { ...queued, command: { ...EXEC, run: () => reply } };
}

/**
 * Whether a command may switch tenants. It is refused after MULTI, because later commands would be
 * queued for one tenant and run for another.
 */
function mayChangeTenant(
  { tenant }: Session,
  { name }: RunnableCommand,
  argv: readonly Bytes[],
): boolean {
  // HELLO protover AUTH user password has five arguments.
  const authenticates = name === "auth" || (name === "hello" && argv.length > 4);
  return authenticates && (!tenant.traits.hasUsers || argv.some(isTenantPassword));
}

/** Whether the outcome of EXEC may depend on commands of the client that are in progress. */
function dependsOnEarlierCommands({ transaction, watches }: Session): boolean {
  return transaction === undefined || transaction.isBroken || watches !== undefined;
}

function hasNoPromise(replies: readonly (Reply | Promise<Reply>)[]): replies is readonly Reply[] {
  return !replies.some((reply) => reply instanceof Promise);
}
