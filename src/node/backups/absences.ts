/**
 * How long a listing may be stale. NFS clients cache a directory for up to this long by default.
 */
export const STALE_MS = 60_000;

/**
 * Decides during one term whether an object that listings do not show is really absent. Pruning
 * deletes a snapshot that has no descriptor, and a log that has no snapshot. A stale listing looks
 * the same, so the absence must last longer than a listing can be stale.
 */
export class Absences {
  /** The directories of the snapshots that are known to have had a descriptor. */
  readonly finishedSnapshots = new Set<string>();
  /** The directories of this leader's failed uploads. Their descriptors are known to be absent. */
  readonly failedUploads = new Set<string>();
  /** For each directory, the start of the first pruning that missed an object there. */
  #missingSinceMs = new Map<string, number>();
  /** Like `#missingSinceMs`, for the directories that the current pruning has asked about. */
  #missingInThisPruning = new Map<string, number>();
  #pruningStartMs = 0;
  /** The failed uploads at the start of the current pruning. */
  #failedAtPruningStart: readonly string[] = [];

  /** When a pruning can confirm another absence, on the monotonic clock; Infinity if none waits. */
  get dueMs(): number {
    const hasUnconfirmed = [...this.#missingSinceMs.values()].some((ms) => !this.#isConfirmed(ms));
    return hasUnconfirmed ? this.#pruningStartMs + STALE_MS : Infinity;
  }

  onPruningStart(nowMs: number): void {
    this.#pruningStartMs = nowMs;
    this.#missingInThisPruning = new Map();
    this.#failedAtPruningStart = [...this.failedUploads];
  }

  /**
   * Records that the current pruning misses an object in a directory. Returns true if the absence
   * is certain: the upload is known to have failed, or the object has been missing for STALE_MS.
   */
  confirm(directory: string): boolean {
    if (this.failedUploads.has(directory)) return true;
    const sinceMs = this.#missingSinceMs.get(directory) ?? this.#pruningStartMs;
    this.#missingInThisPruning.set(directory, sinceMs);
    return this.#isConfirmed(sinceMs);
  }

  /**
   * Drops the absences that this pruning did not see again, and the failed uploads that it covered.
   */
  onPruningSuccess(): void {
    this.#missingSinceMs = this.#missingInThisPruning;
    for (const directory of this.#failedAtPruningStart) this.failedUploads.delete(directory);
  }

  #isConfirmed(sinceMs: number): boolean {
    return this.#pruningStartMs >= sinceMs + STALE_MS;
  }
}
