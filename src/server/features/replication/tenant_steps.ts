import type { Bytes } from "../../../base/bytes.ts";
import type { DataCommand } from "../../../commands/command.ts";
import { err, type Reply } from "../../../resp/reply.ts";
import { SINCE } from "../../../state_versions.ts";
import { databaseId, DEFAULT_TENANT, type TenantId } from "../../../storage/databases.ts";
import type { RedisOperations } from "../../../storage/redis_operations.ts";
import type { RunStep } from "../../clients/inner_session.ts";

const NEEDS_UPGRADE = err(
  `replication of a tenant needs version ${SINCE.tenantReplication} of the data: ` +
    "upgrade all nodes of the cluster first",
);

/**
 * Returns a function that logs the steps of a tenant's replication, in the tenant's database 0. It
 * logs none for a named tenant during an upgrade, because a node of an earlier release would apply
 * the step to the default tenant.
 */
export function stepRunnerOf(
  tenant: TenantId,
  { ops, runStep }: { readonly ops: Pick<RedisOperations, "applied">; readonly runStep: RunStep },
): (command: DataCommand, argv: readonly Bytes[]) => Promise<Reply> {
  return (command, argv) =>
    tenant !== DEFAULT_TENANT && ops.applied.version < SINCE.tenantReplication
      ? Promise.resolve(NEEDS_UPGRADE)
      : runStep(command, argv, databaseId(tenant, 0));
}
