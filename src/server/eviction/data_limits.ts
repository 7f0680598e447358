import type { Bytes } from "../../base/bytes.ts";
import type { ConfigStore } from "../../commands/config/store.ts";
import { parseDatabaseLimits } from "../../commands/config/database_limits.ts";
import { DATABASE_COUNT } from "../../constants.ts";
import { SINCE } from "../../state_versions.ts";
import type { RedisOperations } from "../../storage/redis_operations.ts";
import { type EvictionPolicy, parsePolicy } from "./policy.ts";

/**
 * The memory of an empty redis-server. It is counted here too, so that a limit holds as many keys
 * as in Redis. It is capped at this share of the data, so that small limits still hold some keys.
 */
const SERVER_BYTES = 768 * 1024;
const SERVER_SHARE_MAX = 1 / 3;
/** What an empty database counts as, so that a limit of some bytes refuses every write. */
const EMPTY_BYTES = 1024;

const ALL = Array.from({ length: DATABASE_COUNT }, (_, db) => db);

/** A limit on the size of some databases together. */
export interface DataLimit {
  readonly databases: readonly number[];
  readonly maxBytes: number;
}

/** The limits of maxmemory, and the policies of the databases, by the configuration. */
export class DataLimits {
  /** `maxmemory`; 0: no limit. */
  maxBytes = 0;
  policyName: Bytes = "noeviction";
  /** The limits in force: that of maxmemory, and those of single databases. */
  all: readonly DataLimit[] = [];
  /** The number of keys sampled for each eviction. */
  samples = 5;
  readonly emptyBytes = EMPTY_BYTES;
  readonly #ops: RedisOperations;
  #policies: readonly (EvictionPolicy | undefined)[] = ALL.map(() => undefined);
  #peak = { bytes: 0, atMs: 0 };

  /** Follows `config` from now on. */
  constructor(ops: RedisOperations, config: ConfigStore) {
    this.#ops = ops;
    const take = () => this.#take(config);
    take();
    config.onChange((name) => {
      if (/^(db|maxmemory.*|lfu-.*)$/.test(name)) take();
    });
  }

  #take(config: ConfigStore): void {
    const own = parseDatabaseLimits(config.text("db"));
    const policy = config.text("maxmemory-policy");
    this.policyName = policy;
    this.maxBytes = config.number("maxmemory");
    this.samples = config.number("maxmemory-samples");
    this.#policies = ALL.map((db) => parsePolicy(own.get(db)?.policy ?? policy));
    const limits = [...own].map(([db, { maxBytes }]) => ({ databases: [db], maxBytes }));
    this.all = [{ databases: ALL, maxBytes: this.maxBytes }, ...limits]
      .filter(({ maxBytes }) => maxBytes > 0);
    const use = this.#ops.usage.use;
    if (use === undefined) return;
    use.logFactor = config.number("lfu-log-factor");
    use.decayMinutes = config.number("lfu-decay-time");
    const counting = ALL.filter((db) => this.#policies[db]?.by === "lfu");
    const isUseful = this.#policies.some((each) => each?.by === "lru" || each?.by === "lfu");
    use.configure(isUseful && (this.all.length > 0 || counting.length > 0), counting);
  }

  policyOf(db: number): EvictionPolicy | undefined {
    return this.#policies[db];
  }

  /**
   * What counts towards a limit, by default that of `maxmemory`, in bytes; with this many `more`
   * bytes of data.
   */
  usedBytes({ databases }: Pick<DataLimit, "databases"> = { databases: ALL }, more = 0): number {
    const data = this.dataBytes(databases) + more;
    const isForAll = databases.length > 1;
    const serverBytes = isForAll ? Math.min(SERVER_BYTES, data * SERVER_SHARE_MAX) : 0;
    return data + Math.max(EMPTY_BYTES, Math.floor(serverBytes));
  }

  /** The size of the data in these databases, as limits count it. */
  dataBytes(databases: readonly number[] = ALL): number {
    let bytes = 0;
    for (const db of databases) bytes += this.#ops.usage.bytes(db);
    return bytes;
  }

  /**
   * The highest value of `usedBytes` so far, as each call has seen it, and the time of that call.
   */
  peak(nowMs: number): { readonly bytes: number; readonly atMs: number } {
    const bytes = this.usedBytes();
    if (bytes > this.#peak.bytes) this.#peak = { bytes, atMs: nowMs };
    return this.#peak;
  }

  /** Whether a limit is exceeded and no key can be evicted for it. */
  refusesWrites(limit: DataLimit): boolean {
    return this.usedBytes(limit) > limit.maxBytes &&
      !limit.databases.some((db) => this.evictable(db) > 0);
  }

  /** The number of keys of a database that its policy may choose. */
  evictable(db: number): number {
    const policy = this.#policies[db];
    // Earlier releases do not know the log's command for it.
    if (policy === undefined || this.#ops.applied.version < SINCE.eviction) return 0;
    return policy.expires ? this.#ops.sizeWithExpiry(db) : this.#ops.size(db);
  }
}
