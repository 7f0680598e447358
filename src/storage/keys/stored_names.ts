import type { Bytes } from "../../base/bytes.ts";
import { StateTables } from "../flush/tables.ts";
import { isGroupFull } from "../groups.ts";
import { BackgroundReads } from "../misses/background_reads.ts";
import { SLOT_STRIDE } from "../row_ids.ts";

/** A page of names is read after this many failed lookups, which take longer than the read. */
const LOOKUPS_PER_PAGE = 256;
export const NAMES_PER_PAGE = 1024;
/**
 * Deleted names stay in the filter, so the filter is rebuilt when it holds more than twice the
 * number of live keys plus this many.
 */
const DELETED_MIN = 100_000;

/**
 * A Bloom filter that lets most lookups of missing keys skip SQL. An SQL lookup takes some
 * microseconds, so creating keys would be several times slower once the data outgrow the cache.
 *
 * The filter holds the keys that have no record in the cache. It is complete if it has seen every
 * eviction since the keyspace was empty. Otherwise it reads the names from SQL, one page for every
 * LOOKUPS_PER_PAGE lookups that found nothing.
 */
export class StoredNames {
  readonly #tables: StateTables;
  readonly #keyspace: { readonly slot: number; readonly keys: number };
  readonly #hashOf: (name: Bytes) => number;
  readonly #reads: BackgroundReads;
  /** Created only when it is first needed. */
  #filter: NameFilter | undefined;
  /** Whether the filter has every key without a record. Until then, `mayHave` is always true. */
  #isComplete: boolean;
  /** The id of the last row whose name was read into the filter. */
  #afterId = 0;
  /** The lookups that found no key since the last page of names was read. */
  #missCount = 0;
  /**
   * The part of `#missCount` that could not be suspended (../misses/README.md), and so has blocked
   * the event loop.
   */
  #blockingMissCount = 0;

  constructor(
    tables: StateTables,
    keyspace: { readonly slot: number; readonly keys: number },
    hashOf: (name: Bytes) => number,
  ) {
    this.#tables = tables;
    this.#keyspace = keyspace;
    this.#hashOf = hashOf;
    this.#reads = new BackgroundReads(tables.misses);
    this.#isComplete = keyspace.keys === 0;
  }

  /** Whether SQL may have the key with this hash. */
  mayHave(hash: number): boolean {
    return !this.#isComplete || this.#filter?.has(hash) === true;
  }

  /** From now on, the key with this hash has to be looked up in SQL. */
  add(hash: number): void {
    if (this.#isComplete) this.#filter ??= new NameFilter(this.#keyspace.keys);
    const filter = this.#filter;
    if (filter === undefined) return;
    filter.add(hash);
    if (filter.size > 2 * this.#keyspace.keys + DELETED_MIN) this.drop();
  }

  /** Drops the filter. Later lookups of missing keys build it again. */
  drop(): void {
    this.#filter = undefined;
    this.#isComplete = false;
  }

  /** Records that an SQL lookup found no key. */
  recordMiss(): void {
    if (this.#isComplete) return;
    if (this.#tables.misses.currentAttempt === undefined) this.#blockingMissCount++;
    if (++this.#missCount < LOOKUPS_PER_PAGE) return;
    // Fall back to a blocking read, because no background read ends during a long script or
    // command.
    let isRead = true;
    if (this.#blockingMissCount === 2 * LOOKUPS_PER_PAGE) this.#readPage();
    else isRead = this.#reads.run(() => this.#readPage());
    if (isRead) this.#missCount = this.#blockingMissCount = 0;
  }

  #readPage(): void {
    if (this.#filter === undefined) {
      this.#filter = new NameFilter(this.#keyspace.keys);
      this.#afterId = 0;
    }
    const rows = this.#tables.page(
      this.#keyspace.slot,
      this.#afterId,
      SLOT_STRIDE - 1,
      NAMES_PER_PAGE,
    );
    for (const { key } of rows) this.#filter.add(this.#hashOf(key));
    this.#afterId = rows.at(-1)?.id ?? 0;
    this.#isComplete = !isGroupFull(rows, NAMES_PER_PAGE);
  }
}

/** The first layer has at least this many words of 32 bits, each later one four times as many. */
const WORDS_MIN = 256;
const GROWTH = 4;
const WORDS_MAX = 2 ** 20;
/**
 * A layer is full at this many names per word. With four bits set for each name, a full layer has a
 * false positive rate of 1 in 40.
 */
const NAMES_PER_WORD = 3;

/**
 * A scalable, blocked Bloom filter: a set of names in one or two bytes per name. It has false
 * positives but no false negatives. All bits of a name are in one word, so that a lookup has one
 * CPU cache miss per layer.
 */
export class NameFilter {
  /** The approximate number of distinct names that were added. */
  size = 0;
  readonly #layers: Int32Array[] = [];
  #namesLeft = 0;
  #nextWords = WORDS_MIN;

  /** `expected`: how many names will probably be added. */
  constructor(expected: number) {
    while (this.#nextWords * NAMES_PER_WORD < expected && this.#nextWords < WORDS_MAX) {
      this.#nextWords *= 2;
    }
  }

  /** Adds the name with this hash. */
  add(hash: number): void {
    if (!this.has(hash)) this.#put(hash);
  }

  #put(hash: number): void {
    if (this.#namesLeft === 0) {
      this.#layers.push(new Int32Array(this.#nextWords));
      this.#namesLeft = this.#nextWords * NAMES_PER_WORD;
      this.#nextWords = Math.min(this.#nextWords * GROWTH, WORDS_MAX);
    }
    const layer = this.#layers[this.#layers.length - 1];
    layer[(hash >>> 1) & (layer.length - 1)] |= bitsOf(hash);
    this.#namesLeft--;
    this.size++;
  }

  has(hash: number): boolean {
    const bits = bitsOf(hash);
    for (const layer of this.#layers) {
      if ((layer[(hash >>> 1) & (layer.length - 1)] & bits) === bits) return true;
    }
    return false;
  }
}

/** A mask of up to four bits, chosen by 20 bits of the remixed hash. */
function bitsOf(hash: number): number {
  const mixed = Math.imul(hash ^ (hash >>> 15), 0x2c1b3c6d) >>> 12;
  return 1 << (mixed & 31) | 1 << (mixed >>> 5 & 31) | 1 << (mixed >>> 10 & 31) |
    1 << (mixed >>> 15 & 31);
}
