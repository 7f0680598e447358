/** Metrics of keys, and of commands on them, on this node since its start. */
export interface KeyMetrics {
  /** Expired keys, and expired fields of hashes, that were deleted. */
  readonly expiredKeys: number;
  readonly expiredFields: number;
  /** The part of `expiredKeys` that writes did not store, since the expiry had already passed. */
  readonly expiredAtWrite: number;
  /** Keys that were deleted by eviction. */
  readonly evictedKeys: number;
  /** Undelivered popped elements: those that were put back, and those that could not be. */
  readonly putBackElements: number;
  readonly discardedElements: number;
  /** Keys that reads looked up, and found or did not find. */
  readonly hits: number;
  readonly misses: number;
  /** Commands that failed because of a bug, and were undone. */
  readonly defects: number;
}

/** A component that counts its key lookups. */
interface LookupCounts {
  readonly lookups: Pick<KeyMetrics, "hits" | "misses">;
}

/** The counters of the state machine. */
interface AppliedCounts
  extends
    LookupCounts,
    Pick<KeyMetrics, "expiredKeys" | "expiredFields" | "expiredAtWrite" | "evictedKeys"> {
  readonly popCounts: { readonly putBack: number; readonly discarded: number };
  readonly undo: { readonly failures: number };
}

/** The metrics of the state machine and of the reads together. */
export function keyMetricsOf(machine: AppliedCounts, reads: LookupCounts): KeyMetrics {
  const { expiredKeys, expiredFields, expiredAtWrite, evictedKeys, lookups, popCounts } = machine;
  return {
    expiredKeys,
    expiredFields,
    expiredAtWrite,
    evictedKeys,
    putBackElements: popCounts.putBack,
    discardedElements: popCounts.discarded,
    hits: lookups.hits + reads.lookups.hits,
    misses: lookups.misses + reads.lookups.misses,
    defects: machine.undo.failures,
  };
}

/** The metrics since `before`, the values that CONFIG RESETSTAT has saved. */
export function metricsSince(before: KeyMetrics | undefined, now: KeyMetrics): KeyMetrics {
  if (before === undefined) return now;
  return {
    expiredKeys: now.expiredKeys - before.expiredKeys,
    expiredFields: now.expiredFields - before.expiredFields,
    expiredAtWrite: now.expiredAtWrite - before.expiredAtWrite,
    evictedKeys: now.evictedKeys - before.evictedKeys,
    putBackElements: now.putBackElements - before.putBackElements,
    discardedElements: now.discardedElements - before.discardedElements,
    hits: now.hits - before.hits,
    misses: now.misses - before.misses,
    defects: now.defects,
  };
}
