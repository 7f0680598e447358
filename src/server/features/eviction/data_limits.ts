import type { Bytes } from "../../../base/bytes.ts";
import type { ConfigStore } from "../../../commands/config/store.ts";
import { parseDatabaseLimits } from "../../../commands/config/database_limits.ts";
import { settingOf } from "../../../commands/tenant_admin/parameters.ts";
import { limitError } from "../../../commands/tenants/limits.ts";
import type { ErrorReply } from "../../../resp/reply.ts";
import { DEFAULT_TENANT, type TenantId, tenantOf } from "../../../storage/databases.ts";
import type { TenantsTable } from "../../../storage/metadata/tenants.ts";
import type { RedisOperations } from "../../../storage/redis_operations.ts";
import type { HeldPops } from "../pops/held_pops.ts";
import { type EvictionPolicy, parsePolicy } from "./victims.ts";

/**
 * The memory of an empty redis-server. It is counted here too, so that a limit holds as many keys
 * as in Redis.
 */
const SERVER_BYTES = 768 * 1024;
/** Caps that overhead at this share of the data, so that small limits still hold some keys. */
const SERVER_SHARE_MAX = 1 / 3;
/**
 * The size that an empty database counts as, so that a limit of a few bytes rejects every write.
 */
const EMPTY_BYTES = 1024;

/** A limit on the size of a tenant's databases together, or of one database. */
export interface DataLimit {
  readonly tenant: TenantId;
  readonly db?: number;
  readonly maxBytes: number;
}

/** The data that a limit counts. */
type Scope = Omit<DataLimit, "maxBytes">;

const DEFAULT_SCOPE: Scope = { tenant: DEFAULT_TENANT };
const NO_LIMITS: readonly DataLimit[] = [];

/** The limits in force for a tenant, and its eviction policy. */
interface TenantRules {
  /** Adds the remedy to the error of a command that the limits refuse. */
  readonly explain: (error: ErrorReply) => ErrorReply;
  readonly limits: readonly DataLimit[];
  readonly policy: EvictionPolicy | undefined;
}

interface Tables {
  readonly tenants: TenantsTable;
  readonly held: Pick<HeldPops, "isEmpty" | "bytesIn" | "bytesOf">;
}

/** The limits on the size of data, and the eviction policies, of tenants and single databases. */
export class DataLimits {
  /** The default tenant's `maxmemory`; 0: no limit. */
  maxBytes = 0;
  policyName: Bytes = "noeviction";
  /** Whether any tenant or database has a limit. */
  isInUse = false;
  /** The tenants that may be near a limit. The evictor removes those that are not. */
  readonly watchedTenants: Set<TenantId> = new Set();
  /** The number of keys sampled for each eviction. */
  samples = 5;
  readonly emptyBytes = EMPTY_BYTES;
  readonly #ops: RedisOperations;
  readonly #held: Tables["held"];
  readonly #rules = new Map<TenantId, TenantRules>();
  /** The number of tenants with limits, with an LFU policy, and with both limits and LRU. */
  readonly #tenantCounts = { limited: 0, lfu: 0, lru: 0 };
  /** The policies of the parameter `db`. */
  readonly #policies = new Map<number, EvictionPolicy | undefined>();
  #peak = { bytes: 0, atMs: 0 };

  /** Follows `config` and `tenants` from now on. */
  constructor(ops: RedisOperations, config: ConfigStore, { tenants, held }: Tables) {
    this.#held = held;
    this.#ops = ops;
    ops.usage.use.isCountedIn = (db) => this.policyOf(db)?.by === "lfu";
    this.#loadConfig(config);
    this.#loadTenants(tenants);
    config.onChange((name) => {
      if (/^(db|maxmemory.*|lfu-.*)$/.test(name)) this.#loadConfig(config);
    });
    tenants.listeners.add((id) => this.#loadTenants(tenants, id));
  }

  #loadConfig(config: ConfigStore): void {
    const { use } = this.#ops.usage;
    use.logFactor = config.number("lfu-log-factor");
    use.decayMinutes = config.number("lfu-decay-time");
    this.policyName = config.text("maxmemory-policy");
    this.maxBytes = config.number("maxmemory");
    this.samples = config.number("maxmemory-samples");
    const limits: DataLimit[] = [{ tenant: DEFAULT_TENANT, maxBytes: this.maxBytes }];
    this.#policies.clear();
    for (const [db, { maxBytes, policy }] of parseDatabaseLimits(config.text("db"))) {
      limits.push({ tenant: DEFAULT_TENANT, db, maxBytes });
      if (policy !== undefined) this.#policies.set(db, parsePolicy(policy));
    }
    this.#setRules(DEFAULT_TENANT, limits, this.policyName, (error) => error);
    this.#rulesChanged();
  }

  #loadTenants(tenants: TenantsTable, changedId?: TenantId): void {
    const ids = changedId === undefined
      ? [...this.#rules.keys(), ...[...tenants.all].map(({ id }) => id)]
      : [changedId];
    for (const id of ids) {
      const tenant = tenants.withId(id);
      if (tenant !== undefined) {
        const limit = { tenant: id, maxBytes: tenant.limits.maxmemory };
        const explain = ({ text }: ErrorReply) =>
          limitError(text.replace(/\.$/, ""), tenant, "maxmemory");
        this.#setRules(id, [limit], settingOf(tenant, "maxmemory-policy"), explain);
      } else if (!tenants.of(id).exists) {
        this.#countTenant(id, -1);
        this.#rules.delete(id);
        this.watchedTenants.delete(id);
      }
    }
    this.#rulesChanged();
  }

  #setRules(
    tenant: TenantId,
    all: readonly DataLimit[],
    policy: Bytes,
    explain: TenantRules["explain"],
  ): void {
    const limits = all.filter(({ maxBytes }) => maxBytes > 0);
    this.#countTenant(tenant, -1);
    this.#rules.set(tenant, { limits, policy: parsePolicy(policy), explain });
    this.#countTenant(tenant, 1);
    this.watchedTenants.delete(tenant);
    this.watch(tenant);
  }

  #countTenant(tenant: TenantId, change: 1 | -1): void {
    const by = this.#rules.get(tenant)?.policy?.by;
    const isLimited = this.of(tenant).length > 0;
    if (isLimited) this.#tenantCounts.limited += change;
    if (by === "lfu" || (by === "lru" && isLimited)) this.#tenantCounts[by] += change;
  }

  #rulesChanged(): void {
    const { limited, lfu, lru } = this.#tenantCounts;
    this.isInUse = limited > 0;
    // Access statistics are kept only while a policy needs them.
    const databasePolicies = [...this.#policies.values()].map((policy) => policy?.by);
    const countsFrequency = lfu > 0 || databasePolicies.includes("lfu");
    const evictsByAge = lru > 0 ||
      (databasePolicies.includes("lru") && this.of(DEFAULT_TENANT).length > 0);
    this.#ops.usage.use.configure(countsFrequency || evictsByAge, countsFrequency);
  }

  /** The limits in force for a tenant: its maxmemory, and those of single databases. */
  of(tenant: TenantId): readonly DataLimit[] {
    return this.#rules.get(tenant)?.limits ?? NO_LIMITS;
  }

  /** Adds the tenant's remedy to `error`. The tenant must have limits. */
  withRemedy(tenant: TenantId, error: ErrorReply): ErrorReply {
    return this.#rules.get(tenant)!.explain(error);
  }

  /** Makes the evictor check a tenant, because its data may have grown. */
  watch(tenant: TenantId): void {
    if (this.of(tenant).length > 0) this.watchedTenants.add(tenant);
  }

  policyOf(db: number): EvictionPolicy | undefined {
    return this.#policies.has(db) ? this.#policies.get(db) : this.#rules.get(tenantOf(db))?.policy;
  }

  databasesOf({ tenant, db }: Scope): readonly number[] {
    return db === undefined ? this.#ops.databases(tenant) : [db];
  }

  /** The bytes that count toward a limit, assuming `extraBytes` additional bytes of data. */
  usedBytes(scope: Scope = DEFAULT_SCOPE, extraBytes = 0): number {
    const data = this.dataBytes(scope) + extraBytes;
    const serverBytes = scope.db === undefined
      ? Math.min(SERVER_BYTES, data * SERVER_SHARE_MAX)
      : 0;
    return data + Math.max(EMPTY_BYTES, Math.floor(serverBytes));
  }

  /** The size of the data as limits count it, including held popped elements. */
  dataBytes(scope: Scope = DEFAULT_SCOPE): number {
    let bytes = 0;
    for (const db of this.databasesOf(scope)) bytes += this.#ops.usage.bytes(db);
    const held = this.#held;
    if (held.isEmpty) return bytes;
    return bytes + (scope.db === undefined ? held.bytesOf(scope.tenant) : held.bytesIn(scope.db));
  }

  /** The highest `usedBytes` that any call of this method has seen, and the time of that call. */
  updatePeak(nowMs: number): { readonly bytes: number; readonly atMs: number } {
    const bytes = this.usedBytes();
    if (bytes > this.#peak.bytes) this.#peak = { bytes, atMs: nowMs };
    return this.#peak;
  }

  /** Whether a limit is exceeded and no key can be evicted for it. */
  refusesWrites(limit: DataLimit): boolean {
    return this.usedBytes(limit) > limit.maxBytes &&
      !this.databasesOf(limit).some((db) => this.evictableKeyCount(db) > 0);
  }

  /** The number of keys of a database that its policy may choose. */
  evictableKeyCount(db: number): number {
    const policy = this.policyOf(db);
    if (policy === undefined) return 0;
    return policy.expires ? this.#ops.sizeWithExpiry(db) : this.#ops.size(db);
  }
}
