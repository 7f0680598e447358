import type { Bytes } from "../../../base/bytes.ts";
import type { Clock } from "../../../base/clock.ts";
import type { Prng } from "../../../base/prng.ts";
import type { RaftCore } from "../../../raft/types.ts";
import { DEFAULT_TENANT, type TenantId } from "../../../storage/databases.ts";
import { BackgroundReads } from "../../../storage/misses/background_reads.ts";
import { traitsOf } from "../../../storage/tenant_traits.ts";
import type { RedisOperations } from "../../../storage/redis_operations.ts";
import type { Writes } from "../../writes/writes.ts";
import type { DataLimit, DataLimits } from "./data_limits.ts";
import { EVICT_NAME } from "./evict_command.ts";
import { Victims } from "./victims.ts";
import type { DefaultLevels } from "../../clients/levels.ts";

/** The most keys, and bytes of key names, in one eviction entry. */
const KEYS_PER_ENTRY = 512;
const NAME_BYTES_PER_ENTRY = 256 * 1024;
/** The time budget for choosing an entry's keys. It grows with the square of `#freeShare`. */
const STEP_MS = 0.25;
/** The cap on that time budget. */
const STEP_MS_MAX = 2;
/**
 * The share of a limit that is kept free. Eviction starts before the limit is reached, so that
 * writes rarely wait.
 */
const FREE_SHARE = 1 / 64;
/** While writes wait for space, the free share doubles with each entry, up to this value. */
const FREE_SHARE_MAX = 1 / 16;
/** While no write waits, the free share shrinks by this factor with each entry. */
const FREE_SHARE_DECAY = 0.9;
/** The cap on the space that is kept free. */
const FREE_BYTES_MAX = 4 * 1024 * 1024;

export interface EvictorOptions {
  readonly levels: DefaultLevels;
  readonly raft: RaftCore;
  readonly ops: RedisOperations;
  readonly writes: Writes;
  readonly clock: Clock;
  readonly prng: Prng;
  /** Schedules an iteration of the event loop, in which `propose` is called. */
  readonly schedule: () => void;
  /** Whether clients of this node wait for space. */
  readonly isAwaited: () => boolean;
  /** Whether unflushed changes fill the memory. The names of deleted keys would add to them. */
  readonly awaitsFlush: () => boolean;
  /** While a tenant replicates from a Redis server, that server evicts its keys. */
  readonly isFollowing: (tenant: TenantId) => boolean;
}

/**
 * Evicts keys, on the leader only. The leader chooses keys by its own access statistics, and logs
 * their deletion. The entry names the version of each key, so a key that is written meanwhile is
 * not deleted.
 */
export class Evictor {
  /** The time spent on choosing keys, in milliseconds. */
  workedMs = 0;
  readonly #options: EvictorOptions;
  readonly #limits: DataLimits;
  readonly #victims = new Map<number, Victims>();
  readonly #reads: BackgroundReads;
  #isLeader = false;
  /** Grows while writes wait for space, and decays to FREE_SHARE afterwards. */
  #freeShare = FREE_SHARE;
  /** The default tenant's limits that `#freeShare` was adapted to. */
  #adaptedLimits: readonly DataLimit[] = [];
  /** The index of the last eviction entry that this leader has proposed. */
  #lastEvictionIndex = 0;

  constructor(options: EvictorOptions, limits: DataLimits) {
    this.#options = options;
    this.#limits = limits;
    this.#reads = new BackgroundReads(options.ops.misses, options.schedule);
  }

  /** This node's role has changed. */
  roleChanged(isLeader: boolean): void {
    this.#isLeader = isLeader;
    this.#lastEvictionIndex = 0;
    this.#victims.clear();
  }

  /** Schedules `propose` if there is work. Call it after applying entries, and periodically. */
  checkLimits(): void {
    if (this.#isDue && this.#exceededLimits().length > 0) this.#options.schedule();
  }

  /**
   * The exceeded limits that have evictable keys. Stops watching a named (`isMetered`) tenant
   * without such limits until its next write.
   */
  #exceededLimits(): DataLimit[] {
    const limits = this.#limits;
    return [...limits.watchedTenants].flatMap((tenant) => {
      const exceeded = limits.of(tenant).filter((limit) =>
        this.#excessBytes(limit) > 0 && !this.#options.isFollowing(tenant) &&
        limits.databasesOf(limit).some((db) => limits.evictableKeyCount(db) > 0)
      );
      if (exceeded.length === 0 && traitsOf(tenant).isMetered) limits.watchedTenants.delete(tenant);
      return exceeded;
    });
  }

  /** Proposes the deletion of some keys if the data have come near a limit. */
  propose(): void {
    if (!this.#isDue) return;
    if (this.#adaptedLimits !== this.#limits.of(DEFAULT_TENANT)) {
      this.#adaptedLimits = this.#limits.of(DEFAULT_TENANT);
      this.#freeShare = FREE_SHARE;
    }
    const { writes, clock, raft, levels } = this.#options;
    const args: Bytes[] = [];
    const exceeded = this.#exceededLimits();
    if (exceeded.length === 0) return;
    const startMs = clock.monotonicMs();
    const endMs = startMs + Math.min(STEP_MS_MAX, STEP_MS * (this.#freeShare / FREE_SHARE) ** 2);
    this.#reads.run(() => {
      for (const limit of exceeded) this.#chooseVictims(limit, args, endMs);
    });
    this.workedMs += clock.monotonicMs() - startMs;
    // Rotate the tenants, because the first one may fill the whole entry.
    if (exceeded.length > 1 && this.#limits.watchedTenants.delete(exceeded[0].tenant)) {
      this.#limits.watch(exceeded[0].tenant);
    }
    if (args.length === 0) return;
    this.#freeShare = this.#options.isAwaited()
      ? Math.min(FREE_SHARE_MAX, this.#freeShare * 2)
      : Math.max(FREE_SHARE, this.#freeShare * FREE_SHARE_DECAY);
    const inMemory = exceeded.every(({ tenant }) => levels.durabilityOf(tenant) === "memory");
    if (writes.proposeOwn([EVICT_NAME, ...args], inMemory)) {
      this.#lastEvictionIndex = raft.status().lastIndex;
    }
  }

  /**
   * Whether this node may propose an eviction now. Only one such entry is in flight at a time,
   * because the new size is known only once the entry is applied.
   */
  get #isDue(): boolean {
    return this.#isLeader && this.#limits.watchedTenants.size > 0 &&
      this.#options.ops.applied.index >= this.#lastEvictionIndex && !this.#options.awaitsFlush();
  }

  /** The excess over a limit once the pending writes are applied and `freedBytes` are evicted. */
  #excessBytes(limit: DataLimit, freedBytes = 0): number {
    const keptFree = Math.min(limit.maxBytes * this.#freeShare, FREE_BYTES_MAX);
    // Count pending writes only up to half of the limit, because evicting everything would not help
    // writes that cannot fit anyway.
    const pendingBytes = Math.min(
      this.#options.writes.waitingBytesOf(limit.tenant),
      limit.maxBytes / 2,
    );
    return this.#limits.usedBytes(limit, pendingBytes - freedBytes) - (limit.maxBytes - keptFree);
  }

  /** Adds three arguments for each key to `args`, until their deletion makes enough space. */
  #chooseVictims(limit: DataLimit, args: Bytes[], endMs: number): void {
    const { ops, clock } = this.#options;
    const databases = this.#limits.databasesOf(limit);
    const chosen = new Map(databases.map((db) => [db, new Set<string>()]));
    let nameBytes = 0;
    let freedBytes = 0;
    while (
      this.#excessBytes(limit, freedBytes) > 0 && args.length < 3 * KEYS_PER_ENTRY &&
      nameBytes < NAME_BYTES_PER_ENTRY
    ) {
      const db = this.#drawDatabase(databases);
      const policy = db === undefined ? undefined : this.#limits.policyOf(db);
      if (db === undefined || policy === undefined) return;
      const keys = chosen.get(db)!;
      const victim = this.#victimsOf(db)
        .next(ops.usage.sampler(db), policy, this.#limits.samples, keys);
      if (victim === undefined) return;
      keys.add(victim.key);
      args.push(String(db), victim.key, String(victim.version));
      freedBytes += victim.bytes;
      nameBytes += victim.key.length;
      if (clock.monotonicMs() >= endMs) return;
    }
  }

  /** Picks a random database, weighted by its number of evictable keys. */
  #drawDatabase(databases: readonly number[]): number | undefined {
    let keys = 0;
    for (const db of databases) keys += this.#limits.evictableKeyCount(db);
    let keysToSkip = Math.floor(this.#options.prng.next() * keys);
    for (const db of databases) {
      keysToSkip -= this.#limits.evictableKeyCount(db);
      if (keysToSkip < 0) return db;
    }
    return undefined;
  }

  #victimsOf(db: number): Victims {
    return this.#victims.getOrInsertComputed(db, () => new Victims(this.#options.prng));
  }
}
