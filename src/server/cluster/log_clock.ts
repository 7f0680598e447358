import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/log.ts";
import type { Uptime } from "../../base/uptime.ts";
import { SINCE } from "../../state_versions.ts";
import type { RaftLog } from "../../storage/log/raft_log.ts";
import type { RedisOperations } from "../../storage/redis_operations.ts";
import { isDiskFull } from "../../storage/files.ts";
import { timeOfDayUs, type WallOffsets, withNewOffset } from "../../storage/wall_offsets.ts";
import type { Leadership } from "./role.ts";

export interface LogClockOptions {
  readonly clock: Clock;
  readonly ops: RedisOperations;
  readonly log: RaftLog;
  readonly logger: Logger;
  readonly uptime: () => Uptime | undefined;
}

/** Log time as one node reports it to another. */
export interface ReportedTime {
  readonly logTimeMs: number;
  /** The last term whose leader had to guess log time from its wall clock; 0 if none did. */
  readonly guessedIn: number;
}

/** The precision to which the clocks of two nodes agree. Smaller differences are ignored. */
export const CLOCK_PRECISION_MS = 20;
/** How long the wall clock must differ before the log adopts it, as it may soon be corrected. */
const ADOPT_WALL_CLOCK_MS = 2000;
/**
 * If the wall clock and the monotonic clock diverge by more than this, the wall clock was set. Also
 * the threshold for a pause of the process, and for adopting a peer's log time.
 */
const JUMP_MS = 500;
/** How often the clock record in the log is compared with the machine's uptime. */
const UPTIME_CHECK_MS = 1000;
/** For this long after a pause of the process, a peer's message may be as old as the pause. */
const BACKLOG_MS = 2000;
/**
 * The clock record is rewritten only if it is wrong by more than this. A restart may therefore
 * change log time by this much.
 */
export const CLOCK_RECORD_TOLERANCE_MS = 50;
/** If the leader's wall clock indicates a longer downtime than this, that clock is wrong. */
const DOWNTIME_MS_MAX = 400 * 24 * 3_600_000;

/**
 * This node's estimate of log time: the cluster's clock for expiry, which measures elapsed time,
 * and so is not affected when a wall clock is set (README.md, "Log time").
 *
 * The estimate is the monotonic clock plus `#logMinusMonotonicMs`. That offset comes from:
 * - the clock record in the log, if only the process has restarted. The record's `aheadMs` is log
 *   time minus the machine's uptime.
 * - the reports of peers (`onPeerTime`), of which the leader's is authoritative.
 * - the timestamps of applied entries, which are a lower bound.
 * - the leader's wall clock, as a last resort when no node knows log time. The term of this guess
 *   is reported with the time, so that the most recent guess wins.
 *
 * A second offset, `offsetMs`, converts log time to the time of day. The leader takes it from its
 * wall clock, and replicates it in its entries.
 *
 * Invariants:
 * - The returned log time is never before the time of the last applied entry. The estimate itself
 *   may be corrected backwards by a peer's report.
 * - A node reports log time, or timestamps entries with it, only when it has more than a lower
 *   bound (`#isKnown`).
 *
 * New data, and those of state machine version 1, take their log time from the wall clock of the
 * leader that raises their version. The thresholds above trade a prompt correction against reacting
 * to network delay or a transient clock error.
 */
export class LogClock {
  /** How often the wall clock was set while this process ran. */
  jumps = 0;
  /** By how much the wall clock was last set; negative if it was set back. */
  lastJumpMs = 0;
  readonly #options: LogClockOptions;
  /** -Infinity until there is an estimate. */
  #logMinusMonotonicMs = -Infinity;
  /** Whether this node knows the cluster's log time, rather than only a lower bound. */
  #isKnown = false;
  /** See ReportedTime. The latest guess wins, and a node that was down may have missed it. */
  #guessedInTerm = 0;
  /** Whether log time came from a peer other than the leader, whose message may have been slow. */
  #isFromFollower = false;
  /** The latest term in which this node has led and applied all earlier entries. */
  #lastLedTerm = 0;
  /** The term in which this node took log time from its wall clock, until the log has log time. */
  #startedInTerm: number | undefined;
  /** As of the last `tick`. It changes only when the wall clock is set. */
  #wallMinusMonotonicMs = NaN;
  /** When `recordRunning` was last called. */
  #tickedMs = Infinity;
  /** When the process last resumed after a pause. */
  #resumedMs = -Infinity;
  #uptimeCheckedMs = -Infinity;
  /** Since when the wall clock has differed from the offset in the log; Infinity if it agrees. */
  #differsSinceMs = Infinity;
  /** The wall clock offset that this leader puts in entries; undefined: the same as in the log. */
  #leaderWallOffsets: WallOffsets | undefined;
  /**
   * Whether the wall clock offset in the log predates the start of this process: no other node has
   * led since then, and this node has not compared the offset with its wall clock yet.
   */
  #isOffsetInherited = true;

  constructor(options: LogClockOptions) {
    this.#options = options;
    const { ops, log } = options;
    const { version, logTimeMs } = ops.applied;
    const uptime = options.uptime();
    const record = log.clockRecord;
    // Distrust an uptime that puts applied entries in the future. A container may report its own
    // uptime instead of the machine's.
    this.#isKnown = uptime !== undefined && uptime.boot === record?.boot &&
      uptime.ms + record.aheadMs > logTimeMs - JUMP_MS;
    // Before its first flush, state.db has version 1 although the log and the record are newer.
    const measuresElapsed = version >= SINCE.elapsedLogTime;
    if (!measuresElapsed && !this.#isKnown) return;
    // If the machine was rebooted since the last entry, at least its uptime has passed. But data
    // that were copied from another machine may be newer than the boot, so the wall clock caps this
    // lower bound.
    const passedMs = options.clock.wallMs() - ops.applied.wall.offsetMs - logTimeMs;
    const nowMs = this.#isKnown
      ? uptime!.ms + record!.aheadMs
      : logTimeMs + Math.min(uptime?.ms ?? 0, passedMs);
    this.#setTo(Math.max(nowMs, logTimeMs));
    // This lets `#detectJump` also find a clock that was set while the process was down.
    if (this.#isKnown && measuresElapsed) {
      this.#wallMinusMonotonicMs = this.#logMinusMonotonicMs + ops.applied.wall.offsetMs;
    }
    if (this.#isKnown) this.#guessedInTerm = record!.guessedIn ?? 0;
  }

  /** Whether this node may timestamp entries. Without log time, keys would expire early. */
  get isKnown(): boolean {
    return this.#isKnown;
  }

  /** The current log time in whole milliseconds. */
  nowMs(): number {
    return Math.max(this.#options.ops.applied.logTimeMs, Math.floor(this.#estimateMs()));
  }

  /** Log time now, to the microsecond, as entries carry it. */
  exactNowMs(): number {
    const { logTimeMs } = this.#options.ops.applied;
    return Math.max(logTimeMs, Math.floor(this.#estimateMs() * 1000) / 1000);
  }

  /** The time of day in Unix microseconds, on the same clock that logged commands see. */
  wallUs(exactNowMs: number = this.exactNowMs()): number {
    const { ops, clock } = this.#options;
    const { wall } = ops.applied;
    if (!this.#isKnown) return clock.wallUs();
    const isOffsetInLog = this.offsetMs() === wall.offsetMs;
    return timeOfDayUs(isOffsetInLog ? wall : this.#leaderWallOffsets!, exactNowMs);
  }

  /** How far the wall clock is ahead of log time, for the next entry. */
  offsetMs(): number {
    return (this.#leaderWallOffsets ?? this.#options.ops.applied.wall).offsetMs;
  }

  /** Log time for the peers; undefined while this node does not know it. */
  get timeForPeers(): ReportedTime | undefined {
    if (!this.#isKnown || this.#options.ops.applied.version < SINCE.elapsedLogTime) {
      return undefined;
    }
    return { logTimeMs: this.nowMs(), guessedIn: this.#guessedInTerm };
  }

  /**
   * Handles the log time that a peer has reported. A node that already knows log time accepts only
   * the leader's report. Without a leader, it also accepts a more recent guess, or a report that
   * was less delayed than the one it adopted.
   */
  onPeerTime(time: ReportedTime, isFromLeader: boolean, hasLeader: boolean): void {
    const { logTimeMs, guessedIn } = time;
    const peerLeadMs = logTimeMs - this.#estimateMs();
    const isLessDelayed = this.#isFromFollower && guessedIn === this.#guessedInTerm &&
      peerLeadMs > CLOCK_PRECISION_MS;
    const isBetter = isFromLeader ||
      (!hasLeader && (guessedIn > this.#guessedInTerm || isLessDelayed));
    if (this.#isKnown && !isBetter) return;
    // Ignore a report that was queued while this node was paused: it would revive expired keys.
    const isBehind = this.#isKnown && guessedIn === this.#guessedInTerm && peerLeadMs < -JUMP_MS;
    if (isBehind && this.#hasBacklog()) return;
    if (!this.#isKnown || isLessDelayed || Math.abs(peerLeadMs) > JUMP_MS) this.#setTo(logTimeMs);
    this.#guessedInTerm = guessedIn;
    this.#isFromFollower = !isFromLeader;
    this.#isKnown = true;
  }

  /**
   * Call after applying entries. `exactMs`: the timestamp of the last one. Returns true when this
   * leader first applies an entry of its own term, after which it knows log time.
   */
  onApplied({ isLeader, leader, term: ownTerm }: Leadership, exactMs = 0): boolean {
    const { logTimeMs, version, term } = this.#options.ops.applied;
    const isOwn = isLeader && term === ownTerm;
    if (!isLeader && leader !== 0) this.#isOffsetInherited = false;
    if (version >= SINCE.elapsedLogTime) {
      if (this.#startedInTerm !== undefined) this.#confirmStart(term);
      this.#followEntry(Math.max(logTimeMs, exactMs), term, isOwn);
    } else if (isOwn) this.#startFromWallClock();
    if (!isOwn) return false;
    this.#isKnown = true;
    this.#isFromFollower = false;
    const isNewTerm = term !== this.#lastLedTerm;
    this.#lastLedTerm = term;
    return isNewTerm;
  }

  /** Detects pauses of the process. A node with peers must call this several times a second. */
  recordRunning(monotonicMs: number): void {
    if (monotonicMs - this.#tickedMs > JUMP_MS) this.#resumedMs = monotonicMs;
    this.#tickedMs = monotonicMs;
  }

  /** When `tick` will make the log follow a changed wall clock, on the monotonic clock. */
  get dueMs(): number {
    return this.#differsSinceMs + ADOPT_WALL_CLOCK_MS;
  }

  /**
   * Checks the clocks. Returns true if the log needs a new timestamp: either `dueLogTimeMs` has
   * passed, or the wall clock's offset differs from the one in the log.
   */
  tick(isLeader: boolean, dueLogTimeMs: number): boolean {
    const { clock, ops } = this.#options;
    const monotonicMs = clock.monotonicMs();
    const wallMs = clock.wallMs();
    this.recordRunning(monotonicMs);
    this.#detectJump(wallMs - monotonicMs);
    const { version, wall } = ops.applied;
    if (version < SINCE.elapsedLogTime) return false;
    if (monotonicMs - this.#uptimeCheckedMs >= UPTIME_CHECK_MS) {
      this.#uptimeCheckedMs = monotonicMs;
      this.#options.log.betweenAppends(this.#recordUptime);
    }
    const nowMs = this.nowMs();
    if (isLeader) {
      // Read the wall clock again, because writing the clock record may have taken a while.
      if (this.#isKnown) this.#followWall(monotonicMs, nowMs, clock.wallMs() - nowMs);
    } else {
      this.#leaderWallOffsets = undefined;
      this.#differsSinceMs = Infinity;
    }
    return dueLogTimeMs <= nowMs || this.offsetMs() !== wall.offsetMs;
  }

  /** Advances the estimate to an applied entry's time. `isOwn`: this leader proposed the entry. */
  #followEntry(appliedMs: number, term: number, isOwn: boolean): void {
    // Tolerate 1 ms in a leader's own timestamps, which rounding may put ahead of its clock.
    if (appliedMs > this.#estimateMs() + (isOwn ? 1 : 0)) this.#setTo(appliedMs);
    // A leader that has applied an entry of its own term has applied all earlier entries. If it
    // still does not know log time, it must guess.
    if (isOwn && !this.#isKnown) this.#guessDowntime(term);
  }

  /** Sets log time to the wall clock, unless the data are already ahead of that clock. */
  #startFromWallClock(): void {
    const { logTimeMs, wall, term } = this.#options.ops.applied;
    this.#startedInTerm = term;
    const wallMs = this.#options.clock.wallMs();
    const nowMs = Math.max(logTimeMs, wallMs);
    this.#setTo(nowMs);
    this.#leaderWallOffsets = withNewOffset(wall, wallMs - nowMs, nowMs);
  }

  /** Discards the time from this node's wall clock if a later leader has started log time. */
  #confirmStart(appliedTerm: number): void {
    if (appliedTerm !== this.#startedInTerm) {
      this.#isKnown = false;
      this.#logMinusMonotonicMs = -Infinity;
      this.#leaderWallOffsets = undefined;
    }
    this.#startedInTerm = undefined;
  }

  #estimateMs(): number {
    return this.#options.clock.monotonicMs() + this.#logMinusMonotonicMs;
  }

  #setTo(logTimeMs: number): void {
    this.#logMinusMonotonicMs = logTimeMs - this.#options.clock.monotonicMs();
  }

  /** Whether the process was paused so recently that a peer's message may be stale. */
  #hasBacklog(): boolean {
    const nowMs = this.#options.clock.monotonicMs();
    return nowMs - this.#tickedMs > JUMP_MS || nowMs - this.#resumedMs < BACKLOG_MS;
  }

  /** Guesses log time when no node knows it. Only the wall clock shows how long all were down. */
  #guessDowntime(term: number): void {
    this.#guessedInTerm = term;
    const { ops, clock, logger } = this.#options;
    const downtimeMs = clock.wallMs() - ops.applied.wall.offsetMs - this.#estimateMs();
    logger.info("all machines were restarted: log time advances by the wall clock", {
      ms: Math.round(downtimeMs),
    });
    if (downtimeMs > 0 && downtimeMs <= DOWNTIME_MS_MAX) {
      this.#setTo(this.#estimateMs() + downtimeMs);
    }
    // Persist the guess now. The next entries carry it, so after a restart this node must not adopt
    // an older time from a peer.
    this.#isKnown = true;
    this.#recordUptime();
  }

  /** Counts and logs a change of the wall clock. */
  #detectJump(wallMinusMonotonicMs: number): void {
    const jumpMs = Math.round(wallMinusMonotonicMs - this.#wallMinusMonotonicMs);
    this.#wallMinusMonotonicMs = wallMinusMonotonicMs;
    // The negation also covers the first call, in which `jumpMs` may be NaN.
    if (!(Math.abs(jumpMs) > JUMP_MS)) return;
    this.jumps++;
    this.lastJumpMs = jumpMs;
    this.#options.logger.warn("wall clock was changed: relative expiries are not affected", {
      jumpMs,
    });
  }

  /** Stores how far log time is ahead of the uptime, for the next start of the process. */
  readonly #recordUptime = (): void => {
    const { log } = this.#options;
    const uptime = this.#options.uptime();
    if (uptime === undefined || !this.#isKnown) return;
    const { boot } = uptime;
    const aheadMs = Math.round(this.#estimateMs() - uptime.ms);
    const record = log.clockRecord;
    const guessedIn = this.#guessedInTerm;
    const isSame = record?.boot === boot &&
      Math.abs(record.aheadMs - aheadMs) <= CLOCK_RECORD_TOLERANCE_MS;
    if (isSame && (record.guessedIn ?? 0) === guessedIn) return;
    try {
      log.setClockRecord({ boot, aheadMs, guessedIn });
    } catch (error) {
      // With a full disk, the next check tries again.
      if (!isDiskFull(error)) throw error;
    }
  };

  /**
   * Adopts the leader's wall clock for the next entries if it has differed from the offset in the
   * log for ADOPT_WALL_CLOCK_MS, or immediately if it was set before the process started.
   */
  #followWall(monotonicMs: number, nowMs: number, offsetMs: number): void {
    const isInherited = this.#isOffsetInherited;
    this.#isOffsetInherited = false;
    if (Math.abs(offsetMs - this.offsetMs()) <= CLOCK_PRECISION_MS) {
      this.#differsSinceMs = Infinity;
    } else if (!isInherited && this.#differsSinceMs === Infinity) {
      this.#differsSinceMs = monotonicMs;
    } else if (isInherited || monotonicMs - this.#differsSinceMs >= ADOPT_WALL_CLOCK_MS) {
      const byMs = offsetMs - this.offsetMs();
      this.#options.logger.info("time of day follows the wall clock", { byMs });
      this.#differsSinceMs = Infinity;
      this.#leaderWallOffsets = withNewOffset(this.#options.ops.applied.wall, offsetMs, nowMs);
    }
  }
}
