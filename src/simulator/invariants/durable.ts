import type { NodeId, RaftCore, Ready } from "../../raft/types.ts";

/** What the invariants about durability are checked against. */
export interface DurableInvariantsOptions {
  readonly id: NodeId;
  readonly raft: RaftCore;
  /** The term of an entry on this node's disk. */
  readonly termAt: (index: number) => number | undefined;
  readonly violate: (invariant: string, detail: string) => void;
}

/**
 * An entry counts as durable when its own write ends, not when the write of an earlier entry at its
 * index does: a truncation invalidates writes in progress.
 */
export class DurableInvariants {
  readonly #options: DurableInvariantsOptions;
  /** The terms of the entries handed out to be written, as the log has them now. */
  readonly #terms = new Map<number, number>();
  #lastIndex = 0;

  /** Observes what comes out of the core. */
  constructor(options: DurableInvariantsOptions) {
    this.#options = options;
    const { raft } = options;
    const ready = raft.ready.bind(raft);
    raft.ready = () => {
      const made = ready();
      if (made !== undefined) this.#take(made);
      this.#judge();
      return made;
    };
  }

  #take({ entries, installSnapshot }: Ready): void {
    if (installSnapshot !== undefined) this.#terms.clear();
    for (const { index, term } of entries) {
      for (; this.#lastIndex > index; this.#lastIndex--) this.#terms.delete(this.#lastIndex);
      this.#terms.set(index, term);
      this.#lastIndex = index;
    }
  }

  #judge(): void {
    const { id, raft, termAt, violate } = this.#options;
    const { persistedIndex } = raft.status();
    const term = this.#terms.get(persistedIndex);
    const written = termAt(persistedIndex);
    if (term === undefined || term === written) return;
    const what = `node ${id} counts ${persistedIndex} of ${term}, on its disk is one of ${written}`;
    violate("what counts as durable is on the disk", what);
  }
}
