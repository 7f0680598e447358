import type { KeepRule } from "../../server/config.ts";

/**
 * What `--backup-keep` leaves of a cluster's snapshots, which are given oldest first. The first
 * rule keeps any moment of its whole time: `base`, and all snapshots and log after it. Each other
 * rule keeps the first snapshot of each of its periods. All is in log time: a wall clock that jumps
 * must not delete backups.
 */
export function kept<T extends { readonly logTimeMs: number }>(
  snapshots: readonly T[],
  [whole, ...periods]: readonly KeepRule[],
  nowMs: number,
): { readonly snapshots: readonly T[]; readonly base: T | undefined } {
  const fromMs = nowMs - whole.count * whole.periodMs;
  // The first moment needs the snapshot before it.
  const baseAt = snapshots.findLastIndex(({ logTimeMs }) => logTimeMs <= fromMs);
  const firsts = new Set<T>();
  for (const { count, periodMs } of periods) {
    const present = Math.floor(nowMs / periodMs);
    let last = -Infinity;
    for (const snapshot of snapshots) {
      const period = Math.floor(snapshot.logTimeMs / periodMs);
      if (period > last && period > present - count - 1) firsts.add(snapshot);
      last = Math.max(last, period);
    }
  }
  return {
    snapshots: snapshots.filter((each, at) => at >= baseAt || firsts.has(each)),
    base: snapshots[baseAt],
  };
}
