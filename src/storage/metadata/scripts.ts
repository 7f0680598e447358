import type { Bytes } from "../../base/bytes.ts";
import type { TenantId } from "../databases.ts";
import { RowsTable } from "./rows_table.ts";

/** The estimated size of a row without its text, in bytes. */
const ROW_BYTES = 200;
const SHA1_LENGTH = 40;

interface TenantScripts {
  readonly tenant: TenantId;
  /** By SHA-1, oldest first. */
  readonly scripts: Map<Bytes, { readonly position: number; readonly text: Bytes }>;
  bytes: number;
}

/**
 * The scripts that each tenant knows by their SHA-1. They are part of the state, so EVALSHA works
 * on every node and after a restart. Together they take at most `bytesMax` bytes: new scripts
 * replace the oldest ones of the tenant that has most, in an order that is the same on every node.
 */
export class ScriptsTable extends RowsTable {
  readonly #bytesMax: number;
  #tenants = new Map<TenantId, TenantScripts>();
  #bytes = 0;

  constructor(bytesMax: number) {
    super("script");
    this.#bytesMax = bytesMax;
    this.loaded = () => this.#take();
  }

  /** The number of a tenant's scripts, and their approximate memory in bytes. */
  usage(tenant: TenantId): { readonly count: number; readonly bytes: number } {
    const own = this.#tenants.get(tenant);
    return { count: own?.scripts.size ?? 0, bytes: own?.bytes ?? 0 };
  }

  /** The text of the script with this lower-case SHA-1. */
  find(tenant: TenantId, sha1: Bytes): Bytes | undefined {
    return this.#tenants.get(tenant)?.scripts.get(sha1)?.text;
  }

  /** Adds a script that the tenant does not have yet. */
  add(tenant: TenantId, sha1: Bytes, text: Bytes): void {
    this.#hold(tenant, sha1, this.append(sha1 + text, tenant), text);
    while (this.#bytes > this.#bytesMax) {
      const largest = [...this.#tenants.values()]
        .reduce((a, b) => (b.bytes - a.bytes || a.tenant - b.tenant) > 0 ? b : a);
      const [oldest] = largest.scripts.keys();
      if (oldest === sha1 && largest.tenant === tenant) break;
      this.#remove(largest, oldest);
    }
  }

  /** Deletes all scripts of a tenant. */
  clear(tenant: TenantId): void {
    const own = this.#tenants.get(tenant);
    for (const sha1 of own?.scripts.keys() ?? []) this.#remove(own!, sha1);
    this.#tenants.delete(tenant);
  }

  #hold(tenant: TenantId, sha1: Bytes, position: number, text: Bytes): void {
    const own = this.#tenants.get(tenant) ?? { tenant, scripts: new Map(), bytes: 0 };
    this.#tenants.set(tenant, own);
    own.scripts.set(sha1, { position, text });
    own.bytes += ROW_BYTES + text.length;
    this.#bytes += ROW_BYTES + text.length;
  }

  #remove(own: TenantScripts, sha1: Bytes): void {
    const { position, text } = own.scripts.get(sha1)!;
    own.scripts.delete(sha1);
    own.bytes -= ROW_BYTES + text.length;
    this.#bytes -= ROW_BYTES + text.length;
    this.delete(position);
  }

  #take(): void {
    this.#tenants = new Map();
    this.#bytes = 0;
    for (const [position, data, tenant] of this.rows) {
      this.#hold(tenant, data.slice(0, SHA1_LENGTH), position, data.slice(SHA1_LENGTH));
    }
  }
}
