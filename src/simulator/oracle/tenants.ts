import type { NodeStorage } from "../../server/node_storage.ts";
import { DEFAULT_TENANT, type TenantId, tenantOf } from "../../storage/databases.ts";
import type { Change } from "../../storage/metadata/changes.ts";

/** A change in a tenant that has no command in the entry. Keys expire without a command. */
export function foreignChange(
  changes: readonly Change[],
  senders: ReadonlySet<TenantId>,
): Change | undefined {
  return changes.find(({ kind, db }) => kind !== "expired" && !senders.has(tenantOf(db)));
}

/** A tenant that was removed and still has keys, scripts or functions. */
export function removedOwner({ metadata, ops }: NodeStorage): TenantId | undefined {
  const { scripts, libraries, tenants } = metadata;
  return [
    ...ops.databases().filter((db) => ops.size(db) > 0).map(tenantOf),
    ...[...scripts.rows, ...libraries.rows].map(([, , tenant]) => tenant),
  ].find((id) => id !== DEFAULT_TENANT && tenants.withId(id) === undefined);
}
