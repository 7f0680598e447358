import { CHANCE_KEY } from "../workload/commands.ts";
import type { Reference } from "./reference.ts";
import type { Violate } from "../violation.ts";

const INVARIANT = "the change feed lists each expiry once";

/**
 * Follows each expired key until the change feed reports its deletion. The product may choose the
 * entry that deletes it, from the entry in which it expires on. Keys are "db/key".
 */
export class Expiries {
  readonly #reference: Reference;
  readonly #violate: Violate;
  /** By key: the index of the entry in which it has expired. */
  readonly #unreported = new Map<string, number>();
  #lastIndex = 0;

  constructor(reference: Reference, violate: Violate) {
    this.#reference = reference;
    this.#violate = violate;
  }

  /** A node has applied an entry. `reported` has its changed keys, and the flushed databases. */
  onApplied(index: number, reported: ReadonlySet<string | number>): void {
    // All nodes must have the same changes, so the first one stands for all.
    if (index <= this.#lastIndex) return;
    this.#lastIndex = index;
    const changed = this.#reference.changedBy(index);
    for (const key of changed) {
      if (!this.#reference.hasExpired(key, index)) this.#unreported.delete(key);
      else if (key.slice(2) !== CHANCE_KEY) this.#unreported.set(key, index);
    }
    for (const key of reported) {
      if (typeof key === "number") this.#onFlushed(key);
      else if (!this.#unreported.delete(key) && !changed.has(key)) this.#checkRepeated(key, index);
    }
  }

  /** Call when the leader stores no expired key any more. */
  checkAllReported(): void {
    for (const [key, index] of this.#unreported) {
      this.#violate(INVARIANT, `${key} has expired at ${index}, and was deleted without an event`);
    }
  }

  #onFlushed(db: number): void {
    for (const key of this.#unreported.keys()) {
      if (key.startsWith(`${db}/`)) this.#unreported.delete(key);
    }
  }

  #checkRepeated(key: string, index: number): void {
    if (key.slice(2) === CHANCE_KEY || !this.#reference.hasExpired(key, index)) return;
    this.#violate(INVARIANT, `${key} is deleted again at ${index}`);
  }
}
