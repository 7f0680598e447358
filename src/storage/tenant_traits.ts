import { DATABASE_COUNT, TENANT_SHARE } from "../constants.ts";
import { databaseId, DEFAULT_TENANT, type TenantId, tenantOf } from "./databases.ts";

/** The fixed properties of a tenant. They differ only between the default tenant and the others. */
export interface TenantTraits {
  /** How many databases it has in a cluster whose parameter `databases` has this value. */
  databaseCount(configured: number): number;
  /** Its fraction of the space for function libraries, and of the space for idempotency keys. */
  readonly spaceShare: number;
  /**
   * Whether the tenant's use of the node is metered separately: the small steps of its commands,
   * its writes, lookups, message deliveries and event streams.
   */
  readonly isMetered: boolean;
  /** Whether its clients are ACL users. Otherwise its own passwords decide what they may do. */
  readonly hasUsers: boolean;
  /** Whether its clients may see and change the node, the cluster and the other tenants. */
  readonly administersNode: boolean;
}

/** The traits of the default tenant. */
const DEFAULT_TENANT_TRAITS: TenantTraits = {
  databaseCount: (configured) => configured,
  spaceShare: Infinity,
  isMetered: false,
  hasUsers: true,
  administersNode: true,
};

/** The traits of every other tenant. */
const NAMED_TENANT_TRAITS: TenantTraits = {
  databaseCount: () => DATABASE_COUNT,
  spaceShare: TENANT_SHARE,
  isMetered: true,
  hasUsers: false,
  administersNode: false,
};

/** The traits of a tenant, also of a removed one. */
export function traitsOf(tenant: TenantId): TenantTraits {
  return tenant === DEFAULT_TENANT ? DEFAULT_TENANT_TRAITS : NAMED_TENANT_TRAITS;
}

/** The traits of the tenant that a database belongs to. */
export function traitsOfDatabase(db: number): TenantTraits {
  return traitsOf(tenantOf(db));
}

/**
 * The database with this number of the tenant that `db` belongs to; undefined if there is none.
 * `configured`: the cluster's parameter `databases`.
 */
export function siblingDatabase(
  db: number,
  number: number,
  configured: number,
): number | undefined {
  const tenant = tenantOf(db);
  const count = traitsOf(tenant).databaseCount(configured);
  return number >= 0 && number < count ? databaseId(tenant, number) : undefined;
}
