// Groups the clusters of a backup location into the sharded clusters that they form.
import type { ShardId } from "../../storage/metadata/shard_state.ts";
import { BackupError } from "./copy_file.ts";
import { type Chain, listChains, listSnapshots } from "./layout.ts";
import type { BackupObjects, StoredRoster } from "./objects.ts";
import { KeyError } from "./sealer.ts";
import { StoredLog } from "./stored_log.ts";

/** A cluster that is or was sharded, with the latest roster (list of shards) in its backups. */
export interface ShardSet extends StoredRoster {
  /** The shards of this set that have backups, including removed and replaced shards. */
  readonly stored: readonly ShardId[];
}

export interface LocatedClusters {
  readonly sets: readonly ShardSet[];
  /** The clusters that belong to no set. */
  readonly singles: readonly string[];
  /** Set if no given key opens any cluster, so that shards cannot be recognized. */
  readonly locked: KeyError | undefined;
}

/** Groups the clusters of a location by the roster in the latest backup of each. */
export async function groupClusters(location: BackupObjects): Promise<LocatedClusters> {
  const objects = location.listedTwice();
  const rosters = new Map<string, StoredRoster | undefined>();
  const keyErrors: KeyError[] = [];
  for (const chain of (await listChains(objects.store)).reverse()) {
    if (rosters.has(chain.cluster)) continue;
    // Ignore an unreadable chain. Another shard's roster lists it, and its restore reports the
    // reason.
    const roster = await lastRoster(objects, chain).catch((error) => {
      if (!(error instanceof BackupError)) throw error;
      if (error instanceof KeyError) keyErrors.push(error);
      return undefined;
    });
    rosters.set(chain.cluster, roster);
  }
  const byVersion = [...rosters.values()].filter((each) => each !== undefined)
    .sort((a, b) => a.version - b.version);
  // A cluster without a roster of its own belongs to the set of the latest roster that lists it.
  const setOf = (cluster: string) =>
    (rosters.get(cluster) ?? byVersion.findLast(({ shards }) => shards.includes(cluster)))?.id;
  const idsIn = (id?: string) => [...rosters.keys()].filter((each) => setOf(each) === id).sort();
  const latest = new Map(byVersion.map((roster) => [roster.id, roster]));
  return {
    sets: [...latest.values()].map((roster) => ({ ...roster, stored: idsIn(roster.id) })),
    singles: idsIn(undefined),
    locked: keyErrors.length === rosters.size ? keyErrors[0] : undefined,
  };
}

/** Whether the id of a set, or of one of its shards, begins with `prefix`. */
export function matchesPrefix({ id, shards, stored }: ShardSet, prefix: string): boolean {
  return [id, ...shards, ...stored].some((each) => each.startsWith(prefix));
}

export function noBackupText(shard: ShardId): string {
  return `shard ${shard} has no backup: give its nodes the same --backup-to as the others`;
}

async function lastRoster(objects: BackupObjects, chain: Chain): Promise<StoredRoster | undefined> {
  const snapshot = (await listSnapshots(objects.store, chain)).findLast((each) => each.isComplete);
  const log = await StoredLog.read(objects.store, chain, snapshot?.index);
  const last = log.endingAt(log.last);
  if (last !== undefined) return (await objects.segment(await objects.fetch(last.name))).roster;
  return snapshot && (await objects.snapshot(snapshot.descriptor!)).roster;
}
