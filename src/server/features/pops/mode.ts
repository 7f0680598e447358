import { POP_DELIVERY, type PopDelivery } from "../../../commands/config/pop_delivery.ts";
import type { ConfigStore } from "../../../commands/config/store.ts";
import type { Bytes } from "../../../base/bytes.ts";
import { SINCE } from "../../../state_versions.ts";
import type { TenantId } from "../../../storage/databases.ts";
import type { SettingsTable } from "../../../storage/metadata/settings.ts";
import type { TenantsTable } from "../../../storage/metadata/tenants.ts";

/** The setting with the `pop-delivery` that the latest leader was started with. */
export const POP_DELIVERY_OF_LEADER = "\0pop-delivery";
/** The value of that setting until a leader logs another. Old logs depend on it. */
export const POP_DELIVERY_UNLOGGED: PopDelivery = "at-most-once";

interface Tables {
  readonly settings: SettingsTable;
  readonly tenants: Pick<TenantsTable, "of">;
}

/** The `pop-delivery` in force for a tenant, at a version of the state machine. */
export function popDeliveryOf(
  { settings, tenants }: Tables,
  tenant: TenantId,
  version: number,
): PopDelivery {
  if (version < SINCE.heldPops) return "at-most-once";
  return (tenants.of(tenant).settings[POP_DELIVERY] ?? settings.find(POP_DELIVERY) ??
    leaderModeOf(settings)) as PopDelivery;
}

/** Why this node's `--pop-delivery` is not in force; undefined if it is. */
export function whyNotInForce(
  config: Pick<ConfigStore, "text">,
  settings: SettingsTable,
): string | undefined {
  const wanted = config.text("pop-delivery");
  const leaderMode = leaderModeOf(settings);
  if (settings.find(POP_DELIVERY) !== undefined || leaderMode === wanted) return undefined;
  return `the leader has ${leaderMode}: start all nodes with one value, or use CONFIG SET`;
}

/** The mode that the latest leader was started with. */
function leaderModeOf(settings: SettingsTable): Bytes {
  return settings.find(POP_DELIVERY_OF_LEADER) ?? POP_DELIVERY_UNLOGGED;
}
