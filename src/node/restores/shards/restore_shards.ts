import { mkdirSync, readdirSync, renameSync, rmdirSync } from "node:fs";
import { join } from "node:path";
import type { SlotRange } from "../../../base/slots.ts";
import { wholeTenantNames } from "../../../commands/shards_view.ts";
import {
  COPY_STEPS,
  foreignKeys,
  type Place,
  unknownNodes,
} from "../../../server/features/shards/copy_steps.ts";
import { DEFAULT_TENANT } from "../../../storage/databases.ts";
import { blockOf, hashSlotsIn } from "../../../base/placement.ts";
import { NO_SHARDS, type SlotRun, slotsOf } from "../../../storage/metadata/shard_state.ts";
import { makeDirectory } from "../../new_cluster.ts";
import { NewDirectory } from "../new_directory.ts";
import type { RestoredMoment, RestoreOptions } from "../restore.ts";
import { type Cover, type Cut, Cuts } from "./cuts.ts";
import type { ShardSource } from "./sources.ts";

/** state.db is written after this many keys are deleted. */
const FLUSH_KEYS = 20_000;

export interface ShardDirectory extends RestoredMoment {
  readonly path: string;
  /** Those of the default tenant. */
  readonly slots: readonly SlotRange[];
  /** The names of the whole tenants that live on the shard. */
  readonly tenants: readonly string[];
}

/**
 * Makes the data directories of a new sharded cluster below `path`, or in `path` itself if it has
 * one shard. Each has only the keys of its slots. Throws as `restoreMoment` does.
 */
export function restoreShards(
  source: ShardSource,
  options: Pick<RestoreOptions, "path" | "driver" | "logger" | "cacheBytes" | "isExact">,
): Promise<ShardDirectory[]> {
  const { path } = options;
  const create = () => {
    mkdirSync(path, { recursive: true, mode: 0o700 });
    return Promise.resolve({ close() {} });
  };
  return makeDirectory(path, create, async () => {
    // A cover is a set of restored shards (cuts) that together have all slots.
    const cover = await new Cuts(source, options).restoreCover();
    const { cuts, runs } = cover;
    const cluster = withNewIds(cover);
    for (const cut of cuts) {
      await NewDirectory.reopen({ ...options, path: cut.path }, (directory) => {
        return convertToShard(directory, cut, { ...cluster, self: cut.clusterId });
      });
    }
    const { placement } = cluster.roster;
    const tenants = [{ name: "default", id: DEFAULT_TENANT }, ...cluster.tenants]
      .map(({ name, id }) => ({ name, block: blockOf(placement, id) }));
    return cuts.map(({ path: cutPath, from: oldId, clusterId, index, timeMs }, at) => {
      const shardPath = cuts.length === 1 ? path : join(path, `shard-${at + 1}`);
      if (shardPath === path) moveContents(cutPath, shardPath);
      else renameSync(cutPath, shardPath);
      const owned = slotsOf(runs, oldId);
      const slots = hashSlotsIn(owned, 0);
      const names = wholeTenantNames({ placement, tenants }, owned);
      return { path: shardPath, from: oldId, clusterId, index, timeMs, slots, tenants: names };
    });
  });
}

/**
 * The roster and slot owners of the new cluster. Each shard gets its new id and no addresses, so
 * that the new cluster has neither in common with the original.
 */
function withNewIds({ cuts, runs, copy: rosterCopy }: Cover): Omit<Place, "self"> {
  const ids = new Map(cuts.map(({ from: oldId, clusterId: newId }) => [oldId, newId]));
  const shards = [...ids.values()].map((id) => ({ id, addresses: [] }));
  return {
    ...rosterCopy,
    roster: { id: shards[0].id, version: 1, shards, placement: rosterCopy.roster.placement },
    nodes: unknownNodes(shards),
    runs: runs.map(([first, last, owner, epoch]): SlotRun => [first, last, ids.get(owner)!, epoch]),
  };
}

/**
 * Turns a restored directory into the shard `place.self` of the new cluster: restricts it to its
 * slots, deletes the keys of all other slots, and stores the new roster.
 */
async function convertToShard(dir: NewDirectory, { state }: Cut, place: Place): Promise<void> {
  const { ops } = dir.storage;
  const { self, runs, roster } = place;
  const slots = slotsOf(runs, self);
  dir.edit((context) => {
    // Store the cut's slots first, because a cluster with only one shard has none stored.
    ops.shards.update(state);
    COPY_STEPS.narrow(context, { self, slots });
  });
  // No key is foreign if the shard keeps exactly its slots, and stores no keys of other slots.
  const hasOnlyOwnKeys = state.hidden.length === 0 &&
    `${slotsOf(state.runs, state.self)}` === `${slots}`;
  const batchesToDelete = hasOnlyOwnKeys ? [] : foreignKeys(ops);
  let unflushed = 0;
  for (const [db, keys] of batchesToDelete) {
    dir.edit((context) => COPY_STEPS.drop(context, { self, db }, keys));
    unflushed += keys.length;
    if (unflushed < FLUSH_KEYS) continue;
    unflushed = 0;
    ops.flushAll();
    ops.reload();
    // Yield to the event loop, so that a signal can end the restore.
    await new Promise((resolve) => setImmediate(resolve));
  }
  dir.edit((context) => {
    COPY_STEPS.attach(context, place);
    if (roster.shards.length === 1) ops.shards.update(NO_SHARDS);
  });
}

function moveContents(from: string, to: string): void {
  for (const name of readdirSync(from)) renameSync(join(from, name), join(to, name));
  rmdirSync(from);
}
