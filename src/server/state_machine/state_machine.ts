import { crc32 } from "node:zlib";
import { assert } from "../../base/assert.ts";
import { type Bytes, fromUint8Array } from "../../base/bytes.ts";
import { Prng } from "../../base/prng.ts";
import type { DataCommand } from "../../commands/command.ts";
import { DataContext, type Notifier } from "../../commands/data_context.ts";
import { commandMemoryBytes } from "../../commands/memory_limit.ts";
import { keysOf } from "../../commands/table.ts";
import { SCRIPT_TEXTS_BYTES_MAX } from "../../constants.ts";
import { decodeConfiguration, memberIds } from "../../raft/membership.ts";
import type { Entry } from "../../raft/types.ts";
import { SINCE } from "../../state_versions.ts";
import { expiredThroughMs } from "../../storage/expiry_rule.ts";
import {
  type AppliedState,
  NOTHING_APPLIED,
  type StateStorage,
} from "../../storage/redis_operations.ts";
import { withNewOffset } from "../../storage/wall_offsets.ts";
import type { Waiters } from "../features/blocked_clients/waiters.ts";
import { WaitingCommands } from "../features/blocked_clients/waiting_commands.ts";
import { applyNoop } from "../cluster/lost_writes.ts";
import { type Batch, decodeBatch, type Segment } from "../entries/batch.ts";
import { prefetchKeys } from "../entries/key_prefetch.ts";
import { withoutWrappers } from "../entries/run_as.ts";
import type { Metadata } from "../metadata.ts";
import { CallTimer } from "../metrics/metrics.ts";
import type { UntimedCommand } from "../metrics/stalls.ts";
import { PopCommands, type PopCounts } from "../features/pops/pop_commands.ts";
import { Pieces } from "../writes/pieces.ts";
import { type EntryApplier, Undo, type UndoOptions } from "../writes/undo.ts";
import { CommandRunner } from "./command_runner.ts";
import { deleteExpired, deleteExpiredBeforeWrite, type ExpiredCounts } from "./expiry.ts";
import { expiryLimit } from "../entries/expiry_limit.ts";
import { drainLegacyReplies } from "./legacy.ts";
import type { LocalReplies } from "./local_replies.ts";
import { Refusals } from "./refusals.ts";
import { type EntryProgress, progressOf, Steps } from "./steps.ts";
import { Wakeups } from "./wakeups.ts";
import { WorkLimit } from "./work_limit.ts";
import type { ReplayState } from "../replay_state.ts";
import { ProxySessionCommands } from "../features/proxy_sessions/session_commands.ts";
import { INPUT_FACTOR } from "../memory/budget.ts";
import { REPLICATED_LIMITS } from "../../storage/meters/replicated_limits.ts";

/** A command's position in the log. */
export interface LogPosition {
  readonly index: number;
  /** The number of the command in its entry. */
  readonly position: number;
}

/**
 * Applies committed entries to the data. For a batch, it advances log time, deletes some expired
 * keys, and then runs the commands of each segment.
 *
 * Invariants:
 * - Entries are applied in index order, without gaps.
 * - The same entries give the same data, replies and digest on every node. Time and randomness come
 *   only from the entry, and behaviour only from the state machine version.
 * - Log time never decreases.
 * - Each command takes effect at most once, and in the order of its node's sequence numbers.
 *   `origins` stores the last one of each node. Duplicates, commands after a gap and commands of an
 *   earlier incarnation are skipped (protocol.md, T3).
 * - A command that throws has no effect: it is undone, and its entry is applied again (see `Undo`).
 */
export class StateMachine implements EntryApplier {
  readonly undo: Undo;
  readonly replay: ReplayState;
  readonly #ops: StateStorage;
  readonly #metadata: Metadata;
  readonly #local: LocalReplies;
  readonly #context: DataContext;
  readonly #limit: WorkLimit;
  readonly #steps: Steps;
  readonly #timer: CallTimer;
  readonly #pieces: Pieces;
  readonly #pops: PopCommands;
  readonly #proxySessions: ProxySessionCommands;
  readonly #wakeups: Wakeups;
  readonly #commands: CommandRunner;
  /** The progress of the entry that is being applied, or was applied last. */
  #progress = progressOf(NOTHING_APPLIED, NOTHING_APPLIED);
  /** The node from which the segment came that is being applied, or was applied last. */
  #segmentNode = 0;
  /** Keys that expiry has deleted since the start. */
  expiredKeys = 0;
  /** Fields of hashes that expiry has deleted since the start. */
  expiredFields = 0;
  /** The part of `expiredKeys` that a write gave an expiry in the past, and so never stored. */
  expiredAtWrite = 0;
  /** Keys that were evicted since the start. */
  evictedKeys = 0;

  constructor(
    ops: StateStorage,
    metadata: Metadata,
    waiters: Waiters,
    local: LocalReplies,
    undoOptions: UndoOptions,
  ) {
    const { notifications } = local;
    this.#ops = ops;
    this.#metadata = metadata;
    this.#local = local;
    const context = this.#context = new DataContext(ops, new Prng(0), metadata);
    const replay = this.replay = notifications.replay;
    replay.listeners.add(() => {
      if (!replay.isActive) return;
      // Discard the messages and the context of the command that threw.
      notifications.retract();
      context.beginCommand(/* db */ 0);
    });
    context.countEvicted = (keys) => {
      if (!replay.isActive) this.evictedKeys += keys;
    };
    context.countExpired = () => {
      if (replay.isActive) return;
      this.expiredKeys++;
      this.expiredAtWrite++;
    };
    context.polls = local.polls;
    context.onFlush = () => notifications.flushed(context.tenantId);
    context.countForTenant = (tenant, event) => {
      if (!replay.isActive) local.countForTenant?.(tenant, event);
    };
    const undo = this.undo = new Undo(ops, undoOptions, this);
    const limit = this.#limit = new WorkLimit(ops.work);
    const steps = this.#steps = new Steps({ undo, limit, context, notifications });
    const timer = this.#timer = new CallTimer(() => local.monotonicMs());
    const pieces = this.#pieces = new Pieces(metadata.pieces);
    const { logger } = undoOptions;
    const pops = this.#pops = new PopCommands(metadata, context, local.pops, logger, replay);
    const waiting = new WaitingCommands(waiters, context, local.blocking, pops, replay);
    const proxySessions = this.#proxySessions = waiting.proxySessions = new ProxySessionCommands({
      metadata,
      context,
      pops,
      waiters,
      unblock: (waiter) => waiting.unblock(waiter),
    });
    const parts = { ops, metadata, context, local, steps, limit, pops };
    const wakeups = this.#wakeups = new Wakeups({ ...parts, undo, waiters, waiting });
    this.#commands = new CommandRunner({
      ...parts,
      timer,
      pieces,
      refusals: new Refusals(parts),
      waiting,
      wakeups,
      proxySessions,
    });
  }

  /**
   * Applies one entry, and gives the replies that this node's clients wait for. A command that
   * throws is undone, and answered with an error.
   */
  apply(entry: Entry): void {
    // Make space before each entry: no memory account shrinks between the entries of a turn, and a
    // node cannot refuse an entry.
    const fits = this.announce(entry.data.length);
    if (!fits) this.#metadata.scripting.dropCompiled();
    this.#local.notifications.isHolding = true;
    for (let isDone = false; !isDone;) {
      try {
        this.applyOnce(entry);
        isDone = true;
      } catch (error) {
        this.#local.ownMessages?.end();
        this.#steps.undoRunning(this.#progress, error);
      }
    }
    this.#local.notifications.isHolding = false;
    const { spentUnits } = this.#limit.tenants;
    if (spentUnits.size > 0) {
      spentUnits.forEach((units, tenant) => this.#local.chargeTenantWork?.(tenant, units));
    }
    this.undo.reloadIfNeeded();
    // Flush if needed. A node that catches up applies entries faster than it flushes, and each
    // entry may change much data.
    this.#ops.flushBeyond(fits ? this.#context.memoryBytes : 0);
  }

  /**
   * Tells the memory budget that entries of this size will be decoded, so that it can free memory
   * first. Returns false if the process still has too little.
   */
  announce(entryBytes: number): boolean {
    return this.#ops.work.pressure.reportAllocation(INPUT_FACTOR * entryBytes);
  }

  /**
   * Makes one attempt to apply an entry, and throws if a command throws. `apply` then undoes the
   * attempt and calls this method again. `Undo` also calls it to replay earlier entries.
   */
  applyOnce(entry: Entry): void {
    const progress = this.#beginEntry(entry);
    const { state } = progress;
    const { wall } = state;
    const { recorder } = this.#metadata.changes;
    const { touchCount } = recorder;
    if (entry.kind === "normal") {
      const batch = entry.local as Batch | undefined ?? decodeBatch(entry.data);
      this.#advanceTime(state, batch);
      this.#beginBatch(state, batch, entry.data);
      this.#expire(progress, batch);
      for (const segment of batch.segments) this.#applySegment(progress, segment);
    } else if (entry.kind === "noop") this.#applyNoop(state, entry);
    else if (entry.kind === "configuration") this.#applyConfiguration(state, entry);
    const changesNoData = entry.kind === "normal" && progress.keyCommands === progress.position &&
      recorder.touchCount === touchCount && state.wall === wall;
    this.#endEntry(state, entry, changesNoData);
  }

  #beginEntry(entry: Entry): EntryProgress {
    const { applied } = this.#ops;
    assert(entry.index === applied.index + 1, "entries are applied in order, each once");
    this.#progress = progressOf(entry, applied);
    this.#context.version = applied.version;
    this.#context.memoryBytes = commandMemoryBytes(this.#metadata.settings);
    this.#metadata.scripts.bytesMax = applied.version >= SINCE.scriptsWithinMemory
      ? REPLICATED_LIMITS.texts(this.#context.memoryBytes)
      : SCRIPT_TEXTS_BYTES_MAX;
    this.#limit.beginEntry(applied.version, this.#context.memoryBytes);
    return this.#progress;
  }

  /** Adopts the leader's timestamp from a batch. Log time never decreases. */
  #advanceTime(state: AppliedState, { timeMs, wallAheadMs }: Batch): void {
    // Ignore a version 1 timestamp after the upgrade, because it is wall-clock time.
    const hasUsableTime = state.version < SINCE.elapsedLogTime || wallAheadMs !== undefined;
    if (hasUsableTime) state.logTimeMs = Math.max(state.logTimeMs, Math.floor(timeMs));
    this.#context.exactNowMs = hasUsableTime ? timeMs : state.logTimeMs;
    if (wallAheadMs !== undefined) {
      state.wall = withNewOffset(state.wall, wallAheadMs, state.logTimeMs);
    }
  }

  /** Sets what the commands of a batch share. `data`: the batch as it is in the log. */
  #beginBatch(state: AppliedState, batch: Batch, data: Entry["data"]): void {
    const context = this.#context;
    state.digest = crc32(data, state.digest);
    context.beginEntry(state);
    context.tenantEffects = this.#local.effects?.beginEntry(state.version, context.memoryBytes);
    context.entryPrng = new Prng(batch.seed);
  }

  /** Deletes the keys, fields and stored replies whose time has passed. */
  #expire(progress: EntryProgress, batch: Batch): void {
    const { logTimeMs } = progress.state;
    const { recorder } = this.#metadata.changes;
    const throughMs = expiredThroughMs(this.#context.version, logTimeMs);
    // Suspend expiry while a slot move pauses writes. It would keep changing the keys that the move
    // is about to release.
    const isExpiryDue = this.#ops.nextExpiryMs() <= throughMs &&
      this.#ops.shards.pausedMove === undefined;
    if (isExpiryDue && this.#steps.next(progress) === undefined) {
      this.#steps.begin(progress);
      const startMs = this.#local.monotonicMs();
      const limit = expiryLimit(this.#context, batch);
      this.#countExpired(deleteExpired(this.#context, recorder, limit));
      this.#local.recordExpiryPass(this.#local.monotonicMs() - startMs);
      this.#steps.end(progress);
    }
    // While expired keys remain, each write first deletes the expired data of its own keys.
    const isBehind = isExpiryDue && this.#ops.nextExpiryMs() <= throughMs &&
      this.#context.version >= SINCE.expiredAsDeleted;
    this.#context.expireKeysOf = isBehind ? this.#expireKeysOf : undefined;
    if (this.#metadata.proxySessions.size > 0) {
      this.#proxySessions.expire(this.#ops.applied.logTimeMs);
    }
    if (recorder.listener !== undefined) this.#wakeups.serve(progress);
    if (this.#metadata.idempotency.size > 0) drainLegacyReplies(this.#context, logTimeMs);
  }

  readonly #expireKeysOf = (command: DataCommand, argv: readonly Bytes[]): void => {
    // A replica does not expire keys, because its source sends the deletions.
    if (this.#context.isReplica) return;
    const { recorder } = this.#metadata.changes;
    const keys = keysOf(command, withoutWrappers(argv));
    this.#countExpired(deleteExpiredBeforeWrite(this.#context, recorder, keys));
  };

  #countExpired({ keys, fields }: ExpiredCounts): void {
    if (this.replay.isActive) return;
    this.expiredKeys += keys;
    this.expiredFields += fields;
  }

  /**
   * Applies the commands of a segment (consecutive commands of one node) that were not applied
   * before, and records the last applied sequence number in `origins`. Stops early if the entry is
   * full, which means that its commands have used up its memory allowance.
   */
  #applySegment(progress: EntryProgress, segment: Segment): void {
    this.#segmentNode = segment.node;
    const { origins } = progress.state;
    const { node, incarnation, firstSequence, commands } = segment;
    const lastOrigin = origins.find((origin) => origin.node === node);
    if (lastOrigin !== undefined && lastOrigin.incarnation > incarnation) return;
    const isSameRun = lastOrigin !== undefined && lastOrigin.incarnation === incarnation;
    if (!isSameRun) this.#pieces.onRestarted(node);
    const appliedSequence = isSameRun ? lastOrigin.sequence : 0;
    const lastSequence = firstSequence + commands.length - 1;
    // Skip duplicates, and segments after a gap. Their node resends the missing commands and the
    // later ones, in order.
    if (lastSequence <= appliedSequence || firstSequence > appliedSequence + 1) return;
    let at = Math.max(0, appliedSequence + 1 - firstSequence);
    const isOwn = node === this.#local.node && incarnation === this.#local.incarnation;
    if (isOwn) this.#timer.start();
    for (; at < commands.length && !this.#limit.isFull; at++) {
      prefetchKeys(this.#ops, commands, at);
      this.#commands.apply(progress, segment, at, isOwn);
    }
    this.#commands.untimed = undefined;
    if (at < commands.length && !this.replay.isActive) this.#local.onDeferred?.(isOwn);
    const updated = origins.filter((origin) => origin !== lastOrigin);
    updated.push({ node, incarnation, sequence: firstSequence + at - 1 });
    progress.state.origins = updated;
  }

  /** The first entry of a term may record lost writes, and so start a new timeline. */
  #applyNoop(state: AppliedState, entry: Entry): void {
    if (state.version < SINCE.timelines) return;
    const startsTimeline = applyNoop(entry, this.#ops, this.#metadata.settings);
    if (startsTimeline) state.digest = crc32(entry.data, state.digest);
  }

  #applyConfiguration(state: AppliedState, { data }: Entry): void {
    state.configuration = fromUint8Array(data);
    this.#pieces.dropNonMembers(new Set(memberIds(decodeConfiguration(data))));
  }

  #endEntry(state: AppliedState, entry: Entry, changesNoData: boolean): void {
    // Recent entries stay in memory for peers, but their decoded batch is not needed any more.
    (entry as { local?: unknown }).local = undefined;
    this.#metadata.changes.endEntry(state.index, state.logTimeMs + state.wall.offsetMs);
    if (entry.kind === "normal") this.#local.effects?.endEntry(state.index);
    // A command may have raised the version.
    state.version = this.#context.version;
    this.#ops.setApplied(state, changesNoData);
    if (this.undo.hasFailedSteps) this.undo.onEntryApplied();
  }

  /** Serves this node's blocked reads after a snapshot is installed, as it may have their data. */
  onSnapshotInstalled(): void {
    this.#context.beginEntry(this.#ops.applied);
    this.#wakeups.serveReads();
  }

  /** Where keyspace events go. */
  set notifier(notifier: Notifier | undefined) {
    this.#context.notifier = notifier;
  }

  /** The keyspace hits and misses of this node's logged reads. */
  get lookups(): DataContext["lookups"] {
    return this.#context.lookups;
  }

  get popCounts(): Readonly<PopCounts> {
    return this.#pops.counts;
  }

  /** Log time of the entry applied last, to the microsecond. */
  get exactTimeMs(): number {
    return this.#context.exactNowMs;
  }

  /** The running command, if no reply reports its duration. Read it from the work listener. */
  get untimedCommand(): UntimedCommand | undefined {
    const name = this.#commands.untimed?.name;
    if (name === undefined) return undefined;
    return { ...this.position, name, tenant: this.#context.tenantId, node: this.#segmentNode };
  }

  /** The log position of the command applied last. Also valid while its reply is delivered. */
  get position(): LogPosition {
    return { index: this.#progress.state.index, position: this.#progress.position };
  }
}
