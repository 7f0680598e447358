import { rmSync } from "node:fs";
import { join } from "node:path";
import { formatRanges, hasSlot } from "../../../base/slots.ts";
import {
  highestClaims,
  holdings,
  releasedMoves,
} from "../../../server/features/shards/holdings.ts";
import { type RosterCopy, rosterCopyOf } from "../../../server/features/shards/roster_steps.ts";
import {
  firstRuns,
  type Move,
  NO_SHARDS,
  runOf,
  type ShardId,
  type ShardState,
  type SlotRun,
  slotsOf,
} from "../../../storage/metadata/shard_state.ts";
import { SINCE } from "../../../state_versions.ts";
import { ALL_WHOLE, shortShardId } from "../../../base/placement.ts";
import type { RedisOperations } from "../../../storage/redis_operations.ts";
import { BackupError } from "../../backups/copy_file.ts";
import type { NewDirectory } from "../new_directory.ts";
import type { RestoreOptions } from "../restore.ts";
import { type RestoredShard, type ShardSource, withShardPrefix } from "./sources.ts";

/** The directory of one shard, restored up to some entry of its log. */
export interface Cut extends RestoredShard {
  readonly path: string;
  /** NO_SHARDS if the shard did not belong to the cluster at that point. */
  readonly state: ShardState;
  /** The shard's copy of the roster, which lists all shards. */
  readonly copy: RosterCopy;
}

/** A set of cuts that covers all slots: together, the cuts have the keys of every slot. */
export interface Cover {
  readonly cuts: readonly Cut[];
  /** The owner of each range of slots. */
  readonly runs: readonly SlotRun[];
  /** The latest copy of the roster among the cuts. */
  readonly copy: RosterCopy;
}

type CutsOptions = Pick<RestoreOptions, "path" | "logger" | "isExact">;

/**
 * Restores the shards of a cluster so that each slot has an owner. A cut is one shard's restored
 * state. The shards' backups end at different times, so their cuts may disagree about a slot that
 * was moving:
 * - If several cuts claim a slot, the claim with the highest epoch wins. Each move raises the
 *   epoch.
 * - If no cut claims a slot, its source had released it, but its target's cut is too early to have
 *   it. The source is then restored again, up to the entry before the release.
 *
 * ../README.md has the details.
 */
export class Cuts {
  readonly #source: ShardSource;
  readonly #options: CutsOptions;
  readonly #cuts = new Map<ShardId, Cut>();
  /** The shards that could not be restored, each with the reason. */
  readonly #missing = new Map<ShardId, BackupError>();

  constructor(source: ShardSource, options: CutsOptions) {
    this.#source = source;
    this.#options = options;
  }

  /**
   * Restores the shards, and returns cuts that together have all slots. Deletes the directories of
   * all other cuts. Throws BackupError.
   */
  async restoreCover(): Promise<Cover> {
    // The roster's id is that of the cluster's first shard. A backup in a file has no such id.
    const { id: founder, shards, stored } = this.#source;
    await this.#restoreUntried(shards);
    for (;;) {
      const states = [...this.#cuts.values()].map(({ state }) => state);
      const listedIds = states.flatMap(({ roster }) => roster.shards.map(({ id }) => id));
      if (await this.#restoreUntried(listedIds)) continue;
      for (const [, , owner] of highestClaims(states.flatMap(({ runs }) => runs))) {
        if (founder !== undefined && this.#missing.has(owner)) throw this.#missingError(owner);
      }
      const unclaimed = states.flatMap(({ roster }) => firstRuns("", roster.placement));
      const runs = highestClaims([
        ...unclaimed,
        ...states.flatMap((state) => holdings(state, states)),
      ]);
      const unowned = slotsOf(runs, /* no owner */ "");
      if (unowned.length === 0) return this.#finish(runs);
      const [[firstUnowned]] = unowned;
      const move = this.#unreceivedMove(states, firstUnowned);
      if (move !== undefined) {
        await this.#rewindSource(move);
        continue;
      }
      // As a last resort, try every shard that has a backup, including the removed ones.
      if (await this.#restoreUntried(stored.concat(founder ?? []))) continue;
      const [missing] = this.#missing.keys();
      if (missing !== undefined) throw this.#missingError(missing);
      throw new BackupError(
        `no backup has the slots ${formatRanges(unowned)} at that moment: choose an earlier one`,
      );
    }
  }

  /** Restores the given shards that have not been tried yet. Returns whether there were any. */
  async #restoreUntried(ids: readonly ShardId[]): Promise<boolean> {
    const added = new Set(ids.filter((id) => !this.#cuts.has(id) && !this.#missing.has(id)));
    for (const id of added) await this.#restore(id);
    return added.size > 0;
  }

  /** With `index`, restores the shard again, up to that entry. */
  async #restore(id: ShardId, index?: number): Promise<void> {
    const path = join(this.#options.path, `restoring-${id}`);
    rmSync(path, { recursive: true, force: true });
    let found: Pick<Cut, "state" | "copy"> | undefined;
    const look = ({ storage: { ops, metadata } }: NewDirectory) => {
      found = { state: this.#stateOf(id, ops), copy: rosterCopyOf(metadata) };
      return Promise.resolve();
    };
    const restoring = index === undefined
      ? this.#source.restore(id, { path, look })
      : this.#source.rewind(this.#cuts.get(id)!, index, { path, look });
    const shard = await restoring.catch((error) => Promise.reject(withShardPrefix(id, error)));
    if (shard instanceof BackupError) this.#missing.set(id, shard);
    else this.#cuts.set(id, { ...shard, ...found!, path });
  }

  /**
   * Returns a restored shard's state, or NO_SHARDS if it was not part of this cluster. Before the
   * cluster was sharded, its first shard owned all slots.
   */
  #stateOf(
    id: ShardId,
    { shards: { state, isSharded }, applied: { version } }: RedisOperations,
  ): ShardState {
    const { id: founder = state.roster.id } = this.#source;
    if (state.self === id) return state.roster.id === founder ? state : NO_SHARDS;
    if (id !== founder || isSharded) return NO_SHARDS;
    const placement = version >= SINCE.wholeTenants ? ALL_WHOLE : undefined;
    const roster = { ...NO_SHARDS.roster, placement };
    return { ...NO_SHARDS, self: id, roster, runs: firstRuns(id, placement) };
  }

  /** The last released move of a slot, if its target has not received the slot yet. */
  #unreceivedMove(states: readonly ShardState[], slot: number): Move | undefined {
    const [move] = states.flatMap(releasedMoves).filter(({ slots }) => hasSlot(slots, slot))
      .sort((a, b) => b.epoch - a.epoch);
    const runs = move && this.#cuts.get(move.target)?.state.runs;
    if (runs === undefined) return undefined;
    const [, , , targetEpoch] = runOf(runs, slot);
    return targetEpoch < move.epoch ? move : undefined;
  }

  /** Restores the source of a move again, up to a point at which it still owned the slots. */
  async #rewindSource({ source, target, changedAt }: Move): Promise<void> {
    await this.#restore(source, changedAt);
    const reason = `later it gave slots to shard ${shortShardId(target)}, whose data lack them`;
    this.#warnOfEarlierCut(source, reason);
  }

  /** Keeps the cuts that are in the newest roster or own slots, and deletes the others. */
  #finish(runs: readonly SlotRun[]): Cover {
    const { isExact, logger } = this.#options;
    const all = [...this.#cuts.values()];
    if (all.every(({ shortfall }) => shortfall !== undefined)) {
      throw all.toSorted((a, b) => b.timeMs - a.timeMs)[0].shortfall;
    }
    const members = all.filter(({ state }) => state !== NO_SHARDS);
    const [newest] = members.toSorted((a, b) => b.state.roster.version - a.state.roster.version);
    const ids = new Set([
      ...newest.state.roster.shards.map(({ id }) => id),
      ...runs.map(([, , owner]) => owner),
    ]);
    const cuts = [...ids].flatMap((id) => members.find(({ from }) => from === id) ?? []);
    for (const cut of all) {
      if (!cuts.includes(cut)) rmSync(cut.path, { recursive: true });
      else if (cut.shortfall && isExact) {
        const error = new BackupError(`${cut.shortfall.message}. --allow-stale accepts that`);
        throw withShardPrefix(cut.from, error);
      } else if (cut.shortfall) {
        this.#warnOfEarlierCut(cut.from, "it was idle then, or its backup lacks writes");
      }
    }
    for (const [id, { message }] of this.#missing) {
      if (!ids.has(id)) continue;
      logger.warn(`shard ${shortShardId(id)} has no slots, and is left out: ${message}`, {});
    }
    return { cuts, runs, copy: newest.copy };
  }

  #warnOfEarlierCut(id: ShardId, reason: string): void {
    const time = new Date(this.#cuts.get(id)!.timeMs).toISOString();
    const { logger } = this.#options;
    logger.warn(`shard ${shortShardId(id)} is restored only up to ${time}: ${reason}`, {});
  }

  #missingError(id: ShardId): unknown {
    const { message } = this.#missing.get(id)!;
    return withShardPrefix(id, new BackupError(`${message}; --shard ID restores one shard alone`));
  }
}
