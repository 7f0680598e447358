import type { Clock, Timer } from "../base/clock.ts";
import type { Logger } from "../base/log.ts";
import { PROMPT_CHECK_MS } from "../constants.ts";
import { isDiskFull } from "../storage/files.ts";
import { isShort } from "./disk/disk_guard.ts";
import type { LogPurger, LogUsers } from "./cluster/log_purger.ts";
import type { NodeStorage } from "./node_storage.ts";
import { InitialScan } from "./features/search/initial_scan.ts";

/** The speeds of a flush. Each has the time budget of one step, and the pause after the step. */
const PACES = {
  /** While clients use keys. The pause also leaves gaps in the work of the worker thread. */
  gentle: { budgetMs: 0.25, pauseMs: 3 },
  /** Without clients, or when changes pile up or the disk needs space. */
  brisk: { budgetMs: 2, pauseMs: 0 },
  /** While changes come faster than they are written. */
  backlog: { budgetMs: 5, pauseMs: 0 },
} as const;
/** Clients count as active for this long after a key access. */
const ACTIVE_MS = 1000;
/** How often the log is checked for a purge, while entries arrive or disk space is low. */
const PURGE_CHECK_MS = 100;
/** How often the storage is told whether to save disk space, unless space is urgently needed. */
const ECONOMY_CHECK_MS = 1000;
/** The length of the periods in which key accesses are counted, to detect an idle node. */
const QUIET_PERIOD_MS = 5000;
/** A period with fewer key accesses than this is quiet. */
const QUIET_ACCESSES_MAX = 50;
/** After this many quiet periods in a row, memory is returned to the system. */
const RELEASE_AFTER_PERIODS = 8;
/** After that release, `onStillIdle` is called once in this many quiet periods. */
const STILL_IDLE_PERIODS = 24;

export interface HousekeeperOptions {
  readonly storage: NodeStorage;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly purger: LogPurger;
  readonly users: LogUsers;
  readonly fatal: (error: unknown) => void;
  /** Called after each step of writing to state.db. */
  readonly onStep: () => void;
  /** Called when keys have hardly been used for 40 seconds, or since the start. */
  readonly onIdle: () => void;
  /** Called every two minutes after `onIdle`, while the node stays idle. */
  readonly onStillIdle: () => void;
}

/**
 * Runs the storage's background work, in steps that are short enough not to delay clients. It
 * flushes changes to state.db, purges the log that state.db covers, advances the initial scans of
 * search indexes, and releases memory when the node is idle.
 */
export class Housekeeper {
  /** The duration of all steps so far, in milliseconds. */
  workedMs = 0;
  readonly #options: HousekeeperOptions;
  /** The end of the log when there was last nothing to flush and no space to release. */
  #tidyLogEndBytes: number | undefined;
  readonly #initialScan: InitialScan;
  #timer: Timer | undefined;
  #stopped = false;
  #isDiskFull = false;
  #isLocked = false;
  #purgeCheckedMs = 0;
  #economyCheckedMs = 0;
  /** The time of the last idleness check, and the count of key accesses then. */
  #lastIdleCheck = { atMs: 0, keyAccesses: 0 };
  /** The count of key accesses at the last step or check. */
  #seenKeyAccesses = 0;
  /** When that count was last seen to grow. */
  #lastKeyAccessMs = -Infinity;
  /**
   * The number of consecutive quiet periods. It starts high, so that the garbage from startup is
   * released soon.
   */
  #quietPeriods = RELEASE_AFTER_PERIODS - 1;

  constructor(options: HousekeeperOptions) {
    this.#options = options;
    const { storage: { ops, metadata }, clock, users, fatal } = options;
    const mustWait = () =>
      ops.isReplacing || ops.unwritten.needsThrottling || isShort(users.diskState());
    this.#initialScan = new InitialScan({ catalog: metadata.search, clock, mustWait, fatal });
  }

  /** Whether everything is flushed, and no more space can be released on a nearly full disk. */
  get isTidy(): boolean {
    return this.#options.storage.log.endBytes === this.#tidyLogEndBytes;
  }

  /** Starts the work that is due. Returns the next deadline. */
  tick(nowMs: number): number {
    const { storage: { ops, scans }, users } = this.#options;
    ops.setClock(nowMs);
    if (nowMs - this.#purgeCheckedMs >= PURGE_CHECK_MS) {
      this.#purgeCheckedMs = nowMs;
      scans.setPace(this.#isGentle(nowMs));
      this.#reclaimSpace(nowMs).catch((error) => {
        if (this.#stopped) return;
        if (!isDiskFull(error)) return this.#options.fatal(error);
        // No space can be released now.
        this.#tidyLogEndBytes = this.#options.storage.log.endBytes;
      });
    }
    this.#initialScan.tick();
    this.#releaseWhenIdle(nowMs);
    const waitMs = this.#timer === undefined ? ops.flushWaitMs() : 0;
    if (this.#timer === undefined && waitMs === 0) this.#scheduleStep(0);
    const flushDueMs = nowMs + Math.max(waitMs, PROMPT_CHECK_MS);
    if (users.diskState() !== "ample") {
      return Math.min(flushDueMs, this.#purgeCheckedMs + PURGE_CHECK_MS);
    }
    // Wake at each full second, because the idle times of keys are counted in seconds.
    return Math.min(flushDueMs, (Math.floor(nowMs / 1000) + 1) * 1000);
  }

  #releaseWhenIdle(nowMs: number): void {
    const last = this.#lastIdleCheck;
    if (nowMs - last.atMs < QUIET_PERIOD_MS) return;
    const { ops } = this.#options.storage;
    this.#lastIdleCheck = { atMs: nowMs, keyAccesses: this.#keyAccesses };
    const isQuiet = this.#lastIdleCheck.keyAccesses - last.keyAccesses < QUIET_ACCESSES_MAX;
    this.#quietPeriods = isQuiet ? this.#quietPeriods + 1 : 0;
    const periodsSinceRelease = this.#quietPeriods - RELEASE_AFTER_PERIODS;
    if (periodsSinceRelease > 0 && periodsSinceRelease % STILL_IDLE_PERIODS === 0) {
      this.#options.onStillIdle();
    }
    if (periodsSinceRelease !== 0) return;
    ops.shrinkMemory();
    this.#options.onIdle();
  }

  get #keyAccesses(): number {
    const { ops } = this.#options.storage;
    return ops.memory.lookups + ops.changeCount;
  }

  stop(): void {
    this.#stopped = true;
    this.#initialScan.stop();
    this.#timer?.cancel();
  }

  #scheduleStep(delayMs: number): void {
    if (this.#stopped) return;
    this.#timer = this.#options.clock.after(delayMs, () => {
      this.#timer = undefined;
      this.#step();
    });
  }

  #step(): void {
    if (this.#stopped) return;
    const { storage: { ops }, clock, fatal, onStep } = this.#options;
    const startMs = clock.monotonicMs();
    try {
      const { budgetMs, pauseMs } = PACES[this.#pace(startMs)];
      const hasMore = ops.flushStep(budgetMs);
      this.#seenKeyAccesses = this.#keyAccesses;
      this.workedMs += clock.monotonicMs() - startMs;
      this.#logFlushProblems();
      if (hasMore) this.#scheduleStep(ops.flusher.isActive ? pauseMs : 0);
    } catch (error) {
      fatal(error);
    }
    onStep();
  }

  /** Logs when state.db becomes full or locked, and when that ends. */
  #logFlushProblems(): void {
    const { storage: { ops }, logger } = this.#options;
    if (ops.retry.isStuck !== this.#isDiskFull) {
      this.#isDiskFull = ops.retry.isStuck;
      if (this.#isDiskFull) logger.error("disk full: state.db cannot be written");
      else logger.info("state.db can be written again");
    }
    if (ops.retry.isLocked !== this.#isLocked) {
      this.#isLocked = ops.retry.isLocked;
      if (this.#isLocked) logger.warn("state.db is locked by another program: flushes wait");
      else logger.info("state.db is unlocked again");
    }
  }

  #pace(nowMs: number): keyof typeof PACES {
    const { unwritten } = this.#options.storage.ops;
    if (unwritten.needsThrottling) return "backlog";
    return this.#isGentle(nowMs) && !unwritten.isPilingUp ? "gentle" : "brisk";
  }

  /** Whether to work slowly: clients are active, and the disk has enough space for the delay. */
  #isGentle(nowMs: number): boolean {
    if (this.#keyAccesses !== this.#seenKeyAccesses) this.#lastKeyAccessMs = nowMs;
    this.#seenKeyAccesses = this.#keyAccesses;
    return nowMs - this.#lastKeyAccessMs < ACTIVE_MS && this.#options.users.diskState() === "ample";
  }

  async #reclaimSpace(nowMs: number): Promise<void> {
    const { purger, users, storage } = this.#options;
    await purger.run(nowMs, users);
    if (this.#stopped) return;
    const { ops } = storage;
    const diskState = users.diskState();
    const isSpaceUrgent = diskState !== "ample" && diskState !== "tight";
    if (isSpaceUrgent || nowMs - this.#economyCheckedMs >= ECONOMY_CHECK_MS) {
      this.#economyCheckedMs = nowMs;
      ops.economize(diskState !== "ample");
      // Refill the reserve before other programs take the freed space, unless a failed flush needs
      // it.
      if (diskState === "exhausted" && !ops.diskFull) {
        while (storage.reserve.refillPart()) continue;
      }
    }
    const isTidy = purger.isTidy && ops.flushWaitMs() === Infinity;
    this.#tidyLogEndBytes = isTidy ? storage.log.endBytes : undefined;
  }
}
