import type { Bytes } from "../../base/bytes.ts";
import { DEFAULT_TENANT, type TenantId } from "../databases.ts";
import { type TenantTraits, traitsOf } from "../tenant_traits.ts";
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

/** A row of the table of tenants. The default tenant has none. */
export interface TenantDefinition {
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

/** The owner of some databases. Every id has one, also after its removal. */
export interface Tenant extends Pick<TenantDefinition, "id" | "name" | "limits" | "settings"> {
  readonly traits: TenantTraits;
  /** False once it is removed. */
  readonly exists: boolean;
}

const UNLIMITED: TenantLimits = {
  maxmemory: 0,
  maxclients: 0,
  "max-rate": 0,
  "max-indexes": Infinity,
  "max-work": Infinity,
};

function makeTenant(id: TenantId, exists: boolean, row: Partial<TenantDefinition> = {}): Tenant {
  const { name = "", limits = UNLIMITED, settings = {} } = row;
  return { id, name, limits, settings, traits: traitsOf(id), exists };
}

/** The default tenant has no name, and only the cluster's limits and settings. */
export const THE_DEFAULT_TENANT: Tenant = makeTenant(DEFAULT_TENANT, /* exists */ true);

/** The tenants by id, and the definitions of the named ones by name. */
export class TenantsTable extends NamedTable<TenantDefinition> {
  /** Called with the id of a changed or removed tenant, or without an id if any may differ. */
  readonly listeners: Set<(id?: TenantId, isNew?: boolean) => void> = new Set();
  readonly #byId = new Map<TenantId, TenantDefinition>();
  readonly #byHash = new Map<Bytes, TenantDefinition>();
  readonly #tenants = new Map<TenantId, Tenant>([[DEFAULT_TENANT, THE_DEFAULT_TENANT]]);
  /** The last result of `of`, because most commands have the same tenant as the previous one. */
  #lastLookup = THE_DEFAULT_TENANT;

  constructor() {
    super("tenant");
    this.onChange = (name, before) =>
      name === undefined ? this.#reindexAll() : this.#onTenantChanged(name, before);
  }

  get all(): Iterable<TenantDefinition> {
    return this.#byId.values();
  }

  of(id: TenantId): Tenant {
    if (id !== this.#lastLookup.id) {
      this.#lastLookup = this.#tenants.get(id) ?? makeTenant(id, /* exists */ false);
    }
    return this.#lastLookup;
  }

  withId(id: TenantId): TenantDefinition | undefined {
    return this.#byId.get(id);
  }

  /** The tenant that has a password with this hash. */
  withHash(hash: Bytes): TenantDefinition | undefined {
    return this.#byHash.get(hash);
  }

  #reindexAll(): void {
    for (const tenant of this.all) this.#unindex(tenant);
    this.#byHash.clear();
    for (const name of this.names) this.#index(this.find(name)!);
    for (const listener of this.listeners) listener();
  }

  #onTenantChanged(name: Bytes, before: TenantDefinition | undefined): void {
    if (before !== undefined) this.#unindex(before);
    const after = this.find(name);
    if (after !== undefined) this.#index(after);
    for (const id of new Set([before?.id, after?.id])) {
      if (id === undefined) continue;
      for (const listener of this.listeners) listener(id, before === undefined);
    }
  }

  #unindex({ id, credentials }: TenantDefinition): void {
    this.#byId.delete(id);
    this.#tenants.delete(id);
    this.#lastLookup = THE_DEFAULT_TENANT;
    for (const { hash } of credentials) this.#byHash.delete(hash);
  }

  #index(tenant: TenantDefinition): void {
    this.#lastLookup = makeTenant(tenant.id, /* exists */ true, tenant);
    this.#tenants.set(tenant.id, this.#lastLookup);
    this.#byId.set(tenant.id, tenant);
    for (const { hash } of tenant.credentials) this.#byHash.set(hash, tenant);
  }
}
