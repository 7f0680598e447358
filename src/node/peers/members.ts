import { join } from "node:path";
import type { Clock, Timer } from "../../base/clock.ts";
import { RepeatedLines } from "../../base/repeated_lines.ts";
import { REMOVED_MARKER } from "../../constants.ts";
import { isReplica } from "../../raft/membership.ts";
import type { Configuration, NodeId } from "../../raft/types.ts";
import { Cluster, JOINED_ID_BASE } from "../../server/cluster/membership_requests.ts";
import type { ServeConfig } from "../../server/config.ts";
import type { RaftGroup } from "../../server/group.ts";
import type { NodeStorage } from "../../server/node_storage.ts";
import { STATE_VERSION_NEWEST } from "../../state_versions.ts";
import { MEMBERSHIP, type Membership } from "../../storage/repair_records.ts";
import { Peers } from "../../transport/peers.ts";
import { PeerMemory } from "./memory.ts";

const RECORD_RETRY_MS = 1000;
const VOTER_HINT = "this node votes already. To make it a replica, remove it from the cluster, " +
  "and start it with an empty --data";

export interface MembersOptions {
  readonly config: Pick<ServeConfig, "replica" | "onMembership">;
  readonly storage: NodeStorage;
  readonly memory: PeerMemory;
  readonly clock: Clock;
  readonly repeated: RepeatedLines;
  readonly peers: () => Peers;
  readonly cluster: () => Pick<Cluster, "request"> | undefined;
  /** Where other nodes reach this one. */
  readonly address: () => string;
  /** The Raft group, once it runs. */
  readonly group: () => RaftGroup | undefined;
  /** Runs a write whose errors are fatal for the node. */
  readonly guard: (write: () => void) => void;
}

/** Follows the Raft configuration: who the other members are, and whether this node is one. */
export class Members {
  /** The other members. */
  others: ReadonlySet<NodeId> = new Set();
  readonly #options: MembersOptions;
  #configuration: Configuration | undefined;
  /** The leader, if it is not in that configuration; otherwise 0. */
  #leavingLeader: NodeId = 0;
  /**
   * True if a member has refused this node as removed, and no member has accepted it since. That
   * may have been in an earlier run.
   */
  #isRefusedAsRemoved: boolean;
  /** Whether the configuration in this node's own log shows that the node was removed. */
  #isRemovedInLog = false;
  /** True while a request to record this node's new address is in progress. */
  #isMoving = false;
  #recordRetry: Timer | undefined;

  constructor(options: MembersOptions) {
    this.#options = options;
    const { log, disk, directory } = options.storage;
    this.#isRefusedAsRemoved = log.identity !== undefined &&
      disk.size(join(directory.path, REMOVED_MARKER)) !== undefined;
  }

  /** A member has accepted a connection with this node, whose id is `self`. */
  onAccepted(self: NodeId): void {
    // A peer may have refused this node for a removal that was never committed.
    this.#isRefusedAsRemoved = false;
    if (this.#configuration?.addresses[self]) {
      this.#options.config.onMembership?.(/* isMember */ true);
    }
  }

  /** A member has refused this node as removed. */
  onRefusedAsRemoved(): void {
    this.#isRefusedAsRemoved = true;
    this.#options.config.onMembership?.(/* isMember */ false);
  }

  stop(): void {
    this.#recordRetry?.cancel();
  }

  /**
   * Whether this node has been removed. A node may never receive the entry that removes it, so a
   * member's refusal counts too, unless this node leads or is connected to its leader.
   */
  get isRemoved(): boolean {
    if (this.#isRemovedInLog || !this.#isRefusedAsRemoved) return this.#isRemovedInLog;
    // Check the connection, because a non-voter starts no election, and so still names its last
    // leader.
    const { leader = 0, isLeader = false } = this.#options.group()?.leadership ?? {};
    return !isLeader && !this.#options.peers().isConnected(leader);
  }

  /** Connects to the current members, and makes a new address of this node known. */
  followConfiguration(): void {
    const group = this.#options.group();
    if (group === undefined) return;
    const { config, repeated, memory, guard } = this.#options;
    const { configuration, id: self, lastIndex } = group.raft.status();
    const { leader } = group.leadership;
    // A leader that removes itself still needs its connections, to commit the removal and hand
    // over.
    const leavingLeader = leader in configuration.addresses ? 0 : leader;
    if (configuration === this.#configuration && leavingLeader === this.#leavingLeader) return;
    this.#leavingLeader = leavingLeader;
    this.#configuration = configuration;
    const ownAddress = this.#options.address();
    const { voters, votersOutgoing, learners, addresses } = configuration;
    const members = new Map<number, string>();
    for (const member of [...voters, ...votersOutgoing, ...learners]) {
      if (member === self || addresses[member] === undefined) continue;
      // If this node has the member's address, the member has moved, or is this node's identity
      // from before it lost its data. "" stands for an unknown address, which is not dialed.
      const isElsewhere = addresses[member] === ownAddress;
      members.set(member, isElsewhere ? "" : addresses[member]);
    }
    // Whether a node was admitted after the end of this node's log, and so is missing from the
    // configuration without having been removed. A joined node's id is JOINED_ID_BASE plus the
    // index of the entry that added it. The node may be this node itself.
    const isAdmittedLater = (id: number) => id > JOINED_ID_BASE + lastIndex;
    this.#options.peers().setMembers(members, (id) => isAdmittedLater(id) || id === leavingLeader);
    this.others = new Set(members.keys());
    guard(() => memory.retainOnly(this.others));
    if (self in addresses) {
      this.#recordMembership({
        clusterId: group.identity.clusterId,
        nodeId: self,
        incarnation: group.identity.incarnation,
        knows: STATE_VERSION_NEWEST,
        isReplica: isReplica(configuration, self),
        others: [...new Set(members.values())].filter((address) => address !== ""),
      });
    }
    const isRemoved = addresses[self] === undefined && !isAdmittedLater(self);
    this.#isRemovedInLog = isRemoved;
    // A recovered node has no members that could accept it again.
    if (members.size === 0) this.#isRefusedAsRemoved = false;
    config.onMembership?.(!isRemoved && !this.#isRefusedAsRemoved);
    if (isRemoved) {
      const what = "this node was removed from its cluster: stop it, or to rejoin, " +
        "start it with an empty data directory";
      repeated.log("warn", what, { node: self });
    }
    if (config.replica && voters.includes(self)) {
      repeated.log("warn", `--replica has no effect: ${VOTER_HINT}`, { node: self });
    }
    if (voters.length === 2 && votersOutgoing.length === 0) {
      repeated.log("warn", "two voters: losing either one stops writes; add a third", {});
    }
    if (addresses[self] !== undefined && addresses[self] !== ownAddress) this.#requestMove(self);
  }

  /**
   * Writes members.json, which a repair reads if the log is damaged. Retries if the disk is full.
   */
  #recordMembership(membership: Membership): void {
    const { disk, directory } = this.#options.storage;
    this.#recordRetry?.cancel();
    this.#options.guard(() => {
      if (MEMBERSHIP.write(disk, directory.path, membership)) return;
      const retry = (): void => this.#recordMembership(membership);
      this.#recordRetry = this.#options.clock.after(RECORD_RETRY_MS, retry);
    });
  }

  /** Asks the leader to record this node's new address in the configuration. */
  #requestMove(self: number): void {
    if (this.#isMoving) return;
    this.#isMoving = true;
    const request = { kind: "set_address", id: self, address: this.#options.address() } as const;
    this.#options.cluster()?.request(request).then((answer) => {
      this.#isMoving = false;
      // The configuration may have changed in the meantime: check it again.
      this.#configuration = undefined;
      if (answer.ok) return;
      const { error } = answer;
      this.#options.repeated.log("warn", "this node's new address is not known yet", { error });
    });
  }
}
