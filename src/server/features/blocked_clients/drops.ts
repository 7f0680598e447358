import { memberIds } from "../../../raft/membership.ts";
import type { NodeId, PeerStatus, RaftCore } from "../../../raft/types.ts";
import type { Identity } from "../../../storage/log/types.ts";
import { dropCommand, isDroppedBy, OTHER_NODES } from "./waiting_commands.ts";
import type { Waiters } from "./waiters.ts";
import type { Writes } from "../../writes/writes.ts";
import type { DeliveryNotices } from "../pops/delivery_notices.ts";
import type { HeldPops } from "../pops/held_pops.ts";
import { UNREACHABLE_MS } from "../../../base/failure_detectors.ts";

export interface WaiterDropsOptions {
  readonly raft: RaftCore;
  readonly writes: Writes;
  readonly identity: Identity;
  readonly notices: Pick<DeliveryNotices, "release">;
  /** Schedules an iteration of the event loop, in which `propose` is called. */
  readonly schedule: () => void;
}

/**
 * The interval between checks. A node is dropped only if two checks in a row find it silent,
 * because the leader's own event loop may have stalled.
 */
const CHECK_MS = 100;

/**
 * Runs on the leader. Drops the blocked commands of lost nodes, and puts back the elements that
 * these nodes hold.
 *
 * A node is dropped when its connection ends, or when it is silent. At the start of a term, the
 * leader also drops all nodes that are not members, are not connected, or have restarted. If a
 * dropped node is still running, it blocks its commands again at their old positions.
 */
export class WaiterDrops {
  /** The nodes that report a stalled disk. They answer heartbeats, but cannot serve clients. */
  readonly stalledNodes: Set<NodeId> = new Set();
  readonly #options: WaiterDropsOptions;
  readonly #waiters: Waiters;
  /** Connected nodes, and the incarnation of each. */
  readonly #incarnationByNode = new Map<NodeId, number>();
  readonly #held: Pick<HeldPops, "isEmpty" | "owners">;
  /** The drops to propose: for each node, the incarnation below which all are dropped. */
  #dueDrops = new Map<NodeId, number>();
  /** The nodes found lost at the last check. All incarnations below the value are lost. */
  #suspects = new Map<NodeId, number>();
  #nextCheckMs = -Infinity;
  /** The last log index when the latest drop was proposed. */
  #proposedIndex = 0;
  #isLeader = false;

  constructor(
    options: WaiterDropsOptions,
    waiters: Waiters,
    held: Pick<HeldPops, "isEmpty" | "owners">,
  ) {
    this.#held = held;
    this.#options = options;
    this.#waiters = waiters;
  }

  connected(node: NodeId, incarnation: number): void {
    this.#incarnationByNode.set(node, incarnation);
  }

  disconnected(node: NodeId, isLeader: boolean): void {
    this.#incarnationByNode.delete(node);
    this.stalledNodes.delete(node);
    if (!isLeader) return;
    this.#options.writes.onPeerGone(node);
    if (this.#mayHaveWaiters) this.#dueDrops.set(node, Infinity);
  }

  /** This node's role has changed. */
  roleChanged(isLeader: boolean): void {
    this.#dueDrops = new Map();
    this.#suspects = new Map();
    this.#proposedIndex = 0;
    this.#isLeader = isLeader;
    if (!isLeader || !this.#mayHaveWaiters) return;
    const { raft, identity } = this.#options;
    const members = new Set(memberIds(raft.status().configuration));
    for (const [node, incarnation] of this.#incarnationByNode) {
      if (members.has(node)) this.#dueDrops.set(node, incarnation);
    }
    this.#dueDrops.set(identity.nodeId, identity.incarnation);
    // Covers nodes that joined and left again in entries that are not applied yet.
    this.#dueDrops.set(OTHER_NODES, Infinity);
  }

  /** On the leader: drops a running node, so that it has no blocked commands or held elements. */
  drop(node: NodeId): void {
    this.#dueDrops.set(node, Infinity);
    this.#options.schedule();
  }

  /** Looks for blocked commands and held elements whose node is gone. Returns the next deadline. */
  check(nowMs: number): number {
    const { raft, schedule } = this.#options;
    const isNeeded = this.#isLeader && (this.#waiters.size > 0 || !this.#held.isEmpty);
    if (!isNeeded) {
      this.#suspects.clear();
      return Infinity;
    }
    if (nowMs < this.#nextCheckMs) return this.#nextCheckMs;
    const { peers, applied } = raft.status();
    if (applied < this.#proposedIndex) return nowMs + CHECK_MS;
    const previousSuspects = this.#suspects;
    this.#suspects = new Map();
    let dueMs = Infinity;
    for (const { node, incarnation } of [...this.#waiters.owners, ...this.#held.owners]) {
      const peer = peers.find(({ id }) => id === node);
      const liveIncarnation = this.#liveIncarnation(node, peer, nowMs);
      if (incarnation < liveIncarnation) this.#suspects.set(node, liveIncarnation);
      else if (peer !== undefined) dueMs = Math.min(dueMs, peer.heardMs + UNREACHABLE_MS);
    }
    for (const [node, liveIncarnation] of this.#suspects) {
      if (previousSuspects.get(node) === liveIncarnation) this.#dueDrops.set(node, liveIncarnation);
    }
    if (this.#dueDrops.size > 0) schedule();
    this.#nextCheckMs = nowMs + CHECK_MS;
    return this.#suspects.size > 0 ? this.#nextCheckMs : Math.max(this.#nextCheckMs, dueMs);
  }

  /** The incarnation of a node that can answer clients; Infinity if the node cannot. */
  #liveIncarnation(node: NodeId, peer: PeerStatus | undefined, nowMs: number): number {
    const { nodeId, incarnation } = this.#options.identity;
    if (node === nodeId) return incarnation;
    const isSilent = peer === undefined || (!peer.active && nowMs - peer.heardMs >= UNREACHABLE_MS);
    if (isSilent || this.stalledNodes.has(node)) return Infinity;
    return this.#incarnationByNode.get(node) ?? Infinity;
  }

  /**
   * Proposes the drops that are due. Returns false if that must be retried before other proposals.
   */
  propose(): boolean {
    if (this.#dueDrops.size === 0) return true;
    const { notices, writes } = this.#options;
    const isReleased = notices.release(
      (run) => isDroppedBy(this.#dueDrops, run),
      (argv) => writes.proposeOwn(argv),
    );
    if (!isReleased || !writes.proposeOwn(dropCommand(this.#dueDrops))) return false;
    this.#dueDrops = new Map();
    this.#proposedIndex = this.#options.raft.status().lastIndex;
    return true;
  }

  /** Whether blocked commands or held elements exist, or may result from unapplied entries. */
  get #mayHaveWaiters(): boolean {
    const { applied, lastIndex } = this.#options.raft.status();
    return this.#waiters.size > 0 || !this.#held.isEmpty || applied < lastIndex;
  }
}
