import { toBuffer } from "../../base/bytes.ts";
import type { Logger } from "../../base/log.ts";
import { testSwitch } from "../../base/test_switch.ts";
import { LOG_AGE_MAX_MS, LOG_BYTES_HARD_MAX, LOG_BYTES_SOFT_MAX } from "../../constants.ts";
import { decodeConfiguration, isReplica } from "../../raft/membership.ts";
import type { RaftStatus, SnapshotMeta } from "../../raft/types.ts";
import { type DiskState, isShort } from "../disk/disk_guard.ts";
import type { NodeStorage } from "../node_storage.ts";

/** A position up to which the log can be purged. */
interface Mark {
  readonly meta: SnapshotMeta;
  /** `log.endBytes` when the position was recorded. */
  readonly endBytes: number;
  /** When the position was recorded, on the monotonic clock. */
  readonly timeMs: number;
}

/** The other users of the log. */
export interface LogUsers {
  status(): RaftStatus;
  /** The first index that snapshots and their receivers need; Infinity without any. */
  snapshotHold(): number;
  /** The space on the disk. */
  diskState(): DiskState;
}

/** The size at which compaction begins. Tests set a smaller one. */
const SOFT_MAX_BYTES = Number(testSwitch("LOG_BYTES") ?? LOG_BYTES_SOFT_MAX);
/** The share of the file system that the log may use; four times as much if followers lag. */
const VOLUME_SHARE = 1 / 16;
/** On an exhausted disk, compaction starts at this share of the usual minimum size. */
const EXHAUSTED_SHARE = 1 / 8;
/** The interval between attempts to shrink the log's file. */
const SHRINK_INTERVAL_MS = 1000;
/** Limits the steps by which one check shrinks the log's file. Each takes a few milliseconds. */
const SHRINK_STEPS = 3;

/** The size at which purging of the log begins, on a file system of `volumeBytes`. */
export function logBytesOn(volumeBytes: number): number {
  return Math.min(SOFT_MAX_BYTES, volumeBytes * VOLUME_SHARE);
}

/**
 * Compacts the log: purges the entries that state.db durably covers, by size and age.
 *
 * The log keeps the newer half of its allowed size, for followers that were briefly disconnected.
 * It also keeps the entries that an active follower still needs, up to the hard limit, and the
 * entries after a snapshot until the receiver has caught up. As free space runs out, the log keeps
 * less and finally nothing, and its file is shrunk.
 *
 * Invariant: an entry is purged only after a state.db that includes it has been synced. Compaction
 * needs the configuration at the purged index, so the purger records candidate positions (`Mark`)
 * as flushes complete, about 16 for each allowed size of the log.
 */
export class LogPurger {
  readonly #storage: NodeStorage;
  readonly #logger: Logger;
  readonly #softMaxBytes: number;
  readonly #hardMaxBytes: number;
  /** A new `Mark` is recorded when the log has grown by this much. */
  readonly #markBytes: number;
  /** The recorded positions that are not purged yet, oldest first. */
  #marks: Mark[] = [];
  /** When free space is short: whether the log has released all the space that it can. */
  isTidy = false;
  #isPurging = false;
  #shrunkAtMs = -Infinity;
  /** The position of the last known flush, and where the log ended then. */
  #lastFlush = { index: 0, endBytes: 0 };

  /** `softMax`: bytes at which the log begins to be purged. */
  constructor(storage: NodeStorage, logger: Logger, softMax = SOFT_MAX_BYTES) {
    this.#storage = storage;
    this.#logger = logger;
    this.#softMaxBytes = softMax;
    this.#hardMaxBytes = softMax * (LOG_BYTES_HARD_MAX / LOG_BYTES_SOFT_MAX);
    this.#markBytes = softMax / 16;
  }

  /**
   * Purges the log if that is due, and shrinks its file if disk space is short. `nowMs` is on the
   * monotonic clock.
   */
  async run(nowMs: number, users: LogUsers): Promise<void> {
    this.#recordMark(nowMs);
    this.#hurryFlush();
    if (this.#isPurging) return;
    const diskState = users.diskState();
    const target = diskState === "ample"
      ? this.#dueTarget(nowMs, users)
      : this.#lastPurgeable(diskState, users);
    if (target !== undefined || diskState === "ample") this.isTidy = false;
    if (target !== undefined) await this.purgeTo(target);
    const isTooSoon = diskState === "tight" && nowMs - this.#shrunkAtMs < SHRINK_INTERVAL_MS;
    if (diskState !== "ample" && !isTooSoon) this.#shrink(nowMs, isShort(diskState));
  }

  /** Purges the entries up to `meta`, once the state that covers them is durable. */
  async purgeTo(meta: SnapshotMeta): Promise<void> {
    const { log, ops } = this.#storage;
    if (meta.index <= log.snapshot.index || meta.index > ops.durable.index) return;
    this.#isPurging = true;
    try {
      await this.#storage.syncState();
      // A snapshot may have been installed in the meantime.
      if (log.term(meta.index) !== meta.term) return;
      log.compact(meta);
      this.#marks = this.#marks.filter((mark) => mark.meta.index > meta.index);
      this.#logger.debug("log purged", { index: meta.index, bytes: log.bytes });
    } finally {
      this.#isPurging = false;
    }
  }

  /** The position up to which state.db has all entries. */
  get durable(): SnapshotMeta {
    const { index, term, configuration } = this.#storage.ops.durable;
    return {
      index,
      term,
      configuration: configuration === ""
        ? this.#storage.log.snapshot.configuration
        : decodeConfiguration(toBuffer(configuration)),
    };
  }

  /** The last position whose configuration is known, and that is after neither argument; if any. */
  positionUpTo(index: number, latest: SnapshotMeta): SnapshotMeta | undefined {
    if (index >= latest.index) return latest;
    const { log } = this.#storage;
    if (index <= log.snapshot.index) return undefined;
    const entriesBetween = log.entries(index + 1, latest.index + 1, this.#markBytes) ?? [];
    const hasSameMembers = entriesBetween.length === latest.index - index &&
      entriesBetween.every(({ kind }) => kind !== "configuration");
    if (hasSameMembers) return { ...latest, index, term: log.term(index)! };
    return this.#marks.findLast(({ meta }) => meta.index <= index)?.meta;
  }

  /**
   * Records the position of state.db as a `Mark`, if the log has grown enough since the last one.
   */
  #recordMark(timeMs: number): void {
    const { log, ops } = this.#storage;
    const last = this.#marks.at(-1);
    if (last !== undefined && log.endBytes - last.endBytes < this.#markBytes) return;
    if (ops.durable.index <= Math.max(log.snapshot.index, last?.meta.index ?? 0)) return;
    this.#marks.push({ meta: this.durable, endBytes: log.endBytes, timeMs });
  }

  /**
   * Makes the flush urgent when unflushed entries fill half of the log's allowed size. Such entries
   * cannot be purged, and if the same keys are written repeatedly, the log grows although there is
   * little to flush. While a large command is arriving, the hard limit applies instead.
   */
  #hurryFlush(): void {
    const { log, ops } = this.#storage;
    const { index } = ops.durable;
    if (index !== this.#lastFlush.index) this.#lastFlush = { index, endBytes: log.endBytes };
    // The running flush covers these entries. Another would write the same pages again.
    if (ops.unwritten.isFlushing) return;
    const bytesMax = (ops.hasPartialCommand ? this.#hardMaxBytes : this.#softMaxBytes) / 2;
    if (log.endBytes - this.#lastFlush.endBytes > bytesMax) ops.schedule.isUrgent = true;
  }

  /** The position to purge to while disk space is ample; undefined if no purge is due. */
  #dueTarget(nowMs: number, users: LogUsers): SnapshotMeta | undefined {
    const { log } = this.#storage;
    const isLong = log.bytes > this.#softMaxBytes;
    const isOld = (mark: Mark) => nowMs - mark.timeMs > LOG_AGE_MAX_MS;
    if (!isLong && (log.bytes < this.#markBytes || !this.#marks.some(isOld))) return undefined;
    const limit = this.#purgeLimitIndex(users, this.#hardMaxBytes);
    let target: Mark | undefined;
    for (const mark of this.#marks) {
      const isOlderHalf = isLong && log.endBytes - mark.endBytes >= this.#softMaxBytes / 2;
      const isDue = isOlderHalf || isOld(mark) || log.bytes > this.#hardMaxBytes;
      if (isDue && mark.meta.index <= limit) target = mark;
    }
    return target?.meta;
  }

  /** The furthest position that can be purged when disk space is short. */
  #lastPurgeable(diskState: DiskState, users: LogUsers): SnapshotMeta | undefined {
    const { log } = this.#storage;
    const bytesMin = diskState === "exhausted"
      ? this.#markBytes * EXHAUSTED_SHARE
      : this.#markBytes;
    if (log.bytes < bytesMin) return undefined;
    const { durable } = this;
    if (diskState !== "tight") return durable;
    const limit = this.#purgeLimitIndex(users, this.#softMaxBytes);
    if (durable.index <= limit) return durable;
    return this.#marks.findLast(({ meta }) => meta.index <= limit)?.meta;
  }

  /** Returns the space of purged entries to the file system, a part at each check. */
  #shrink(nowMs: number, isDiskShort: boolean): void {
    this.#shrunkAtMs = nowMs;
    for (let steps = 0; this.#storage.log.reclaim(isDiskShort); steps++) {
      if (steps < SHRINK_STEPS) continue;
      // More space can be reclaimed, so let the next check continue without the usual interval.
      this.#shrunkAtMs = -Infinity;
      return;
    }
    this.isTidy = this.#storage.log.bytes < this.#markBytes;
  }

  /**
   * The last index that may be purged. Followers and snapshots may retain up to `retainedBytesMax`.
   */
  #purgeLimitIndex(users: LogUsers, retainedBytesMax: number): number {
    const { log } = this.#storage;
    // Allow a snapshot to retain more. If the entries after it are purged during its transfer, the
    // whole state must be sent again. On a link that is faster than the writes, the log grows by
    // less than the size of the state during one transfer.
    const isAffordable = log.bytes < retainedBytesMax + this.#storage.stateBytes();
    let limit = isAffordable ? users.snapshotHold() : Infinity;
    if (log.bytes > retainedBytesMax) return limit;
    const { peers, configuration } = users.status();
    for (const { id, active, state, match } of peers) {
      // A slow replica must not prevent compaction. It gets a snapshot instead.
      if (isReplica(configuration, id)) continue;
      if (active && state !== "snapshot") limit = Math.min(limit, match);
    }
    return limit;
  }
}
