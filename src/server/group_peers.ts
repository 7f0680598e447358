import { RAFT_DEFAULTS } from "../constants.ts";
import { isVoter } from "../raft/quorum.ts";
import type { Message, NodeId } from "../raft/types.ts";
import { DigestHistory } from "./cluster/digest_check.ts";
import type { RaftGroup, RaftGroupOptions } from "./group.ts";
import type { PeerRun, Transfer } from "./peer_link.ts";

/** Dispatches messages from other nodes to the parts of a Raft group. `PeerLink` sends them. */
export class GroupPeers {
  readonly #group: RaftGroup;
  readonly #digests: DigestHistory;
  readonly #options: RaftGroupOptions;

  constructor(group: RaftGroup, digests: DigestHistory, options: RaftGroupOptions) {
    this.#group = group;
    this.#digests = digests;
    this.#options = options;
  }

  /** Handles a Raft message from another node. */
  receive(message: Message): void {
    const { scheduler, snapshots, fatal } = this.#options;
    const { raft, slowPeers, memoryDurability } = this.#group;
    if (message.type === "install_snapshot" && !snapshots?.holds(message.snapshot)) return;
    if (message.type === "heartbeat" && slowPeers.shouldReplace(message.from)) {
      // Another voter may reach this decision one heartbeat earlier or later.
      raft.reportUnreachable(message.from, RAFT_DEFAULTS.heartbeatMs);
      return scheduler.schedule();
    }
    try {
      // Only election messages depend on the current time. The tick at the end of the turn
      // timestamps the others.
      const { type } = message;
      if (type === "vote" || type === "vote_response" || type === "timeout_now") {
        raft.tick(this.#group.monotonicMs());
      }
      memoryDurability.step(message);
    } catch (error) {
      fatal(error);
    }
    scheduler.schedule();
  }

  /** Handles commands of another node's clients, for this node as the leader of `term`. */
  receiveForward(from: NodeId, term: number, segment: Uint8Array, inMemory = false): void {
    this.#options.deadlines.noteActivity();
    if (!this.#group.quarantines.admits(from)) return;
    this.#group.writes.receive(from, term, segment, inMemory);
    this.#options.scheduler.schedule();
  }

  /** Another node asks this leader for a read index. */
  receiveReadRequest(from: NodeId, id: number, byLease = false): void {
    this.#options.deadlines.noteActivity();
    this.#group.reads.onIndexRequested(from, id, byLease);
  }

  /** The leader's answer to this node's request for a read index. */
  receiveReadIndex(id: number, index: number, term: number): void {
    this.#options.scheduler.guard(() => this.#group.reads.onIndexReceived(id, index, term));
  }

  /** Call when a peer connects. Resends what the previous connection may have lost. */
  connected(peer: PeerRun): void {
    const { nodeId, incarnation } = peer;
    this.#group.versions.connected(nodeId, peer);
    this.#group.disk.connected(nodeId);
    this.#digests.connected(nodeId);
    this.#group.useReports.connected(nodeId);
    this.#group.quarantines.onConnected(nodeId, this.#group.monotonicMs());
    this.#group.waiterDrops.connected(nodeId, incarnation);
    this.#options.scheduler.schedule();
    if (peer.nodeId !== this.#group.leadership.leader) return;
    this.#group.writes.resend();
    this.#group.reads.leaderChanged();
  }

  /** The digest of another node at an applied index. */
  receiveDigest(from: NodeId, index: number, digest: number): void {
    this.#options.scheduler.guard(() => this.#digests.receive(from, index, digest));
  }

  /** Call during a bulk transfer to or from a node. */
  transferring(id: NodeId, transfer: Transfer): void {
    const { raft, leadership: { isLeader, leader }, writes } = this.#group;
    raft.reportTransfer(id);
    // On a leader, only outbound links to voters carry its own commands.
    const carriesCommands = isLeader
      ? !transfer.isInbound && isVoter(raft.configuration, id)
      : id === leader;
    if (carriesCommands) writes.onTransfer(transfer);
  }

  /** Call when read index requests to a node, or their answers, may have been lost. */
  interrupted(id: NodeId): void {
    if (id === this.#group.leadership.leader) this.#group.reads.leaderChanged();
  }

  disconnected(id: NodeId): void {
    this.#group.waiterDrops.disconnected(id, this.#group.leadership.isLeader);
    this.#group.versions.disconnected(id);
    this.#group.disk.disconnected(id);
    this.#group.useReports.disconnected(id);
    this.#group.raft.reportUnreachable(id);
    if (id === this.#group.leadership.leader) this.#group.reads.leaderChanged();
    this.#options.scheduler.schedule();
  }
}
