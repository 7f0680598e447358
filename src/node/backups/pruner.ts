import { messageOf } from "../../base/errors.ts";
import { Absences, STALE_MS } from "./absences.ts";
import type { ChainOptions } from "./chain_writer.ts";
import { prune, type PruneOptions } from "./prune.ts";

/** The longest interval between two prunings. */
const PRUNE_MS = 3_600_000;

/** The newest chain that a leader knows. */
export type PruneScope = Pick<PruneOptions, "chain" | "neededIndex">;

/**
 * Schedules the deletion of old backup objects (prune.ts) during one term of a leader, one run at a
 * time. It does not wait for uploads, because they may be waiting for space.
 */
export class Pruner {
  /** The stored size of the newest complete snapshot, as of the last pruning. */
  snapshotBytes = 0;
  readonly #options: ChainOptions;
  readonly #term: number;
  #phase: "idle" | "running" | "ended" = "idle";
  #dueMs = 0;
  /** The directory of the upload in progress. */
  #currentUpload: string | undefined;
  /** The uploads that overlap this pruning, whose listing may be missing their descriptors. */
  readonly #overlappingUploads = new Set<string>();
  readonly #absences = new Absences();
  /** The pause after the next failure. It doubles, because a bucket bills each attempt. */
  #retryMs = STALE_MS;

  constructor(options: ChainOptions, term: number) {
    this.#options = options;
    this.#term = term;
  }

  /** When the next pruning begins, on the monotonic clock. */
  get dueMs(): number {
    return this.#dueMs;
  }

  /** Starts a pruning, if one is due. */
  tick(nowMs: number, scope: PruneScope): void {
    if (this.#phase !== "idle" || nowMs < this.#dueMs) return;
    this.#phase = "running";
    this.#dueMs = nowMs + PRUNE_MS;
    this.#overlappingUploads.clear();
    if (this.#currentUpload !== undefined) this.#overlappingUploads.add(this.#currentUpload);
    this.#absences.onPruningStart(nowMs);
    void this.#prune(scope);
  }

  /** Makes a pruning due. */
  makeDue(): void {
    this.#dueMs = 0;
  }

  onUploadStart(directory: string): void {
    this.#currentUpload = directory;
    this.#overlappingUploads.add(this.#currentUpload);
  }

  /** Records that a snapshot has its descriptor, whatever later listings show. */
  onSnapshotFinished(directory: string): void {
    this.#absences.finishedSnapshots.add(directory);
  }

  /**
   * Makes a pruning due, because a finished upload may replace older snapshots, and a failed one
   * leaves its parts behind.
   */
  onUploadEnd(): void {
    const { finishedSnapshots, failedUploads } = this.#absences;
    const upload = this.#currentUpload;
    if (upload !== undefined && !finishedSnapshots.has(upload)) failedUploads.add(upload);
    this.#currentUpload = undefined;
    this.makeDue();
  }

  /** Makes a pruning in progress stop deleting. */
  end(): void {
    this.#phase = "ended";
  }

  async #prune(scope: PruneScope): Promise<void> {
    const { objects: { store }, source, clock, keep, warn } = this.#options;
    try {
      const newest = await prune({
        ...scope,
        store,
        term: this.#term,
        uploads: this.#overlappingUploads,
        absences: this.#absences,
        keep,
        logTimeMs: source.logTimeMs(),
        wallOffsetMs: source.applied().wall.offsetMs,
        throwIfDeposed: () => {
          if (this.#phase === "ended") throw new Error("the term has ended");
        },
      });
      this.snapshotBytes = newest?.parts.reduce((sum, { bytes }) => sum + bytes, 0) ?? 0;
      this.#absences.onPruningSuccess();
      this.#dueMs = Math.min(this.#dueMs, this.#absences.dueMs);
      this.#retryMs = STALE_MS;
    } catch (error) {
      this.#dueMs = Math.min(this.#dueMs, clock.monotonicMs() + this.#retryMs);
      this.#retryMs = Math.min(PRUNE_MS, 2 * this.#retryMs);
      if (this.#phase !== "ended") warn("old backups cannot be deleted", messageOf(error));
    }
    if (this.#phase !== "ended") this.#phase = "idle";
  }
}
