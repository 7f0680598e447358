import type { Consistency, Durability } from "../../commands/client_view.ts";
import type { ConfigStore } from "../../commands/config/store.ts";
import type { TenantId } from "../../storage/databases.ts";
import type { SettingsTable } from "../../storage/metadata/settings.ts";
import type { TenantsTable } from "../../storage/metadata/tenants.ts";

interface Tables {
  readonly tenants: Pick<TenantsTable, "of">;
  readonly settings: Pick<SettingsTable, "find">;
}

/**
 * The default consistency and durability levels, for clients that choose none: those of their
 * tenant, or else those of the cluster. CONFIG SET changes the configuration before its entry is
 * committed, and may still fail. A weaker level therefore applies only once it is committed.
 */
export class DefaultLevels {
  readonly #config: Pick<ConfigStore, "atStart">;
  readonly #tables: Tables;
  #consistency: Consistency = "linearizable";
  #durability: Durability = "disk";

  constructor(config: Pick<ConfigStore, "follow" | "atStart">, tables: Tables) {
    this.#config = config;
    this.#tables = tables;
    config.follow("consistency", (value) => this.#consistency = value as Consistency);
    config.follow("durability", (value) => this.#durability = value as Durability);
  }

  consistencyOf(tenant: TenantId): Consistency {
    const { consistency } = this.#tables.tenants.of(tenant).settings;
    if (consistency !== undefined) return consistency as Consistency;
    const isLease = this.#consistency === "lease" && this.#committed("consistency") === "lease";
    return isLease ? "lease" : "linearizable";
  }

  durabilityOf(tenant: TenantId): Durability {
    const { durability } = this.#tables.tenants.of(tenant).settings;
    if (durability !== undefined) return durability as Durability;
    const isMemory = this.#durability === "memory" &&
      this.#committed("durability") === "memory";
    return isMemory ? "memory" : "disk";
  }

  #committed(name: string): string {
    return this.#tables.settings.find(name) ?? this.#config.atStart(name);
  }
}
