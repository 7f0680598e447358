import type { Ready } from "../../raft/types.ts";
import { after, onReady } from "../hooks.ts";
import type { InvariantOptions } from "./options.ts";

/**
 * An entry counts as durable when its own write ends, not when the write of an earlier entry at its
 * index does: a truncation invalidates writes in progress.
 */
export class DurableInvariants {
  readonly #options: InvariantOptions;
  /** The terms of the entries handed out to be written, as the log has them now. */
  readonly #terms = new Map<number, number>();
  #lastIndex = 0;

  /** Observes what comes out of the core. */
  constructor(options: InvariantOptions) {
    this.#options = options;
    const { raft } = options;
    onReady(raft, (ready) => this.#recordEntries(ready));
    after(raft, "ready", () => this.#checkPersisted());
  }

  #recordEntries({ entries, installSnapshot }: Ready): void {
    if (installSnapshot !== undefined) this.#terms.clear();
    for (const { index, term } of entries) {
      for (; this.#lastIndex > index; this.#lastIndex--) this.#terms.delete(this.#lastIndex);
      this.#terms.set(index, term);
      this.#lastIndex = index;
    }
  }

  /** The last entry that the core counts as persisted must be on the disk, with its term. */
  #checkPersisted(): void {
    const { id, raft, termAt, violate } = this.#options;
    const { persistedIndex } = raft.status();
    const term = this.#terms.get(persistedIndex);
    const termOnDisk = termAt(persistedIndex);
    if (term === undefined || term === termOnDisk) return;
    const what =
      `node ${id} counts ${persistedIndex} of ${term}, on its disk is one of ${termOnDisk}`;
    violate("what counts as durable is on the disk", what);
  }
}
