import type { Bytes } from "../../base/bytes.ts";
import type { Definition } from "../../commands/search/index/schema.ts";
import { parseTenantParameters } from "../../commands/tenant_admin/parameters.ts";
import { ErrorReply } from "../../resp/reply.ts";
import type { NodeStorage } from "../../server/node_storage.ts";
import {
  databaseNumber,
  DEFAULT_TENANT,
  type TenantId,
  tenantOf,
} from "../../storage/databases.ts";
import { BackupError } from "../backups/copy_file.ts";

/** A search index of restored data. Its definition has the number of its database, not the id. */
export interface SavedIndex {
  readonly definition: Definition;
  covers(key: Bytes): boolean;
}

/** What a tenant has besides its keys. */
export interface SavedTenant {
  readonly id: TenantId;
  readonly isSpread: boolean;
  /** The code of its function libraries. */
  readonly libraries: readonly Bytes[];
  readonly indexes: readonly Definition[];
  /** Its limits and settings, as TENANT ADD takes them. */
  readonly parameters: readonly Bytes[];
}

/** The id of a tenant in restored data; without a name, the default tenant. Throws BackupError. */
export function savedTenantId({ metadata }: NodeStorage, name: Bytes | undefined): TenantId {
  const id = name === undefined ? DEFAULT_TENANT : metadata.tenants.find(name)?.id;
  if (id !== undefined) return id;
  throw new BackupError(
    `it has no tenant '${name}' at this restore point: choose a time when it existed with --at`,
  );
}

/** The search indexes of one tenant. */
export function savedIndexes({ metadata }: NodeStorage, tenant: TenantId): SavedIndex[] {
  return metadata.search.all.filter(({ definition }) => tenantOf(definition.db) === tenant)
    .map((index) => ({
      definition: { ...index.definition, db: databaseNumber(index.definition.db) },
      covers: (key) => index.covers(key),
    }));
}

/**
 * Undefined on a shard without the tenant's first slot, because a whole tenant has its functions
 * and indexes only at its home. Throws BackupError if there is no tenant of that name.
 */
export function savedTenant(storage: NodeStorage, name: Bytes): SavedTenant | undefined {
  const id = savedTenantId(storage, name);
  const { shards } = storage.ops;
  if (!shards.owns(shards.baseOf(id))) return undefined;
  const { limits, settings } = storage.metadata.tenants.withId(id)!;
  return {
    id,
    isSpread: shards.isSpread(id),
    libraries: storage.metadata.scripting.librariesOf(id).all.map(({ code }) => code),
    indexes: savedIndexes(storage, id).map(({ definition }) => definition),
    parameters: Object.entries({ ...limits, ...settings }).flatMap((pair) => {
      const parsed = parseTenantParameters(pair.map(String));
      // TENANT ADD does not take the settings without effect, such as `save`.
      return parsed instanceof ErrorReply ? [] : parsed;
    }),
  };
}
