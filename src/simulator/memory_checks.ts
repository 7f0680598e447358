import { hasLossMark } from "../raft/recovery.ts";
import { isVoter } from "../raft/quorum.ts";
import type { Message, NodeId, PersistToken } from "../raft/types.ts";
import type { RaftGroup } from "../server/group.ts";
import type { NodeStorage } from "../server/node_storage.ts";
import type { Oracle } from "./oracle/oracle.ts";
import { after, around, before, onReady } from "./hooks.ts";

export interface MemoryInvariantsOptions {
  readonly id: NodeId;
  readonly group: RaftGroup;
  readonly storage: NodeStorage;
  readonly oracle: Oracle;
  readonly unsyncedMsMax: number;
  readonly recoveryWaitMs: number;
}

/**
 * Reports to the oracle which entries a node has only in memory. Nothing that outlives the process
 * or leaves the voters may depend on those entries, and they must not count towards a commit once
 * the node's disk is behind.
 */
export class MemoryInvariants {
  readonly #options: MemoryInvariantsOptions;
  /** The writes in progress, oldest first. */
  #writes: { readonly token: PersistToken; readonly sinceMs: number }[] = [];
  #nowMs = 0;
  /** When the node last knew a leader, or had its first tick; and the last term that it has led. */
  #leaderSeenMs: number | undefined;
  #ledTerm = 0;
  /** The last entry that the node has received while its disk kept up. */
  #lastTimelyIndex = 0;

  /** Observes what goes into the core and comes out of it. */
  constructor(options: MemoryInvariantsOptions) {
    this.#options = options;
    const { group: { raft }, oracle } = options;
    around(raft, "propose", (propose, data, local, inMemory) => {
      const status = raft.status();
      const proposed = propose(data, local, inMemory);
      if (!proposed.ok || !inMemory) return proposed;
      oracle.onProposedInMemory(status, raft.entries(proposed.index, Infinity, 0)![0]);
      return proposed;
    });
    after(raft, "step", (message) => {
      this.#recordAppend(message);
      this.#checkElection();
    });
    before(raft, "tick", (nowMs) => {
      this.#leaderSeenMs ??= nowMs;
      // Raft ignores a time before its last tick.
      this.#nowMs = Math.max(this.#nowMs, nowMs);
    });
    before(raft, "persisted", (token) => {
      this.#writes = this.#writes.filter((each) => each.token.sequence > token.sequence);
    });
    after(raft, "persisted", () => this.#checkElection());
    before(raft, "ready", () => this.#checkState());
    onReady(raft, ({ persistToken: token, messages }) => {
      if (token !== undefined) this.#writes.push({ token, sinceMs: this.#nowMs });
      for (const message of messages) this.#checkReceipt(message);
    });
  }

  #recordAppend(message: Message): void {
    if (message.type !== "append") return;
    const { id, group: { raft }, oracle, unsyncedMsMax } = this.#options;
    for (const entry of message.entries) {
      const ownEntry = raft.entries(entry.index, entry.index + 1, 0)?.[0];
      if (ownEntry?.term === entry.term) oracle.memory.onReceived(id, entry);
    }
    const isDiskBehind = (this.#writes[0]?.sinceMs ?? Infinity) < this.#nowMs - unsyncedMsMax;
    if (isDiskBehind) return;
    this.#lastTimelyIndex = Math.max(
      this.#lastTimelyIndex,
      message.prevIndex + message.entries.length,
    );
  }

  /** Checks the first entry of a node that has just been elected, which may have the loss mark. */
  #checkElection(): void {
    const { group: { raft }, oracle, recoveryWaitMs } = this.#options;
    const status = raft.status();
    if (status.role === "leader" && status.term !== this.#ledTerm) {
      this.#ledTerm = status.term;
      const hasWaited = this.#nowMs - (this.#leaderSeenMs ?? this.#nowMs) >= recoveryWaitMs;
      const [noop] = raft.entries(status.lastIndex, Infinity, 0) ?? [];
      if (noop?.term !== status.term) {
        oracle.violate("a leader begins with an entry of its term", `term ${status.term}`);
      } else if (hasLossMark(noop)) oracle.onElectedWithLossMark(status, hasWaited);
    }
    if (status.leader !== 0) {
      this.#leaderSeenMs = Math.max(status.contactMs, this.#leaderSeenMs ?? -Infinity);
    }
  }

  #checkReceipt(message: Message): void {
    if (message.type !== "receipt" || message.index <= this.#lastTimelyIndex) return;
    const { id, oracle } = this.#options;
    oracle.violate("a node whose disk is behind sends no receipts", `node ${id}: ${message.index}`);
  }

  /** state.db, nodes without a vote and Redis replicas must not be ahead of a majority's disks. */
  #checkState(): void {
    const { id, group, storage: { ops, metadata }, oracle } = this.#options;
    const status = group.raft.status();
    oracle.checkStatus(status);
    oracle.checkLastingEffect(`state.db on node ${id}`, ops.durable.index);
    if (!isVoter(status.configuration, id)) {
      oracle.checkLastingEffect(`a node without a vote on node ${id}`, ops.applied.index);
    }
    if (metadata.streams.isAnyFollowed) {
      oracle.checkLastingEffect(`the stream of Redis replicas on node ${id}`, ops.applied.index);
    }
  }
}
