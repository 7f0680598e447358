import { describeTenant } from "../../commands/tenant_admin/tenant.ts";
import { reportOf } from "../../listeners/http/tenant_routes.ts";
import type { HttpTenants } from "../../listeners/http/types.ts";
import { NOT_STARTED } from "../../server/errors.ts";
import type { NodeCore } from "../core.ts";

/** The tenants for HTTP requests. There are none until the node runs. */
export function makeHttpTenants(core: Pick<NodeCore, "tenants">): HttpTenants {
  return {
    catchUp: () => core.tenants?.catchUp() ?? Promise.resolve(NOT_STARTED),
    report({ id, isValid }) {
      const { tenants } = core;
      if (tenants === undefined || !isValid) return undefined;
      return reportOf(describeTenant({ tenants }, tenants.table.withId(id)!));
    },
  };
}
