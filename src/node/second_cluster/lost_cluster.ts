import { Buffer } from "node:buffer";
import { decodeConfiguration } from "../../raft/membership.ts";
import {
  type Chain,
  listChains,
  listSegments,
  listSnapshots,
  type SnapshotRef,
} from "../backups/layout.ts";
import type { BackupObjects } from "../backups/objects.ts";
import { BackupError } from "../backups/copy_file.ts";

/**
 * Returns the ID of a cluster that can be restored from a backup location, and of which no member
 * answers. Clusters that run, such as other shards, may share the location. Only reads. Rejects if
 * the location cannot be read.
 *
 * `clusterAt` returns the ID of the cluster that answers at a peer address. With `endedBeforeMs`, a
 * cluster counts only if its backup ends before that Unix time.
 */
export async function findLostCluster(
  objects: BackupObjects,
  clusterAt: (address: string) => Promise<string | undefined>,
  ownId?: string,
  endedBeforeMs?: number,
): Promise<string | undefined> {
  const checked = new Set([ownId]);
  // A cluster's newest chain has its latest addresses.
  for (const chain of (await listChains(objects.store)).reverse()) {
    if (checked.has(chain.cluster)) continue;
    const newest = (await listSnapshots(objects.store, chain)).findLast((each) => each.isComplete);
    if (newest === undefined) continue;
    checked.add(chain.cluster);
    if (endedBeforeMs && await reaches(objects, chain, newest, endedBeforeMs)) continue;
    const answers = await Promise.all(
      (await addressesIn(objects, newest.descriptor!)).map(clusterAt),
    );
    if (!answers.includes(chain.cluster)) return chain.cluster;
  }
  return undefined;
}

/** Whether a chain's newest snapshot, or the log after it, reaches this Unix time. */
async function reaches(
  { store }: BackupObjects,
  chain: Chain,
  newest: SnapshotRef,
  timeMs: number,
): Promise<boolean> {
  if (newest.timeMs >= timeMs) return true;
  for await (const { endMs = 0 } of listSegments(store, chain, newest.index)) {
    if (endMs >= timeMs) return true;
  }
  return false;
}

/** The addresses of the members in a snapshot; none if it is damaged or has another key. */
async function addressesIn(objects: BackupObjects, descriptor: string): Promise<string[]> {
  try {
    const { copy } = await objects.snapshot(descriptor);
    const { addresses } = decodeConfiguration(Buffer.from(copy.configuration, "hex"));
    return Object.values(addresses);
  } catch (error) {
    if (error instanceof BackupError) return [];
    throw error;
  }
}

/** Why a node founds no cluster, with the ways out. */
export function lostClusterText(place: string, clusterId: string): string {
  return `refusing to start an empty cluster: ${place} has backups of cluster ${clusterId}, ` +
    `which does not answer. To restore it, run balsa restore ${place} --cluster ${clusterId} ` +
    "--data DIR while this node is stopped, and start one node on DIR, which the others join. To " +
    "start anew, give --backup-to another directory or prefix, or move those backups away";
}
