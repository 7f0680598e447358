import type { Bytes } from "../../base/bytes.ts";
import { CheckedTable } from "../checksums/checked_table.ts";
import { DEFAULT_TENANT, type TenantId } from "../databases.ts";
import { SqlRedisOperations } from "../keys/sql_operations.ts";
import { SettingsTable } from "../metadata/settings.ts";
import type { TenantDefinition } from "../metadata/tenants.ts";
import type { AppliedState, RedisOperations } from "../redis_operations.ts";
import { bytesFromSql, bytesToSql } from "../sqlite/bytes.ts";
import { openReadOnly } from "../sqlite/open.ts";
import type { SqlDatabase, SqliteDriver } from "../sqlite/types.ts";

export interface ViewedDatabase {
  readonly db: number;
  /** The number of keys, and of those with an expiry. */
  readonly keys: number;
  readonly expiring: number;
}

/** Each key and page is read once, so a small cache is enough. */
const CACHE_BYTES = 2 * 1024 * 1024;

/**
 * Reads state.db as of one applied index on a connection of its own, while the state continues
 * changing. Until `close`, the -wal file cannot be reused and grows.
 */
export class StateView {
  /** For reads only. */
  readonly ops: RedisOperations;
  readonly #sql: SqlDatabase;
  readonly #tenant: TenantId;

  /** `tenant`: the name of the tenant to read, if not the default one. Throws if there is none. */
  constructor(driver: SqliteDriver, path: string, tenant?: Bytes) {
    this.#sql = openReadOnly(driver, path);
    try {
      // The first read in a transaction decides which state all others see.
      this.#sql.exec("BEGIN");
      const settings = new SettingsTable();
      this.ops = new SqlRedisOperations(this.#sql, {
        // Each document is used once.
        documentBytes: 0,
        cacheBytes: CACHE_BYTES,
        now: () => 0,
        sideTables: [settings],
        shards: settings.shards,
      });
      this.#tenant = tenant === undefined ? DEFAULT_TENANT : this.#tenantIdOf(tenant);
    } catch (error) {
      this.#sql.close();
      throw error;
    }
  }

  #tenantIdOf(name: Bytes): TenantId {
    const [row] = new CheckedTable(this.#sql, "tenant").select("WHERE name = ?", bytesToSql(name));
    if (row === undefined) throw new Error("no such tenant: balsa tenant list shows all");
    return (JSON.parse(bytesFromSql(row.definition)) as TenantDefinition).id;
  }

  get applied(): Readonly<AppliedState> {
    return this.ops.applied;
  }

  /** Whether the tenant is whole, and lives on another shard. */
  get isElsewhere(): boolean {
    const { shards } = this.ops;
    return !shards.isSpread(this.#tenant) && !shards.isHomeOf(this.#tenant);
  }

  /** The tenant's databases with keys. */
  databases(): ViewedDatabase[] {
    return this.ops.databases(this.#tenant).map((db) => {
      return { db, keys: this.ops.size(db), expiring: this.ops.sizeWithExpiry(db) };
    }).filter(({ keys }) => keys > 0);
  }

  /** The sources of its libraries of functions. */
  libraries(): Bytes[] {
    return new CheckedTable(this.#sql, "library")
      .select("WHERE tenant = ? ORDER BY position", this.#tenant)
      .map(({ data }) => bytesFromSql(data));
  }

  close(): void {
    this.#sql.close();
  }
}
