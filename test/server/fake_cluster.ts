import { SYSTEM_CLOCK } from "../../src/base/clock.ts";
import type { Configuration } from "../../src/raft/types.ts";
import { Cluster, type ClusterOptions } from "../../src/server/cluster/membership_requests.ts";
import type { RaftGroup } from "../../src/server/group.ts";

export const MEMBERS: Configuration = {
  voters: [1, 2, 3],
  votersOutgoing: [],
  learners: [],
  learnersNext: [],
  addresses: { 1: "a:1", 2: "b:1", 3: "c:1" },
};

interface Around {
  readonly connected?: readonly number[];
  readonly nodeId?: number;
  readonly ask?: ClusterOptions["ask"];
}

/** What one node knows of its cluster. `group` is the part of a group that it uses. */
export function clusterWith(
  group: unknown,
  { connected = [2, 3], nodeId = 1, ask = notAsked }: Around = {},
): Cluster {
  return new Cluster({
    group: group as RaftGroup,
    clock: SYSTEM_CLOCK,
    identity: { clusterId: "", nodeId, incarnation: 1, runs: [] },
    logger: { debug: () => {}, info: () => {}, warn: () => {}, error: () => {} },
    isConnected: (id) => connected.includes(id),
    isSecure: () => false,
    isReached: () => true,
    ownAddress: () => "",
    addressOf: (id) => MEMBERS.addresses[id],
    ask,
    snapshot: notAsked,
    verify: () => 0,
    copies: { open: notAsked, read: () => undefined, close: () => {} },
    withHealth: (status) => status,
    isUnused: () => true,
    join: () => Promise.resolve({ ok: true }),
  });
}

function notAsked(): Promise<never> {
  return Promise.reject(new Error("not asked"));
}
