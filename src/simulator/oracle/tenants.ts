import type { NodeStorage } from "../../server/node_storage.ts";
import { DEFAULT_TENANT, type TenantId, tenantOf } from "../../storage/databases.ts";
import type { Change } from "../../storage/metadata/changes.ts";

/** The causes of changes that no client of the tenant sends: expiry, eviction and TENANT. */
const EXTERNAL_CAUSES: readonly string[] = ["", "evict", "tenant"];
/** The changes of a put-back, and of the blocked commands that it serves. */
const PUT_BACK_CAUSES: readonly string[] = ["lpush", "rpush", "zadd", "waiting"];

/** A change in a tenant that has no command in the entry. */
export function findForeignChange(
  changes: readonly Change[],
  senders: ReadonlySet<TenantId>,
  mayPutBack: boolean,
): Change | undefined {
  return changes.find(({ command, db }) =>
    !EXTERNAL_CAUSES.includes(command) && !senders.has(tenantOf(db)) &&
    !(mayPutBack && PUT_BACK_CAUSES.includes(command))
  );
}

/** A tenant that was removed and still has keys, scripts, functions or held elements. */
export function findRemovedTenantWithData({ metadata, ops }: NodeStorage): TenantId | undefined {
  const { scripts, libraries, tenants } = metadata;
  return [
    ...ops.databases().filter((db) => ops.size(db) > 0).map(tenantOf),
    ...[...scripts.rows, ...libraries.rows, ...metadata.held.table.rows].map(([, , tenant]) =>
      tenant
    ),
  ].find((id) => id !== DEFAULT_TENANT && tenants.withId(id) === undefined);
}
