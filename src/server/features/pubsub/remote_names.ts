import type { Bytes } from "../../../base/bytes.ts";
import type { ChannelSpace } from "../../../commands/pubsub/view.ts";
import type { NodeId } from "../../../raft/types.ts";
import { Patterns } from "./patterns.ts";

/** Called when a name gets its first subscriber on other nodes (1), or loses its last (-1). */
type OnChange = (name: Bytes, change: 1 | -1) => void;

/** A tenant's subscriptions of one kind on the other nodes. */
export class RemoteNames {
  /** The number of different names. */
  size = 0;
  /** Only if the names are patterns. */
  readonly patterns: Patterns | undefined;
  readonly #counts = new Map<NodeId, Map<Bytes, number>>();
  readonly #onChange: OnChange;

  constructor(space: ChannelSpace, onChange: OnChange) {
    this.patterns = space === "pattern" ? new Patterns() : undefined;
    this.#onChange = onChange;
  }

  /** The number of subscribers of a name on all other nodes. */
  count(name: Bytes): number {
    let count = 0;
    for (const counts of this.#counts.values()) count += counts.get(name) ?? 0;
    return count;
  }

  countAt(node: NodeId, name: Bytes): number {
    return this.#counts.get(node)?.get(name) ?? 0;
  }

  /** The names, once for each node that has subscribers. */
  *names(): Iterable<Bytes> {
    for (const counts of this.#counts.values()) yield* counts.keys();
  }

  /** Sets the number of subscribers of a name on a node. */
  set(node: NodeId, name: Bytes, count: number): void {
    const hadSubscribers = this.count(name) > 0;
    const counts = this.#counts.get(node) ?? new Map<Bytes, number>();
    if (count > 0) this.#counts.set(node, counts.set(name, count));
    else if (counts.delete(name) && counts.size === 0) this.#counts.delete(node);
    const hasSubscribers = this.count(name) > 0;
    if (hadSubscribers !== hasSubscribers) this.#recordChange(name, hadSubscribers ? -1 : 1);
  }

  /** Removes all subscriptions of a node. */
  forget(node: NodeId): void {
    const names = this.#counts.get(node)?.keys() ?? [];
    this.#counts.delete(node);
    for (const name of names) if (this.count(name) === 0) this.#recordChange(name, -1);
  }

  #recordChange(name: Bytes, change: 1 | -1): void {
    this.size += change;
    if (change > 0) this.patterns?.add(name);
    else this.patterns?.delete(name);
    this.#onChange(name, change);
  }
}
