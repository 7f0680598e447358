import { KeyUse } from "./key_use.ts";

/**
 * The counters that all keyspaces of one open state.db share: key versions, pending deletions and
 * statistics.
 */
export class Ledger {
  /** The latest version that was given to a change. It also numbers the owners of trees. */
  version: number;
  /** The owner ids of the trees deleted since the last flush began, whose pages must be purged. */
  ownersToPurge = new Set<number>();
  /** The size of the strings and elements that were added since the last freeze. */
  addedBytes = 0;
  /** The number of lookups of keys. */
  lookups: number;
  /** The number of lookups that were not answered from memory. */
  misses: number;
  /** The number of deleted collections that Redis would free lazily. */
  freedObjects: number;
  /** How keys are used, for evictions. */
  readonly use: KeyUse;
  /** The seed for the hashes in the cache's address table. */
  readonly hashSeed: number;

  /** `former` is the ledger of a discarded state. Its statistics since the start are kept. */
  constructor(version: number, hashSeed: number, former?: Ledger) {
    this.version = version;
    this.hashSeed = hashSeed;
    this.use = former?.use ?? new KeyUse();
    this.lookups = former?.lookups ?? 0;
    this.misses = former?.misses ?? 0;
    this.freedObjects = former?.freedObjects ?? 0;
  }
}
