/**
 * Every database of every tenant has an id, which code calls `db`. Clients know only its number
 * within their tenant. For the default tenant both are equal. Logs and state.db contain these ids.
 *
 * | ids                            | databases                                              |
 * | ------------------------------ | ------------------------------------------------------ |
 * | 0 to 16,383                    | the default tenant's                                   |
 * | 16,384 to 32,767               | their staging areas, into which a full sync is loaded  |
 * | 32,768                         | the search indexes of all tenants                      |
 * | 65,536 + 16 × tenant + number  | the other tenants'                                     |
 * | 2^30 + 65,536 + tenant         | the replies that are stored by idempotency key         |
 * | 2^30 + 2^26 + id               | the staging area of another tenant's database `id`     |
 */

import { DATABASE_COUNT, DATABASES_MAX } from "../constants.ts";

/** The id of a tenant. It is never reused after the tenant is removed. */
export type TenantId = number;

/**
 * The tenant that holds all data of a cluster without tenants. Its users administer the cluster.
 */
export const DEFAULT_TENANT: TenantId = 0;
export const INDEX_DATABASE: number = 2 * DATABASES_MAX;
const TENANTS_BASE = 4 * DATABASES_MAX;
/** The limit on tenant ids, chosen so that the database ids in a log fit in 31 bits. */
export const TENANT_IDS_MAX: number = 2 ** 26;
export const REPLIES_BASE: number = TENANTS_BASE + TENANT_IDS_MAX * DATABASE_COUNT;
/** The distance from a named tenant's database to its staging area, which no log names. */
const STAGING_OFFSET = TENANT_IDS_MAX * (DATABASE_COUNT + 1);
/** The replies of all tenants have ids below this, and named tenants' staging areas above. */
const STAGING_BASE = databaseId(1, 0) + STAGING_OFFSET;
/** In the log and the change feed, an id is one byte, or this escape byte and four more. */
export const WIDE_DATABASE = 255;

export function databaseId(tenant: TenantId, number: number): number {
  return tenant === DEFAULT_TENANT ? number : TENANTS_BASE + tenant * DATABASE_COUNT + number;
}

export function tenantOf(db: number): TenantId {
  if (db < TENANTS_BASE) return DEFAULT_TENANT;
  if (db >= STAGING_BASE) return tenantOf(db - STAGING_OFFSET);
  return holdsReplies(db) ? db - REPLIES_BASE : Math.floor((db - TENANTS_BASE) / DATABASE_COUNT);
}

/** The number by which clients select a database. */
export function databaseNumber(db: number): number {
  return db < TENANTS_BASE ? db : db % DATABASE_COUNT;
}

/** The staging area of a database. It belongs to the same tenant. */
export function stagingOf(db: number): number {
  return db + (db < TENANTS_BASE ? DATABASES_MAX : STAGING_OFFSET);
}

export function isStaging(db: number): boolean {
  return (db >= DATABASES_MAX && db < INDEX_DATABASE) || db >= STAGING_BASE;
}

/** The database of a tenant's idempotency keys. */
export function repliesOf(tenant: TenantId): number {
  return REPLIES_BASE + tenant;
}

export function holdsReplies(db: number): boolean {
  return db >= REPLIES_BASE && db < STAGING_BASE;
}

/** Whether no client can select the database. */
export function isInternal(db: number): boolean {
  return db >= DATABASES_MAX && (db < TENANTS_BASE || db >= REPLIES_BASE);
}

/** The databases that every state.db has a row for. Others get one with their first key. */
export const PERMANENT_DATABASES: readonly number[] = [
  ...Array.from({ length: DATABASE_COUNT }, (_, db) => db),
  ...Array.from({ length: DATABASE_COUNT }, (_, db) => stagingOf(db)),
  INDEX_DATABASE,
];

/** Cannot occur in a byte string. */
const SEPARATOR = "\u0100";

/** Qualifies a name with its tenant, for use as a key in a map that all tenants share. */
export function scopedName(tenant: TenantId, name: string): string {
  return tenant === DEFAULT_TENANT ? name : `${tenant}${SEPARATOR}${name}`;
}

/** The inverse of `scopedName`. */
export function splitScopedName(scoped: string): [tenant: TenantId, name: string] {
  const at = scoped.indexOf(SEPARATOR);
  return at < 0 ? [DEFAULT_TENANT, scoped] : [Number(scoped.slice(0, at)), scoped.slice(at + 1)];
}
