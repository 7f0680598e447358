import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/log.ts";
import type { Disk } from "../../storage/disk_interface.ts";
import type { NodeStorage } from "../node_storage.ts";

/**
 * The cap on the safety _margin_: space that is kept free, so that everything accepted can always
 * be written.
 */
const MARGIN_BYTES_MAX = 32 * 1024 * 1024;
/** Below that cap, the margin is this fraction of the file system. */
const MARGIN_SHARE = 0.05;
/** With less than this fraction of the margin free, the next append may fail. */
const EXHAUSTED_SHARE = 0.25;
/** With less than this multiple of the margin free, the node deletes all that it does not need. */
const TIGHT_MARGINS = 4;
const CHECK_INTERVAL_MS = 100;
/** The check interval while space is low, as a burst of writes can fill it quickly. */
const CHECK_INTERVAL_MS_MIN = 10;
/** Free space is checked immediately once this fraction of the margin has been logged. */
const CHECK_SHARE = 1 / 8;
/** The number of parts of the reserve file that are reallocated at each check. */
const PARTS_PER_CHECK = 16;
/** A flush writes data twice: to the -wal file, and then to state.db. */
export const WRITES_OF_A_FLUSH = 2;
/** A command is written twice to the log, and then twice to state.db. */
const WRITES_OF_A_COMMAND = 4;

/** The longest time that writes wait for the node to shrink its files. */
export const SHRINK_WAIT_MS = 3000;
/** A shortage of space ends when this multiple of the margin is free. */
const RECOVERED_MARGINS = 1.25;

/**
 * - `ample`: there is nothing to do.
 * - `tight`: the node drops the log that it keeps only for slow followers and backups.
 * - `crowded`: writes wait, as there may be space for them once the node has shrunk its files.
 * - `low`: nothing new should be accepted.
 * - `exhausted`: even data that other nodes have accepted may find no space on this one.
 */
export type DiskState = "ample" | "tight" | "crowded" | "low" | "exhausted";

/** Whether nothing new should be accepted. */
export function isShort(diskState: DiskState): boolean {
  return diskState === "low" || diskState === "exhausted";
}

/** The number of bytes that should stay free on the file system that holds `path`. */
export function diskMarginBytes(disk: Disk, path: string): number {
  return Math.min(MARGIN_BYTES_MAX, disk.totalBytes(path) * MARGIN_SHARE);
}

/** The free space on the file system of the data directory, for what will be written to it. */
export interface LocalDisk {
  readonly state: DiskState;
  /** The size of the commands that still fit, in the log and in state.db. */
  readonly spareBytes: number;
  /** The total number of bytes ever appended to the log. */
  readonly loggedBytes: number;
  /** Whether an entry of this size can be written and then flushed, ignoring the margin. */
  canWriteEntry(bytes: number): boolean;
  /** Asks the node to shrink its files soon, because a command waits for space. */
  requestShrink(): void;
  /** Measures the free space if that is due; `nowMs` on a monotonic clock. */
  tick(nowMs: number): void;
}

export interface DiskGuardOptions {
  readonly storage: Pick<NodeStorage, "disk" | "directory" | "reserve" | "ops" | "log">;
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly logger: Logger;
  /** Called when writes need no longer wait for the node to shrink its files. */
  readonly onShrunk: () => void;
  /** Whether the node has already freed all the space that it can. */
  readonly isTidy: () => boolean;
}

/**
 * Measures the free space on the file system of the data directory, and classifies it as a
 * `DiskState`. Two things protect against a full disk: the margin, which is only left unused, and
 * the _reserve_, a preallocated file whose space is released when a write fails. The guard refills
 * the reserve when there is space.
 */
export class DiskGuard implements LocalDisk {
  readonly #options: DiskGuardOptions;
  readonly #marginBytes: number;
  #checkedAtMs = -Infinity;
  #loggedBytesAtCheck = 0;
  /** The free space at the last check. */
  freeBytes = 0;
  /** When the current shortage of space began; Infinity if there is none. */
  #crowdedSinceMs = Infinity;
  #diskState: DiskState = "ample";
  /** The free space at the last check, less the data that was still to be written to state.db. */
  #netFreeBytes = Infinity;
  /** Whether `requestShrink` was called since the last measurement. */
  #isShrinkRequested = false;

  constructor(options: DiskGuardOptions) {
    this.#options = options;
    this.#marginBytes = diskMarginBytes(options.storage.disk, options.storage.directory.path);
  }

  get state(): DiskState {
    const { clock, storage } = this.#options;
    // Fast writes can fill a disk between two periodic checks. Test the log's growth and not the
    // clock, because every request calls this getter.
    if (this.#isCheckOverdue) this.tick(clock.monotonicMs());
    return storage.ops.diskFull && !isShort(this.#diskState) ? "low" : this.#diskState;
  }

  /** The state according to the last measurement alone, ignoring a failed flush. */
  get measuredState(): DiskState {
    return this.#diskState;
  }

  get spareBytes(): number {
    const bytes = (this.#netFreeBytes - this.#marginBytes * EXHAUSTED_SHARE) / WRITES_OF_A_COMMAND;
    return bytes - this.#loggedSinceCheckBytes;
  }

  get loggedBytes(): number {
    return this.#options.storage.log.endBytes;
  }

  canWriteEntry(bytes: number): boolean {
    const spare = this.#netFreeBytes - this.#loggedSinceCheckBytes * WRITES_OF_A_COMMAND;
    // Allow the use of the reserve. Other processes may have filled the disk since the entry was
    // accepted, and deletions are queued behind the entry.
    const bytesMax = Math.max(spare, this.#options.storage.reserve.bytesFor("append"));
    return bytes * WRITES_OF_A_FLUSH < bytesMax;
  }

  requestShrink(): void {
    this.#isShrinkRequested = true;
  }

  /** The number of bytes appended to the log since the last check. */
  get #loggedSinceCheckBytes(): number {
    return this.loggedBytes - this.#loggedBytesAtCheck;
  }

  /** Whether so much was logged since the last check that the next one is due immediately. */
  get #isCheckOverdue(): boolean {
    return this.#loggedSinceCheckBytes > this.#marginBytes * CHECK_SHARE;
  }

  tick(nowMs: number): void {
    const isAmple = this.#diskState === "ample";
    const intervalMs = isAmple ? CHECK_INTERVAL_MS : CHECK_INTERVAL_MS_MIN;
    if (nowMs - this.#checkedAtMs < intervalMs && !this.#isCheckOverdue) return;
    this.#checkedAtMs = nowMs;
    this.#loggedBytesAtCheck = this.loggedBytes;
    const { storage, logger, onShrunk } = this.#options;
    const previousState = this.#diskState;
    const diskState = this.#diskState = this.#measure(nowMs);
    if (diskState === "crowded") storage.ops.schedule.isUrgent = true;
    else if (previousState === "crowded") onShrunk();
    const { freeBytes } = this;
    if (diskState !== previousState) logger.debug("disk state changed", { diskState, freeBytes });
    if (isShort(diskState) === isShort(previousState)) return;
    const warning = "disk nearly full: writes that add data are refused, deletions are accepted";
    if (isShort(diskState)) logger.warn(warning, { freeBytes });
    else logger.info("disk has free space again: all writes are accepted", { freeBytes });
  }

  /**
   * Measures the free space, refills the reserve, and returns the new state. When the margin is
   * first used, the state is `crowded` for up to SHRINK_WAIT_MS, while the node may still free
   * space. If that does not help, it becomes `low` or `exhausted`.
   */
  #measure(nowMs: number): DiskState {
    const { storage: { disk, directory, reserve, ops }, isTidy } = this.#options;
    const free = this.freeBytes = disk.freeBytes(directory.path);
    const growth = ops.growthBytes;
    const freeAfterFlush = free - ops.memory.dirtyBytes * WRITES_OF_A_FLUSH;
    this.#netFreeBytes = freeAfterFlush - growth;
    const isShrinkRequested = this.#isShrinkRequested;
    this.#isShrinkRequested = false;
    if (free > this.#marginBytes + reserve.missingBytes) {
      for (let part = 0; part < PARTS_PER_CHECK; part++) if (!reserve.refillPart()) break;
    }
    const freeMargins = free / this.#marginBytes;
    // An exhausted quota shows only in failed writes, which spend the reserve. `growth` is what the
    // next checkpoint adds to state.db. If that does not fit, only deletions can help.
    const hasEnoughSpace = freeMargins >= (isShort(this.#diskState) ? RECOVERED_MARGINS : 1) &&
      !reserve.isSpent &&
      growth <= free;
    if (hasEnoughSpace) this.#crowdedSinceMs = Infinity;
    else if (this.#crowdedSinceMs === Infinity) this.#crowdedSinceMs = nowMs;
    const mayShrink = !isShort(this.#diskState) && !isTidy() &&
      nowMs - this.#crowdedSinceMs < SHRINK_WAIT_MS;
    if (!hasEnoughSpace && mayShrink) return "crowded";
    if (freeMargins < EXHAUSTED_SHARE) return "exhausted";
    if (!hasEnoughSpace) return "low";
    if (freeAfterFlush < this.#marginBytes) return "crowded";
    return freeMargins < TIGHT_MARGINS || isShrinkRequested ? "tight" : "ample";
  }
}
