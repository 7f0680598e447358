import { Buffer } from "node:buffer";
import { type Clock, sleep } from "../../base/clock.ts";
import type { Logger } from "../../base/log.ts";
import { encodeConfiguration } from "../../raft/membership.ts";
import type { NodeStorage } from "../../server/node_storage.ts";
import { diskMarginBytes, WRITES_OF_A_FLUSH } from "../../server/disk/disk_guard.ts";
import type { SnapshotReader } from "../../storage/snapshots/reader.ts";
import type { SnapshotInfo } from "../../storage/snapshots/snapshot.ts";
import type { SnapshotUse } from "../../storage/snapshots/state_file.ts";

/** Snapshots leave this multiple of the disk's reserve free, so that writes are not refused. */
const RESERVES_KEPT = 2;
/**
 * The snapshots are aborted unless this share of the space that they hold is free in addition,
 * because a large flush needs much space in one step.
 */
const HELD_SHARE_KEPT = 1 / 4;
/** Snapshots that hold less than this share of the reserve are not the cause of a shortage. */
const HARMLESS_SHARE = 1 / 4;
/** After snapshots are closed, checkpoints get this time to empty the -wal file. */
const RECOVERY_MS = 2000;

export interface SnapshotSourceOptions {
  readonly storage: NodeStorage;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Whether state.db is being closed or replaced. */
  readonly isUnavailable: () => boolean;
  readonly onMade: () => void;
}

/**
 * Opens snapshots of this node's data, and aborts them before they fill the disk. An open snapshot
 * reads state.db in place, so the -wal file grows with every write until the snapshot is closed.
 * That growth is the space that the snapshots "hold".
 */
export class SnapshotSource {
  /**
   * The index after which the snapshot that is being made needs the log; Infinity if none is made.
   */
  hold = Infinity;
  /** How long it took to make the last snapshot, in milliseconds. */
  lastDurationMs = 0;
  readonly #options: SnapshotSourceOptions;
  #pendingSnapshot: Promise<unknown> | undefined;
  /** The value of `#stateBytes` before the first of the open snapshots. */
  #bytesBefore = 0;
  /** No new snapshot is made before this time, after snapshots were aborted for lack of space. */
  #pausedUntilMs = -Infinity;

  constructor(options: SnapshotSourceOptions) {
    this.#options = options;
  }

  /** Shares an open snapshot if one is suitable, or else makes a new one. The caller closes it. */
  async open(
    isSuitable: (info: SnapshotInfo) => boolean,
    use: SnapshotUse = "peer",
  ): Promise<SnapshotReader> {
    const { storage, clock, isUnavailable } = this.#options;
    for (;;) {
      if (isUnavailable()) throw new Error("the node is busy: try again");
      const shared = storage.maker.share(isSuitable, use);
      if (shared !== undefined) return shared;
      const waitMs = this.#pausedUntilMs - clock.monotonicMs();
      if (this.#pendingSnapshot !== undefined) await this.#pendingSnapshot;
      else if (waitMs > 0) await sleep(clock, waitMs);
      else break;
    }
    const made = this.#make(use).finally(() => {
      this.#pendingSnapshot = undefined;
      this.hold = Infinity;
    });
    this.#pendingSnapshot = made.catch(() => {});
    return await made;
  }

  /** Closes all snapshots. Resolves when nothing reads state.db for them any more. */
  async abortAll(reason: string): Promise<void> {
    const { maker } = this.#options.storage;
    maker.giveUp(reason);
    await this.#pendingSnapshot;
    // The snapshot that was being made may have been opened only in the meantime.
    maker.giveUp(reason);
  }

  /**
   * Aborts the open snapshots if writes need the space that they hold. `nowMs` is monotonic time.
   */
  tick(nowMs: number): void {
    const { storage: { maker, ops, disk, directory }, logger } = this.#options;
    if (!maker.isActive) return;
    const reserveBytes = diskMarginBytes(disk, directory.path);
    const heldBytes = this.#stateBytes() - this.#bytesBefore;
    if (heldBytes < reserveBytes * HARMLESS_SHARE && !ops.diskFull) return;
    const freeBytes = disk.freeBytes(directory.path);
    const neededBytes = ops.memory.dirtyBytes * WRITES_OF_A_FLUSH + ops.growthBytes +
      reserveBytes * RESERVES_KEPT + heldBytes * HELD_SHARE_KEPT;
    if (freeBytes >= neededBytes && !ops.diskFull) return;
    logger.warn("too little free disk space: open snapshots are abandoned", {
      freeBytes,
      heldBytes,
    });
    maker.giveUp(
      "the writes since its start need the free disk space; enlarge the volume, or try again " +
        "when there are fewer writes",
    );
    this.#pausedUntilMs = nowMs + RECOVERY_MS;
  }

  /** The space that state.db and its -wal file take after the next checkpoint. */
  #stateBytes(): number {
    const { storage } = this.#options;
    return storage.stateBytes() + storage.ops.growthBytes;
  }

  async #make(use: SnapshotUse): Promise<SnapshotReader> {
    const { storage: { log, ops, maker }, clock, logger, onMade } = this.#options;
    if (!maker.isActive) this.#bytesBefore = this.#stateBytes();
    this.hold = ops.durable.index;
    const startMs = clock.monotonicMs();
    const configuration = Buffer.from(encodeConfiguration(log.snapshot.configuration));
    const reader = await maker.make(configuration.toString("hex"), use);
    this.lastDurationMs = Math.round(clock.monotonicMs() - startMs);
    onMade();
    const { index, bytes } = reader.info;
    logger.info("snapshot made", { index, bytes, ms: this.lastDurationMs });
    return reader;
  }
}
