import * as v from "valibot";
import { RecordFile } from "../../storage/record_file.ts";

/** Why a cluster has stopped: see `describeStop`. */
export const ReasonSchema = v.picklist([
  "replaced",
  "copied",
  "unjoined",
  "address",
  "name",
  "backup",
]);
export type Reason = v.InferOutput<typeof ReasonSchema>;

/** The cluster that another has stopped for. `address` is where it was found. */
const StopSchema = v.object({ clusterId: v.string(), address: v.string(), reason: ReasonSchema });
export type Stop = v.InferOutput<typeof StopSchema>;

/**
 * What the members of a cluster tell each other. It is not in the log, because a cluster without a
 * majority must be able to stop too.
 */
export const SharedStateSchema = v.object({
  /** Unix time. 0 for a cluster of 0.9.0 or earlier; absent on a node that has just joined. */
  foundedMs: v.optional(v.number()),
  /**
   * Present if the cluster was recovered or restored while its predecessor did not serve, and first
   * started at an address of the predecessor, or else with --join.
   */
  replaces: v.optional(v.picklist(["address", "join"])),
  /** The backup directory, if it showed no backups when the cluster was founded without data. */
  emptyPlace: v.optional(v.string()),
  stop: v.optional(StopSchema),
  /** The IDs of the clusters for which an operator has overruled a stop. */
  unrelated: v.array(v.string()),
});
export type SharedState = v.InferOutput<typeof SharedStateSchema>;

/** How a node got its cluster. An import counts as a restore. */
export const OriginSchema = v.picklist(["empty", "restore", "recovery"]);

/** The content of clusters.json. */
export interface ClusterRecord {
  /** The record is void once the node belongs to another cluster. */
  readonly clusterId: string;
  readonly origin: v.InferOutput<typeof OriginSchema>;
  /** The addresses of the predecessor's members, until the first start has asked them. */
  readonly former?: readonly string[];
  /** Whether the backup location could not be read when the cluster was founded, nor since. */
  readonly isBackupUnchecked?: boolean;
  /** Whether `emptyPlace` has lost this cluster's backup, and has not been read since. */
  readonly isBackupReplaced?: boolean;
  readonly shared: SharedState;
}

export const CLUSTER_RECORD: RecordFile<ClusterRecord> = new RecordFile("clusters.json");

/** Combines what two members know. An overruled stop never returns. */
export function mergeSharedState(own: SharedState, other: SharedState): SharedState {
  const unrelated = [...new Set([...own.unrelated, ...other.unrelated])].sort();
  const times = [own.foundedMs, other.foundedMs].filter((ms) => ms !== undefined);
  return {
    foundedMs: times.length === 0 ? undefined : Math.min(times[0], times.at(-1)!),
    replaces: own.replaces ?? other.replaces,
    emptyPlace: own.emptyPlace ?? other.emptyPlace,
    stop: [own.stop, other.stop].find((stop) => stop && !unrelated.includes(stop.clusterId)),
    unrelated,
  };
}

/** Completes the sentence "This cluster has stopped serving, because …". */
export function describeStop({ clusterId, address, reason }: Stop): string {
  const other = `cluster ${clusterId} at ${address}`;
  return {
    replaced: `${other} was recovered or restored to replace it`,
    copied: `it was recovered from ${other}, which still serves`,
    unjoined: `it has NOT joined ${other}, which its --join names`,
    address: `it was founded at the address of a member of ${other}`,
    name: `${other} is older, and has the same --join`,
    backup: `it began empty, although ${address} has backups of the lost cluster ${clusterId}`,
  }[reason];
}
