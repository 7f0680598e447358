import { Buffer } from "node:buffer";
import type { SnapshotCounts } from "../../server/metrics/metrics.ts";
import type { ClusterView } from "../../commands/server/cluster_view.ts";
import { type Clock, sleep } from "../../base/clock.ts";
import { messageOf } from "../../base/errors.ts";
import type { Logger } from "../../base/log.ts";
import { RepeatedLines } from "../../base/repeated_lines.ts";
import { SNAPSHOT_IDLE_MS } from "../../constants.ts";
import { decodeConfiguration, isReplica } from "../../raft/membership.ts";
import type { NodeId, SnapshotMeta } from "../../raft/types.ts";
import type { LogPurger } from "../../server/cluster/log_purger.ts";
import type { RaftGroup } from "../../server/group.ts";
import type { NodeStorage } from "../../server/node_storage.ts";
import type { MissingSpace, SnapshotService } from "../../server/cluster/snapshot_service.ts";
import { crashPoint } from "../../storage/crash_point.ts";
import type { SnapshotInfo } from "../../storage/snapshots/snapshot.ts";
import type { SnapshotReader } from "../../storage/snapshots/reader.ts";
import type { SnapshotUse } from "../../storage/snapshots/state_file.ts";
import { isDiskFull } from "../../storage/files.ts";
import { awaitFlush } from "../../storage/keys/await_flush.ts";
import type { PeerConnection } from "../../transport/peer_connection.ts";
import type { FrameHandler } from "../../transport/peers.ts";
import { CatchUps } from "./catch_ups.ts";
import { SnapshotIntake } from "./intake.ts";
import { PeerRefusal, SnapshotSender } from "./sender.ts";
import { SnapshotSource } from "./source.ts";

/** How long a backup waits for the fsyncs of entries that were committed in memory. */
const SYNC_WAIT_MS = 3000;
/** A backup stops waiting for the deletion of expired keys if no entry is applied for this long. */
const EXPIRY_WAIT_MS = 1000;
/** The pause between two checks in these waits. */
const POLL_MS = 10;

export interface SnapshotsOptions {
  readonly storage: NodeStorage;
  readonly purger: LogPurger;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Opens a connection to a member for a snapshot transfer. */
  readonly open: (node: NodeId, handler: FrameHandler) => Promise<PeerConnection>;
  readonly fatal: (error: unknown) => void;
  /** How long a received snapshot, or a part of one, is kept without use. */
  readonly snapshotIdleMs?: number;
  /** Returns the index after which the backup still needs the log, which limits compaction. */
  readonly backupHold?: () => number;
}

/** The snapshot transfer to one peer. */
interface Transfer {
  /** Set once the snapshot is made. */
  sender: SnapshotSender | undefined;
  /** The transfer needs the log after this index. */
  index: number;
  isOver: boolean;
  /**
   * True if the peer is a replica that gets its log from this node (../peers/feed.ts). False if
   * this node sends the snapshot as the leader.
   */
  readonly isFed: boolean;
  /** The snapshot, once the peer has received all of it. */
  received: SnapshotMeta | undefined;
  /** When the replica last asked for the snapshot. Used only if `isFed`. */
  askedMs: number;
}

/** The pause after a failed transfer. It doubles with each failure, up to RETRY_MS_MAX. */
const RETRY_MS_MIN = 250;
const RETRY_MS_MAX = 10_000;
/**
 * The pause after a failure is at least this multiple of the time that making the last snapshot
 * took, because making one reads all data.
 */
const RETRY_PAUSE_FACTOR = 4;
/** An interrupted transfer keeps its snapshot open for this long, so that it can resume. */
const RESUME_MS = 30_000;
/** How often the pause after a failed transfer checks whether the peer has free space again. */
const PAUSE_STEP_MS = 100;
const DISK_FULL_RETRY_MS = 250;
/** Pause between checks whether the log is written, before a snapshot replaces it. */
const WRITE_WAIT_MS = 5;
/**
 * A transfer to a fed replica, and the log that it needs, are kept this long after its last
 * request.
 */
const FED_HOLD_MS = 10_000;
/** How long RAFT.SNAPSHOT waits until followers and the backup have the entries to be purged. */
const RELEASE_WAIT_MS = 3000;

/**
 * Makes, sends, receives and installs the snapshots of one node: see README.md. There is at most
 * one transfer to each peer. `hold` keeps the log after a snapshot from being purged until its
 * receiver has caught up, because the transfer would otherwise have to start again.
 */
export class Snapshots implements SnapshotService {
  readonly counts: SnapshotCounts = { made: 0, sent: 0, installed: 0 };
  readonly catchUps: CatchUps;
  /** Set while this node needs a snapshot, and has too little free space to receive it. */
  missingSpace: MissingSpace | undefined;
  readonly #options: SnapshotsOptions;
  readonly #repeatedLines: RepeatedLines;
  readonly #intake: SnapshotIntake;
  readonly #source: SnapshotSource;
  /** The snapshots of interrupted transfers. */
  readonly #interrupted = new Map<NodeId, { reader: SnapshotReader; untilMs: number }>();
  readonly #transfers = new Map<NodeId, Transfer>();
  readonly #retryMs = new Map<NodeId, number>();
  #group: RaftGroup | undefined;
  /** When a received snapshot was last in use. It is deleted after `snapshotIdleMs` without use. */
  #lastUsedMs = 0;
  #isInstalling = false;
  /** When the running installation began, and how long the finished ones took. */
  readonly #installTime = { startMs: 0, finishedMs: 0 };
  #isStopped = false;

  constructor(options: SnapshotsOptions) {
    const { storage, logger, fatal, clock } = options;
    this.#options = options;
    this.#repeatedLines = new RepeatedLines(logger, clock);
    this.catchUps = new CatchUps(storage.log);
    this.#intake = new SnapshotIntake({ clock, store: storage.snapshots, logger, fatal });
    this.#source = new SnapshotSource({
      storage,
      clock,
      logger,
      isUnavailable: () => this.#isStopped || this.#isInstalling,
      onMade: () => this.counts.made++,
    });
  }

  attach(group: RaftGroup): void {
    this.#group = group;
    this.#lastUsedMs = group.monotonicMs();
  }

  accept(connection: PeerConnection): FrameHandler {
    return this.#intake.accept(connection);
  }

  /** The index after which snapshots in progress still need the log; Infinity if none does. */
  hold(): number {
    let hold = Math.min(this.#source.hold, this.catchUps.hold);
    for (const { index } of this.#transfers.values()) hold = Math.min(hold, index);
    return hold;
  }

  tick(nowMs: number): void {
    const group = this.#group;
    if (group === undefined) return;
    if (!this.catchUps.isEmpty) {
      for (const { id, match, heardMs } of group.raft.status().peers) {
        this.catchUps.recordProgress(id, match, heardMs);
      }
      this.catchUps.tick(nowMs, (id) => this.#transfers.has(id));
    }
    for (const [id, transfer] of this.#transfers) {
      const isWanted = transfer.isFed
        ? nowMs - transfer.askedMs < FED_HOLD_MS
        : this.#isAwaitedBy(id);
      if (!isWanted) transfer.sender?.stop();
      if (transfer.isOver && !isWanted) this.#transfers.delete(id);
    }
    for (const [id, { untilMs }] of this.#interrupted) if (nowMs >= untilMs) this.#release(id);
    this.#source.tick(nowMs);
    this.missingSpace = this.#findMissingSpace();
    // Refused offers do not count as use, because an earlier snapshot may be what occupies the
    // space.
    const isBusy = this.#intake.isActive && this.missingSpace === undefined;
    if (isBusy || this.#isInstalling) this.#lastUsedMs = nowMs;
    const { snapshotIdleMs = SNAPSHOT_IDLE_MS } = this.#options;
    if (nowMs - this.#lastUsedMs < snapshotIdleMs) return;
    this.#lastUsedMs = nowMs;
    this.#options.storage.snapshots.discard();
    this.#intake.discard();
  }

  #findMissingSpace(): MissingSpace | undefined {
    const { refusedOffer } = this.#intake;
    const { ops, disk, directory } = this.#options.storage;
    // The refused snapshot may no longer be needed, because another leader may have sent the
    // entries from its log.
    if (refusedOffer === undefined || ops.applied.index >= refusedOffer.index) return undefined;
    const freeBytes = disk.freeBytes(directory.path);
    const { neededBytes } = refusedOffer;
    return freeBytes < neededBytes ? { freeBytes, neededBytes } : undefined;
  }

  /** Makes all applied entries durable in state.db, and purges the log that is no longer needed. */
  async take(): ReturnType<ClusterView["snapshot"]> {
    const { storage, purger, logger } = this.#options;
    try {
      await this.#flush();
      const meta = purger.durable;
      await storage.syncState();
      crashPoint("snapshot_synced");
      this.#throwIfUnavailable();
      this.counts.made++;
      logger.info("snapshot made", { index: meta.index });
      await this.#purgeUnneeded(meta);
      return { ok: true, index: meta.index };
    } catch (error) {
      const reason = messageOf(error);
      logger.error("snapshot failed", { reason });
      return { ok: false, error: isDiskFull(error) ? "disk full" : reason };
    }
  }

  /** Opens a snapshot with all that this node has applied by now. The log stays as it is. */
  async openFresh(use: SnapshotUse = "peer"): Promise<SnapshotReader> {
    if (use === "backup") await this.#awaitExpiry();
    return await this.#open(await this.#flush(), use);
  }

  /**
   * As `openFresh` for a backup, but omits entries that were committed in memory if no majority
   * syncs them in time.
   */
  async openSynced(): Promise<SnapshotReader> {
    await this.#awaitExpiry();
    const { storage: { ops }, clock, logger } = this.#options;
    const group = this.#group!;
    const { index } = ops.applied;
    const deadlineMs = clock.monotonicMs() + SYNC_WAIT_MS;
    while (group.durableIndex < index && clock.monotonicMs() < deadlineMs) {
      await sleep(clock, POLL_MS);
    }
    this.#throwIfUnavailable();
    const last = Math.min(index, group.durableIndex);
    if (last < index) {
      logger.warn("a backup leaves out entries that no majority has synced", {
        from: last + 1,
        to: index,
      });
      group.flushDurable();
    }
    return await this.#open(await this.#flush(last), "backup");
  }

  /** Opens a snapshot that includes the entry at `index`. That entry must be flushed already. */
  async #open(index: number, use: SnapshotUse): Promise<SnapshotReader> {
    const { storage: { ops }, clock } = this.#options;
    // A backup waits until the rows of emptied databases and deleted collections are removed.
    const isPurging = () => ops.flusher.hasGarbage && !ops.retry.isStuck && !ops.retry.isLocked;
    while (use === "backup" && isPurging()) {
      await sleep(clock, POLL_MS);
      this.#throwIfUnavailable();
    }
    return await this.#source.open((info) => info.index >= index, use);
  }

  /** Waits while the leader deletes the keys and fields that have expired by now. */
  async #awaitExpiry(): Promise<void> {
    const { storage: { ops }, clock } = this.#options;
    this.#throwIfUnavailable();
    const timeMs = this.#group!.time.nowMs();
    let index = -1;
    let deadlineMs = Infinity;
    while (ops.nextExpiryMs() < timeMs && clock.monotonicMs() < deadlineMs) {
      if (ops.applied.index > index) {
        index = ops.applied.index;
        deadlineMs = clock.monotonicMs() + EXPIRY_WAIT_MS;
      }
      await sleep(clock, POLL_MS);
      this.#throwIfUnavailable();
    }
  }

  /** Waits until state.db has an entry, by default the last applied one. Returns its index. */
  async #flush(index: number = this.#options.storage.ops.applied.index): Promise<number> {
    const { storage: { ops }, clock } = this.#options;
    await awaitFlush(ops, index, { clock, check: () => this.#throwIfUnavailable() });
    return index;
  }

  #throwIfUnavailable(): void {
    if (this.#isStopped || this.#isInstalling) throw new Error("the node is busy: try again");
  }

  /**
   * Purges the log up to `meta`. An error other than a full disk stops the node, because it
   * concerns the log or state.db, not merely a snapshot's file.
   */
  async #purgeTo(meta: SnapshotMeta): Promise<void> {
    const { purger, fatal } = this.#options;
    try {
      await purger.purgeTo(meta);
    } catch (error) {
      if (!isDiskFull(error) && !this.#isStopped) fatal(error);
      throw error;
    }
  }

  /** Purges the log up to `meta`, or as far as its other users allow after a short wait. */
  async #purgeUnneeded(meta: SnapshotMeta): Promise<void> {
    const { purger, clock } = this.#options;
    const deadlineMs = clock.monotonicMs() + RELEASE_WAIT_MS;
    // Wait only for `meta.index - 1`, because the backup always keeps its last entry in the log.
    while (this.#neededAfter() < meta.index - 1 && clock.monotonicMs() < deadlineMs) {
      await sleep(clock, POLL_MS);
      this.#throwIfUnavailable();
    }
    const target = purger.positionUpTo(this.#neededAfter(), meta);
    if (target !== undefined) await this.#purgeTo(target);
  }

  /** The index after which transfers, the backup or lagging followers still need the log. */
  #neededAfter(): number {
    const { peers, configuration } = this.#group!.raft.status();
    const hold = Math.min(this.hold(), this.#options.backupHold?.() ?? Infinity);
    return peers
      .filter(({ id, active, state }) =>
        active && state !== "snapshot" && !isReplica(configuration, id)
      )
      .reduce((least, { match }) => Math.min(least, match), hold);
  }

  stop(): void {
    this.#isStopped = true;
    for (const { sender } of this.#transfers.values()) sender?.stop();
    this.#intake.stop();
  }

  get isInstalling(): boolean {
    return this.#isInstalling;
  }

  /** How long this node has been installing snapshots, in total. */
  get installingMs(): number {
    const { startMs, finishedMs } = this.#installTime;
    return finishedMs + (this.#isInstalling ? this.#options.clock.monotonicMs() - startMs : 0);
  }

  /** Whether a snapshot is being received or installed. */
  get isReceiving(): boolean {
    return this.#isInstalling || this.#intake.isActive;
  }

  /**
   * Sends a snapshot to a replica that this node feeds, and that has the log up to `after`. Call it
   * repeatedly until it returns the snapshot that the replica must install. Returns "failed" once
   * after a failure.
   */
  feed(peer: NodeId, after: number, nowMs: number): SnapshotMeta | "sending" | "failed" {
    const former = this.#transfers.get(peer);
    if (former !== undefined) {
      former.askedMs = nowMs;
      const { received, isOver, isFed } = former;
      if (!isOver) return "sending";
      if (isFed && received !== undefined && received.index > after) return received;
      this.#transfers.delete(peer);
      if (isFed && received === undefined) return "failed";
    }
    this.#beginTransfer(peer, /* isFed */ true);
    return "sending";
  }

  /** Whether a transfer to this peer is in progress. */
  isSendingTo(peer: NodeId): boolean {
    return this.#transfers.get(peer)?.isOver === false;
  }

  /** Whether this node leads, and the peer waits for a snapshot from it. */
  #isAwaitedBy(peer: NodeId): boolean {
    return this.#isLeader && this.#group!.raft.status().peers
      .some(({ id, state }) => id === peer && state === "snapshot");
  }

  #beginTransfer(peer: NodeId, isFed: boolean): void {
    const transfer: Transfer = {
      sender: undefined,
      index: Infinity,
      isOver: false,
      isFed,
      received: undefined,
      askedMs: this.#group!.monotonicMs(),
    };
    this.#transfers.set(peer, transfer);
    this.#runTransfer(peer, transfer).catch(this.#options.fatal);
  }

  // --- for the core ----------------------------------------------------------------------------

  needed(peers: readonly NodeId[]): void {
    for (const peer of peers) {
      const running = this.#transfers.get(peer);
      if (running !== undefined && !running.isOver && !running.isFed) continue;
      running?.sender?.stop();
      this.#beginTransfer(peer, /* isFed */ false);
    }
  }

  holds(snapshot: SnapshotMeta): boolean {
    return !this.#isInstalling && this.#options.storage.snapshots.holds(snapshot);
  }

  install(snapshot: SnapshotMeta): void {
    this.#isInstalling = true;
    const { clock, fatal } = this.#options;
    const time = this.#installTime;
    const startMs = time.startMs = clock.monotonicMs();
    this.#install(snapshot).then(() => time.finishedMs += clock.monotonicMs() - startMs, fatal);
  }

  async #install(snapshot: SnapshotMeta): Promise<void> {
    const { storage, clock, logger } = this.#options;
    const { index } = snapshot;
    // Transfers read files that are about to change.
    for (const { sender } of this.#transfers.values()) sender?.stop();
    await this.#intake.pause();
    await this.#source.abortAll("this node installs a newer one");
    while (this.#group!.driver.hasUnwritten) {
      if (this.#isStopped) return;
      await sleep(clock, WRITE_WAIT_MS);
    }
    if (!storage.snapshots.holds(snapshot)) {
      throw new Error(`The snapshot at ${index} is gone before it was installed: start again`);
    }
    while (!this.#resetLog(snapshot)) await sleep(clock, DISK_FULL_RETRY_MS);
    crashPoint("install_log_reset");
    if (this.#isStopped) return;
    await storage.installSnapshot();
    if (this.#isStopped) return;
    this.counts.installed++;
    logger.info("snapshot installed", { index });
    this.#isInstalling = false;
    this.#intake.resume();
    this.#group!.snapshotInstalled(index);
  }

  /** Resets the log to the snapshot, durably. Returns false if the disk has no space now. */
  #resetLog(snapshot: SnapshotMeta): boolean {
    if (this.#isStopped) return true;
    try {
      this.#options.storage.log.reset(snapshot);
      return true;
    } catch (error) {
      if (isDiskFull(error)) return false;
      throw error;
    }
  }

  // --- sending ---------------------------------------------------------------------------------

  async #runTransfer(peer: NodeId, transfer: Transfer): Promise<void> {
    const { logger, clock } = this.#options;
    const beganMs = clock.monotonicMs();
    try {
      const info = await this.#send(peer, transfer);
      const nowMs = clock.monotonicMs();
      this.catchUps.begin(peer, info.index, nowMs, nowMs - beganMs);
      this.counts.sent++;
      logger.info("snapshot sent", { node: peer, index: info.index });
      this.#retryMs.delete(peer);
      transfer.received = metaOf(info);
      if (this.#isLeader && !transfer.isFed) this.#group!.snapshotSent(peer, transfer.received);
    } catch (error) {
      const reason = messageOf(error);
      const retryMs = this.#retryMs.get(peer) ?? RETRY_MS_MIN;
      this.#retryMs.set(peer, Math.min(retryMs * 2, RETRY_MS_MAX));
      if (!this.#isStopped) {
        this.#repeatedLines.log("warn", "snapshot not sent", { node: peer, reason });
      }
      transfer.index = Infinity;
      if (transfer.isFed) return;
      await this.#pause(peer, Math.max(retryMs, this.#source.lastDurationMs * RETRY_PAUSE_FACTOR));
      if (this.#isLeader) this.#group!.snapshotSent(peer, undefined);
    } finally {
      transfer.isOver = true;
    }
  }

  /** Waits until the next attempt, or until a peer whose disk was full has space again. */
  async #pause(peer: NodeId, pauseMs: number): Promise<void> {
    const { clock } = this.#options;
    const { disk } = this.#group!;
    const endMs = clock.monotonicMs() + pauseMs;
    const wasShortOfSpace = disk.isShort(peer);
    while (!this.#isStopped && clock.monotonicMs() < endMs) {
      if (wasShortOfSpace && !disk.isShort(peer)) return;
      await sleep(clock, Math.min(PAUSE_STEP_MS, endMs - clock.monotonicMs()));
    }
  }

  async #send(peer: NodeId, transfer: Transfer): Promise<SnapshotInfo> {
    const { storage: { log }, clock } = this.#options;
    // The log must continue from the snapshot.
    const reader = await this.#source.open(({ index, term }) => log.term(index) === term);
    const { info } = reader;
    let isResumable = false;
    try {
      const isWanted = transfer.isFed
        ? this.#transfers.get(peer) === transfer
        : this.#isAwaitedBy(peer);
      if (this.#isInstalling || !isWanted) throw new Error("this node is no longer its sender");
      const { index, bytes } = info;
      transfer.index = index;
      this.#repeatedLines.log("info", "sending a snapshot", { node: peer, index, bytes });
      const open = (handler: FrameHandler) => this.#options.open(peer, handler);
      transfer.sender = new SnapshotSender(open, reader, clock);
      await transfer.sender.run();
      this.#release(peer);
      return info;
    } catch (error) {
      isResumable = transfer.sender?.hasProgress === true && !(error instanceof PeerRefusal);
      throw error;
    } finally {
      if (isResumable) {
        this.#release(peer);
        this.#interrupted.set(peer, { reader, untilMs: clock.monotonicMs() + RESUME_MS });
      } else reader.close();
    }
  }

  /** Closes the snapshot of an interrupted transfer to this peer. */
  #release(peer: NodeId): void {
    this.#interrupted.get(peer)?.reader.close();
    this.#interrupted.delete(peer);
  }

  get #isLeader(): boolean {
    return !this.#isStopped && this.#group!.leadership.isLeader;
  }
}

/** The position and the members of a snapshot, as the log stores them. */
export function metaOf({ index, term, configuration }: SnapshotInfo): SnapshotMeta {
  const members = decodeConfiguration(new Uint8Array(Buffer.from(configuration, "hex")));
  return { index, term, configuration: members };
}
