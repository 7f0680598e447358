import { describeTenant } from "../../commands/tenant_admin/tenant.ts";
import { reportOf } from "../../listeners/http/tenant_routes.ts";
import type { HttpTenants } from "../../listeners/http/types.ts";
import { NOT_STARTED } from "../../server/errors.ts";
import type { NodeCore } from "../core.ts";

/** The tenants for HTTP requests. There are none until the node runs. */
export function makeHttpTenants(core: Pick<NodeCore, "tenants" | "connections">): HttpTenants {
  return {
    catchUp: () => core.tenants?.catchUp() ?? Promise.resolve(NOT_STARTED),
    isValid: (login) => core.connections?.access.tenantOf(login) !== undefined,
    replacedAt: (login) => core.connections?.access.tenantOf(login)?.replacedAt ?? 0,
    openStream: (tenant) => core.tenants?.openStream(tenant) ?? NOT_STARTED,
    report(login) {
      const { tenants, connections } = core;
      const tenant = connections?.access.tenantOf(login);
      return tenant && tenants && reportOf(describeTenant({ tenants }, tenant));
    },
  };
}
