import type { AppliedState } from "../../storage/redis_operations.ts";

/** All that any node has applied. It is one sequence until writes are lost, and a tree afterwards. */
export class Histories {
  /** False once directories have gone back: a term may then have a second leader. */
  areDisksIntact = true;
  /** For each state, the one before it. */
  readonly #before = new Map<string, string>();
  readonly #digests = new Map<string, number>();
  readonly #durable = new Set<string>();

  /** Returns false if another node has had another state after this entry. */
  applied(before: AppliedState, state: AppliedState): boolean {
    if (!this.#before.has(keyOf(state))) this.#before.set(keyOf(state), keyOf(before));
    const entry = `${state.index}/${state.term}`;
    if (!this.#digests.has(entry)) this.#digests.set(entry, state.digest);
    return !this.areDisksIntact || this.#digests.get(entry) === state.digest;
  }

  /** A node takes this state for one that the disks of a majority have. */
  durable(state: AppliedState): void {
    this.#durable.add(keyOf(state));
  }

  /** The applied entries that are not in the history of `last`, and the durable ones among them. */
  missingFrom(last: AppliedState): { readonly applied: string[]; readonly durable: string[] } {
    const missing = new Set(this.#before.keys());
    for (let key = keyOf(last); missing.delete(key);) key = this.#before.get(key)!;
    return { applied: [...missing], durable: [...missing].filter((key) => this.#durable.has(key)) };
  }
}

function keyOf({ index, term, digest }: AppliedState): string {
  return `${index}/${term}/${digest}`;
}
