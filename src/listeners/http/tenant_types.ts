// The bodies of the routes under /tenants. The console imports them too.

/** A tenant's usage and limits, named as in TENANT LIST. Sizes are in bytes. */
export interface TenantReport {
  readonly name: string;
  /** With several shards: the short ID of the tenant's shard, or "spread". */
  readonly shard?: string;
  readonly keys: number;
  readonly "used-memory": number;
  /** With several shards: the largest usage on one shard. `maxmemory` applies to each shard. */
  readonly "largest-shard-memory"?: number;
  /** The shards that are down, separated by spaces. The usage does not include them. */
  readonly "missing-shards"?: string;
  readonly indexes: number;
  /** This and the next two count the clients of the node that answers. */
  readonly connections: number;
  readonly commands: number;
  readonly rejected: number;
  readonly passwords: number;
  readonly "readonly-passwords": number;
  readonly maxmemory: number;
  readonly "maxmemory-policy": string;
  readonly maxclients: number;
  readonly "max-rate": number;
  readonly "max-indexes": number;
  readonly "max-work": number;
}

/** A new password of a tenant. */
export interface TenantCredentials {
  readonly name: string;
  readonly password: string;
  /** For Redis clients, with the password. */
  readonly url: string;
  readonly token: string;
}
