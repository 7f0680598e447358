import type { Bytes } from "../../base/bytes.ts";
import { Prng } from "../../base/prng.ts";
import { hashOf } from "../../base/name_hash.ts";

/** Redis's LFU_INIT_VAL, which gives new keys time to be used before they are evicted. */
export const USES_OF_NEW_KEY = 5;
const USES_MAX = 255;

/** The initial and the maximum (32 MiB) number of entries in the table. */
const ENTRIES_MIN = 4096;
const ENTRIES_MAX = 2 ** 22;
/** The table is set-associative with this many ways. The least recently used entry is replaced. */
const WAYS = 4;
/**
 * The width of the LFU counter in an entry's packed statistics. The counter is in the lower bits,
 * and the time of the last use, in seconds, is in the upper bits.
 */
const COUNTER_BITS = 8;
const TIME_MASK = 2 ** 24 - 1;

/** The maximum number of reads in one report to other nodes. */
const REPORTED_READS_MAX = 1024;

/** A key's last access time, on the cache's clock, and its logarithmic LFU counter. */
export interface LastUse {
  readonly usedAtS: number;
  readonly uses: number;
}

/**
 * Key access statistics for eviction. They are local to this node, and not part of the data. A
 * cached record holds its own statistics. This table holds those of keys that have left the cache,
 * and of keys read on other nodes. It identifies keys by a hash of the name only, ignoring the
 * database, so a few keys collide.
 */
export class KeyUse {
  /** Whether a maxmemory policy needs the statistics. Otherwise nothing is counted or kept. */
  isKept = false;
  /** Whether accesses are counted, for the LFU policies and OBJECT FREQ. */
  isCounted = false;
  /** Whether a database has an LFU policy. */
  isCountedIn: (db: number) => boolean = () => false;
  /** Whether the reads of this node's clients are reported to other nodes. */
  isReported = false;
  /** Redis's lfu-log-factor and lfu-decay-time. */
  logFactor = 10;
  decayMinutes = 1;
  /** Pairs of a key's hash and its packed statistics. */
  #table = new Uint32Array(0);
  #entryCount = 0;
  /** Hashes of the keys that clients of this node have read since `takeReads`. */
  #reads = new Uint32Array(REPORTED_READS_MAX);
  #readCount = 0;
  readonly #prng = new Prng(1);

  /** Drops all statistics when no policy needs them any more. */
  configure(isKept: boolean, isCounted: boolean): void {
    this.isKept = isKept;
    this.isCounted = isCounted;
    if (isKept) return;
    this.#table = new Uint32Array(0);
    this.#entryCount = this.#readCount = 0;
  }

  /** The counter after one more use, `idleS` seconds after the last one. */
  afterUse(uses: number, idleS: number): number {
    const decayed = this.decayed(uses, idleS);
    if (decayed >= USES_MAX) return USES_MAX;
    const excessUses = Math.max(0, decayed - USES_OF_NEW_KEY);
    return this.#prng.next() < 1 / (excessUses * this.logFactor + 1) ? decayed + 1 : decayed;
  }

  /** The counter after a time without use: one less for each `decayMinutes`. */
  decayed(uses: number, idleS: number): number {
    if (this.decayMinutes === 0) return uses;
    return Math.max(0, uses - Math.floor(idleS / 60 / this.decayMinutes));
  }

  /** Stores the statistics of a key that leaves the cache. */
  keep(key: Bytes, usedAtS: number, uses: number): void {
    this.#put(hashOf(key, 0) >>> 0, usedAtS, uses);
  }

  /** The statistics of a key that left the cache or was read on another node, if known. */
  recall(key: Bytes, nowS: number): LastUse | undefined {
    if (this.#entryCount === 0) return undefined;
    const hash = hashOf(key, 0) >>> 0;
    const at = this.#indexFor(hash);
    return this.#table[at] === hash ? this.#useAt(at, nowS) : undefined;
  }

  /** Records a read by a client of this node. Many reads are reservoir-sampled. */
  recordRead(key: Bytes): void {
    const count = this.#readCount++;
    const at = count < REPORTED_READS_MAX ? count : this.#prng.below(count + 1);
    if (at < REPORTED_READS_MAX) this.#reads[at] = hashOf(key, 0);
  }

  /** The hashes of keys that clients of this node have read since the last call. */
  takeReads(): Uint32Array {
    const reads = this.#reads.slice(0, Math.min(this.#readCount, REPORTED_READS_MAX));
    this.#readCount = 0;
    return reads;
  }

  /** Records that clients of another node have just read these keys. */
  recordRemoteReads(hashes: Iterable<number>, nowS: number): void {
    if (!this.isKept) return;
    for (const hash of hashes) {
      const at = this.#entryCount === 0 ? -1 : this.#indexFor(hash);
      const last = at >= 0 && this.#table[at] === hash ? this.#useAt(at, nowS) : undefined;
      const uses = this.afterUse(last?.uses ?? USES_OF_NEW_KEY, nowS - (last?.usedAtS ?? nowS));
      this.#put(hash, nowS, uses);
    }
  }

  #useAt(at: number, nowS: number): LastUse {
    const packed = this.#table[at + 1];
    const idleS = (nowS - (packed >>> COUNTER_BITS)) & TIME_MASK;
    return { usedAtS: nowS - idleS, uses: packed & USES_MAX };
  }

  #put(hash: number, usedAtS: number, uses: number): void {
    // Grow at a load factor of 3/4. An entry takes two numbers.
    if (this.#entryCount * 8 >= this.#table.length * 3) this.#grow();
    const at = this.#indexFor(hash);
    if (this.#table[at] === 0) this.#entryCount++;
    this.#table[at] = hash;
    this.#table[at + 1] = ((usedAtS & TIME_MASK) << COUNTER_BITS) | uses;
  }

  /** The index of a hash, or of the entry to replace for it. */
  #indexFor(hash: number): number {
    const table = this.#table;
    const first = ((hash >>> 1) * 2 * WAYS) % table.length;
    let oldest = first;
    for (let at = first; at < first + 2 * WAYS; at += 2) {
      if (table[at] === hash || table[at] === 0) return at;
      if (table[at + 1] < table[oldest + 1]) oldest = at;
    }
    return oldest;
  }

  #grow(): void {
    const old = this.#table;
    if (old.length >= 2 * ENTRIES_MAX) return;
    this.#table = new Uint32Array(Math.max(2 * ENTRIES_MIN, old.length * 2));
    this.#entryCount = 0;
    for (let from = 0; from < old.length; from += 2) {
      if (old[from] === 0) continue;
      const at = this.#indexFor(old[from]);
      if (this.#table[at] === 0) this.#entryCount++;
      this.#table[at] = old[from];
      this.#table[at + 1] = old[from + 1];
    }
  }
}
