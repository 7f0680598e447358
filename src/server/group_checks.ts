import { BACKGROUND_CHECK_MS, PROMPT_CHECK_MS } from "../constants.ts";
import { DEFAULT_TENANT } from "../storage/databases.ts";
import { expiryLagMs } from "../storage/expiry_rule.ts";
import { DigestHistory } from "./cluster/digest_check.ts";
import type { RaftGroup, RaftGroupOptions } from "./group.ts";
import { LeaderWork } from "./leader_work.ts";
import { nextMetadataExpiryMs, nextMigrationMs } from "./metadata.ts";
import { AppliedWaiters } from "./reads/applied_waiters.ts";

/** How long a request waits at an isolated node, whose leader may be about to return. */
const ISOLATED_TIMEOUT_MS = 1000;
/** The time between entries while expired keys are left, so that each deletes only a few. */
const EXPIRY_STEP_MS = 2;

export interface GroupChecksOptions extends RaftGroupOptions {
  readonly group: RaftGroup;
  readonly leaderWork: LeaderWork;
  readonly digests: DigestHistory;
  readonly appliedWaiters: AppliedWaiters;
}

/** The timed work of a Raft group, apart from Raft's own. Each check returns its next deadline. */
export class GroupChecks {
  readonly #options: GroupChecksOptions;

  constructor(options: GroupChecksOptions) {
    this.#options = options;
  }

  /** Adds the checks to the node's deadlines. */
  start(): void {
    const { group, deadlines } = this.#options;
    deadlines.add((nowMs) => group.disk.tick(nowMs), PROMPT_CHECK_MS);
    deadlines.add((nowMs) => this.#checkRequests(nowMs), PROMPT_CHECK_MS);
    deadlines.add((nowMs) => this.#checkData(nowMs), PROMPT_CHECK_MS);
    deadlines.add((nowMs) => this.#exchangeReports(nowMs), BACKGROUND_CHECK_MS);
    deadlines.add((nowMs) => group.waiterDrops.check(nowMs), BACKGROUND_CHECK_MS);
    deadlines.add((nowMs) => group.diskStall.check(nowMs), BACKGROUND_CHECK_MS);
    deadlines.add((nowMs) => group.slowDisk.check(nowMs), BACKGROUND_CHECK_MS);
  }

  /** Fails the requests that have timed out, and retries those that wait. */
  #checkRequests(nowMs: number): number {
    const { group, appliedWaiters, snapshots, requestTimeoutMs } = this.#options;
    const { writes, coldWrites, reads } = group;
    const isIdle = writes.isIdle && !coldWrites.isActive && reads.isIdle;
    if (isIdle && appliedWaiters.isEmpty) return Infinity;
    // Requests with a deadline before this time fail. On an isolated node they fail sooner.
    const cutoffMs = group.loopTime.nowForTimeoutsMs(nowMs, requestTimeoutMs);
    const isolationMs = group.isIsolated ? Math.max(0, requestTimeoutMs - ISOLATED_TIMEOUT_MS) : 0;
    const awaitsLink = !group.isIsolated && writes.awaitsLink(nowMs, requestTimeoutMs);
    if (!awaitsLink) writes.abandonOverdue(cutoffMs + isolationMs, requestTimeoutMs);
    coldWrites.abandonOverdue(cutoffMs);
    reads.abandonOverdue(cutoffMs + isolationMs);
    // Without disk space, the entries that reads wait for would not come in time.
    const isOutOfSpace = group.disk.isLogFull || snapshots?.missingSpace !== undefined;
    if (isOutOfSpace) reads.refuseUnapplied(nowMs);
    appliedWaiters.tick(isOutOfSpace ? Infinity : nowMs);
    return nowMs + PROMPT_CHECK_MS;
  }

  /**
   * Starts the expiry, eviction and Redis replication that are due. Keys expire only when an entry
   * advances log time, so the leader proposes an empty entry when a key is due.
   */
  #checkData(nowMs: number): number {
    const { group, ops, metadata, time, leaderWork, scheduler } = this.#options;
    const { isLeader } = group.leadership;
    group.sources.tick(nowMs);
    group.dataLimits.updatePeak(nowMs);
    group.coldExpiry.tick(nowMs, () => time.nowMs());
    leaderWork.checkDataLimits();
    const expiryLogMs = isLeader && group.expiresActively
      ? Math.min(
        ops.nextExpiryMs() + expiryLagMs(ops.applied.version),
        nextMetadataExpiryMs(metadata),
        nextMigrationMs(metadata, ops.applied),
      )
      : Infinity;
    const needsEntry = time.tick(isLeader, expiryLogMs);
    if (!needsEntry) {
      const dueMs = Math.min(nowMs + expiryLogMs - time.nowMs(), time.dueMs);
      // Keys that expire close together share an entry.
      return Math.max(dueMs, nowMs + PROMPT_CHECK_MS);
    }
    if (!isLeader || group.isStopping || group.disk.isLogFull) return nowMs + PROMPT_CHECK_MS;
    const hasExpiryBacklog = expiryLogMs <= ops.applied.logTimeMs &&
      ops.shards.pausedMove === undefined;
    // Count the step from the last entry of any kind, because clients' entries delete keys too.
    const isStepDue = time.nowMs() - ops.applied.logTimeMs >= EXPIRY_STEP_MS;
    // Let a lagging flush catch up, because the names of deleted keys stay in memory until then.
    const awaitsFlush = this.#options.unwritten().needsThrottling && group.disk.acceptsData;
    if (!hasExpiryBacklog || (isStepDue && !awaitsFlush && !group.coldExpiry.isLoading)) {
      group.writes.proposeTick();
      scheduler.schedule();
    }
    return nowMs + (hasExpiryBacklog ? EXPIRY_STEP_MS : PROMPT_CHECK_MS);
  }

  /** Sends what other nodes and Redis servers expect regularly. */
  #exchangeReports(nowMs: number): number {
    const { group, log, digests } = this.#options;
    const { sources, replicas, useReports, memoryDurability } = group;
    sources.tick(nowMs);
    replicas.tick(nowMs);
    useReports.send();
    memoryDurability.tick(nowMs);
    // Start the log's worker thread early. Until it runs, the event loop would block on the fsyncs.
    if (group.levels.durabilityOf(DEFAULT_TENANT) === "memory") log.prepareWriter();
    if (group.leadership.isLeader) digests.announce(nowMs, memoryDurability.durableState);
    return sources.isInUse || replicas.isInUse ? nowMs + BACKGROUND_CHECK_MS : Infinity;
  }
}
