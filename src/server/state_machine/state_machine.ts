import { crc32 } from "node:zlib";
import { assert } from "../../base/assert.ts";
import { type Bytes, fromUint8Array } from "../../base/bytes.ts";
import { Prng } from "../../base/prng.ts";
import { TENANT_REMOVED } from "../../commands/tenants/limits.ts";
import { Waiting } from "../../commands/waiting_part.ts";
import type { DataCommand } from "../../commands/command.ts";
import { DataContext, type Notifier } from "../../commands/data_context.ts";
import { commandMemoryBytes } from "../../commands/memory_limit.ts";
import { runIfAllowed } from "../../commands/replica.ts";
import { FORGET_REPLIES_PER_ENTRY } from "../../constants.ts";
import { decodeConfiguration, memberIds } from "../../raft/membership.ts";
import type { Entry } from "../../raft/types.ts";
import { ErrorReply, type Reply } from "../../resp/reply.ts";
import { SINCE } from "../../state_versions.ts";
import { type TenantId, tenantOf } from "../../storage/databases.ts";
import { traitsIn } from "../../storage/tenant_traits.ts";
import type { OriginState, RedisOperations } from "../../storage/redis_operations.ts";
import { takeOffset } from "../../storage/wall_offsets.ts";
import type { Metadata } from "../metadata.ts";
import {
  type Batch,
  type BatchCommand,
  decodeBatch,
  type Origin,
  type Run,
  type Segment,
} from "../entries/batch.ts";
import { prefetchKeys } from "../entries/key_prefetch.ts";
import { CallTimer } from "../metrics/call_timer.ts";
import { digestReply } from "../cluster/digest.ts";
import { applyNoop } from "../cluster/lost_writes.ts";
import { NOT_DONE } from "../errors.ts";
import { shardRefusal } from "../shards/request_route.ts";
import { SHARD_NAME } from "../shards/shard_command.ts";
import { deleteExpired } from "./expiry.ts";
import { Pieces } from "../writes/pieces.ts";
import type { Effects } from "../replication/effects.ts";
import { resolveLogged } from "./resolve_logged.ts";
import { withoutUser } from "../entries/run_as.ts";
import type { Notifications } from "../clients/notifications.ts";
import type { Pending, Session } from "../clients/session.ts";
import {
  type Applying,
  FAILED,
  LEGACY_FAILED,
  REPLY_LOST,
  TOO_MUCH,
  Undo,
  type UndoOptions,
} from "../writes/undo.ts";
import { WorkLimit } from "./work_limit.ts";
import type { Attempt, Waiters } from "../blocked_clients/waiters.ts";
import {
  type LocalBlocking,
  NO_MASTER_ANY_MORE,
  resolveWaiting,
  REWAIT_NAME,
  WaitingCommands,
} from "../blocked_clients/waiting_commands.ts";
import type { OwnMessages } from "../clients/own_messages.ts";
import { onlyFrees } from "../../commands/tenants/metered.ts";
import { type LocalPops, PopCommands, type PopCounts } from "../pops/pop_commands.ts";

/** Receives the replies to commands that came through this node. */
export interface LocalReplies {
  readonly node: number;
  readonly incarnation: number;
  readonly blocking: LocalBlocking;
  readonly pops: LocalPops;
  readonly notifications: Notifications;
  readonly ownMessages?: OwnMessages;
  /** Makes the stream for replicas that speak Redis's protocol. */
  readonly effects?: Effects;
  /** Milliseconds of a monotonic clock. */
  monotonicMs(): number;
  /** The command of this number is being applied. Returns its pending request, if there is one. */
  settle(sequence: number): Pending | undefined;
  reply(pending: Pending, reply: Reply, durationMs: number): void;
  /** An expiry pass took this long. */
  expired(durationMs: number): void;
  /** A command has made its changes. `session`: its session, if that is on this node. */
  applied(session?: Session): void;
  readonly countForTenant?: DataContext["countForTenant"];
  /** A command of a tenant is applied, so its data may grow. */
  tenantWrites?(tenant: TenantId): void;
  /** A tenant's writes in an entry have spent this many units, on every node. */
  tenantWorked?(tenant: TenantId, units: number): void;
}

/** A command's position in the log. */
export interface LogPosition {
  readonly index: number;
  /** The number of the command in its entry. */
  readonly position: number;
}

/**
 * Applies committed entries to the data. The same entries give the same data, replies and digest
 * on every node: time and randomness come from the entry alone.
 */
export class StateMachine implements Applying {
  readonly #ops: RedisOperations;
  readonly #context: DataContext;
  readonly #local: LocalReplies;
  readonly #timer: CallTimer;
  readonly #waiters: Waiters;
  readonly #waiting: WaitingCommands;
  readonly #pops: PopCommands;
  readonly #metadata: Metadata;
  readonly #pieces: Pieces;
  #shardState: RedisOperations["shards"]["state"] | undefined;
  #index = 0;
  #position = 0;
  /** Counts the steps of the entry that may throw. */
  #step = 0;
  /** The running command; null if no client of this node waits for it, undefined if none runs. */
  #running: Pending | null | undefined;
  /** The number of changes of keys before the running command. */
  #touchesBefore = 0;
  readonly undo: Undo;
  readonly #limit: WorkLimit;
  /** The digest with the bytes of the current entry, and the replies to its writes so far. */
  #digest = 0;
  /** Keys that expiry has deleted since the start. */
  expiredKeys = 0;
  /** Fields of hashes that expiry has deleted since the start. */
  expiredFields = 0;
  /** The part of `expiredKeys` that writes did not store, since the expiry had already passed. */
  expiredAtWrite = 0;
  /** The metrics as they were before entries were applied again. */
  #countsBefore = { expiredKeys: 0, expiredFields: 0, expiredAtWrite: 0, evictedKeys: 0 };

  constructor(
    ops: RedisOperations,
    metadata: Metadata,
    waiters: Waiters,
    local: LocalReplies,
    undo: UndoOptions,
  ) {
    this.#ops = ops;
    this.#metadata = metadata;
    this.#pieces = new Pieces(metadata.pieces);
    this.#context = new DataContext(ops, new Prng(0), metadata);
    this.#context.countExpired = () => {
      this.expiredKeys++;
      this.expiredAtWrite++;
    };
    this.#local = local;
    this.#context.onFlush = () => local.notifications.flushed(this.#context.tenantId);
    this.#context.countForTenant = (tenant, event) => {
      if (!this.isSilent) local.countForTenant?.(tenant, event);
    };
    this.#timer = new CallTimer(() => local.monotonicMs());
    this.#waiters = waiters;
    this.#pops = new PopCommands(metadata, this.#context, local.pops, undo.logger);
    this.#waiting = new WaitingCommands(waiters, this.#context, local.blocking, this.#pops);
    this.undo = new Undo(ops, undo, this);
    this.#limit = new WorkLimit(ops.work);
  }

  /** Where keyspace events go. */
  set notifier(notifier: Notifier | undefined) {
    this.#context.notifier = notifier;
  }

  /** How many keys this node's reads in the log have looked up and found, and not found. */
  get lookups(): DataContext["lookups"] {
    return this.#context.lookups;
  }

  /** Keys that were evicted since the start. */
  get evictedKeys(): number {
    return this.#context.evictedKeys;
  }

  set evictedKeys(count: number) {
    this.#context.evictedKeys = count;
  }

  get popCounts(): Readonly<PopCounts> {
    return this.#pops.counts;
  }

  /** Log time of the entry applied last, to the microsecond. */
  get exactTimeMs(): number {
    return this.#context.exactNowMs;
  }

  /**
   * The position in the log of the command that was applied last, also while its reply is given.
   */
  get position(): LogPosition {
    return { index: this.#index, position: this.#position };
  }

  /**
   * Applies one entry, and gives the replies that this node's clients wait for. A command that
   * throws is undone, and answered with an error.
   */
  apply(entry: Entry): void {
    this.#local.notifications.isHolding = true;
    for (let isDone = false; !isDone;) {
      try {
        this.applyOnce(entry);
        isDone = true;
      } catch (error) {
        this.#local.ownMessages?.end();
        // An error between commands happens on this node alone.
        if (this.#running === undefined) throw error;
        const pending = this.#running ?? undefined;
        this.#running = undefined;
        const refusal = this.#limit.refusalFor(error);
        this.undo.threw({ index: this.#index, step: this.#step, pending }, error, refusal);
      }
    }
    this.#local.notifications.isHolding = false;
    const { spent } = this.#limit.tenants;
    if (spent.size > 0) spent.forEach((units, tenant) => this.#local.tenantWorked?.(tenant, units));
    this.undo.renew();
    // A node that catches up applies entries faster than it flushes, and each may take much.
    this.#ops.flushBeyond(this.#context.memoryBytes);
  }

  applyOnce(entry: Entry): void {
    const { applied } = this.#ops;
    assert(entry.index === applied.index + 1, "entries are applied in order, each once");
    this.#index = entry.index;
    this.#position = 0;
    this.#step = 0;
    let { logTimeMs, wall, digest, origins, configuration } = applied;
    this.#digest = digest;
    this.#context.version = applied.version;
    this.#context.memoryBytes = commandMemoryBytes(this.#metadata.settings);
    this.#limit.beginEntry(applied.version, this.#context.memoryBytes);
    if (entry.kind === "normal") {
      const batch = entry.local as Batch | undefined ?? decodeBatch(entry.data);
      const { wallAheadMs } = batch;
      // An entry from just before the end of version 1 has the wall clock's time.
      const isOfNow = applied.version < SINCE.elapsedLogTime || wallAheadMs !== undefined;
      if (isOfNow) logTimeMs = Math.max(logTimeMs, Math.floor(batch.timeMs));
      this.#context.exactNowMs = isOfNow ? batch.timeMs : logTimeMs;
      if (wallAheadMs !== undefined) wall = takeOffset(wall, wallAheadMs, logTimeMs);
      this.#digest = crc32(entry.data, digest);
      this.#context.beginEntry({ version: applied.version, logTimeMs, wall });
      this.#context.isReplica = this.#metadata.source.isFollowing;
      this.#context.effects = this.#local.effects?.beginEntry(applied.version);
      this.#begin(batch, logTimeMs);
      for (const segment of batch.segments) origins = this.#applySegment(segment, origins);
      digest = this.#digest;
    }
    const mayStartTimeline = entry.kind === "noop" && applied.version >= SINCE.timelines;
    if (mayStartTimeline && applyNoop(entry, this.#ops, this.#metadata.settings)) {
      digest = crc32(entry.data, digest);
    }
    // Recent entries stay in memory for peers, but their decoded batch is not needed any more.
    (entry as { local?: unknown }).local = undefined;
    if (entry.kind === "configuration") {
      configuration = fromUint8Array(entry.data);
      this.#pieces.keep(new Set(memberIds(decodeConfiguration(entry.data))));
    }
    const { index, term } = entry;
    this.#metadata.changes.endEntry(index, logTimeMs + wall.offsetMs);
    if (entry.kind === "normal") this.#local.effects?.endEntry(index);
    const { version } = this.#context;
    this.#ops.setApplied({
      index,
      term,
      logTimeMs,
      wall,
      digest,
      origins,
      configuration,
      version,
    });
    if (this.undo.hasFailedSteps) this.undo.applied();
  }

  get isSilent(): boolean {
    return this.#waiting.isSilent;
  }

  set isSilent(isSilent: boolean) {
    if (isSilent === this.isSilent) return;
    this.#waiting.isSilent = this.#pops.isSilent = isSilent;
    const { expiredKeys, expiredFields, expiredAtWrite, evictedKeys } = this;
    if (isSilent) {
      this.#countsBefore = { expiredKeys, expiredFields, expiredAtWrite, evictedKeys };
      this.#local.notifications.retract();
      this.#context.beginCommand(0);
    } else Object.assign(this, this.#countsBefore);
    this.#local.notifications.isSilent = isSilent;
  }

  /** A step begins. Returns the reply if it failed before, and must not run again. */
  #begins(): ErrorReply | undefined {
    this.#step++;
    if (this.#limit.isUsedUp) return TOO_MUCH;
    if (!this.undo.hasFailedSteps) return undefined;
    const failure = this.undo.failureOf(this.#index, this.#step);
    if (failure === TOO_MUCH) this.#limit.skip();
    if (failure === FAILED && this.#context.version < SINCE.serverBugReply) return LEGACY_FAILED;
    return failure;
  }

  /** The step did not throw: its messages may be sent. */
  #ends(): void {
    this.#running = undefined;
    this.#limit.end();
    if (this.#local.notifications.hasMessages) this.#local.notifications.release();
  }

  /** The state is now a snapshot's: it may have data that blocked reads of this node wait for. */
  snapshotInstalled(): void {
    this.#context.beginEntry(this.#ops.applied);
    this.#serveReads();
  }

  #begin(batch: Batch, logTimeMs: number): void {
    const context = this.#context;
    context.entryPrng = new Prng(batch.seed);
    // Expiry would keep changing the keys that a move is about to release.
    const isExpiryDue = this.#ops.nextExpiryMs() <= logTimeMs &&
      this.#ops.shards.paused === undefined;
    if (isExpiryDue && this.#begins() === undefined) {
      this.#running = null;
      const startMs = this.#local.monotonicMs();
      const { keys, fields } = deleteExpired(context, this.#metadata.changes.recorder);
      this.expiredKeys += keys;
      this.expiredFields += fields;
      this.#local.expired(this.#local.monotonicMs() - startMs);
      this.#ends();
    }
    if (this.#metadata.changes.recorder.listener !== undefined) this.#serveWoken();
    this.#metadata.idempotency.expire(logTimeMs, FORGET_REPLIES_PER_ENTRY);
  }

  /** Applies the commands of a segment that were not applied before. Returns the new origins. */
  #applySegment(
    segment: Segment,
    origins: readonly OriginState[],
  ): readonly OriginState[] {
    const { node, incarnation, firstSequence, commands } = segment;
    const known = origins.find((origin) => origin.node === node);
    if (known !== undefined && known.incarnation > incarnation) return origins;
    const isSameRun = known !== undefined && known.incarnation === incarnation;
    if (!isSameRun) this.#pieces.restarted(node);
    const seen = isSameRun ? known.sequence : 0;
    const lastSequence = firstSequence + commands.length - 1;
    // There is a gap: the commands lost before are sent again, and these after them, in order.
    if (lastSequence <= seen || firstSequence > seen + 1) return origins;
    const skip = Math.max(0, seen + 1 - firstSequence);
    const isOwn = node === this.#local.node && incarnation === this.#local.incarnation;
    if (isOwn) this.#timer.start();
    for (let i = skip; i < commands.length; i++) {
      prefetchKeys(this.#ops, commands, i);
      this.#applyCommand(segment, i, isOwn);
    }
    const updated = origins.filter((origin) => origin !== known);
    updated.push({ node, incarnation, sequence: lastSequence });
    return updated;
  }

  /** Applies a command of a segment. `isOwn`: it came through this run of this node. */
  #applyCommand(segment: Segment, at: number, isOwn: boolean): void {
    this.#position++;
    const sequence = segment.firstSequence + at;
    let failure = this.#begins();
    const pending = isOwn ? this.#pendingOf(sequence) : undefined;
    const logged = this.#pieces.complete(segment.node, segment.commands[at], pending?.argv);
    if (logged === undefined && pending !== undefined) this.#giveUp(pending, NOT_DONE);
    if (logged === undefined || logged.argv.length === 0) return;
    if (traitsIn(logged.db).isMetered) failure = this.#failureInTenant(logged, failure);
    failure ??= shardRefusal(this.#ops.shards, logged.argv);
    if (!this.#metadata.held.isEmpty) failure ??= this.#pops.refusal(logged);
    const client = failure === undefined && !this.#mustRunWithoutClient ? pending : undefined;
    const command = client?.command ?? resolveLogged(logged.argv);
    // A read is logged only for its order, so it runs only where its client waits.
    if (!(command instanceof ErrorReply) && (command.path === "write" || client !== undefined)) {
      this.#run(command, logged, segment, sequence, client, failure);
    }
    if (pending !== client) this.#giveUp(pending!, failure ?? REPLY_LOST);
  }

  /** The reply to a metered tenant's write that must not run. `failure`: that of an earlier attempt. */
  #failureInTenant(
    { db, argv }: BatchCommand,
    failure: ErrorReply | undefined,
  ): ErrorReply | undefined {
    const tenant = this.#metadata.tenants.of(tenantOf(db));
    if (tenant.exists) this.#local.tenantWrites?.(tenant.id);
    const refusal = failure ??
      (tenant.exists ? this.#limit.tenants.refusal(tenant) : TENANT_REMOVED);
    if (refusal === undefined) return undefined;
    // Reads have a limit of their own, and the steps of blocked commands always run.
    const command = resolveLogged(argv);
    const isWrite = !(command instanceof ErrorReply) && command.path === "write";
    if (!isWrite || resolveWaiting(argv[0]) !== undefined) return failure;
    const isFreeing = this.#context.version >= SINCE.calibratedWork && onlyFrees(command);
    if (isFreeing && tenant.exists) return failure;
    if (tenant.exists && failure !== undefined) this.#limit.tenants.charge(tenant);
    return refusal;
  }

  /**
   * Runs a command, in the same steps on every node. `client` is its request if a client of this
   * node waits for the reply. With `failure`, that is the reply and the command does not run.
   */
  #run(
    command: DataCommand,
    logged: BatchCommand,
    segment: Segment,
    sequence: number,
    client: Pending | undefined,
    failure: ErrorReply | undefined,
  ): void {
    const local = this.#local;
    const { recorder } = this.#metadata.changes;
    const isWrite = command.path === "write";
    const session = client?.session;
    const calls = session && this.#metadata.scripting.outlets.calls;
    if (session !== undefined) {
      local.ownMessages?.begin(session);
      if (calls !== undefined) calls.caller = session;
      if (recorder.listener !== undefined) local.notifications.current = session;
    }
    this.#context.beginCommand(logged.db, !isWrite, session, calls);
    this.#running = client ?? null;
    this.#touchesBefore = recorder.touchCount;
    if (isWrite) this.#limit.begin(logged.argv, this.#context.tenant);
    const reply = failure ??
      (command.waiting === undefined
        ? this.#runOrRefuse(command, logged.argv)
        : this.#runWaiting(command, logged, originOf(segment, sequence), client));
    this.#ends();
    if (command.putBack !== undefined && reply !== undefined) {
      const request = { db: logged.db, argv: withoutUser(logged.argv) };
      this.#pops.popped(command, request, originOf(segment, sequence), reply, client);
    }
    if (isWrite && reply !== undefined) this.#digestReply(reply);
    this.#endCommand(command, logged.argv, session);
    if (client !== undefined) {
      if (reply !== undefined) local.reply(client, reply, this.#timer.lap());
      local.ownMessages?.end();
    }
    if (recorder.listener !== undefined) this.#serveWoken(segment);
    // Reset even if there is no listener any more, so that no later command gets this session.
    if (client !== undefined) local.notifications.current = undefined;
  }

  #runOrRefuse(command: DataCommand, argv: readonly Bytes[]): Reply {
    try {
      const reply = runIfAllowed(this.#context, command, argv);
      if (this.#ops.work.isCalibrated) this.#metadata.search.chargeWrite();
      return reply;
    } catch (error) {
      return this.#earlyRefusal(error, argv);
    }
  }

  /**
   * Returns the reply to a command that has exceeded a limit before its first change, and
   * so needs no undo. Otherwise throws the error again.
   */
  #earlyRefusal(error: unknown, argv: readonly Bytes[]): ErrorReply {
    const refusal = this.#limit.refusalFor(error);
    if (refusal === undefined) throw error;
    const isEarly = this.#limit.hasKeptNothing &&
      this.#metadata.changes.recorder.touchCount === this.#touchesBefore &&
      this.#context.version >= SINCE.refusalBeforeChanges;
    // The client's node may have another object for the command, but all must decide alike.
    const logged = isEarly ? resolveLogged(argv) : undefined;
    if (logged instanceof ErrorReply || logged?.changesOnlyKeys !== true) throw error;
    return refusal;
  }

  /** The client's command of this number, in the step that begins. */
  #pendingOf(sequence: number): Pending | undefined {
    const again = this.undo.hasFailedSteps
      ? this.undo.pendingOf(this.#index, this.#step)
      : undefined;
    return again ?? this.#local.settle(sequence);
  }

  /** Whether a client's command is applied as on other nodes, since it threw in its own way. */
  get #mustRunWithoutClient(): boolean {
    return this.undo.hasFailedSteps && this.undo.mustRunWithoutClient(this.#index, this.#step);
  }

  /** Answers a command without a reply of its own: it threw, or its node's pieces were dropped. */
  #giveUp(pending: Pending, reply: Reply): void {
    if (pending.isAbandoned) return;
    pending.session.onGiveUp?.();
    this.#local.reply(pending, reply, 0);
  }

  /** Runs a command that may block; undefined if it does. */
  #runWaiting(
    command: DataCommand,
    logged: BatchCommand,
    origin: Origin,
    client: Pending | undefined,
  ): Reply | undefined {
    if (command.path === "read") return this.#readWaiting(client!, command);
    let reply: Reply | Waiting;
    try {
      reply = this.#waiting.run(command, origin, logged);
    } catch (error) {
      reply = this.#earlyRefusal(error, logged.argv);
    }
    this.#ends();
    const { blocking } = this.#local;
    if (reply instanceof Waiting) {
      if (client !== undefined) blocking.waits(origin.sequence, client, reply);
      return undefined;
    }
    if (client !== undefined && !client.isAbandoned) blocking.answered(client);
    return reply;
  }

  /** Runs a read that may block. It is then blocked on this node, and no longer in the log. */
  #readWaiting(pending: Pending, command: DataCommand): Reply | undefined {
    // No client waits for the reply.
    if (pending.isAbandoned || pending.session.closed) return null;
    const reply = this.#local.blocking.read(this.#context, pending, command);
    if (reply === undefined) pending.session.loggedEnds();
    return reply;
  }

  /** Serves the blocked commands that wait for what the last command has changed, one of `cause`. */
  #serveWoken(cause?: Run): void {
    const context = this.#context;
    context.effects?.endCommand(context);
    this.#local.notifications.current = undefined;
    if (this.#waiters.hasReady) {
      context.beginCommand(0);
      this.#waiting.serve(
        cause,
        (tryServe) => this.#attempt(tryServe),
        (reply) => this.#digestReply(reply),
      );
      context.effects?.endCommand(context);
      this.#metadata.changes.recorder.endCommand("waiting");
    }
    this.#serveReads();
  }

  #digestReply(reply: Reply): void {
    this.#digest = digestReply(this.#digest, reply, this.#context.version);
  }

  #serveReads(): void {
    const { blocking } = this.#local;
    if (blocking.hasReadyReads) blocking.serveReads(this.#context, this.#attemptRead);
  }

  readonly #attemptRead: Attempt = (run) => {
    try {
      return run();
    } catch (error) {
      this.#context.beginCommand(0, true);
      return this.undo.readThrew(error);
    }
  };

  /** Runs a step that is not a command of the entry. */
  #attempt<T>(run: () => T): T | ErrorReply {
    const failure = this.#begins();
    if (failure !== undefined) return failure;
    this.#running = null;
    this.#limit.begin();
    const reply = run();
    this.#ends();
    return reply;
  }

  #endCommand({ name }: DataCommand, argv: readonly Bytes[], session?: Session): void {
    this.#local.applied(session);
    if (this.#context.isReplica && this.#waiters.size > 0) {
      this.#waiting.end(() => NO_MASTER_ANY_MORE, (reply) => this.#digestReply(reply));
    }
    const { shards } = this.#ops;
    if (shards.isSharded && (argv[0] === SHARD_NAME || argv[0] === REWAIT_NAME)) {
      this.#waiting.end(
        (waiter) => shardRefusal(shards, waiter.argv),
        (reply) => this.#digestReply(reply),
      );
    }
    // A move brings keys without a command of their tenants.
    if (argv[0] === SHARD_NAME && this.#shardState !== shards.state) {
      this.#shardState = shards.state;
      for (const { id } of this.#metadata.tenants.all) this.#local.tenantWrites?.(id);
    }
    const isWrapped = name === "idempotent";
    const inner = isWrapped ? withoutUser(argv)[3].toLowerCase() : name;
    this.#metadata.changes.recorder.endCommand(inner);
  }
}

function originOf({ node, incarnation }: Segment, sequence: number): Origin {
  return { node, incarnation, sequence };
}
