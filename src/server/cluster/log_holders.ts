import { toBuffer } from "../../base/bytes.ts";
import { decodeConfiguration, isReplica } from "../../raft/membership.ts";
import type { NodeId } from "../../raft/types.ts";
import type { RaftGroup } from "../group.ts";

type Group = Pick<RaftGroup, "leadership" | "ops" | "raft">;

/**
 * The number of other nodes that have synced the log up to `index`, as far as this node knows.
 * Replicas do not count, because no write relies on them. The leader knows each peer's position. A
 * follower knows only that a majority of the voters has each durably committed entry.
 */
export function countKnownHolders(group: Group, index: number): number {
  const { peers, id, configuration, durableCommit } = group.raft.status();
  if (group.leadership.isLeader) {
    return peers.filter((peer) => peer.match >= index && !isReplica(configuration, peer.id)).length;
  }
  if (index > durableCommit) return 0;
  const voters = votersAsOfApplied(group);
  return voters.length === 0 ? 0 : Math.floor(voters.length / 2) + (voters.includes(id) ? 0 : 1);
}

/**
 * Returns a set of voters of which a majority has all applied entries. The latest configuration is
 * not used, because it may not cover these entries yet. In joint consensus the new voters count,
 * because the leader may have dropped the old ones as soon as the joint configuration was
 * committed.
 */
function votersAsOfApplied(group: Group): readonly NodeId[] {
  const { configuration, index } = group.ops.applied;
  if (configuration !== "") return decodeConfiguration(toBuffer(configuration)).voters;
  const latest = group.raft.status();
  const { voters, votersOutgoing } = latest.configuration;
  return latest.configurationIndex <= index ? voters : votersOutgoing;
}
