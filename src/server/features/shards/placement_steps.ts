import type { Bytes } from "../../../base/bytes.ts";
import { SLOTS } from "../../../base/slots.ts";
import type { DataContext } from "../../../commands/data_context.ts";
import { LAST_TENANT_ID_SETTING } from "../../../commands/tenant_admin/change.ts";
import { OK, type Reply } from "../../../resp/reply.ts";
import type { TenantId } from "../../../storage/databases.ts";
import { allSlots, type Placement } from "../../../base/placement.ts";
import type { Roster } from "../../../storage/metadata/shard_state.ts";
import { addScripts, type Inheritance, ROSTER_STEPS } from "./roster_steps.ts";

/** On the first shard: sets the next version of the roster, with these changes. */
function amendRoster(context: DataContext, changes: Partial<Roster>): Reply {
  const { roster } = context.ops.shards.state;
  const next = { ...roster, ...changes, version: roster.version + 1 };
  return ROSTER_STEPS.changeRoster(context, { roster: next, nodes: {} });
}

/** The steps that decide which tenants are whole, available from `SINCE.wholeTenants` on. */
export const PLACEMENT_STEPS = {
  /**
   * Converts a roster of 0.9.0, once all shards have upgraded. Its tenants stay spread over block
   * 0, and the first shard gets the blocks of all later tenants.
   */
  addBlocks(context: DataContext, _: null): Reply {
    const { self, roster } = context.ops.shards.state;
    if (roster.placement !== undefined) return OK;
    const firstTenant = Number(context.settings!.find(LAST_TENANT_ID_SETTING) ?? 0) + 1;
    const placement: Placement = { firstTenant, spread: [0] };
    const [, lastSlot] = allSlots(placement);
    const reassigned = [...roster.reassigned ?? [], [SLOTS, lastSlot, self, 1] as const];
    return amendRoster(context, { placement, reassigned });
  },

  spread(context: DataContext, block: number): Reply {
    const { firstTenant, spread, keepsDefaultWhole } = context.ops.shards.state.roster.placement!;
    if (spread.includes(block)) return OK;
    const placement = { firstTenant, spread: [...spread, block] };
    return amendRoster(context, {
      placement: keepsDefaultWhole && block !== 0 ? { ...placement, keepsDefaultWhole } : placement,
    });
  },

  keepDefaultWhole(context: DataContext, _: null): Reply {
    const placement = context.ops.shards.state.roster.placement!;
    if (placement.keepsDefaultWhole || placement.spread.includes(0)) return OK;
    return amendRoster(context, { placement: { ...placement, keepsDefaultWhole: true } });
  },

  /** Takes the functions and scripts of a tenant that its former home has just spread. */
  share(
    context: DataContext,
    { tenant, codes, scripts }: {
      tenant: TenantId;
      codes: readonly Bytes[];
      scripts: Inheritance["scripts"];
    },
  ): Reply {
    if (!context.tenants.of(tenant).exists) return OK;
    addScripts(context, scripts);
    return context.scripting!.librariesOf(tenant).restore(codes, "flush", context.version) ?? OK;
  },
};
