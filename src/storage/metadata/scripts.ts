import type { Bytes } from "../../base/bytes.ts";
import { OldestKeys } from "../../base/oldest_keys.ts";
import type { TenantId } from "../databases.ts";
import { type Row, RowsTable } from "./rows_table.ts";

/** The estimated size of a row without its text, in bytes. */
const ROW_BYTES = 200;
const SHA1_LENGTH = 40;
/** The prefix of the row of a script that was only sent with EVAL, and never loaded. */
const EVALUATED_PREFIX = "~";

/** How a script became known. Those from before version 8 count as loaded. */
export type ScriptOrigin = "loaded" | "evaluated";

export interface StoredScript {
  readonly tenant: TenantId;
  readonly sha1: Bytes;
  readonly text: Bytes;
  readonly origin: ScriptOrigin;
}

class TenantScripts {
  readonly tenant: TenantId;
  /** By SHA-1, the next to be evicted first. */
  readonly scripts = new Map<Bytes, { readonly position: number; readonly text: Bytes }>();
  readonly oldest = new OldestKeys(this.scripts);
  bytes = 0;

  constructor(tenant: TenantId) {
    this.tenant = tenant;
  }
}

/** The scripts of one origin. */
class Pool {
  readonly tenants = new Map<TenantId, TenantScripts>();
  bytes = 0;
}

/**
 * The cached scripts of each tenant, by SHA-1. They are part of the replicated state, so EVALSHA
 * works on every node and after a restart. The scripts of each origin take at most `bytesMax`
 * bytes. A new script evicts the oldest scripts of the tenant that uses the most space, in the same
 * order on every node.
 */
export class ScriptsTable extends RowsTable {
  /** The number of scripts that were evicted since the start. */
  evictedCount = 0;
  /** It must be the same on all nodes at each log entry. */
  bytesMax: number;
  /** Loaded and evaluated scripts have separate limits, so EVAL evicts no loaded script. */
  #pools = { loaded: new Pool(), evaluated: new Pool() };

  constructor(bytesMax: number) {
    super("script");
    this.bytesMax = bytesMax;
    this.onLoaded = () => this.#rebuildPools();
  }

  get bytes(): number {
    return this.#pools.loaded.bytes + this.#pools.evaluated.bytes;
  }

  /** All scripts, oldest first. */
  get scripts(): readonly StoredScript[] {
    return this.rows.map(scriptOf);
  }

  /** The number of a tenant's scripts, and their approximate memory in bytes. */
  usage(tenant: TenantId): { readonly count: number; readonly bytes: number } {
    const loaded = this.#pools.loaded.tenants.get(tenant);
    const evaluated = this.#pools.evaluated.tenants.get(tenant);
    return {
      count: (loaded?.scripts.size ?? 0) + (evaluated?.scripts.size ?? 0),
      bytes: (loaded?.bytes ?? 0) + (evaluated?.bytes ?? 0),
    };
  }

  /** The text of the script with this lower-case SHA-1. */
  find(tenant: TenantId, sha1: Bytes): Bytes | undefined {
    const { loaded, evaluated } = this.#pools;
    const script = loaded.tenants.get(tenant)?.scripts.get(sha1) ??
      evaluated.tenants.get(tenant)?.scripts.get(sha1);
    return script?.text;
  }

  /** Adds a script that the tenant does not have yet. */
  add(tenant: TenantId, sha1: Bytes, text: Bytes, origin: ScriptOrigin = "loaded"): void {
    const data = (origin === "loaded" ? "" : EVALUATED_PREFIX) + sha1 + text;
    const position = this.append(data, tenant);
    // As a slice of its row, the text is in memory only once.
    this.#addToPool(scriptOf([position, data, tenant]), position);
    const pool = this.#pools[origin];
    while (pool.bytes > this.bytesMax) {
      const largest = [...pool.tenants.values()]
        .reduce((a, b) => (b.bytes - a.bytes || a.tenant - b.tenant) > 0 ? b : a);
      const oldest = largest.oldest.first()!;
      const isJustAdded = oldest === sha1 && largest.tenant === tenant;
      if (isJustAdded) break;
      this.#remove(pool, largest, oldest);
      this.evictedCount++;
    }
  }

  /**
   * Call this when a cached script is loaded again (`origin` is "loaded") or has run ("evaluated").
   * If the script is in the evaluated pool, it becomes the newest script of the pool of `origin`.
   */
  renew(tenant: TenantId, sha1: Bytes, origin: ScriptOrigin): void {
    if (!this.needsRenewal(tenant, sha1, origin)) return;
    const pool = this.#pools.evaluated;
    const tenantScripts = pool.tenants.get(tenant)!;
    const { text } = tenantScripts.scripts.get(sha1)!;
    this.#remove(pool, tenantScripts, sha1);
    this.add(tenant, sha1, text, origin);
  }

  /** Whether `renew` changes a row. After a run, it does not while half of the pool is free. */
  needsRenewal(tenant: TenantId, sha1: Bytes, origin: ScriptOrigin): boolean {
    const pool = this.#pools.evaluated;
    if (origin === "evaluated" && pool.bytes <= this.bytesMax / 2) return false;
    return pool.tenants.get(tenant)?.scripts.has(sha1) === true;
  }

  /** Deletes all scripts of a tenant. */
  clear(tenant: TenantId): void {
    for (const pool of Object.values(this.#pools)) {
      const own = pool.tenants.get(tenant);
      for (const sha1 of own?.scripts.keys() ?? []) this.#remove(pool, own!, sha1);
      pool.tenants.delete(tenant);
    }
  }

  #addToPool({ tenant, sha1, text, origin }: StoredScript, position: number): void {
    const pool = this.#pools[origin];
    const tenantScripts = pool.tenants.getOrInsertComputed(tenant, () => new TenantScripts(tenant));
    tenantScripts.scripts.set(sha1, { position, text });
    tenantScripts.bytes += ROW_BYTES + text.length;
    pool.bytes += ROW_BYTES + text.length;
  }

  #remove(pool: Pool, tenantScripts: TenantScripts, sha1: Bytes): void {
    const { position, text } = tenantScripts.scripts.get(sha1)!;
    tenantScripts.scripts.delete(sha1);
    tenantScripts.bytes -= ROW_BYTES + text.length;
    pool.bytes -= ROW_BYTES + text.length;
    this.delete(position);
  }

  /** Rebuilds the pools from the rows, after another state.db was loaded. */
  #rebuildPools(): void {
    this.#pools = { loaded: new Pool(), evaluated: new Pool() };
    for (const row of this.rows) this.#addToPool(scriptOf(row), row[0]);
  }
}

function scriptOf([, data, tenant]: Row): StoredScript {
  const start = data.startsWith(EVALUATED_PREFIX) ? EVALUATED_PREFIX.length : 0;
  return {
    tenant,
    sha1: data.slice(start, start + SHA1_LENGTH),
    text: data.slice(start + SHA1_LENGTH),
    origin: start === 0 ? "loaded" : "evaluated",
  };
}
