import type { CachedKey } from "./cached_key.ts";
import type { Keyspace } from "./keyspace.ts";
import type { Ledger } from "./ledger.ts";

/** The most records that the hand passes for one call that needs memory. */
export const EVICTION_STEPS = 32;
/** The same limit, once for an entry that changed collections. */
export const EVICTION_STEPS_MANY = 1024;
/** Elements of a collection with a larger share of the cache are freed even while it is in use. */
const SHED_SHARE = 0.5;

/** The clock hand, which drops records from memory that were not used since it last passed. */
export class ClockHand {
  /** The database with the next records. */
  #db = 0;

  /**
   * Passes up to `stepsMax` records, and drops clean, unused ones until at most `cacheBytes` are in
   * use. The work is limited: if most records are dirty, memory exceeds its limit until the next
   * flush.
   */
  evict(
    keyspaces: readonly Keyspace[],
    ledger: Ledger,
    cacheBytes: number,
    wholeElementsMax: number,
    stepsMax: number,
  ): void {
    let keyspacesLeft = keyspaces.length + 1;
    for (let steps = 0; steps < stepsMax && ledger.heldBytes > cacheBytes; steps++) {
      const keyspace = keyspaces[this.#db];
      const record = keyspace.records.advance();
      if (record === undefined) {
        this.#db = (this.#db + 1) % keyspaces.length;
        if (--keyspacesLeft === 0) return;
        continue;
      }
      if (record.collection?.isEdited) continue;
      if (shed(record, cacheBytes, wholeElementsMax)) continue;
      if (record.generation >= ledger.cleanBelow) continue;
      if (record.isKept(ledger.nowS)) continue;
      if (record.usedAtS > 0) record.usedAtS = -record.usedAtS;
      else keyspace.drop(record);
    }
  }
}

/**
 * Frees the elements of a large collection that SQL has, even if it is dirty or in use. Not all
 * types support this.
 */
function shed(record: CachedKey, cacheBytes: number, elementsMax: number): boolean {
  const { collection } = record;
  if (collection === undefined) return false;
  if (record.usedAtS > 0 && collection.bytes < cacheBytes * SHED_SHARE) return false;
  return collection.shed(collection.wholeElementsMax(elementsMax));
}
