import type { Bytes } from "../../../base/bytes.ts";
import { intersection, type SlotRange } from "../../../base/slots.ts";
import type { DataContext } from "../../../commands/data_context.ts";
import { OK, type Reply } from "../../../resp/reply.ts";
import { isInternal } from "../../../storage/databases.ts";
import {
  NO_SHARDS,
  type ShardId,
  type ShardNodes,
  type ShardState,
  type SlotRun,
  slotsOf,
} from "../../../storage/metadata/shard_state.ts";
import { highestClaims } from "./holdings.ts";
import { ROSTER_STEPS, type RosterCopy } from "./roster_steps.ts";
import { SOURCE_STEPS } from "./source_steps.ts";
import { dropForeignDefinitions } from "./tenant_definitions.ts";

/** The size of one step of a scan over all keys of a database. */
export const SCAN_PAGE = { count: 1024, gapsMax: 4096 } as const;
const NO_NODES: ShardNodes = { term: 0, applied: 0, members: [], isDown: true };

/** The position in a sharded cluster that a copy takes: its id, the roster and the slots. */
export interface Place extends RosterCopy {
  readonly self: ShardId;
  readonly runs: readonly SlotRun[];
}

/** The nodes of shards whose addresses are not known. */
export function unknownNodes(shards: readonly { readonly id: ShardId }[]): ShardState["nodes"] {
  return Object.fromEntries(shards.map(({ id }) => [id, NO_NODES]));
}

/** Whether `detach` has work. */
export function knowsAddresses({ roster, nodes }: ShardState): boolean {
  return roster.shards.some(({ id, addresses }) => addresses.length || nodes[id]?.members.length);
}

/** The stored keys of slots that the shard does not own, in pages that may be empty. */
export function* foreignKeys(ops: DataContext["ops"]): Generator<[db: number, keys: Bytes[]]> {
  for (const db of ops.databases().filter((db) => !isInternal(db))) {
    for (let before = Infinity; before !== 0;) {
      const { next, found } = ops.raw.page(db, { ...SCAN_PAGE, before });
      yield [db, found.map(({ key }) => key).filter((key) => isForeign(ops, db, key))];
      before = next;
    }
  }
}

function isForeign({ shards }: DataContext["ops"], db: number, key: Bytes): boolean {
  return shards.ownerOf(shards.slotOf(db, key)) !== shards.state.self;
}

/**
 * The steps by which a copy of a shard (a cluster restored or recovered from its data) becomes a
 * shard again, in order. `self` is the copy's own cluster id. Once the state has that id, a late
 * step does nothing.
 */
export const COPY_STEPS = {
  /** Forgets the other shards' addresses, so that no client is redirected there. Cancels moves. */
  detach(context: DataContext, self: ShardId): Reply {
    const { shards } = context.ops;
    const { roster, self: original } = shards.state;
    if (original === self) return OK;
    SOURCE_STEPS.cancel(context, null);
    shards.update({
      roster: { ...roster, shards: roster.shards.map(({ id }) => ({ id, addresses: [] })) },
      nodes: unknownNodes(roster.shards.filter(({ id }) => id !== original)),
    });
    return OK;
  },

  /** Restricts the copy's ownership to those of `slots` for which it has all keys. */
  narrow(
    { ops: { shards } }: DataContext,
    { self, slots }: { self: ShardId; slots: readonly SlotRange[] },
  ): Reply {
    const { self: original, runs, hidden } = shards.state;
    if (original === self) return OK;
    const receivedSlots = hidden.flatMap(({ phase, slots }) => phase === "complete" ? slots : []);
    const keptSlots = intersection(slots, [...slotsOf(runs, original), ...receivedSlots]);
    const claims = keptSlots.map((range): SlotRun => [...range, original, 1]);
    shards.update({ runs: highestClaims(claims), hidden: [], moves: [] });
    return OK;
  },

  /** Deletes a page of `foreignKeys`. */
  drop(
    { ops }: DataContext,
    { self, db }: { self: ShardId; db: number },
    keys: readonly Bytes[],
  ): Reply {
    if (ops.shards.state.self === self) return OK;
    for (const key of keys) if (ops.raw.find(db, key) !== undefined) ops.raw.remove(db, key);
    return OK;
  },

  attach(context: DataContext, place: Place): Reply {
    const { shards } = context.ops;
    const { self, runs, roster } = place;
    if (shards.state.self !== self) {
      shards.update({ ...NO_SHARDS, self, runs, roster: { ...roster, version: 0 } });
      shards.clearOptional();
    }
    const reply = ROSTER_STEPS.adopt(context, place);
    dropForeignDefinitions(context);
    return reply;
  },
};
