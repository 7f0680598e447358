import type { Bytes } from "../../base/bytes.ts";
import { joinedIn } from "../../base/joined_bytes.ts";
import type { DataCommand } from "../../commands/command.ts";
import { DataContext } from "../../commands/data_context.ts";
import { refusalAtReplica, runCommand } from "../../commands/run.ts";
import { Waiting } from "../../commands/waiting_part.ts";
import { ErrorReply, type Reply } from "../../resp/reply.ts";
import type { RedisOperations } from "../../storage/redis_operations.ts";
import { CANCEL_NAME, WaitingCommands } from "../features/blocked_clients/waiting_commands.ts";
import type { Pending, Session } from "../clients/session.ts";
import { digestReply } from "../cluster/digest.ts";
import type { BatchCommand, Origin, Run, Segment } from "../entries/batch.ts";
import { withoutWrappers } from "../entries/run_as.ts";
import { NO_LEADER_IN_TIME, WITHDRAWN } from "../errors.ts";
import { isReplicationStep, resolveLogged } from "../logged_commands.ts";
import type { Metadata } from "../metadata.ts";
import { CallTimer } from "../metrics/metrics.ts";
import { PopCommands } from "../features/pops/pop_commands.ts";
import { SHARD_NAME } from "../features/shards/shard_command.ts";
import { Pieces } from "../writes/pieces.ts";
import { REPLY_LOST } from "../writes/undo.ts";
import type { LocalReplies } from "./local_replies.ts";
import { Refusals } from "./refusals.ts";
import { type EntryProgress, Steps } from "./steps.ts";
import { Wakeups } from "./wakeups.ts";
import { WorkLimit } from "./work_limit.ts";
import type { ProxySessionCommands } from "../features/proxy_sessions/session_commands.ts";

/** What the classes that apply an entry have in common. `StateMachine` builds all of it. */
export interface MachineParts {
  readonly ops: RedisOperations;
  readonly metadata: Metadata;
  readonly context: DataContext;
  readonly local: LocalReplies;
  readonly steps: Steps;
  readonly limit: WorkLimit;
  readonly pops: PopCommands;
}

export interface CommandRunnerOptions extends MachineParts {
  readonly timer: CallTimer;
  readonly pieces: Pieces;
  readonly refusals: Refusals;
  readonly waiting: WaitingCommands;
  readonly wakeups: Wakeups;
  readonly proxySessions: ProxySessionCommands;
}

/** Applies one command of an entry, and answers its client if that is on this node. */
export class CommandRunner {
  /** The command that runs now, unless its duration is reported with a reply on this node. */
  untimed: DataCommand | undefined;
  readonly #parts: CommandRunnerOptions;
  /** The state of the shards that the tenants' limits were last checked for. */
  #shardState: RedisOperations["shards"]["state"] | undefined;

  constructor(parts: CommandRunnerOptions) {
    this.#parts = parts;
  }

  /**
   * Applies the command at index `at` of a segment. `isOwn`: the segment came from this node's
   * current incarnation.
   *
   * 1. Finds the client's request, and reassembles the command if it was sent in chunks.
   * 2. Checks whether the command must be refused: by its proxy session, by `Refusals`, or because
   *    it failed in an earlier attempt to apply this entry.
   * 3. Runs the command. A write runs on every node, a read only on its client's node.
   * 4. Records the outcome: in the proxy session or as held elements of a pop, and in the digest.
   * 5. Reports the changes, answers the client, and serves the blocked commands that can proceed.
   *
   * `pending` is the command's request, if a client of this node waits for it. `client` is the same
   * request, unless the command is refused, or runs as on other nodes after it has thrown (see
   * `Undo`). In those cases `pending` gets an error at the end.
   */
  apply(progress: EntryProgress, segment: Segment, at: number, isOwn: boolean): void {
    const { ops, local, steps, timer, pieces, refusals, pops, proxySessions } = this.#parts;
    progress.position++;
    const sequence = segment.firstSequence + at;
    const earlierFailure = steps.next(progress);
    const pending = isOwn ? steps.earlierClient(progress) ?? local.settle(sequence) : undefined;
    const logged = pieces.complete(segment.node, segment.commands[at], pending?.argv);
    // Nothing runs for a chunk that completes no command, or for the empty command that replaces a
    // cancelled one.
    if (logged === undefined || logged.argv.length === 0) {
      if (pending !== undefined) {
        this.#giveUp(pending, pending.isWithdrawn ? WITHDRAWN : NO_LEADER_IN_TIME);
      }
      return;
    }
    if (logged !== segment.commands[at]) {
      const joined = joinedIn(logged.argv);
      ops.work.joinedArguments = joined && new WeakRef(joined);
    }

    // A command from a proxy has a ticket, by which its proxy session rejects duplicates.
    const { ticket } = logged;
    // A redirected command must not count as run, because the session may follow it to its shard.
    const proxySession = ticket &&
      (refusals.redirection(logged) ?? proxySessions.admit(ticket, logged.db));
    if (proxySession instanceof ErrorReply) return pending && this.#giveUp(pending, proxySession);
    const failure = refusals.beforeRun(logged, earlierFailure);
    const isForClient = failure === undefined && !steps.mustRunWithoutClient(progress);
    const client = isForClient ? pending : undefined;
    let command = client?.command ?? resolveLogged(logged.argv);
    // Every node keeps the replies of a proxy session, because the session may move to any node.
    if (proxySession !== undefined && client === undefined && !(command instanceof ErrorReply)) {
      if (command.path === "read") proxySessions.read(proxySession, logged);
      else command = proxySessions.withoutClient(command, ticket!);
    }

    if (!(command instanceof ErrorReply) && isKeyCommand(command, logged)) progress.keyCommands++;

    // A read is in the log only to order it with writes, so it runs only on its client's node.
    if (!(command instanceof ErrorReply) && (command.path === "write" || client !== undefined)) {
      this.#begin(progress, command, logged, client);
      const reply = failure ??
        (command.waiting === undefined
          ? this.#run(command, logged.argv)
          : this.#runBlocking(progress, command, logged, originOf(segment, sequence), client));
      steps.end(progress);
      if (proxySession !== undefined) {
        const origin = originOf(segment, sequence);
        const isHeld = proxySessions.afterCommand(proxySession, command, logged, origin, reply);
        if (isHeld) client?.session.attempt?.onElementsHeld(client);
      } else if (reply !== undefined && command.putBack !== undefined) {
        // Hold the elements that a pop has removed, so that they can be put back (pops/README.md).
        const pop = { db: logged.db, argv: withoutWrappers(logged.argv) };
        pops.onPopped(command, pop, originOf(segment, sequence), reply, client);
      }
      if (reply !== undefined && command.path === "write") this.#addToDigest(progress, reply);
      this.#reportChanges(progress, command, logged.argv, client?.session);
      if (client !== undefined) {
        // A command that blocks has no reply yet.
        if (reply !== undefined) local.reply(client, reply, timer.lap());
        local.ownMessages?.end();
      }
      this.#wakeBlocked(progress, segment, client);
    }
    if (pending !== client) this.#giveUp(pending!, failure ?? REPLY_LOST);
  }

  /** Sets up the context for one command. `client`: its request, if it waits on this node. */
  #begin(
    progress: EntryProgress,
    command: DataCommand,
    logged: BatchCommand,
    client: Pending | undefined,
  ): void {
    const { metadata, context, local, steps, limit } = this.#parts;
    const isWrite = command.path === "write";
    const session = client?.session;
    this.untimed = client === undefined || client.isAbandoned ? command : undefined;
    const calls = session && metadata.scripting.outlets.calls;
    if (session !== undefined) {
      local.ownMessages?.begin(session);
      if (calls !== undefined) calls.caller = session;
      if (this.#hasListener) local.notifications.beginChangesOf(session);
    }
    context.beginCommand(logged.db, /* isLocal */ !isWrite, session, calls);
    steps.begin(progress, client);
    if (!isWrite) return;
    const { tenant, ops } = context;
    const isExempt = tenant.traits.isMetered && isReplicationStep(logged.argv);
    limit.begin(logged.argv, isExempt ? undefined : tenant);
    if (!command.isStep) ops.shards.noteWrite(ops.applied.index + 1, context.tenantId);
  }

  #run(command: DataCommand, argv: readonly Bytes[]): Reply {
    const { ops, metadata, context, refusals } = this.#parts;
    const { touchCount } = metadata.changes.recorder;
    try {
      const reply = refusalAtReplica(context, command, argv) ?? runCommand(context, command, argv);
      if (ops.work.isCalibrated) metadata.search.chargeWrite();
      return reply;
    } catch (error) {
      return refusals.refuseOrRethrow(error, argv, touchCount);
    }
  }

  /** Runs a blocking command. Returns undefined if the command blocks. */
  #runBlocking(
    progress: EntryProgress,
    command: DataCommand,
    logged: BatchCommand,
    origin: Origin,
    client: Pending | undefined,
  ): Reply | undefined {
    if (command.path === "read") return this.#readBlocking(client!, command);
    const { metadata, context, steps, refusals, waiting, local: { blocking } } = this.#parts;
    const { touchCount } = metadata.changes.recorder;
    let reply: Reply | Waiting;
    try {
      context.countReadKeys(command, withoutWrappers(logged.argv));
      reply = waiting.run(command, origin, logged);
    } catch (error) {
      reply = refusals.refuseOrRethrow(error, logged.argv, touchCount);
    }
    steps.end(progress);
    if (reply instanceof Waiting) {
      if (client !== undefined) blocking.onBlocked(origin.sequence, client, reply);
      return undefined;
    }
    if (client !== undefined && !client.isAbandoned) blocking.onAnswered(client);
    return reply;
  }

  /** Runs a blocking read. If it blocks, it waits on this node only, outside the log. */
  #readBlocking(pending: Pending, command: DataCommand): Reply | undefined {
    // No client waits for the reply.
    if (pending.isAbandoned || pending.session.closed) return null;
    const reply = this.#parts.local.blocking.read(this.#parts.context, pending, command);
    if (reply === undefined) pending.session.loggedEnds();
    return reply;
  }

  /** Adds a write's reply to the checksum by which nodes detect that they have diverged. */
  #addToDigest({ state }: EntryProgress, reply: Reply): void {
    state.digest = digestReply(state.digest, reply, this.#parts.context.version);
  }

  /** Reports the changes of a finished command to everything that depends on them. */
  #reportChanges(
    progress: EntryProgress,
    { name }: DataCommand,
    argv: readonly Bytes[],
    session: Session | undefined,
  ): void {
    const { ops, metadata, local, wakeups } = this.#parts;
    local.onCommandApplied(session);
    wakeups.endRefused(progress, argv);
    // A slot move adds keys without any command of their tenants, so recheck the tenants' limits.
    if (argv[0] === SHARD_NAME && this.#shardState !== ops.shards.state) {
      this.#shardState = ops.shards.state;
      for (const { id } of metadata.tenants.all) local.onTenantWrite?.(id);
    }
    const innerName = name === "idempotent" ? withoutWrappers(argv)[3].toLowerCase() : name;
    metadata.changes.recorder.endCommand(innerName);
  }

  /** Serves the blocked commands that waited for the changes of the last command. */
  #wakeBlocked(progress: EntryProgress, cause: Run, client: Pending | undefined): void {
    if (this.#hasListener) this.#parts.wakeups.serve(progress, cause);
    // Reset even without a listener, so that no later change is attributed to this session.
    if (client !== undefined) this.#parts.local.notifications.beginChangesOf(undefined);
  }

  /** Whether anything listens for changes of keys, as blocked commands do. */
  get #hasListener(): boolean {
    return this.#parts.metadata.changes.recorder.listener !== undefined;
  }

  /** Answers a command that produced no reply: it threw, was withdrawn, or lost its chunks. */
  #giveUp(pending: Pending, reply: Reply): void {
    if (pending.isAbandoned) return;
    pending.session.onGiveUp?.();
    this.#parts.local.reply(pending, reply, /* durationMs */ 0);
  }
}

/** Whether a command changes nothing but keys and the list of blocked clients. */
function isKeyCommand(command: DataCommand, { argv }: BatchCommand): boolean {
  if (command.isStep) return argv[0] === CANCEL_NAME;
  return command.changesOnlyKeys || command.waiting !== undefined || command.path === "read";
}

function originOf({ node, incarnation }: Segment, sequence: number): Origin {
  return { node, incarnation, sequence };
}
