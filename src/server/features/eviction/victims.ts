import type { Bytes } from "../../../base/bytes.ts";
import type { Prng } from "../../../base/prng.ts";
import { GROUP_BYTES, SHORT_NAME_BYTES } from "../../../storage/groups.ts";
import type { KeySample, KeySampler } from "../../../storage/keys/key_sampler.ts";

/** Redis's EVPOOL_SIZE. */
const POOL_SIZE = 16;
/** Sampling stops once the names of the candidates have this total size. */
const POOL_BYTES = 2 * GROUP_BYTES;
/** The number of keys sampled together for volatile-ttl. */
const TTL_SAMPLE_SIZE = 64;

interface Candidate {
  readonly sample: KeySample;
  /** Higher scores are evicted first. Keys without access statistics go by their last change. */
  readonly score: number;
}

/**
 * Chooses keys of a database for eviction as redis-server does: it takes the best of a few random
 * keys, and keeps the next best in a pool for the next time.
 */
export class Victims {
  readonly #prng: Prng;
  /** The best candidates so far, the best one last. */
  #pool: Candidate[] = [];
  #by: EvictionPolicy["by"] = "lru";

  constructor(prng: Prng) {
    this.#prng = prng;
  }

  /** The next key to evict; undefined if none was found. Leaves out `chosen` keys. */
  next(
    sampler: KeySampler,
    { by, expires }: EvictionPolicy,
    samples: number,
    chosen: ReadonlySet<string>,
  ): KeySample | undefined {
    if (by === "ttl") {
      return sampler.earliest(chosen.size + TTL_SAMPLE_SIZE).find(({ key }) => !chosen.has(key));
    }
    if (by !== this.#by) this.#pool = [];
    this.#by = by;
    const random = () => this.#prng.next();
    // Sampling a long name may interrupt this call for a disk read. So also count the names that
    // interrupted calls have added to the pool.
    let bytes = this.#pool.reduce((sum, { sample }) => sum + sample.key.length, 0);
    for (let left = samples; left > 0 && bytes < POOL_BYTES; left--) {
      const sample = sampler.draw(random, expires);
      if (sample === undefined || chosen.has(sample.key)) continue;
      if (by === "random") return sample;
      bytes += sample.key.length;
      this.#add({ sample, score: scoreOf(sample, by) });
    }
    for (let best = this.#pool.pop(); best !== undefined; best = this.#pool.pop()) {
      const fresh = sampler.refresh(best.sample);
      // Skip a key that was used, changed or deleted since it was sampled.
      if (fresh === undefined || scoreOf(fresh, by) < best.score || chosen.has(fresh.key)) continue;
      // Drop long names from the pool to bound memory, because each database has its own pool.
      if (this.#pool.some(isLong)) this.#pool = this.#pool.filter((each) => !isLong(each));
      return fresh;
    }
    return undefined;
  }

  #add(candidate: Candidate): void {
    const pool = this.#pool;
    if (pool.length === POOL_SIZE && !isBetter(candidate, pool[0])) return;
    if (pool.some(({ sample }) => sample.key === candidate.sample.key)) return;
    let at = pool.length;
    while (at > 0 && isBetter(pool[at - 1], candidate)) at--;
    pool.splice(at, 0, candidate);
    if (pool.length > POOL_SIZE) pool.shift();
  }
}

function isLong({ sample }: Candidate): boolean {
  return sample.key.length > SHORT_NAME_BYTES;
}

function scoreOf({ idleS, uses, version }: KeySample, by: EvictionPolicy["by"]): number {
  if (by === "lfu") return -uses;
  return by === "lrm" ? -version : idleS;
}

function isBetter(a: Candidate, b: Candidate): boolean {
  if (a.score !== b.score || a.sample.hasKnownUse || b.sample.hasKnownUse) return a.score > b.score;
  return a.sample.version < b.sample.version;
}

/** How keys are chosen for eviction. */
export interface EvictionPolicy {
  /**
   * Evicts the key that is least recently used (lru), least recently modified (lrm), least
   * frequently used (lfu), or expires first (ttl).
   */
  readonly by: "lru" | "lrm" | "lfu" | "random" | "ttl";
  /** Whether only keys with an expiry are evicted. */
  readonly expires: boolean;
}

/** A value of maxmemory-policy; undefined for noeviction. */
export function parsePolicy(name: Bytes): EvictionPolicy | undefined {
  const [scope, by] = name.split("-");
  if (by === undefined) return undefined;
  return { by: by as EvictionPolicy["by"], expires: scope === "volatile" };
}
