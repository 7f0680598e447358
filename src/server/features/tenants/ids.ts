// The ids of tenants and their databases, for listeners, which do not import the storage layer.

export {
  databaseId,
  databaseNumber,
  isInternal,
  type TenantId,
  tenantOf,
} from "../../../storage/databases.ts";
