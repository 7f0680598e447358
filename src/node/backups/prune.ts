import type { KeepRule } from "../../server/config.ts";
import { kept } from "./keep.ts";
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
  /** If that chain has no snapshot yet: its first one will need the log from this index on. */
  readonly neededIndex: number;
  /** The directories of the snapshots that the leader uploads meanwhile. */
  readonly uploads: ReadonlySet<string>;
  readonly keep: readonly KeepRule[];
  /** Log time now, and how far the time of day is ahead of it. */
  readonly logTimeMs: number;
  readonly wallOffsetMs: number;
  /** Throws if this node is no longer the leader. */
  readonly check: () => void;
}

interface Found extends SnapshotRef {
  readonly chain: Chain;
  readonly logTimeMs: number;
}

/**
 * Deletes what `--backup-keep` does not keep of one cluster, and what failed uploads have left. The
 * oldest object goes first, so an interruption leaves no gap. Returns the newest complete snapshot,
 * which always stays, with the log after it.
 */
export async function prune(options: PruneOptions): Promise<SnapshotRef | undefined> {
  const { store, chain: own, term, uploads, keep, logTimeMs, wallOffsetMs, check } = options;
  const remove = async (name: string) => {
    check();
    await store.remove(name);
  };
  const chains = (await listChains(store, own.cluster)).filter((c) => c.number <= own.number);
  const all: Found[] = [];
  for (const chain of chains) {
    for (const each of await listSnapshots(store, chain)) {
      all.push({ ...each, chain, logTimeMs: each.logTimeMs ?? each.timeMs - wallOffsetMs });
    }
  }
  const { snapshots, base } = kept(all.filter(({ isComplete }) => isComplete), keep, logTimeMs);
  const baseAt = base === undefined ? 0 : all.indexOf(base);
  for (const [at, each] of all.entries()) {
    if (uploads.has(each.directory)) continue;
    const isAbandoned = each.descriptor === undefined && each.term <= term;
    if (!isAbandoned && (at >= baseAt || snapshots.includes(each))) continue;
    if (each.descriptor !== undefined) await remove(each.descriptor);
    for (const { name } of each.parts) await remove(name);
  }
  const firstKeptIndex = (chain: Chain): number => {
    if (chain === base?.chain) return base.index;
    if (chain.number < (base?.chain.number ?? 0)) return Infinity;
    const hasSnapshot = all.some((each) => each.chain === chain && each.descriptor !== undefined);
    if (hasSnapshot || chain.number === 0) return 0;
    // Log without a snapshot restores nothing, and takes the space that the snapshot needs.
    return chain.number < own.number ? Infinity : options.neededIndex;
  };
  for (const chain of chains) {
    const endIndex = firstKeptIndex(chain);
    if (endIndex <= 0) continue;
    for await (const { name, last } of listSegments(store, chain)) {
      if (last < endIndex) await remove(name);
      else if (chain.number > 0) break;
    }
    if (chain.number > 0 || chain === base?.chain) continue;
    // The catalog of the earlier layout is not read, but a leader of its release would continue it.
    for await (const { name } of store.list(`${chainDirectory(chain)}pages/`)) await remove(name);
    for await (const { name } of store.list("manifests/")) {
      if (name.startsWith(`manifests/${chain.cluster}-`)) await remove(name);
    }
  }
  return snapshots.at(-1);
}
