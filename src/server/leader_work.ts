import { Prng } from "../base/prng.ts";
import { LeaderSettings } from "./leader_settings.ts";
import { Evictor } from "./features/eviction/evictor.ts";
import type { RaftGroup, RaftGroupOptions } from "./group.ts";
import { LateKeys } from "./writes/late_keys.ts";

/**
 * Proposes the commands that a leader issues by itself, such as version upgrades, replicated
 * settings and evictions. They are proposed in a fixed order, before the commands of clients.
 */
export class LeaderWork {
  readonly #group: RaftGroup;
  readonly #settings: LeaderSettings;
  readonly #lateKeys: LateKeys;
  readonly #evictor: Evictor;

  constructor(group: RaftGroup, options: RaftGroupOptions, prng: Prng) {
    this.#group = group;
    const { ops, clock, metadata, scheduler, clients } = options;
    const { writes, commandLimit, levels } = group;
    const { settings } = metadata;
    const schedule = () => scheduler.schedule();
    this.#settings = new LeaderSettings({
      ...options,
      commandLimit,
      settings,
      writes,
      schedule,
      isBehind: () => ops.applied.term < group.leadership.term,
    });
    commandLimit.review = () => this.#settings.review();
    this.#lateKeys = new LateKeys({ ops, writes, clock, schedule });
    this.#evictor = new Evictor({
      ...options,
      writes,
      prng,
      levels,
      schedule,
      isAwaited: clients.isEvictionAwaited,
      awaitsFlush: () => options.unwritten().reserveBytes < 0 && group.disk.acceptsData,
      isFollowing: (tenant) => metadata.sources.isFollowing(tenant),
    }, group.dataLimits);
  }

  /** Proposes what is due. Returns false while clients' commands must wait. */
  propose(): boolean {
    const { waiterDrops, versions } = this.#group;
    if (!versions.propose() || !waiterDrops.propose() || !this.#settings.propose()) return false;
    this.#lateKeys.propose();
    this.#evictor.propose();
    return true;
  }

  get hasPendingSettings(): boolean {
    return this.#settings.isPending;
  }

  get evictionMs(): number {
    return this.#evictor.workedMs;
  }

  /** The size of the data may have changed: evicts keys if it exceeds a limit. */
  checkDataLimits(): void {
    if (this.#group.dataLimits.watchedTenants.size > 0) this.#evictor.checkLimits();
  }

  roleChanged(isLeader: boolean): void {
    const { waiterDrops, versions } = this.#group;
    waiterDrops.roleChanged(isLeader);
    versions.roleChanged();
    this.#settings.roleChanged(isLeader);
    this.#lateKeys.roleChanged(isLeader);
    this.#evictor.roleChanged(isLeader);
  }
}
