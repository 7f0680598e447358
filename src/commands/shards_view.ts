import type { Bytes } from "../base/bytes.ts";
import type { SlotRange } from "../base/slots.ts";
import type { Reply } from "../resp/reply.ts";
import type { Move, ShardId, ShardNode } from "../storage/metadata/shard_state.ts";
import type { ShardTable } from "../storage/metadata/shards.ts";
import type { ClusterStatus, Problem } from "./server/cluster_view.ts";

export type { Move, ShardId };

/** Slots that are to move to a shard. */
export interface MoveRequest {
  readonly target: ShardId;
  readonly slots: readonly SlotRange[];
}

/** The cluster that has a node at the peer address `address` replaces the shard `lost`. */
export interface Replacement {
  readonly address: string;
  readonly lost: ShardId;
}

/** One shard in RAFT.SHARD STATUS. */
export interface ShardStatus {
  readonly id: ShardId;
  readonly slots: readonly SlotRange[];
  /** The last known members, if the shard does not answer. */
  readonly members: readonly ShardNode[];
  /** Why the shard does not answer. If set, the fields below are absent. */
  readonly error?: string;
  /** The status of the node that has answered, usually the leader. */
  readonly status?: ClusterStatus;
  /**
   * Totals of all tenants. `bytes` is measured as for maxmemory, and includes the keys that are
   * still being purged.
   */
  readonly keys?: number;
  readonly bytes?: number;
  /** Whether the shard is still deleting the keys of slots that it does not own. */
  readonly isPurging?: boolean;
  /** The shard's unfinished moves to other shards. */
  readonly moves?: readonly (Move & { readonly sentKeys: number; readonly sentBytes: number })[];
}

/** The reply of RAFT.SHARD STATUS, as JSON. A cluster that is not sharded has one shard. */
export interface ShardsStatus {
  /** The shard of the node that received the request. Once removed, it is not among `shards`. */
  readonly self: ShardId;
  /** In the order in which they were added. */
  readonly shards: readonly ShardStatus[];
  /** Problems between shards. The problems of a single shard are in its `status`. */
  readonly problems: readonly Problem[];
}

/** The reply of RAFT.SHARD FIX, as JSON: the slots that the shard has claimed. */
export interface Fix {
  /** Slots that had no owner. They have no keys. */
  readonly emptied: readonly SlotRange[];
  /** Slots to which another shard had an equal claim. */
  readonly kept: readonly SlotRange[];
}

/** The shards of the cluster, as commands see them. No promise rejects. */
export interface ShardsView {
  readonly table: Pick<ShardTable, "state" | "isSharded">;
  /** Whether this cluster serves no keys because it waits to be added as a shard. */
  readonly waitsToBeAdded: boolean;
  status(): Promise<ShardsStatus>;
  /** Adds or reconnects the cluster with a node at this peer address. Resolves to its id. */
  add(address: string): Promise<Reply>;
  /** Replaces lost shards. Resolves to the id of the first new one. */
  replace(wanted: readonly Replacement[]): Promise<Reply>;
  /** Removes a shard that has no slots. */
  remove(id: ShardId): Promise<Reply>;
  /** Claims the slots without exactly one owner. Resolves to the JSON of a `Fix`. */
  fix(): Promise<Reply>;
  /** Copies the users, functions and compared parameters of this shard to all other shards. */
  sync(): Promise<Reply>;
  /** A page of `[next cursor, [slot, keys, bytes, …]]` for this shard's keys, as with SCAN. */
  sizes(cursor: Bytes): Reply;
  /** Queues moves from this shard. */
  migrate(requests: readonly MoveRequest[]): Promise<Reply>;
  cancelMigrations(): Promise<Reply>;
  /** Sends a message of a tenant to the subscribers of all other shards. */
  publish(tenant: number, channel: Bytes, payload: Bytes): void;
}

/** A shard as messages and tables name it. */
export function shortShardId(id: ShardId): string {
  return id.slice(0, 8);
}
