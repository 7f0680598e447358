import type { Bytes } from "../../base/bytes.ts";
import { DEFAULT_TENANT, type TenantId } from "../databases.ts";
import { NamedTable } from "./named_table.ts";

/** A password of a tenant. It is also its HTTP token. */
export interface Credential {
  /** The password's SHA-256, in hex. */
  readonly hash: Bytes;
  readonly isReadOnly: boolean;
}

/** What an administrator allows a tenant. For the first three, 0 means no limit. */
export interface TenantLimits {
  /** The size of its data, in bytes. */
  readonly maxmemory: number;
  /** Its connections to each node. */
  readonly maxclients: number;
  /** Its commands a second on each node. */
  readonly "max-rate": number;
  readonly "max-indexes": number;
  /** The work of a command, script or transaction, in milliseconds of a nominal machine. */
  readonly "max-work": number;
}

/** A tenant as the state has it. */
export interface Tenant {
  readonly id: TenantId;
  readonly name: Bytes;
  /** Oldest first. */
  readonly credentials: readonly Credential[];
  readonly limits: TenantLimits;
  /** Its values for parameters of CONFIG. */
  readonly settings: Readonly<Record<string, Bytes>>;
  /** The log index of its latest TENANT REPLACE. Its change feed begins after it. */
  readonly replacedAt?: number;
}

/** All tenants but the default one, by name. */
export class TenantsTable extends NamedTable<Tenant> {
  /** Each is called with the id of a changed or removed tenant, or without if all may differ. */
  readonly listeners: Set<(id?: TenantId) => void> = new Set();
  readonly #byId = new Map<TenantId, Tenant>();
  readonly #byHash = new Map<Bytes, Tenant>();

  constructor() {
    super("tenant");
    this.changed = (name, before) => name === undefined ? this.#loaded() : this.#set(name, before);
  }

  get all(): Iterable<Tenant> {
    return this.#byId.values();
  }

  /** False for a removed tenant. The default one always exists. */
  exists(id: TenantId): boolean {
    return id === DEFAULT_TENANT || this.#byId.has(id);
  }

  withId(id: TenantId): Tenant | undefined {
    return this.#byId.get(id);
  }

  /** The tenant that has a password with this hash. */
  withHash(hash: Bytes): Tenant | undefined {
    return this.#byHash.get(hash);
  }

  #loaded(): void {
    this.#byId.clear();
    this.#byHash.clear();
    for (const name of this.names) this.#index(this.find(name)!);
    for (const listener of this.listeners) listener();
  }

  #set(name: Bytes, before: Tenant | undefined): void {
    if (before !== undefined) this.#byId.delete(before.id);
    for (const { hash } of before?.credentials ?? []) this.#byHash.delete(hash);
    const after = this.find(name);
    if (after !== undefined) this.#index(after);
    for (const id of new Set([before?.id, after?.id])) {
      if (id !== undefined) { for (const listener of this.listeners) listener(id); }
    }
  }

  #index(tenant: Tenant): void {
    this.#byId.set(tenant.id, tenant);
    for (const { hash } of tenant.credentials) this.#byHash.set(hash, tenant);
  }
}
