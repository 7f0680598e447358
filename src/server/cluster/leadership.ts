import type { NodeId } from "../../raft/types.ts";

/** The current leader, as far as this node knows. */
export interface Leadership {
  readonly isLeader: boolean;
  readonly term: number;
  /** 0 when unknown. */
  readonly leader: NodeId;
}
