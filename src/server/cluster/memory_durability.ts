import type { Entry, Message, RaftCore } from "../../raft/types.ts";
import type { RaftLog } from "../../storage/log/raft_log.ts";
import type { AppliedState, RedisOperations } from "../../storage/redis_operations.ts";
import type { Metadata } from "../metadata.ts";
import type { RaftDriver } from "./raft_driver.ts";

/** After this long without a `memory` write, a crash of this node no longer counts as a loss. */
const IDLE_MS = 60_000;

export interface MemoryDurabilityOptions {
  readonly raft: RaftCore;
  readonly log: Pick<RaftLog, "hasUnsynced" | "setHasUnsynced">;
  readonly ops: Pick<RedisOperations, "applied" | "shards">;
  readonly metadata: Pick<Metadata, "streams">;
  readonly driver: Pick<RaftDriver, "diskFull">;
  /** Called when applied entries have become durable. */
  readonly onDurable: () => void;
}

/**
 * Implements `memory` durability on a node: decides when unsynced entries may count towards a
 * commit, and tracks which applied entries are durable. It is idle until the first such write.
 *
 * Invariants (protocol.md):
 * - The sync record's mark (`log.hasUnsynced`) is set before an unsynced entry counts (C4), so that
 *   after a crash the node knows that it may have lost entries (R1). The mark is removed only when
 *   the whole log is synced, and recovery has ended.
 * - Unsynced entries do not count while the disk is full, slots move or Redis replicas follow (C5).
 * - `durableState` and `whenDurable` let callers keep persistent or external effects from running
 *   ahead of the entries that are committed on disks (C6).
 */
export class MemoryDurability {
  readonly #options: MemoryDurabilityOptions;
  /** The last durable applied state, then the later ones in order. Empty if all are durable. */
  readonly #states: Readonly<AppliedState>[] = [];
  #durableWaiters: { readonly index: number; readonly run: () => void }[] = [];
  /** Whether a `memory` entry was proposed or received since the last tick. */
  #isUsed = false;
  /** The time of the last tick that followed a call of `beforeMemoryEntry`. */
  #usedMs = -Infinity;

  constructor(options: MemoryDurabilityOptions) {
    this.#options = options;
  }

  /** The last applied entry that is on this node's disk, and on those of a majority. */
  get durableIndex(): number {
    const { ops, raft } = this.#options;
    return Math.min(ops.applied.index, raft.durableIndex);
  }

  /** An applied state at or shortly before `durableIndex`. */
  get durableState(): Readonly<AppliedState> {
    return this.#states[0] ?? this.#options.ops.applied;
  }

  /**
   * Whether unsynced entries may count. Redis replicas and slot moves receive data as soon as they
   * are applied, so they need every applied entry to be durable.
   */
  get isAllowed(): boolean {
    const { ops, metadata, driver } = this.#options;
    return !driver.diskFull && !metadata.streams.isAnyFollowed && !ops.shards.isMoving;
  }

  /** Calls `run` once the entry `index` is durable: immediately, or at the end of a later turn. */
  whenDurable(index: number, run: () => void): void {
    if (index <= this.#options.raft.durableIndex) run();
    else this.#durableWaiters.push({ index, run });
  }

  /** Call before a `memory` entry is proposed or received. Sets the sync record's mark. */
  beforeMemoryEntry(): void {
    this.#isUsed = true;
    this.#options.log.setHasUnsynced(true);
    this.#updateCountsUnsynced();
  }

  /**
   * Passes a peer's message to the Raft core. Sets the sync record's mark first if the message has
   * `memory` entries, and afterwards if the core finds that this node may have lost entries.
   */
  step(message: Message): void {
    const { raft, log } = this.#options;
    if (message.type === "append" && message.memory !== undefined) this.beforeMemoryEntry();
    raft.step(message);
    if (raft.mayHaveForgotten) log.setHasUnsynced(true);
  }

  /** Call after applying entries. `before`: the state before them. `last`: the last of them. */
  onApplied(before: Readonly<AppliedState>, last: Entry): void {
    const { raft, ops } = this.#options;
    if (last.index > raft.durableIndex) {
      if (this.#states.length === 0) this.#states.push(before);
      this.#states.push(ops.applied);
    }
    if (raft.countsUnsynced) this.#updateCountsUnsynced();
  }

  /** Call after the Raft core has advanced, because more entries may now be durable. */
  onRaftAdvanced(): void {
    const states = this.#states;
    if (states.length === 0) return;
    const { raft: { durableIndex }, onDurable } = this.#options;
    const durableCount = states.findIndex(({ index }) => index > durableIndex);
    // `durableCount` is the number of durable states, or -1 if all are durable. The first was
    // durable before, so 1 means no progress.
    if (durableCount !== 1) {
      states.splice(0, durableCount === -1 ? states.length : durableCount - 1);
      onDurable();
    }
    if (this.#durableWaiters.length === 0) return;
    const due = this.#durableWaiters.filter(({ index }) => index <= durableIndex);
    this.#durableWaiters = this.#durableWaiters.filter(({ index }) => index > durableIndex);
    for (const { run } of due) run();
  }

  /** Removes the sync record's mark after IDLE_MS without a `memory` entry. Call once a second. */
  tick(nowMs: number): void {
    if (this.#isUsed) this.#usedMs = nowMs;
    this.#isUsed = false;
    if (nowMs - this.#usedMs >= IDLE_MS) this.markSynced();
  }

  /** Removes the sync record's mark if a crash would now lose nothing. */
  markSynced(): void {
    const { log, raft } = this.#options;
    if (!log.hasUnsynced || raft.mayHaveForgotten) return;
    const { persistedIndex, lastIndex } = raft.status();
    if (persistedIndex < lastIndex) return;
    raft.countsUnsynced = false;
    log.setHasUnsynced(false);
  }

  /** Tells the Raft core whether unsynced entries may count towards a commit. */
  #updateCountsUnsynced(): void {
    const { raft, log } = this.#options;
    raft.countsUnsynced = log.hasUnsynced && this.isAllowed;
  }
}
