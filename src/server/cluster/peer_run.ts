import type { NodeId } from "../../raft/types.ts";

/** A connected node. */
export interface PeerRun {
  readonly nodeId: NodeId;
  /** Identifies the current run of its process. */
  readonly incarnation: number;
  /** The newest version of the state machine that it knows. */
  readonly knows: number;
}
