import { memberIds } from "../../raft/membership.ts";
import type { NodeId, RaftCore } from "../../raft/types.ts";
import type { Identity } from "../../storage/log/types.ts";
import { dropWords, OTHER_NODES } from "./waiting_commands.ts";
import type { Waiters } from "./waiters.ts";
import type { Writes } from "../writes/writes.ts";

export interface WaiterDropsOptions {
  readonly raft: RaftCore;
  readonly writes: Writes;
  readonly identity: Identity;
}

/**
 * Drops the blocked commands of nodes that are gone, as the leader: data must not be served to a
 * client that is gone. The leader drops a node's commands when its connection ends. When its term
 * begins, it also drops the commands of all nodes that are not members, that it is not connected
 * to, or that were restarted. If such a node is still running, it blocks its clients again, in
 * their former positions.
 */
export class WaiterDrops {
  readonly #options: WaiterDropsOptions;
  readonly #waiters: Waiters;
  /** Connected nodes, and the incarnation of each. */
  readonly #connected = new Map<NodeId, number>();
  #due = new Map<NodeId, number>();

  constructor(options: WaiterDropsOptions, waiters: Waiters) {
    this.#options = options;
    this.#waiters = waiters;
  }

  connected(node: NodeId, incarnation: number): void {
    this.#connected.set(node, incarnation);
  }

  disconnected(node: NodeId, isLeader: boolean): void {
    this.#connected.delete(node);
    if (!isLeader) return;
    this.#options.writes.peerGone(node);
    if (this.#mayHaveWaiters) this.#due.set(node, Infinity);
  }

  /** This node's role has changed. */
  roleChanged(isLeader: boolean): void {
    this.#due = new Map();
    if (!isLeader || !this.#mayHaveWaiters) return;
    const { raft, identity } = this.#options;
    const members = new Set(memberIds(raft.status().configuration));
    for (const [node, incarnation] of this.#connected) {
      if (members.has(node)) this.#due.set(node, incarnation);
    }
    this.#due.set(identity.nodeId, identity.incarnation);
    // Covers nodes that joined and left again in entries that are not applied yet.
    this.#due.set(OTHER_NODES, Infinity);
  }

  /** Proposes the drops that are due. Returns false if it must try again before anything else. */
  propose(): boolean {
    if (this.#due.size === 0) return true;
    if (!this.#options.writes.proposeOwn(dropWords(this.#due))) return false;
    this.#due = new Map();
    return true;
  }

  /** Whether a command is blocked, or may be in an entry that is not applied yet. */
  get #mayHaveWaiters(): boolean {
    const { applied, lastIndex } = this.#options.raft.status();
    return this.#waiters.size > 0 || applied < lastIndex;
  }
}
