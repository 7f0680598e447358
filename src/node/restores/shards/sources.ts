// The backups of all shards: in a location, or in one file.
import { shortShardId } from "../../../base/placement.ts";
import type { ShardId } from "../../../storage/metadata/shard_state.ts";
import { BackupError } from "../../backups/copy_file.ts";
import { groupClusters, matchesPrefix, type ShardSet } from "../../backups/shard_sets.ts";
import type { FilePart } from "../../backups/shards_file.ts";
import { type RestoredMoment, restoreMoment, type RestoreOptions } from "../restore.ts";
import { restoreFile, type RestoreFileOptions } from "../restore_file.ts";
import { ambiguousClusterError, NoSuchCluster, NotInBackup } from "../selection.ts";

type Destination = Pick<RestoreOptions, "path" | "look">;

export interface RestoredShard extends RestoredMoment {
  /** Why the shard was restored to an earlier point than the wanted one. */
  readonly shortfall?: BackupError;
}

export interface ShardSource extends Pick<ShardSet, "shards" | "stored"> {
  /**
   * The id of the roster. A file has none, because its writer chose copies that cover each slot
   * exactly once.
   */
  readonly id?: string;
  /** Restores a shard to the wanted restore point, or returns why there is no backup up to then. */
  restore(id: ShardId, to: Destination): Promise<RestoredShard | BackupError>;
  /** Restores a shard again, up to an earlier entry. */
  rewind(shard: RestoredShard, index: number, to: Destination): Promise<RestoredShard>;
}

/** Undefined if the selected cluster was never sharded. Throws BackupError. */
export async function shardsInLocation(
  options: Omit<RestoreOptions, keyof Destination>,
): Promise<ShardSource | undefined> {
  const set = await selectSet(options);
  if (set === undefined) return undefined;
  const { until, chain } = options;
  const isForOneShard = chain !== undefined || (until !== "latest" && "index" in until);
  if (isForOneShard && set.shards.length > 1) {
    throw new BackupError(
      "each shard has its own chains and log indexes: give --at a time, or add --shard ID",
    );
  }
  const restoreUpTo = (
    cluster: ShardId,
    { index, chain }: { index: number; chain?: number },
    to: Destination,
  ) => restoreMoment({ ...options, ...to, cluster, chain, until: { index } });
  return {
    ...set,
    async restore(cluster, to) {
      if (isForOneShard && cluster !== set.shards[0]) return new BackupError("give --at a time");
      try {
        return await restoreMoment({ ...options, ...to, cluster });
      } catch (error) {
        if (error instanceof NoSuchCluster) return error;
        if (!(error instanceof NotInBackup) || isForOneShard) throw error;
        if (error.before === undefined) return error;
        // The backup of an idle shard ends up to a minute ago.
        return { ...await restoreUpTo(cluster, error.before, to), shortfall: error };
      }
    },
    rewind: ({ from, chain }, index, to) => restoreUpTo(from, { index, chain }, to),
  };
}

/**
 * The selected sharded cluster (a set); undefined if the selection matches an unsharded cluster (a
 * single, given by its id) or nothing. Throws if several clusters match.
 */
async function selectSet(
  { objects, cluster = "", target }: Pick<RestoreOptions, "objects" | "cluster" | "target">,
): Promise<ShardSet | undefined> {
  const { sets, singles, locked } = await groupClusters(objects);
  const matching = (prefix: string) => {
    // A cluster may have left one set and joined another.
    const backedUp = sets.filter(({ stored }) => stored.some((id) => id.startsWith(prefix)));
    return [
      ...backedUp.length > 0 ? backedUp : sets.filter((set) => matchesPrefix(set, prefix)),
      ...singles.filter((id) => id.startsWith(prefix)),
    ];
  };
  const targetMatches = cluster === "" && target !== undefined ? matching(target) : [];
  const found = targetMatches.length > 0 ? targetMatches : matching(cluster);
  if (found.length > 1) {
    // `locked` is the error that no key opens the backups, so that shards could not be grouped.
    throw locked ??
      ambiguousClusterError(found.map((each) => typeof each === "string" ? each : each.shards[0]));
  }
  return found.find((each) => typeof each !== "string");
}

/** Throws BackupError if the file is of another cluster than the selected one. */
export function shardsInFile(
  parts: readonly FilePart[],
  options: Omit<RestoreFileOptions, keyof Destination>,
): ShardSource {
  const shards = parts.map(({ id }) => id);
  if (!shards.some((id) => id.startsWith(options.cluster ?? ""))) {
    throw new BackupError(`it is a backup of cluster ${shards[0]}, not of ${options.cluster}`);
  }
  return {
    shards,
    stored: shards,
    async restore(from, to) {
      if (!shards.includes(from)) return new BackupError("it is not in the file");
      const { info, clusterId } = await restoreFile({ ...options, ...to, cluster: from });
      return { from, clusterId, index: info.index, timeMs: info.timeMs };
    },
    rewind: () => Promise.reject(new BackupError("its slots moved while the file was written")),
  };
}

/** Adds a shard to the message of its BackupError. */
export function withShardPrefix(id: ShardId, error: unknown): unknown {
  if (!(error instanceof BackupError)) return error;
  return new BackupError(`shard ${shortShardId(id)}: ${error.message}`, { cause: error });
}
