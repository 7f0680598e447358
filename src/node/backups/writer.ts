import { sleep } from "../../base/clock.ts";
import { RepeatedLines } from "../../base/repeated_lines.ts";
import type { BackupStatus } from "../../commands/server/cluster_view.ts";
import type { Leadership } from "../../server/cluster/role.ts";
import { batchTime } from "../../server/entries/batch.ts";
import type { ChainOptions } from "./chain_writer.ts";
import type { Finding } from "./location_check.ts";
import { SameLocation } from "./same_location.ts";
import { TermWriter } from "./term_writer.ts";

/** A backup is unhealthy if a write is missing from it for this much longer than its interval. */
const LATE_MS = 5000;
/** A new leader that needs longer to check the location and catch up reports a failure. */
const TAKEOVER_MS = 10_000;
/** How long a stopping node continues writing to its backup. */
const FINISH_MS = 20_000;
const FINISH_STEP_MS = 10;
/** How much of the log is read at a time to find the oldest write that is not backed up. */
const SEARCH_BYTES = 4096;
const NOT_SHARED = "other voters do not find there what the leader has written: mount the same " +
  "share on all nodes";
const UNCONFIRMED = "the other voters have not confirmed the location yet";

export type BackupWriterOptions = Omit<ChainOptions, "warn">;

/**
 * A node's part in the continuous backup. The node writes the backup while it leads, and always
 * keeps the log that is not backed up yet. Errors of the location are reported, and never disturb
 * the node.
 */
export class BackupWriter {
  readonly #options: ChainOptions;
  readonly #logLines: RepeatedLines;
  readonly #location: SameLocation;
  /** The writer of the current term; undefined while this node does not write the backup. */
  #termWriter: TermWriter | undefined;
  #termStartMs = 0;
  #phase: "running" | "stopping" | "stopped" = "running";
  /** The last index that can be restored, as far as this node knows. */
  #restorableIndex: number | undefined;
  /** The log time of the oldest write after that index; undefined if none is known. */
  #oldestMissingMs: number | undefined;
  /** The log has been searched up to this index for the oldest write that is not backed up. */
  #searchedIndex = 0;
  #isVersioningWatched = false;

  constructor(options: BackupWriterOptions) {
    this.#logLines = new RepeatedLines(options.logger, options.clock);
    const { place } = options.objects.store;
    const warn = (message: string, reason: string) =>
      this.#logLines.log("warn", message, { place, reason });
    this.#options = { ...options, warn };
    this.#location = new SameLocation(options.objects.store, options.source, options.clock);
  }

  get place(): string {
    return this.#options.objects.store.place;
  }

  /** The object that the followers of this leader must find in their location. */
  get sample(): string | undefined {
    return this.#termWriter?.sample;
  }

  /** Whether this node has found the leader's sample. */
  get finding(): Finding {
    return this.#location.finding;
  }

  /** The other shards whose backups this leader does not find in its location. */
  get missingShards(): readonly string[] {
    return this.#termWriter === undefined ? [] : this.#location.missingShards;
  }

  /**
   * The backup's status. Only the leader knows what the backup contains. A follower, or a leader
   * that is still taking over, reports only that a backup is configured.
   */
  get status(): BackupStatus {
    const { objects: { store: { place } }, logEveryMs: intervalMs, clock } = this.#options;
    const writer = this.#termWriter;
    if (writer === undefined) return { place, intervalMs };
    this.#adoptRestorableIndex(writer);
    const isNew = clock.monotonicMs() < this.#termStartMs + TAKEOVER_MS;
    // The leader sees its own location, so it wins a tie among the other voters.
    const foundMargin = this.#location.countVotersWith("found") -
      this.#location.countVotersWith("missing");
    const problem = writer.problem ?? (foundMargin < 0 ? NOT_SHARED : undefined);
    // The voters that have not checked the location yet could still outvote those that found it.
    const isUnconfirmed = problem === undefined &&
      foundMargin < this.#location.countVotersWith("unchecked");
    if (isNew && (writer.isTakingOver || isUnconfirmed)) {
      return { place, intervalMs, ageMs: this.#ageMs };
    }
    let error = isUnconfirmed ? UNCONFIRMED : problem;
    error ??= this.#isLate ? "the backup lacks recent writes" : "";
    const { lowSpace } = writer;
    const isSlow = error !== "" && error !== NOT_SHARED && writer.isWorking;
    return {
      place,
      intervalMs,
      index: this.#restorableIndex ?? 0,
      ageMs: this.#ageMs,
      ...writer.index !== undefined && {
        snapshotIndex: writer.snapshot?.index ?? 0,
        snapshotTimeMs: writer.snapshot?.timeMs ?? 0,
      },
      failures: error === "" ? 0 : Math.max(1, writer.failures),
      error,
      ...isSlow && { isSlow: true },
      ...lowSpace && { lowSpace },
    };
  }

  /**
   * The index after which the backup still needs the Raft log. The needed part includes the
   * backup's last entry, because a new leader compares that entry with its own log.
   */
  logHoldIndex(): number {
    return Math.max(0, (this.#termWriter?.position ?? this.#restorableIndex ?? 0) - 1);
  }

  /** Looks for the sample that the leader of `term`, another node, has reported. */
  onLeaderSample(term: number, sample: string | undefined): void {
    this.#location.follow(term, sample);
  }

  /** Records the index up to which the leader, another node, has backed up the log. */
  onLeaderReport(index: number): void {
    // 0 may also mean that the leader cannot read the location.
    if (this.#termWriter !== undefined || (index === 0 && this.#restorableIndex !== undefined)) {
      return;
    }
    const { objects, source, warn } = this.#options;
    // The first check also records that a directory is mounted, before this node has to write
    // there.
    if (index > 0 && (this.#restorableIndex ?? 0) === 0) {
      objects.store.directories(source.cluster()).catch((error: Error) =>
        warn("this node cannot read the backup location: it may have to write there", error.message)
      );
    }
    this.#setRestorableIndex(index);
  }

  tick(nowMs: number, { isLeader, term }: Leadership): void {
    const { source, objects } = this.#options;
    // A new leader writes only once it has applied an entry of its own term.
    const mayWrite = isLeader && source.applied().term === term && this.#phase !== "stopped";
    if (mayWrite && this.#termWriter?.author.term !== term) {
      this.#termWriter?.end();
      this.#termWriter = new TermWriter(this.#options, term, this.#location);
      this.#termStartMs = nowMs;
    }
    // A leader that hands over during a stop still backs up the writes that it has acknowledged.
    if (!mayWrite && this.#phase !== "stopping") this.#endTerm();
    this.#termWriter?.tick(nowMs);
    if (this.#termWriter !== undefined) this.#adoptRestorableIndex(this.#termWriter);
    this.#location.lead(term, this.sample);
    if (this.#termWriter?.snapshot !== undefined) this.#watchVersioning();
    this.#findOldestMissing();
    const isOpening = this.#termWriter?.index === undefined && this.#termWriter?.failures === 0;
    if (this.#termWriter === undefined || isOpening || !this.#isLate) return;
    const { place } = objects.store;
    const fields = { place, seconds: Math.round(this.#ageMs / 1000) };
    this.#logLines.log("warn", "backup falls behind: it lacks the latest writes", fields, place);
  }

  /** When `tick` next has work, on the monotonic clock. */
  get dueMs(): number {
    return this.#phase === "stopping" ? 0 : this.#termWriter?.dueMs ?? Infinity;
  }

  /** Call it before a stopping node hands over its leadership. */
  beginStop(): void {
    this.#phase = "stopping";
  }

  /** Writes the remaining entries while `tick` continues. It stops at a failure, with a warning. */
  async finish(): Promise<void> {
    const { clock, logger, source, objects } = this.#options;
    const writer = this.#termWriter;
    if (writer === undefined) return;
    const { index } = source.applied();
    const deadlineMs = clock.monotonicMs() + FINISH_MS;
    writer.hurry();
    while ((writer.index ?? -1) < index) {
      if (writer.isStuck || writer !== this.#termWriter || clock.monotonicMs() >= deadlineMs) {
        const fields = { place: objects.store.place, reason: writer.problem ?? "timeout" };
        return logger.warn("stopping, although the latest writes are not backed up", fields);
      }
      await sleep(clock, FINISH_STEP_MS);
    }
  }

  stop(): void {
    this.#phase = "stopped";
    this.#endTerm();
  }

  /**
   * Warns about a versioned bucket. This is not a health problem, because versioning with a
   * lifecycle rule is a good choice.
   */
  #watchVersioning(): void {
    if (this.#isVersioningWatched) return;
    this.#isVersioningWatched = true;
    const { objects: { store }, logger } = this.#options;
    store.watchVersioning?.(() =>
      logger.warn(
        "the backup bucket is versioned, so deleted backups are still stored and billed: " +
          "make sure that a lifecycle rule expires noncurrent versions",
        { place: store.place },
      )
    );
  }

  #endTerm(): void {
    this.#termWriter?.end();
    this.#termWriter = undefined;
  }

  /** The age of the oldest write that is not backed up; 0 if there is none. */
  get #ageMs(): number {
    if (this.#oldestMissingMs === undefined) return 0;
    return Math.max(0, Math.round(this.#options.source.logTimeMs() - this.#oldestMissingMs));
  }

  get #isLate(): boolean {
    return this.#ageMs > this.#options.logEveryMs + LATE_MS;
  }

  /**
   * Adopts the term writer's restorable index. After a restart, all writes in the log count as not
   * backed up until the location has been read.
   */
  #adoptRestorableIndex({ index }: TermWriter): void {
    this.#setRestorableIndex(index ?? this.#restorableIndex ?? 0);
  }

  #setRestorableIndex(index: number): void {
    if (index === this.#restorableIndex) return;
    // The age of a backup that has lost entries is not reset.
    if (index > (this.#restorableIndex ?? 0)) this.#oldestMissingMs = undefined;
    this.#restorableIndex = this.#searchedIndex = index;
    this.#findOldestMissing();
  }

  #findOldestMissing(): void {
    if (this.#oldestMissingMs !== undefined || this.#restorableIndex === undefined) return;
    const { source } = this.#options;
    const { index } = source.applied();
    if (source.lastChangeIndex() <= this.#searchedIndex) {
      this.#searchedIndex = Math.max(this.#searchedIndex, index);
    }
    const from = Math.max(this.#searchedIndex + 1, source.log.firstIndex);
    if (from > index) return;
    for (const entry of source.log.entries(from, index + 1, SEARCH_BYTES) ?? []) {
      this.#searchedIndex = entry.index;
      if (entry.kind === "normal") {
        this.#oldestMissingMs = batchTime(entry.data).timeMs;
        return;
      }
    }
  }
}
