import type { KeepRule } from "../../server/config.ts";
import type { Absences } from "./absences.ts";
import {
  type Chain,
  chainDirectory,
  listChains,
  listSegments,
  listSnapshots,
  type SnapshotRef,
} from "./layout.ts";
import type { BackupStore } from "./store.ts";

export interface PruneOptions {
  readonly store: BackupStore;
  /** The newest chain that this leader knows, and the leader's term. */
  readonly chain: Chain;
  readonly term: number;
  /** If `chain` has no snapshot yet: its first snapshot will need the log from this index on. */
  readonly neededIndex: number;
  /** The directories of the snapshots that are being uploaded during this pruning. */
  readonly uploads: ReadonlySet<string>;
  readonly absences: Absences;
  readonly keep: readonly KeepRule[];
  /** The current log time, in milliseconds. */
  readonly logTimeMs: number;
  /** How far the time of day is ahead of log time. */
  readonly wallOffsetMs: number;
  /** Throws if this node is no longer the leader. */
  readonly throwIfDeposed: () => void;
}

interface ListedSnapshot extends SnapshotRef {
  readonly chain: Chain;
  readonly logTimeMs: number;
  /**
   * Whether both listings show the same objects. If not, the snapshot is neither used nor deleted.
   */
  readonly isAgreed: boolean;
}

/**
 * Deletes a cluster's objects that `--backup-keep` does not keep, and the remains of failed
 * uploads. The oldest object is deleted first, so an interruption leaves no gap. Returns the newest
 * complete snapshot, which is always kept, with the log after it.
 *
 * A chain is a series of snapshots with the log between them. A snapshot is finished once its
 * descriptor, which is written last, exists. A listing may be stale, so no deletion relies on a
 * single one: see README.md.
 */
export async function prune(options: PruneOptions): Promise<SnapshotRef | undefined> {
  const { store, chain: own, term, uploads, absences, keep, logTimeMs, throwIfDeposed } = options;
  const remove = async (name: string) => {
    throwIfDeposed();
    await store.remove(name);
  };
  const chains = (await listChains(store, own.cluster)).filter((c) => c.number <= own.number);
  const all = await findSnapshots(chains, options);
  const complete = all.filter(({ isComplete, isAgreed }) => isComplete && isAgreed);
  const { snapshots, base } = snapshotsToKeep(complete, keep, logTimeMs);
  // `base` is the oldest snapshot from which the log is kept. Older data is deleted because `base`
  // replaces it, so read its descriptor instead of trusting the listings.
  if (base !== undefined && await store.get(base.descriptor!) === undefined) {
    throw new Error(`${base.descriptor} is listed, but does not exist`);
  }
  // A finished snapshot whose listing is missing a part is kept for as long as a complete one,
  // because the listing may be wrong.
  const finished = all.filter(({ directory }) => absences.finishedSnapshots.has(directory));
  const spared = new Set([...snapshots, ...snapshotsToKeep(finished, keep, logTimeMs).snapshots]);
  const baseAt = base === undefined ? 0 : all.indexOf(base);
  for (const [at, each] of all.entries()) {
    if (uploads.has(each.directory) || !each.isAgreed) continue;
    // A finished snapshot is garbage if it is older than `base` and no rule keeps it. An unfinished
    // one is garbage once its descriptor is certainly absent, unless a later leader may be
    // uploading it.
    const isGarbage = absences.finishedSnapshots.has(each.directory)
      ? at < baseAt && !spared.has(each)
      : (at < baseAt || each.term <= term) && absences.confirm(each.directory);
    if (!isGarbage) continue;
    if (each.descriptor !== undefined) await remove(each.descriptor);
    for (const { name } of each.parts) await remove(name);
    absences.finishedSnapshots.delete(each.directory);
  }
  // The index from which a chain's log is kept: 0 keeps all of the log, and Infinity none.
  const firstKeptIndex = (chain: Chain): number => {
    if (chain === base?.chain) return base.index;
    if (chain.number < (base?.chain.number ?? 0)) return Infinity;
    const directory = chainDirectory(chain);
    const hasSnapshot = [...absences.finishedSnapshots].some((each) => each.startsWith(directory));
    if (hasSnapshot || chain.number === 0) return 0;
    // A log without a snapshot restores nothing, and takes the space that a snapshot needs.
    if (chain.number === own.number) return options.neededIndex;
    return absences.confirm(directory) ? Infinity : 0;
  };
  for (const chain of chains) {
    const endIndex = firstKeptIndex(chain);
    if (endIndex <= 0) continue;
    for await (const { name, last } of listSegments(store, chain)) {
      if (last < endIndex) await remove(name);
      // The segments are listed in order, except in chain 0.
      else if (chain.number > 0) break;
    }
    if (chain.number > 0 || chain === base?.chain) continue;
    // Chain 0, with the layout of earlier releases, is now empty. Delete its catalog too.
    for await (const { name } of store.list(`${chainDirectory(chain)}pages/`)) await remove(name);
    for await (const { name } of store.list("manifests/")) {
      if (name.startsWith(`manifests/${chain.cluster}-`)) await remove(name);
    }
  }
  return snapshots.at(-1);
}

/** Lists the snapshots of the chains twice, oldest first, and records which have a descriptor. */
async function findSnapshots(
  chains: readonly Chain[],
  { store, absences, wallOffsetMs }: PruneOptions,
): Promise<ListedSnapshot[]> {
  const all: ListedSnapshot[] = [];
  for (const chain of chains) {
    const first = await listSnapshots(store, chain);
    const second = await listSnapshots(store, chain);
    for (const { directory, descriptor } of [...first, ...second]) {
      if (descriptor !== undefined) absences.finishedSnapshots.add(directory);
    }
    const seenAgain = new Set(second.map((each) => JSON.stringify(each)));
    for (const each of first) {
      const logTimeMs = each.logTimeMs ?? each.timeMs - wallOffsetMs;
      all.push({ ...each, chain, logTimeMs, isAgreed: seenAgain.has(JSON.stringify(each)) });
    }
  }
  return all;
}

/**
 * Returns the snapshots of a cluster that `--backup-keep` keeps; they are given oldest first. The
 * first rule keeps every point in its time span restorable: it keeps `base`, and all snapshots and
 * log after `base`. Each further rule keeps the first snapshot of each of its periods. All times
 * are log time, so that a jump of the wall clock cannot delete backups.
 */
export function snapshotsToKeep<T extends { readonly logTimeMs: number }>(
  snapshots: readonly T[],
  [fullRule, ...periodRules]: readonly KeepRule[],
  nowMs: number,
): { readonly snapshots: readonly T[]; readonly base: T | undefined } {
  const fromMs = nowMs - fullRule.count * fullRule.periodMs;
  // The start of the span needs the last snapshot before it.
  const baseAt = snapshots.findLastIndex(({ logTimeMs }) => logTimeMs <= fromMs);
  const firstOfPeriod = new Set<T>();
  for (const { count, periodMs } of periodRules) {
    const currentPeriod = Math.floor(nowMs / periodMs);
    let lastPeriod = -Infinity;
    for (const snapshot of snapshots) {
      const period = Math.floor(snapshot.logTimeMs / periodMs);
      if (period > lastPeriod && period >= currentPeriod - count) firstOfPeriod.add(snapshot);
      lastPeriod = Math.max(lastPeriod, period);
    }
  }
  return {
    snapshots: snapshots.filter((each, at) => at >= baseAt || firstOfPeriod.has(each)),
    base: snapshots[baseAt],
  };
}
