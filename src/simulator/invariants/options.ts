import type { NodeId, RaftCore } from "../../raft/types.ts";
import type { Violate } from "../violation.ts";

/** What the invariants about the Raft core of one node are checked against. */
export interface InvariantOptions {
  readonly id: NodeId;
  readonly raft: RaftCore;
  /** The term of an entry on this node's disk. */
  readonly termAt: (index: number) => number | undefined;
  readonly violate: Violate;
}
