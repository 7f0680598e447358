import { randomHex } from "../../base/entropy.ts";
import { messageOf } from "../../base/errors.ts";
import type { BackupStatus } from "../../commands/server/cluster_view.ts";
import type { Point } from "./archive.ts";
import { audit, COMPARED_ENTRIES, findContinuation, isMissing, type Unusable } from "./audit.ts";
import {
  Abandoned,
  type ChainOptions,
  type ChainOwner,
  ChainWriter,
  timeOfDayMs,
} from "./chain_writer.ts";
import { type Author, wholeMs } from "./layout.ts";
import { Pruner, type PruneScope } from "./pruner.ts";
import type { SameLocation } from "./same_location.ts";
import { Shipper } from "./shipper.ts";
import type { BackupStore, StoreSpace } from "./store.ts";

/** The longest pause after a failure. */
const RETRY_MS_MAX = 30_000;
/**
 * The interval between idle markers, which record that nothing has been written until their time.
 */
const IDLE_MARK_MS = 60_000;
/** The pause between listings of a location without the backup that other voters find. */
const RELIST_MS = 5000;
const COMPACTED = "entries were compacted before they were backed up";
const BACKUP_ELSEWHERE =
  "other voters find the backup there, but the leader does not: mount the share " +
  "on the leader, or transfer leadership";

/**
 * The state of a term's backup:
 * - "unknown": the location has not been listed yet.
 * - "unusable": there is no chain that can be continued, so a new one is needed.
 * - "writing": a ChainWriter appends to a chain.
 * - "ended": the term is over.
 */
type State = { readonly kind: "unknown" } | Unusable | ChainWriter | { readonly kind: "ended" };

/**
 * Writes the backup during one term in which this node leads: see README.md. A backup consists of
 * chains, each a series of snapshots with the log between them.
 *
 * The writer works in rounds, one at a time. Each round lists the location, begins a chain, or
 * appends to the chain's log. Concurrently with the rounds, one snapshot at a time is uploaded, and
 * old objects are pruned. The writer appends only to a chain that matches its own log, and begins a
 * new chain only after a majority has confirmed its leadership. Times are on the monotonic clock.
 */
export class TermWriter implements ChainOwner {
  readonly author: Author;
  /** Attempts that have failed since the last one that succeeded. */
  failures = 0;
  readonly pruner: Pruner;
  readonly #options: ChainOptions;
  #state: State = { kind: "unknown" };
  /** When that state began. */
  #stateEnteredMs = 0;
  readonly #round = {
    isRunning: false,
    dueMs: 0,
    /** Rounds follow each other without a pause until the log has this index. */
    untilIndex: 0,
    /** Why the last round failed. */
    error: undefined as string | undefined,
  };
  /** The number of chains that this term has begun, and the earliest time for another. */
  readonly #newChains = { count: 0, nextMs: 0 };
  /** The snapshot upload in progress. It may outlast its chain, and the next chain waits for it. */
  #upload: Promise<void> | undefined;
  readonly #spaceWatch: SpaceWatch;
  #idleMarkDueMs: number;
  /** Set when the node is about to stop: see `hurry`. */
  #isHurried = false;
  /** The event since which the backup has been behind the log; undefined once it has caught up. */
  #behindSince: "election" | "failure" | undefined = "election";
  readonly #location: SameLocation;

  constructor(options: ChainOptions, term: number, location: SameLocation) {
    this.#location = location;
    this.#options = options;
    this.author = { term, id: randomHex(options.entropy, 4) };
    this.pruner = new Pruner(options, term);
    this.#spaceWatch = new SpaceWatch(options.objects.store);
    this.#idleMarkDueMs = options.clock.monotonicMs() + IDLE_MARK_MS;
  }

  /** The last index that can be restored: 0 if none, undefined while that is not known. */
  get index(): number | undefined {
    const state = this.#state;
    if (state.kind === "unusable") return 0;
    if (state.kind !== "writing") return undefined;
    return state.snapshot === undefined ? 0 : state.shipper.position;
  }

  /** The last index in the chain's log, which continues while its first snapshot is uploaded. */
  get position(): number | undefined {
    return this.#chain?.shipper.position;
  }

  get snapshot(): Point | undefined {
    return this.#chain?.snapshot;
  }

  get sample(): string | undefined {
    return this.#chain?.sample;
  }

  get lowSpace(): BackupStatus["lowSpace"] {
    const { space } = this.#spaceWatch;
    return space && lowSpaceOf(space, this.pruner.snapshotBytes);
  }

  /** Why the backup is unhealthy; undefined if it is healthy. */
  get problem(): string | undefined {
    const state = this.#state;
    const error = this.#round.error ?? this.#chain?.error;
    if (error !== undefined) return error;
    if (state.kind === "unusable") return this.#isBackupElsewhere ? BACKUP_ELSEWHERE : state.reason;
    if (state.kind !== "writing") return "the backup location has not been checked yet";
    if (state.snapshot === undefined) return "the first snapshot is being written";
    return this.#behindSince === undefined ? undefined : "the backup is catching up with the log";
  }

  /** Whether this writer is still taking over from the last term, and has found nothing wrong. */
  get isTakingOver(): boolean {
    const isUsable = this.#state.kind === "unknown" || this.snapshot !== undefined;
    return isUsable && this.#behindSince === "election" && this.#chain?.error === undefined;
  }

  /** Whether the work is progressing without failures, however slowly. */
  get isWorking(): boolean {
    return !this.isStuck && (this.#round.error ?? this.#chain?.error) === undefined;
  }

  /** Whether the last attempt has failed, or the chain that is needed cannot be started now. */
  get isStuck(): boolean {
    const { clock, source } = this.#options;
    // A new chain must wait for its backoff, and for a majority to confirm this leader.
    const mustWait = clock.monotonicMs() < this.#newChains.nextMs ||
      source.confirmedMs() === -Infinity;
    return this.failures > 0 || this.#isBackupElsewhere ||
      (this.#state.kind === "unusable" && mustWait);
  }

  /** When the next work begins; 0 while work is in progress, whose end may make more work due. */
  get dueMs(): number {
    if (this.#round.isRunning || this.#upload !== undefined) return 0;
    return Math.min(this.#round.dueMs, this.#chain === undefined ? Infinity : this.pruner.dueMs);
  }

  /** Starts the work that is due. */
  tick(nowMs: number): void {
    const chain = this.#chain;
    if (!this.#round.isRunning && (nowMs >= this.#round.dueMs || this.#mayHurry)) {
      const round = this.#startRound(nowMs);
      if (round !== undefined) void this.#finishRound(round, nowMs);
    }
    this.#upload ??= chain?.startDueSnapshot(nowMs)?.finally(() => {
      this.#upload = undefined;
      this.pruner.onUploadEnd();
    });
    const scope = nowMs >= this.pruner.dueMs ? this.#pruneScope : undefined;
    if (scope !== undefined) this.pruner.tick(nowMs, scope);
    this.#spaceWatch.tick(nowMs);
  }

  /** Writes applied entries immediately from now on, because the node is about to stop. */
  hurry(): void {
    this.#isHurried = true;
    this.failures = 0;
    this.#chain?.retryFirstSnapshotNow();
  }

  end(): void {
    this.#enterState({ kind: "ended" });
    this.pruner.end();
  }

  /** Counts a failure, and returns when to try again. The pause doubles with each failure. */
  recordFailure(): number {
    const { clock, logEveryMs } = this.#options;
    const waitMs = Math.min(logEveryMs, 1000) * 2 ** Math.min(++this.failures, 10);
    return clock.monotonicMs() + Math.min(RETRY_MS_MAX, waitMs);
  }

  hurryLog(): void {
    this.#round.untilIndex = this.#options.source.applied().index;
    if (this.#round.error === undefined) this.#round.dueMs = 0;
  }

  /**
   * What may be pruned. Undefined until the location has been listed, and while this leader may
   * have been deposed.
   */
  get #pruneScope(): PruneScope | undefined {
    const state = this.#state;
    if (state.kind === "writing") {
      return { chain: state.shipper.chain, neededIndex: state.neededIndex };
    }
    const { source } = this.#options;
    if (state.kind !== "unusable" || state.number === undefined) return undefined;
    if (source.confirmedMs() < this.#stateEnteredMs) return undefined;
    return { chain: { cluster: source.cluster(), number: state.number }, neededIndex: 0 };
  }

  get #chain(): ChainWriter | undefined {
    return this.#state.kind === "writing" ? this.#state : undefined;
  }

  /** Whether the location has no backup of this cluster, although that of other voters has. */
  get #isBackupElsewhere(): boolean {
    const state = this.#state;
    return state.kind === "unusable" && state.number === undefined &&
      this.#location.countVotersWith("found") > this.#location.countVotersWith("missing");
  }

  get #isEnded(): boolean {
    return this.#state.kind === "ended";
  }

  /** Whether a stopping node has entries left to upload, and may start a round before it is due. */
  get #mayHurry(): boolean {
    const { index } = this.#options.source.applied();
    return this.#isHurried && this.failures === 0 && (this.position ?? -1) < index;
  }

  /**
   * Whether a new chain may start. Leadership must have been confirmed since the chain was found
   * unusable, because a deposed leader would mistake its successor's entries for another history.
   */
  #mayBeginChain(nowMs: number): boolean {
    return nowMs >= this.#newChains.nextMs &&
      this.#options.source.confirmedMs() >= this.#stateEnteredMs;
  }

  #startRound(nowMs: number): Promise<void> | undefined {
    const state = this.#state;
    switch (state.kind) {
      case "unknown":
        return this.#openNewestChain();
      case "unusable":
        if (!this.#mayBeginChain(nowMs)) return undefined;
        if (!this.#isBackupElsewhere) return this.#beginChain(state);
        // List the location again, because the share may be mounted meanwhile.
        return nowMs < this.#stateEnteredMs + RELIST_MS ? undefined : this.#openNewestChain();
      case "writing":
        return this.#append(state, nowMs);
      case "ended":
        return undefined;
    }
  }

  /** Waits for a round, and plans the next. */
  async #finishRound(work: Promise<void>, startMs: number): Promise<void> {
    const { logEveryMs, logger, warn } = this.#options;
    const round = this.#round;
    const chain = this.#chain;
    round.isRunning = true;
    try {
      await work;
      if (round.error !== undefined) {
        logger.info("backup resumed", {});
        this.pruner.makeDue();
      }
      round.error = undefined;
      if (this.#chain?.error === undefined) this.failures = 0;
      // Wait for the normal interval only if the round appended to the same chain and has caught
      // up. Otherwise the next round starts immediately.
      const isPaced = chain === this.#state && chain.shipper.position >= round.untilIndex;
      if (isPaced) this.#behindSince = undefined;
      round.dueMs = isPaced ? startMs + logEveryMs : 0;
    } catch (error) {
      if (this.#isEnded) return;
      round.error = messageOf(error);
      this.#behindSince = "failure";
      round.untilIndex = 0;
      round.dueMs = this.recordFailure();
      // Prune after any failure, because stores report a lack of space in many different ways.
      this.pruner.makeDue();
      warn("backup failed, retrying", round.error);
    } finally {
      round.isRunning = false;
    }
  }

  /** Continues the newest chain if that is possible. */
  async #openNewestChain(): Promise<void> {
    const { objects, source } = this.#options;
    const found = await audit(objects.listedTwice(), source.cluster(), this.author);
    this.#throwIfEnded();
    if (found.kind === "unusable") return this.#enterState(found);
    const end = await findContinuation(objects, found, source.log);
    this.#throwIfEnded();
    const isUnusable = "kind" in end;
    if (isUnusable) return this.#enterState(end);
    const { chain, snapshot, log: { objectCount } } = found;
    const shipper = new Shipper(objects, source, { chain, author: this.author, end });
    this.pruner.onSnapshotFinished(snapshot.directory);
    const start = { kind: "stored", snapshot, objectCount } as const;
    this.#enterState(new ChainWriter(this.#options, this, shipper, start));
  }

  /** Starts a new chain. */
  async #beginChain({ reason, number }: Unusable): Promise<void> {
    const { objects, source, clock, logger, logEveryMs, snapshotEveryMs } = this.#options;
    if (isMissing(reason)) source.onBackupMissing?.(objects.store.place);
    const opened = await source.snapshot();
    if (this.#isEnded) return opened.reader.close();
    // A long log, or a log on a nearly full disk, is compacted regardless of what the backup needs.
    if (opened.copy.index < source.log.firstIndex - 1) {
      opened.reader.close();
      throw new Error(COMPACTED);
    }
    const chain = { cluster: source.cluster(), number: (number ?? 0) + 1 };
    // The log begins shortly before the snapshot, so that the next leader has entries to compare.
    const index = Math.max(source.log.firstIndex - 1, opened.copy.index - COMPARED_ENTRIES);
    const end = { index, timeMs: wholeMs(opened.copy.timeMs) };
    const shipper = new Shipper(objects, source, { chain, author: this.author, end });
    const level = number === undefined && this.#newChains.count === 0 ? "info" : "warn";
    logger[level]("starting a new chain of backups", { chain: chain.number, reason });
    // Back off, because two copies of a cluster would keep replacing each other's chains.
    const pauseMs = Math.min(logEveryMs, 1000) * 4 ** this.#newChains.count++;
    this.#newChains.nextMs = clock.monotonicMs() + Math.min(snapshotEveryMs, pauseMs);
    this.#enterState(new ChainWriter(this.#options, this, shipper, { kind: "new", opened }));
  }

  /** Writes a segment, or an idle marker, and lists the location when that is due. */
  async #append(chain: ChainWriter, nowMs: number): Promise<void> {
    const { source, logEveryMs } = this.#options;
    const { shipper } = chain;
    const { index } = source.applied();
    // Entries that change no data wait for one that does, or take the place of an idle marker.
    const isUrgent = shipper.position < source.lastChangeIndex() || this.#isHurried ||
      nowMs >= this.#idleMarkDueMs;
    // Entries applied meanwhile wait for the next round, because each segment costs a write.
    if (isUrgent && shipper.position >= this.#round.untilIndex) this.#round.untilIndex = index;
    const nextIdleMarkMs = nowMs + Math.max(IDLE_MARK_MS, logEveryMs);
    if (shipper.position < Math.min(index, this.#round.untilIndex)) {
      this.#idleMarkDueMs = nextIdleMarkMs;
      if (!await shipper.ship()) return this.#abandon(chain, COMPACTED);
    } else if (nowMs >= this.#idleMarkDueMs && source.log.lastIndex === shipper.position) {
      // Date the marker at the last confirmation of this node's leadership, because another leader
      // may have committed entries since.
      const unconfirmedMs = nowMs - source.confirmedMs();
      if (unconfirmedMs < IDLE_MARK_MS) await shipper.markIdle(timeOfDayMs(source) - unconfirmedMs);
      this.#idleMarkDueMs = nextIdleMarkMs;
    }
    await chain.probe(nowMs);
    this.#throwIfEnded();
    const isDue = chain.isAuditDue(nowMs) || this.#round.error !== undefined;
    if (!isDue || chain.snapshot === undefined) return;
    const broken = await chain.audit();
    if (broken !== undefined) this.#abandon(chain, broken.reason, broken.number);
  }

  /** Gives up the current chain. `newest` is the highest chain number found in the location. */
  #abandon({ shipper: { chain } }: ChainWriter, reason: string, newest = 0): void {
    this.#enterState({ kind: "unusable", reason, number: Math.max(chain.number, newest) });
  }

  #enterState(state: State): void {
    if (this.#isEnded) return;
    this.#chain?.close();
    this.#state = state;
    this.#stateEnteredMs = this.#options.clock.monotonicMs();
  }

  #throwIfEnded(): void {
    if (this.#isEnded) throw new Abandoned();
  }
}

/** The interval between two measurements of the free space. */
const MEASURE_MS = 2000;
/**
 * This fraction of a location should be free, up to these amounts. Inodes matter because even a
 * light write load creates a file per second.
 */
const RESERVE = { share: 0.1, bytesMax: 10 * 1024 ** 3, filesMax: 100_000 } as const;

/**
 * The shortfall of a location for its reserve and the next snapshot; undefined if there is none.
 */
function lowSpaceOf(space: StoreSpace, snapshotBytes: number): BackupStatus["lowSpace"] {
  const { freeBytes, totalBytes, freeFiles, totalFiles } = space;
  const bytes = Math.min(Math.ceil(totalBytes * RESERVE.share), RESERVE.bytesMax) + snapshotBytes;
  if (totalBytes > 0 && freeBytes < bytes) return { unit: "bytes", free: freeBytes, needed: bytes };
  const files = Math.min(Math.ceil(totalFiles * RESERVE.share), RESERVE.filesMax);
  // CephFS reports -1 free inodes.
  const isLow = freeFiles >= 0 && freeFiles < files;
  return isLow ? { unit: "files", free: freeFiles, needed: files } : undefined;
}

/**
 * Measures the free space of a location, one request at a time, because a network share may hang.
 */
class SpaceWatch {
  /** Undefined if the location does not report its space. */
  space: StoreSpace | undefined;
  readonly #store: BackupStore;
  #dueMs = 0;

  constructor(store: BackupStore) {
    this.#store = store;
  }

  tick(nowMs: number): void {
    if (nowMs < this.#dueMs) return;
    this.#dueMs = Infinity;
    // Ignore errors, because the uploads already report a failing location.
    void this.#store.space?.().catch(() => undefined).then((space) => {
      this.space = space;
      this.#dueMs = nowMs + MEASURE_MS;
    });
  }
}
