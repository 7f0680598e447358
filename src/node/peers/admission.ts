import { JOINED_ID_BASE } from "../../server/cluster/membership_requests.ts";
import type { RaftGroup } from "../../server/group.ts";
import type { NodeStorage } from "../../server/node_storage.ts";
import { isOutdated, SINCE } from "../../state_versions.ts";
import type { PeerIdentity, Purpose } from "../../transport/handshake.ts";
import type { PeerConnection } from "../../transport/peer_connection.ts";
import { IN_NO_CLUSTER, OTHER_CLUSTER } from "../../transport/peers.ts";
import { Forks } from "./forks.ts";
import { PeerMemory } from "./memory.ts";
import type { OlderPeers } from "./older_peers.ts";
import { PeerShardLinks } from "./shard_links.ts";

export interface PeerAdmissionOptions {
  readonly storage: NodeStorage;
  readonly forks: Forks;
  readonly memory: PeerMemory;
  readonly olderPeers: OlderPeers;
  /** Whether a node is another member of this cluster. */
  readonly isMember: (nodeId: number) => boolean;
  readonly shardLinks: Pick<PeerShardLinks, "isServing">;
  /** The newest state machine version that this node supports. */
  readonly stateVersion: number;
  readonly holdsUpgrade?: boolean;
  /** Where other nodes reach this one. */
  readonly address: () => string;
  /** The Raft group, once it runs. */
  readonly group: () => RaftGroup | undefined;
  /** Runs a write whose errors are fatal for the node. */
  readonly guard: (write: () => void) => void;
}

/**
 * Decides during the handshake whether another node may connect. A connection for Raft messages or
 * snapshots is refused if the other node belongs to another cluster, has this node's id, runs a
 * release that is too old, has committed conflicting entries (forks.ts), or was started from an old
 * copy of its data directory (memory.ts). Connections for requests have fewer checks, because nodes
 * that are not members yet send them too.
 */
export class PeerAdmission {
  readonly #options: PeerAdmissionOptions;

  constructor(options: PeerAdmissionOptions) {
    this.#options = options;
  }

  /** The identity that this node sends in a handshake. */
  identity(): PeerIdentity {
    const { identity } = this.#options.storage.log;
    const { address, stateVersion, holdsUpgrade } = this.#options;
    const own = { address: address(), knows: stateVersion, ...holdsUpgrade && { holdsUpgrade } };
    if (identity === undefined) {
      return { clusterId: "", nodeId: 0, incarnation: 0, runs: [], term: 0, lastIndex: 0, ...own };
    }
    const { hardState, lastIndex } = this.#options.storage.log;
    const { history } = this.#options.forks;
    return { ...identity, term: hardState.term, lastIndex, history, ...own };
  }

  /** Why a node may not connect; undefined if it may. */
  refusal(remote: PeerIdentity, purpose: Purpose): string | undefined {
    const own = this.identity();
    if (purpose === "shard") return this.#options.shardLinks.isServing ? undefined : IN_NO_CLUSTER;
    if (purpose === "request") {
      const isForeign = remote.clusterId !== "" && own.clusterId !== "" &&
        remote.clusterId !== own.clusterId;
      return isForeign ? OTHER_CLUSTER : this.#whyTooOld(remote);
    }
    if (own.clusterId === "") return IN_NO_CLUSTER;
    if (remote.clusterId !== own.clusterId) return OTHER_CLUSTER;
    if (remote.nodeId === own.nodeId) {
      return "it has this node's identity: its data directory is a copy of this one's";
    }
    const { olderPeers, storage: { ops }, forks, memory, guard } = this.#options;
    olderPeers.recordUpgrade(`node ${remote.nodeId}`);
    // A majority of upgraded nodes would raise the version, and could then not go back.
    if (isOutdated(ops.applied) && olderPeers.hasMember) {
      const names = olderPeers.names.join(" and ");
      return `the data are not upgraded while ${names} runs an old release`;
    }
    const problem = this.#whyTooOld(remote) ?? forks.compareHistory(remote.nodeId, remote.history);
    if (problem !== undefined) return problem;
    // The applied state records the incarnation of each node's latest command.
    const origin = ops.applied.origins.find(({ node }) => node === remote.nodeId);
    const reason = memory.refusal(remote, origin?.incarnation ?? 0);
    if (reason === undefined) guard(() => memory.recordRun(remote));
    return reason;
  }

  /** Records a member or a shard that the handshake has refused for its old release. */
  recordTooOld({ remote, purpose, remoteAddress }: PeerConnection): void {
    const { olderPeers, isMember, storage: { log, ops } } = this.#options;
    if (remote.clusterId === log.identity?.clusterId && isMember(remote.nodeId)) {
      olderPeers.recordRefusal(`node ${remote.nodeId}`, /* isMember */ true);
    } else if (purpose === "shard" && ops.shards.isSharded) {
      olderPeers.recordRefusal(`a shard at ${remoteAddress.replace(/:\d+$/, "")}`);
    }
  }

  /**
   * Whether a peer may be a member or a shard that runs release 0.9.0, which has no member key to
   * prove (secrets.ts). False for a joining node. Without arguments: whether any peer may be old.
   */
  mayBeOld(remote?: PeerIdentity, purpose?: Purpose): boolean {
    const { ops, log } = this.#options.storage;
    if (ops.applied.version >= SINCE.memberKeys) return false;
    if (remote === undefined) return true;
    if (purpose === "shard") return ops.shards.isSharded;
    return remote.clusterId === log.identity?.clusterId;
  }

  /** Returns the reason for a refusal if the node's release is too old to apply the log. */
  #whyTooOld({ knows }: PeerIdentity): string | undefined {
    const { version } = this.#options.storage.ops.applied;
    if (knows >= version) return undefined;
    return `the cluster's data are at version ${version}, its release knows ${knows}: ` +
      "start it with a newer one";
  }

  /**
   * Whether a node may have been admitted after the last entry that this node knows to be
   * committed. Such a node may be the leader, and must be able to reach this node after a partition
   * or just after this node has joined. Uncommitted entries do not count, because they may be
   * replaced.
   */
  mayBeNew(nodeId: number): boolean {
    const commit = this.#options.group()?.raft.status().durableCommit ??
      this.#options.storage.log.hardState.commit;
    return nodeId > JOINED_ID_BASE + commit;
  }
}
