import type { Bytes } from "../base/bytes.ts";
import { hasSlot, type SlotRange, SLOTS } from "../base/slots.ts";
import type { Reply } from "../resp/reply.ts";
import type { Move, ShardId, ShardNode } from "../storage/metadata/shard_state.ts";
import { isSpreadBlock, type Placement } from "../base/placement.ts";
import type { ShardTable } from "../storage/metadata/shards.ts";
import type { ClusterStatus, Problem } from "./server/cluster_view.ts";

export type { Move, ShardId };

/** The LIB-NAME of the command line's connections to shards, which ignore `cluster-enabled`. */
export const TOOLS_LIBRARY_NAME = "balsa";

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
  /** The shard's slots of the default tenant. */
  readonly slots: readonly SlotRange[];
  /** Its slots of all tenants. Absent with one shard, and from a shard of 0.9.0. */
  readonly allSlots?: readonly SlotRange[];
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
  /** The names of its tenants that follow another server, and so cannot move. */
  readonly followingTenants?: readonly string[];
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
  /** Absent with one shard, and until all shards have upgraded from 0.9.0. */
  readonly placement?: Placement;
  /** The block of slots of each tenant, the default one first. Absent with one shard. */
  readonly tenants?: readonly { readonly name: string; readonly block: number }[];
}

/** The reply of RAFT.SHARD DEPENDENTS, as JSON: what spreading a tenant would end. */
export interface Dependents {
  /** Its connections that have not asked for the slots, and so may not be Cluster clients. */
  readonly clients: number;
  readonly replicas: number;
  readonly indexes: number;
  readonly isFollowing: boolean;
  readonly hasFeedReaders: boolean;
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
  readonly table: Pick<ShardTable, "state" | "isSharded" | "isSpread" | "homeOf" | "baseOf">;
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
  /** Lets a tenant's slots move separately. Only with `isForced` does that end any feature. */
  spread(tenant: number, isForced: boolean): Promise<Reply>;
  /** Makes rebalances leave the default tenant whole. */
  keepDefaultWhole(): Promise<Reply>;
  /** Resolves to the JSON of the `Dependents` of a whole tenant. */
  dependents(tenant: number): Promise<Reply>;
  /** A page of `[next cursor, [slot, keys, bytes, …]]` for this shard's keys, as with SCAN. */
  sizes(cursor: Bytes): Reply;
  /** Queues moves from this shard. */
  migrate(requests: readonly MoveRequest[]): Promise<Reply>;
  cancelMigrations(): Promise<Reply>;
  /** Sends a message of a tenant to the subscribers of all other shards. */
  publish(tenant: number, channel: Bytes, payload: Bytes): void;
}

/** The names of the whole tenants that live in these slots. */
export function wholeTenantNames(
  { placement, tenants = [] }: Pick<ShardsStatus, "placement" | "tenants">,
  slots: readonly SlotRange[],
): string[] {
  return tenants
    .filter(({ block }) => !isSpreadBlock(placement, block) && hasSlot(slots, block * SLOTS))
    .map(({ name }) => name);
}
