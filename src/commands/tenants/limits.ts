import { ErrorReply } from "../../resp/reply.ts";
import type { Tenant, TenantLimits } from "../../storage/metadata/tenants.ts";

/** The limits of a new tenant. */
export const DEFAULT_LIMITS: TenantLimits = {
  maxmemory: 0,
  maxclients: 1000,
  "max-rate": 0,
  "max-indexes": 32,
  "max-work": 300,
};

export const TENANT_REMOVED: ErrorReply = new ErrorReply(
  "NOAUTH The tenant of this connection, or its password, no longer exists",
);

/** The beginning of the error for `max-rate`. */
export const RATE_EXCEEDED = "BUSY Too many commands a second";

type Limited = Pick<Tenant, "name" | "limits">;

/** Names a limit and its remedy, for the end of an error. */
export function describeLimit({ name, limits }: Limited, limit: keyof TenantLimits): string {
  return `tenant '${name}' has ${limit} ${limits[limit]} (balsa tenant set ${name} --${limit})`;
}

/** An error that begins with `text`, and names the limit. */
export function limitError(text: string, tenant: Limited, limit: keyof TenantLimits): ErrorReply {
  return new ErrorReply(`${text}: ${describeLimit(tenant, limit)}`);
}
