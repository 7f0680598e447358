import { SETTINGS_NAME } from "../../commands/config/change.ts";
import type { AppendRequest, Entry, NodeId, RaftCore } from "../../raft/types.ts";
import { SINCE } from "../../state_versions.ts";
import type { LogStore } from "../../storage/log/types.ts";
import type { AppliedState, RedisOperations } from "../../storage/redis_operations.ts";
import type { Metadata } from "../metadata.ts";
import type { PeerRun } from "../peer_link.ts";
import { isMajority } from "../../raft/quorum.ts";
import type { Leadership } from "./leadership.ts";
import { recordOf } from "./lost_writes.ts";
import type { RaftDriver } from "./raft_driver.ts";

/** After this long without a `memory` write, a crash of this node no longer counts as a loss. */
const IDLE_MS = 60_000;

export interface MemoryDurabilityOptions {
  readonly raft: RaftCore;
  readonly log: Pick<LogStore, "hasUnsynced" | "setHasUnsynced">;
  readonly ops: Pick<RedisOperations, "applied" | "shards">;
  readonly metadata: Pick<Metadata, "stream">;
  readonly leadership: () => Leadership;
  readonly driver: () => Pick<RaftDriver, "diskFull" | "hasUnwritten">;
  readonly proposeOwn: (argv: readonly string[], version: number) => boolean;
  /** Called when applied entries have become durable. */
  readonly onDurable: () => void;
}

/**
 * A node's part in `memory` durability: when its unsynced entries may count, which of the applied
 * ones are durable, and whether a crash may have lost some. It is idle until the first such write.
 */
export class MemoryDurability {
  /** Whether this node has crashed with unsynced entries, and has not caught up with a leader since. */
  mayHaveForgotten: boolean;
  readonly #options: MemoryDurabilityOptions;
  /** Applied states, oldest first: the last durable one, and the later ones. Empty if all are. */
  readonly #states: Readonly<AppliedState>[] = [];
  #waiting: { readonly index: number; readonly run: () => void }[] = [];
  /** The connected nodes that had `mayHaveForgotten` when they connected. */
  readonly #forgetful = new Set<NodeId>();
  /** With this entry, the node has all that its leader had committed. */
  #caughtUpAt = Infinity;
  /** On a new leader: the index before which entries may be lost, until that is in the log. */
  #unreportedAt: number | undefined;
  #isUsed = false;
  #usedMs = -Infinity;

  constructor(options: MemoryDurabilityOptions) {
    this.#options = options;
    this.mayHaveForgotten = options.log.hasUnsynced;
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

  /** Whether all members know entries of this level. */
  get isAvailable(): boolean {
    return this.#options.ops.applied.version >= SINCE.memoryDurability;
  }

  /** Redis replicas and moves of slots get what is applied, so that must be durable. */
  get isAllowed(): boolean {
    const { ops, metadata, driver } = this.#options;
    return !driver().diskFull && !metadata.stream.isFollowed && !ops.shards.isMoving;
  }

  /** Calls `run` once the entry `index` is durable: at once, or at the end of a later turn. */
  whenDurable(index: number, run: () => void): void {
    if (index <= this.#options.raft.durableIndex) run();
    else this.#waiting.push({ index, run });
  }

  /** Call it before an entry of this level is proposed or received. */
  use(): void {
    this.#isUsed = true;
    this.#options.log.setHasUnsynced(true);
    this.#review();
  }

  /** Call it before an append of the leader is handled. */
  receiving(append: AppendRequest): void {
    if (append.memory !== undefined) this.use();
    if (!this.mayHaveForgotten || append.term < this.#options.leadership().term) return;
    this.#caughtUpAt = Math.max(append.commit, append.memory?.commit ?? 0);
  }

  /** Entries were applied after the state `before`, and `last` is the last of them. */
  applied(before: Readonly<AppliedState>, last: Entry): void {
    const { raft, ops, leadership } = this.#options;
    if (this.mayHaveForgotten && last.kind === "normal" && last.term === leadership().term) {
      this.mayHaveForgotten = last.index < this.#caughtUpAt;
    }
    if (last.index > raft.durableIndex) {
      if (this.#states.length === 0) this.#states.push(before);
      this.#states.push(ops.applied);
    }
    if (raft.countsUnsynced) this.#review();
  }

  /** The core may have learnt that more entries are durable. */
  advanced(): void {
    const states = this.#states;
    if (states.length === 0) return;
    const { raft: { durableIndex }, onDurable } = this.#options;
    const count = states.findIndex(({ index }) => index > durableIndex);
    if (count !== 1) {
      states.splice(0, count === -1 ? states.length : count - 1);
      onDurable();
    }
    if (this.#waiting.length === 0) return;
    const due = this.#waiting.filter(({ index }) => index <= durableIndex);
    this.#waiting = this.#waiting.filter(({ index }) => index > durableIndex);
    for (const { run } of due) run();
  }

  connected({ nodeId, mayHaveForgotten }: PeerRun): void {
    if (mayHaveForgotten) this.#forgetful.add(nodeId);
    else this.#forgetful.delete(nodeId);
  }

  /** A leader lacks committed entries only if all voters that have elected it had forgotten them. */
  roleChanged(isLeader: boolean): void {
    this.#unreportedAt = undefined;
    this.#caughtUpAt = Infinity;
    if (!isLeader || !this.mayHaveForgotten) return;
    const { id, configuration, lastIndex } = this.#options.raft.status();
    if (isMajority(configuration, [id, ...this.#forgetful])) this.#unreportedAt = lastIndex;
    else this.#caughtUpAt = 0;
  }

  /** On a new leader: records that writes may have been lost. Returns false if it must try again. */
  propose(): boolean {
    const from = this.#unreportedAt;
    if (from === undefined) return true;
    const { raft, proposeOwn } = this.#options;
    const record = recordOf({ node: raft.status().id, from });
    if (!proposeOwn([SETTINGS_NAME, ...record], SINCE.lostWrites)) return false;
    this.#unreportedAt = undefined;
    this.#caughtUpAt = raft.status().lastIndex;
    return true;
  }

  /** Call it about once a second. */
  tick(nowMs: number): void {
    if (this.#isUsed) this.#usedMs = nowMs;
    this.#isUsed = false;
    if (nowMs - this.#usedMs >= IDLE_MS) this.markSynced();
  }

  /** Records that a crash or a stop would lose nothing now, if that is so. */
  markSynced(): void {
    const { log, raft, driver } = this.#options;
    if (!log.hasUnsynced || this.mayHaveForgotten || driver().hasUnwritten) return;
    raft.countsUnsynced = false;
    log.setHasUnsynced(false);
  }

  #review(): void {
    const { raft, log } = this.#options;
    raft.countsUnsynced = log.hasUnsynced && this.isAllowed;
  }
}
