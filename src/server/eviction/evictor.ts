import type { Bytes } from "../../base/bytes.ts";
import type { Clock } from "../../base/clock.ts";
import type { Prng } from "../../base/prng.ts";
import type { RaftCore } from "../../raft/types.ts";
import { SINCE } from "../../state_versions.ts";
import { DEFAULT_TENANT } from "../../storage/databases.ts";
import { BackgroundReads } from "../../storage/misses/background_reads.ts";
import { traitsOf } from "../../storage/tenant_traits.ts";
import type { RedisOperations } from "../../storage/redis_operations.ts";
import type { Writes } from "../writes/writes.ts";
import type { DataLimit, DataLimits } from "./data_limits.ts";
import { EVICT_NAME } from "./evict_command.ts";
import { Victims } from "./victims.ts";
import type { DefaultLevels } from "../clients/levels.ts";

/** The limits of one entry: keys and their names. */
const KEYS_PER_ENTRY = 512;
const NAME_BYTES_PER_ENTRY = 256 * 1024;
/** The time to choose them. It grows with the share that is kept free, while writes are waiting. */
const STEP_MS = 0.25;
const STEP_MS_MAX = 2;
/**
 * Eviction starts before a limit is reached, so that writes rarely wait. The first share of the
 * limit is kept free, and up to the second while writes are waiting.
 */
const FREE_SHARE = 1 / 64;
const FREE_SHARE_MAX = 1 / 16;
const FREE_BYTES_MAX = 4 * 1024 * 1024;

export interface EvictorOptions {
  readonly levels: DefaultLevels;
  readonly raft: RaftCore;
  readonly ops: RedisOperations;
  readonly writes: Writes;
  readonly clock: Clock;
  readonly prng: Prng;
  /** Asks for another turn of the loop, in which `propose` is called. */
  readonly schedule: () => void;
  /** Whether clients of this node wait for space. */
  readonly isAwaited: () => boolean;
  /** Whether memory is full of unflushed changes, to which the names of deleted keys would add. */
  readonly awaitsFlush: () => boolean;
  /** While the cluster replicates from a Redis server, that server evicts the keys. */
  readonly isFollowing: () => boolean;
}

/**
 * Evicts keys, on the leader alone: it chooses them by what it knows of their use, and has the log
 * delete them. An entry names the versions that it saw, so a key that is written meanwhile stays.
 */
export class Evictor {
  /** The time spent on choosing keys, in milliseconds. */
  workedMs = 0;
  readonly #options: EvictorOptions;
  readonly #limits: DataLimits;
  readonly #victims = new Map<number, Victims>();
  readonly #reads: BackgroundReads;
  #isLeader = false;
  #freeShare = FREE_SHARE;
  /** The limits that the share belongs to. */
  #seen: readonly DataLimit[] = [];
  /** The entry that this leader has proposed last for it. */
  #index = 0;

  constructor(options: EvictorOptions, limits: DataLimits) {
    this.#options = options;
    this.#limits = limits;
    this.#reads = new BackgroundReads(options.ops.misses, options.schedule);
  }

  /** This node's role has changed. */
  roleChanged(isLeader: boolean): void {
    this.#isLeader = isLeader;
    this.#index = 0;
    this.#victims.clear();
  }

  /** Asks for a turn if there is work. Call it after applied entries, and occasionally. */
  checkLimits(): void {
    if (this.#isDue && this.#exceeded().length > 0) this.#options.schedule();
  }

  /** The limits that keys can be evicted for. A metered tenant is watched again at its next write. */
  #exceeded(): DataLimit[] {
    const limits = this.#limits;
    return [...limits.watched].flatMap((tenant) => {
      const exceeded = limits.of(tenant).filter((limit) =>
        this.#excess(limit) > 0 && limits.databasesOf(limit).some((db) => limits.evictable(db) > 0)
      );
      if (exceeded.length === 0 && traitsOf(tenant).isMetered) limits.watched.delete(tenant);
      return exceeded;
    });
  }

  /** Proposes the deletion of some keys if the data have come near a limit. */
  propose(): void {
    if (!this.#isDue) return;
    if (this.#seen !== this.#limits.of(DEFAULT_TENANT)) {
      this.#seen = this.#limits.of(DEFAULT_TENANT);
      this.#freeShare = FREE_SHARE;
    }
    const { writes, clock, raft, levels } = this.#options;
    const words: Bytes[] = [];
    const exceeded = this.#exceeded();
    if (exceeded.length === 0) return;
    const startMs = clock.monotonicMs();
    const endMs = startMs + Math.min(STEP_MS_MAX, STEP_MS * (this.#freeShare / FREE_SHARE) ** 2);
    this.#reads.run(() => {
      for (const limit of exceeded) this.#choose(limit, words, endMs);
    });
    this.workedMs += clock.monotonicMs() - startMs;
    // Tenants take turns, since the first may fill the entry.
    if (exceeded.length > 1 && this.#limits.watched.delete(exceeded[0].tenant)) {
      this.#limits.watch(exceeded[0].tenant);
    }
    if (words.length === 0) return;
    this.#freeShare = this.#options.isAwaited()
      ? Math.min(FREE_SHARE_MAX, this.#freeShare * 2)
      : Math.max(FREE_SHARE, this.#freeShare * 0.9);
    const inMemory = exceeded.every(({ tenant }) => levels.durabilityOf(tenant) === "memory");
    if (writes.proposeOwn([EVICT_NAME, ...words], SINCE.eviction, inMemory)) {
      this.#index = raft.status().lastIndex;
    }
  }

  /** One entry at a time: the size is only known once it is applied. */
  get #isDue(): boolean {
    return this.#isLeader && this.#limits.watched.size > 0 && !this.#options.isFollowing() &&
      this.#options.ops.applied.index >= this.#index && !this.#options.awaitsFlush();
  }

  /** The excess over a limit once the pending writes are applied and `freed` bytes are evicted. */
  #excess(limit: DataLimit, freed = 0): number {
    const keptFree = Math.min(limit.maxBytes * this.#freeShare, FREE_BYTES_MAX);
    // Evicting everything would not help writes that cannot fit anyway.
    const inProgress = Math.min(
      this.#options.writes.waitingBytesOf(limit.tenant),
      limit.maxBytes / 2,
    );
    return this.#limits.usedBytes(limit, inProgress - freed) - (limit.maxBytes - keptFree);
  }

  /** Adds keys to `words` until their deletion makes enough space. */
  #choose(limit: DataLimit, words: Bytes[], endMs: number): void {
    const { ops, clock } = this.#options;
    const databases = this.#limits.databasesOf(limit);
    const chosen = new Map(databases.map((db) => [db, new Set<string>()]));
    let bytes = 0;
    let freed = 0;
    while (
      this.#excess(limit, freed) > 0 && words.length < 3 * KEYS_PER_ENTRY &&
      bytes < NAME_BYTES_PER_ENTRY
    ) {
      const db = this.#drawDatabase(databases);
      const policy = db === undefined ? undefined : this.#limits.policyOf(db);
      if (db === undefined || policy === undefined) return;
      const keys = chosen.get(db)!;
      const victim = this.#victimsOf(db)
        .next(ops.usage.sampler(db), policy, this.#limits.samples, keys);
      if (victim === undefined) return;
      keys.add(victim.key);
      words.push(String(db), victim.key, String(victim.version));
      freed += victim.bytes;
      bytes += victim.key.length;
      if (clock.monotonicMs() >= endMs) return;
    }
  }

  /** A database of a limit with keys to evict, by their number. */
  #drawDatabase(databases: readonly number[]): number | undefined {
    let keys = 0;
    for (const db of databases) keys += this.#limits.evictable(db);
    let left = Math.floor(this.#options.prng.next() * keys);
    return databases.find((db) => (left -= this.#limits.evictable(db)) < 0);
  }

  #victimsOf(db: number): Victims {
    let victims = this.#victims.get(db);
    if (victims === undefined) this.#victims.set(db, victims = new Victims(this.#options.prng));
    return victims;
  }
}
