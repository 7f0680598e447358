import type { Bytes } from "../../../base/bytes.ts";
import type { Reply } from "../../../resp/reply.ts";
import type { Connections } from "../../connections.ts";
import type { RaftGroup } from "../../group.ts";
import type { LoopOptions } from "../../options.ts";
import type { ShardCalls } from "./calls.ts";

/** What the parts of this folder share. */
export interface ShardOptions extends LoopOptions {
  readonly group: RaftGroup;
  readonly connections: Connections;
  readonly calls: ShardCalls;
  /** A rule of admission may have become active or inactive. */
  readonly rulesChanged: () => void;
  /**
   * Logs and applies a _step_, an internal command of sharding (shard_command.ts), in this shard.
   */
  readonly run: (args: readonly Bytes[]) => Promise<Reply>;
  /** The term in which this node leads; 0 if it does not, or has stopped. */
  readonly leadingTerm: () => number;
  readonly isStopped: () => boolean;
}
