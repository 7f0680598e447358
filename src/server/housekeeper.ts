import type { Clock, Timer } from "../base/clock.ts";
import type { Logger } from "../base/log.ts";
import { PROMPT_CHECK_MS } from "../constants.ts";
import { isDiskFull } from "../storage/files.ts";
import { isShort } from "./disk/disk_guard.ts";
import type { LogPurger, LogUsers } from "./cluster/log_purger.ts";
import type { NodeStorage } from "./node_storage.ts";
import { InitialScan } from "./search/initial_scan.ts";

/** Time for writes to state.db between two turns of the loop. */
const FLUSH_BUDGET_MS = 2;
/** The same, while changes come faster than they are written. */
const BACKLOG_BUDGET_MS = 5;
const PURGE_CHECK_MS = 100;
const ECONOMY_CHECK_MS = 1000;
const QUIET_MS = 5000;
/**
 * A period with fewer than USES key accesses is quiet. After RELEASE_AFTER_PERIODS quiet periods in
 * a row, memory is returned to the system.
 */
const USES = 50;
const RELEASE_AFTER_PERIODS = 8;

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
}

/** Background work: writes changes to state.db, and purges the log that state.db covers. */
export class Housekeeper {
  readonly #options: HousekeeperOptions;
  /** The end of the log when there was last nothing to flush and no space to release. */
  #tidyBytes = -1;
  readonly #scan: InitialScan;
  #timer: Timer | undefined;
  #stopped = false;
  #isDiskFull = false;
  #isLocked = false;
  #purgeCheckedMs = 0;
  #economyCheckedMs = 0;
  /** The time of the last check for idleness, and the uses of keys until then. */
  #lastCheck = { ms: 0, uses: 0 };
  /** The number of consecutive quiet periods. A node that has just started has garbage. */
  #quietPeriods = RELEASE_AFTER_PERIODS - 1;

  constructor(options: HousekeeperOptions) {
    const { storage: { ops, metadata }, clock, users, fatal } = this.#options = options;
    const mustWait = () => ops.isReplacing || ops.unwritten.isMuch || isShort(users.diskState());
    this.#scan = new InitialScan({ catalog: metadata.search, clock, mustWait, fatal });
  }

  /** Whether everything is flushed, and no more space can be released on a nearly full disk. */
  get isTidy(): boolean {
    return this.#options.storage.log.endBytes === this.#tidyBytes;
  }

  /** Starts the work that is due. Returns the next deadline. */
  tick(nowMs: number): number {
    const { storage: { ops }, users } = this.#options;
    ops.setClock(nowMs);
    if (nowMs - this.#purgeCheckedMs >= PURGE_CHECK_MS) {
      this.#purgeCheckedMs = nowMs;
      this.#keepSpace(nowMs).catch((error) => {
        if (this.#stopped) return;
        if (!isDiskFull(error)) return this.#options.fatal(error);
        // No space can be released now.
        this.#tidyBytes = this.#options.storage.log.endBytes;
      });
    }
    this.#scan.tick();
    this.#releaseWhenIdle(nowMs);
    const waitMs = this.#timer === undefined ? ops.flushWaitMs() : 0;
    if (this.#timer === undefined && waitMs === 0) this.#plan(0);
    const isDone = waitMs === Infinity && users.diskState() === "ample" &&
      this.#purgeCheckedMs === nowMs;
    // Idle times of keys count whole seconds.
    if (isDone) return (Math.floor(nowMs / 1000) + 1) * 1000;
    // Snapshots and exports may make a flush urgent meanwhile.
    return Math.min(
      nowMs + Math.max(waitMs, PROMPT_CHECK_MS),
      this.#purgeCheckedMs + PURGE_CHECK_MS,
    );
  }

  #releaseWhenIdle(ms: number): void {
    const last = this.#lastCheck;
    if (ms - last.ms < QUIET_MS) return;
    const { ops } = this.#options.storage;
    this.#lastCheck = { ms, uses: ops.memory.lookups + ops.changeCount };
    this.#quietPeriods = this.#lastCheck.uses - last.uses < USES ? this.#quietPeriods + 1 : 0;
    if (this.#quietPeriods !== RELEASE_AFTER_PERIODS) return;
    ops.shrinkMemory();
    this.#options.onIdle();
  }

  stop(): void {
    this.#stopped = true;
    this.#scan.stop();
    this.#timer?.cancel();
  }

  #plan(delayMs: number): void {
    if (this.#stopped) return;
    this.#timer = this.#options.clock.after(delayMs, () => {
      this.#timer = undefined;
      this.#step();
    });
  }

  #step(): void {
    if (this.#stopped) return;
    const { storage, logger, fatal, onStep } = this.#options;
    const { ops } = storage;
    try {
      const more = ops.flushStep(ops.unwritten.isMuch ? BACKLOG_BUDGET_MS : FLUSH_BUDGET_MS);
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
      if (more) this.#plan(0);
    } catch (error) {
      fatal(error);
    }
    onStep();
  }

  async #keepSpace(nowMs: number): Promise<void> {
    const { purger, users, storage } = this.#options;
    await purger.run(nowMs, users);
    if (this.#stopped) return;
    const { ops } = storage;
    const diskState = users.diskState();
    const isHurried = diskState !== "ample" && diskState !== "tight";
    if (isHurried || nowMs - this.#economyCheckedMs >= ECONOMY_CHECK_MS) {
      this.#economyCheckedMs = nowMs;
      ops.economize(diskState !== "ample");
      // Take the freed space before others do. But a flush that failed needs it first.
      if (diskState === "exhausted" && !ops.diskFull) { while (storage.reserve.restore()); }
    }
    const isTidy = purger.isTidy && ops.flushWaitMs() === Infinity;
    this.#tidyBytes = isTidy ? storage.log.endBytes : -1;
  }
}
