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
  /** The chain that this leader writes, and its term. It uploads no snapshot meanwhile. */
  readonly chain: Chain;
  readonly term: number;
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
 * Deletes what `--backup-keep` does not keep of one cluster, and unfinished uploads. The oldest
 * object goes first, so an interruption leaves no gap.
 */
export async function prune(options: PruneOptions): Promise<void> {
  const { store, chain: own, term, keep, logTimeMs, wallOffsetMs, check } = options;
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
    const isAbandoned = each.descriptor === undefined && each.term <= term;
    if (!isAbandoned && (at >= baseAt || snapshots.includes(each))) continue;
    if (each.descriptor !== undefined) await remove(each.descriptor);
    for (const { name } of each.parts) await remove(name);
  }
  if (base === undefined) return;
  for (const chain of chains.filter(({ number }) => number <= base.chain.number)) {
    const endIndex = chain === base.chain ? base.index : Infinity;
    for await (const { name, last } of listSegments(store, chain)) {
      if (last < endIndex) await remove(name);
      else if (chain.number > 0) break;
    }
    if (chain.number > 0 || chain === base.chain) continue;
    // The catalog of the earlier layout is not read, but a leader of its release would continue it.
    for await (const { name } of store.list(`${chainDirectory(chain)}pages/`)) await remove(name);
    for await (const { name } of store.list("manifests/")) {
      if (name.startsWith(`manifests/${chain.cluster}-`)) await remove(name);
    }
  }
}
