import type { Entry, NodeId, RaftStatus } from "../../raft/types.ts";
import type { ShadowLog } from "../invariants/shadow_log.ts";
import { getOrCreate } from "./maps.ts";

/** An entry that its leader has allowed to be committed in memory. */
interface MemoryEntry {
  readonly entry: Entry;
  readonly voters: readonly NodeId[];
  readonly received: Set<NodeId>;
}

/** Tracks which nodes have received, and which have lost, the entries of `memory` durability. */
export class MemoryOracle {
  readonly #entries = new Map<string, MemoryEntry>();
  /** By node and index: the `memory` entries that the node has received since its start. */
  readonly #entriesByNode = new Map<NodeId, Map<number, MemoryEntry>>();

  onProposed(id: NodeId, entry: Entry, voters: readonly NodeId[]): void {
    this.#entries.set(keyOf(entry), { entry, voters, received: new Set() });
    this.onReceived(id, entry);
  }

  /** Records that a node's log now has this entry, of any durability. */
  onReceived(id: NodeId, entry: Entry): void {
    const held = getOrCreate(this.#entriesByNode, id, () => new Map());
    // Terms never decrease within a log, so later entries of an earlier term have been truncated.
    for (const [index, later] of held) {
      if (index > entry.index && later.entry.term < entry.term) held.delete(index);
    }
    const proposed = this.#entries.get(keyOf(entry));
    proposed?.received.add(id);
    if (proposed === undefined) held.delete(entry.index);
    else held.set(entry.index, proposed);
  }

  /** The entry of this durability that a node has at an index. */
  entryAt(id: NodeId, index: number): Entry | undefined {
    return this.#entriesByNode.get(id)?.get(index)?.entry;
  }

  /** Whether a node has an entry of this durability at an index, but of another term. */
  hasOtherTerm(id: NodeId, index: number, term: number): boolean {
    return (this.entryAt(id, index)?.term ?? term) !== term;
  }

  /** Why a node must not commit the entry at `index` before the disks of a majority have it. */
  earlyCommitProblem(
    { id, configuration, configurationIndex, durableCommit }: RaftStatus,
    index: number,
  ): string | undefined {
    const proposed = this.#entriesByNode.get(id)?.get(index);
    if (proposed === undefined) return "it needs disks";
    if (configurationIndex > durableCommit || configuration.votersOutgoing.length > 0) {
      return "the members are changing";
    }
    const missing = configuration.voters.filter((voter) => !proposed.received.has(voter));
    return missing.length === 0 ? undefined : `nodes ${missing} have not received it`;
  }

  /**
   * The entries after `durable` that all voters received, but that are not in a new leader's log.
   */
  missingFrom(log: ShadowLog, durable: number): Entry[] {
    return [...this.#entries.values()].filter(({ entry: { index, term }, voters, received }) =>
      index > durable && log.termAt(index) !== term && voters.every((id) => received.has(id))
    ).map(({ entry }) => entry);
  }

  /** Call when a process has ended. Returns how many entries after `durable` it has lost. */
  onCrash(id: NodeId, disk: ShadowLog, durable: number): number {
    const entries = [...this.#entriesByNode.get(id)?.values() ?? []];
    const lost = entries.filter(({ entry: { index, term } }) =>
      index > Math.max(durable, disk.lastIndex) || (index > durable && disk.termAt(index) !== term)
    );
    this.#entriesByNode.delete(id);
    return lost.length;
  }
}

function keyOf({ index, term }: Entry): string {
  return `${index}/${term}`;
}
