import { maxOf } from "../../../base/arrays.ts";
import type { Bytes } from "../../../base/bytes.ts";
import { overlap } from "../../../base/slots.ts";
import { CHANGE_SETTINGS, SETTINGS_NAME } from "../../../commands/config/change.ts";
import type { DataContext } from "../../../commands/data_context.ts";
import {
  CHANGE_TENANT,
  CHANGE_TENANT_NAME,
  deleteData,
  LAST_TENANT_ID_SETTING,
} from "../../../commands/tenant_admin/change.ts";
import { NO_SEARCH_DEFINITIONS } from "../../../commands/search/index/catalog.ts";
import { SINCE } from "../../../state_versions.ts";
import { ALL_WHOLE, blockOf, isSpreadBlock, type Placement } from "../../../base/placement.ts";
import { err, ErrorReply, OK, type Reply } from "../../../resp/reply.ts";
import { DEFAULT_TENANT, type TenantId } from "../../../storage/databases.ts";
import {
  firstRuns,
  hasEnded,
  isInRoster,
  NO_SHARDS,
  type Roster,
  type ShardId,
  type ShardNodes,
  type ShardState,
  type SlotRun,
  slotsOf,
  withClaims,
  withoutOwner,
} from "../../../storage/metadata/shard_state.ts";
import { restartPositions } from "../../../storage/metadata/stays.ts";
import type { TenantDefinition } from "../../../storage/metadata/tenants.ts";
import type { User } from "../../../storage/metadata/users.ts";
import type { Metadata } from "../../metadata.ts";
import { Aborted } from "../../writes/undo.ts";
import { changeMove, type OpenAttempts } from "./source_steps.ts";
import { discardAbandoned, TARGET_STEPS } from "./target_steps.ts";
import { tenantIds } from "./tenant_definitions.ts";

export const ROSTER_CHANGED: ErrorReply = new ErrorReply(
  "TRYAGAIN A shard or tenant has just changed: the command was not carried out",
);

/** A version of the roster, with what all shards copy along with it. */
export interface RosterCopy {
  readonly roster: Roster;
  readonly tenants: readonly TenantDefinition[];
  readonly lastTenant: Bytes;
  /** For shards that the receiver does not know yet. */
  readonly nodes: ShardState["nodes"];
}

// The logs of released versions have these as JSON arrays.
type NamedUser = readonly [name: Bytes, user: User];
type Library = readonly [tenant: TenantId, code: Bytes];
type Setting = readonly [name: Bytes, value: Bytes];
type Script = readonly [tenant: TenantId, sha1: Bytes, text: Bytes];

/** The definitions that each shard stores separately, but that should be equal on all shards. */
export interface SharedDefinitions {
  readonly users: readonly NamedUser[];
  readonly libraries: readonly Library[];
}

/** What a new shard takes over. */
export interface Inheritance extends RosterCopy, SharedDefinitions {
  readonly self: ShardId;
  readonly runs: readonly SlotRun[];
  readonly settings: readonly Setting[];
  readonly scripts: readonly Script[];
}

/** The committed state that a leader reports about its shard. */
export interface ShardMetadata {
  readonly id: ShardId;
  readonly nodes: ShardNodes;
  readonly claims: readonly SlotRun[];
  readonly attempts: OpenAttempts;
}

/** A shard's roster and tenants, without nodes. */
export function rosterCopyOf({ tenants, settings }: Metadata): RosterCopy {
  const { roster } = settings.shards.state;
  return {
    roster,
    tenants: [...tenants.all],
    lastTenant: settings.find(LAST_TENANT_ID_SETTING) ?? "0",
    nodes: {},
  };
}

/**
 * The changes that another shard's report makes to this shard's _hints_: its possibly outdated
 * records of the other shards' nodes and slots.
 */
export function hintsFrom(
  state: ShardState,
  { id, nodes, claims }: Omit<ShardMetadata, "attempts">,
): Partial<ShardState> {
  const known = state.nodes[id];
  const isSame = known !== undefined && known.term === nodes.term &&
    known.isDown === nodes.isDown &&
    JSON.stringify(known.members) === JSON.stringify(nodes.members);
  const isOld = known !== undefined && isOlderThan(nodes, known);
  const runs = withClaims(state.runs, claims, state.self);
  return {
    ...(runs !== state.runs && { runs }),
    ...(!isOld && !isSame && { nodes: { ...state.nodes, [id]: nodes } }),
  };
}

/** Whether a list of nodes is from an earlier term, or an earlier applied index, than `known`. */
export function isOlderThan(nodes: ShardNodes, known: ShardNodes): boolean {
  return nodes.term === known.term ? nodes.applied < known.applied : nodes.term < known.term;
}

/** Why a cluster cannot be one of several shards, if that would spread all its tenants. */
function shardingRefusal(
  { search, sources }: DataContext,
  placement: Placement | undefined,
): ErrorReply | undefined {
  if (placement !== undefined) return undefined;
  if (sources!.active.size > 0) {
    return err(
      "A cluster that follows another server cannot be sharded: run REPLICAOF NO ONE first",
    );
  }
  if (search!.all.length === 0) return undefined;
  return err(
    "A cluster with search indexes cannot be sharded: drop them first, also those of tenants",
  );
}

function setRoster(context: DataContext, roster: Roster, addedNodes: ShardState["nodes"]): void {
  const { shards } = context.ops;
  const { self, nodes: known, roster: formerRoster } = shards.state;
  const nodes = Object.entries({ ...addedNodes, ...known })
    .filter(([id]) => id !== self && isInRoster({ roster }, id));
  shards.update({ roster, nodes: Object.fromEntries(nodes) });
  if (!shards.isSharded && roster.placement === undefined) {
    shards.update({ aloneSince: context.ops.applied.index + 1 });
  }
  applyReassigned(context, roster.reassigned ?? []);
  for (const { id } of formerRoster.shards) {
    if (id !== self && !isInRoster({ roster }, id)) {
      // No attempt of a shard that has left is open any more.
      discardAbandoned(context, id, { last: Infinity, open: [] });
    }
  }
  for (const id of tenantIds(context.tenants)) {
    if (shards.isSpread(id)) endWholeFeatures(context, id);
  }
}

/** Ends what would cover only one shard's part of a spread tenant. */
function endWholeFeatures({ streams, search, sources, version }: DataContext, id: TenantId): void {
  if (streams!.active.has(id)) streams!.of(id).end();
  if (version < SINCE.wholeTenants) return;
  if (sources!.isFollowing(id)) sources!.of(id).stopFollowing();
  search!.define(id, NO_SEARCH_DEFINITIONS);
}

/** Gives replaced shards' slots to their new owners, and ends the moves of removed shards. */
function applyReassigned(context: DataContext, claims: readonly SlotRun[]): void {
  const { shards } = context.ops;
  shards.update({ runs: withClaims(shards.state.runs, claims) });
  const { state } = shards;
  for (const move of state.moves) {
    const { source, target, slots, phase } = move;
    if (hasEnded(move) || (isInRoster(state, source) && isInRoster(state, target))) continue;
    if (source !== state.self) {
      // An incoming move completes if the roster has given its slots to this shard.
      if (overlap(slots, slotsOf(state.runs, target))) TARGET_STEPS.own(context, move);
    } else if (phase === "released") changeMove(context, move, { phase: "success" });
    else changeMove(context, move, { phase: "failed", message: "a shard has left the cluster" });
  }
}

function adopt(context: DataContext, copy: RosterCopy): Reply {
  const { id, version } = context.ops.shards.state.roster;
  if (copy.roster.id !== id) return err("the shard belongs to another cluster");
  if (copy.roster.version <= version) return OK;
  setRoster(context, copy.roster, copy.nodes);
  setTenants(context, copy);
  return OK;
}

function setTenants(context: DataContext, { tenants, lastTenant }: RosterCopy): void {
  const table = context.tenants;
  const ids = new Set(tenants.map(({ id }) => id));
  const names = new Set(tenants.map(({ name }) => name));
  const formerByName = new Map(
    [...table.all].sort((a, b) => a.id - b.id).map((each) => [each.name, each]),
  );
  const nameOf = new Map(tenants.map(({ id, name }) => [id, name]));
  for (const { id, name } of formerByName.values()) {
    if (!ids.has(id)) deleteData(context, id);
    // Also delete a name whose id belongs to another name after TENANT REPLACE.
    if (!names.has(name) || (nameOf.get(id) ?? name) !== name) table.delete(name);
  }
  for (const tenant of tenants) {
    const known = formerByName.get(tenant.name);
    const isReplaced = known !== undefined && known.id !== tenant.id;
    if (isReplaced) restartPositions(context, tenant.id);
    const definition = {
      ...tenant,
      replacedAt: isReplaced ? context.ops.applied.index + 1 : known?.replacedAt,
    };
    if (JSON.stringify(definition) !== JSON.stringify(known)) table.set(tenant.name, definition);
  }
  context.settings!.set(LAST_TENANT_ID_SETTING, lastTenant);
}

function setDefinitions(context: DataContext, { users, libraries }: SharedDefinitions): Reply {
  const wanted = new Map(users);
  for (const name of [...context.users!.names]) {
    if (!wanted.has(name) && name !== "default") context.users!.delete(name);
  }
  for (const [name, user] of users) context.users!.set(name, user);
  const { placement } = context.ops.shards.state.roster;
  for (
    const tenant of tenantIds(context.tenants).filter((id) => sharesDefinitions(placement, id))
  ) {
    const codes = libraries.flatMap(([owner, code]) => owner === tenant ? [code] : []);
    const refusal = context.scripting!.librariesOf(tenant).restore(codes, "flush", context.version);
    if (refusal !== undefined) throw new Aborted(refusal);
  }
  return OK;
}

/** Whether all shards have a tenant's functions. Those of a whole tenant are only at its home. */
export function sharesDefinitions(placement: Placement | undefined, tenant: TenantId): boolean {
  return isSpreadBlock(placement, blockOf(placement, tenant));
}

export function addScripts({ scripting }: DataContext, scripts: readonly Script[]): void {
  for (const [tenant, sha1, text] of scripts) {
    if (scripting!.table.find(tenant, sha1) === undefined) scripting!.table.add(tenant, sha1, text);
  }
}

function isFirstShard({ self, roster }: ShardState): boolean {
  return roster.shards[0]?.id === self;
}

/** The steps that change the set of shards, and a shard's hints about the others. */
export const ROSTER_STEPS = {
  /**
   * Prepares a cluster for its second shard, with all tenants whole. The cluster's behaviour does
   * not change yet.
   */
  found(context: DataContext, shard: Roster["shards"][number]): Reply {
    const { shards } = context.ops;
    const { id } = shard;
    const placement = context.version >= SINCE.wholeTenants ? ALL_WHOLE : undefined;
    const refusal = shardingRefusal(context, placement);
    if (refusal !== undefined || shards.isSharded) return refusal ?? OK;
    const { self, roster, runs } = shards.state;
    if (self !== id) {
      const first = { id, version: 1, shards: [shard], placement };
      shards.update({ ...NO_SHARDS, self: id, roster: first, runs: firstRuns(id, placement) });
    } else if (placement !== undefined && roster.placement?.spread.length !== 0) {
      // The cluster had other shards before. Their hints must not outrank its slots.
      const epoch = maxOf(runs.map(([, , , each]) => each)) + 1;
      const next = { ...roster, version: roster.version + 1, placement };
      shards.update({ roster: next, runs: firstRuns(id, placement, epoch) });
    }
    return OK;
  },

  /** Makes an empty cluster a shard without slots, which is not in the roster yet. */
  join(context: DataContext, inherited: Inheritance): Reply {
    const { ops, scripting } = context;
    const { state, isSharded, hasHidden } = ops.shards;
    const { self, runs, roster, nodes } = inherited;
    if (isSharded && isInRoster(state, state.self)) {
      return err("It is a shard of a cluster already: remove it there first");
    }
    if (hasHidden) return new ErrorReply("TRYAGAIN It is still deleting the keys that it had");
    if (state.roster.id === roster.id && state.roster.version > roster.version) {
      return ROSTER_CHANGED;
    }
    const hasOwnDefinitions = !isSharded &&
      context.tenants.size + scripting!.librariesOf(DEFAULT_TENANT).all.length > 0;
    if (hasOwnDefinitions || ops.usage.totalKeys > 0) {
      return err("It is not empty: a new shard must have no keys, tenants or functions");
    }
    // A cluster that joins must have no indexes, and follow no server, whatever the placement.
    const refusal = shardingRefusal(context, /* placement */ undefined);
    if (refusal !== undefined) return refusal;
    // An outdated hint must not give slots back to a shard that was removed.
    ops.shards.update({ self, runs: withoutOwner(runs, self), leavingAt: 0, nodes: {} });
    ops.shards.clearOptional();
    setRoster(context, roster, nodes);
    setTenants(context, inherited);
    CHANGE_SETTINGS.run(context, [SETTINGS_NAME, ...inherited.settings.flat()]);
    addScripts(context, inherited.scripts);
    return setDefinitions(context, inherited);
  },

  /**
   * Promises to accept no slots under this roster version, so that the next can omit this shard.
   */
  leave({ ops: { shards } }: DataContext, version: number): Reply {
    const { self, runs, moves, roster } = shards.state;
    if (roster.version !== version) return ROSTER_CHANGED;
    if (slotsOf(runs, self).length > 0 || !moves.every(hasEnded)) {
      return err("The shard has slots or migrations: balsa shard remove empties it first");
    }
    shards.update({ leavingAt: version });
    return OK;
  },

  /** On the first shard: sets the next version of the roster. */
  changeRoster(
    context: DataContext,
    { roster, nodes }: Pick<RosterCopy, "roster" | "nodes">,
  ): Reply {
    const { state } = context.ops.shards;
    if (!isFirstShard(state) || roster.id !== state.roster.id) return ROSTER_CHANGED;
    if (roster.version !== state.roster.version + 1) return ROSTER_CHANGED;
    const refusal = shardingRefusal(context, roster.placement);
    if (refusal === undefined) setRoster(context, roster, nodes);
    return refusal ?? OK;
  },

  /** On the first shard: a step of CHANGE_TENANT. */
  changeTenant(context: DataContext, args: readonly Bytes[]): Reply {
    const { shards } = context.ops;
    if (!isFirstShard(shards.state)) return ROSTER_CHANGED;
    const reply = CHANGE_TENANT.run(context, [CHANGE_TENANT_NAME, ...args]);
    const { roster } = shards.state;
    if (!(reply instanceof ErrorReply)) {
      shards.update({ roster: { ...roster, version: roster.version + 1 } });
    }
    return reply;
  },

  adopt,

  /** On the first live shard: sets the roster that replaces lost shards of `version`. */
  supersede(context: DataContext, { version, next }: { version: number; next: RosterCopy }): Reply {
    return context.ops.shards.state.roster.version > version
      ? ROSTER_CHANGED
      : adopt(context, next);
  },

  /** Updates the addresses of other shards. */
  locate({ ops: { shards } }: DataContext, found: ShardState["nodes"]): Reply {
    for (const [id, nodes] of Object.entries(found)) {
      if (nodes.isDown || id === shards.state.self || !isInRoster(shards.state, id)) continue;
      shards.update(hintsFrom(shards.state, { id, nodes, claims: [] }));
    }
    return OK;
  },

  define: setDefinitions,

  learn(context: DataContext, metadata: ShardMetadata): Reply {
    const { shards } = context.ops;
    if (!isInRoster(shards.state, metadata.id) || metadata.id === shards.state.self) return OK;
    shards.update(hintsFrom(shards.state, metadata));
    discardAbandoned(context, metadata.id, metadata.attempts);
    return OK;
  },

  down({ ops: { shards } }: DataContext, id: ShardId): Reply {
    const { nodes } = shards.state;
    if (id in nodes) shards.update({ nodes: { ...nodes, [id]: { ...nodes[id], isDown: true } } });
    return OK;
  },
};
