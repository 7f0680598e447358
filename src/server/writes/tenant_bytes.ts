import { type TenantId, tenantOf } from "../../storage/databases.ts";

/** The size of some commands, in total and for each tenant. */
export class TenantBytes {
  total = 0;
  readonly #byTenant = new Map<TenantId, number>();

  of(tenant: TenantId): number {
    return this.#byTenant.get(tenant) ?? 0;
  }

  /** Counts a command in `db`. `bytes` is negative when it leaves. */
  add(db: number, bytes: number): void {
    this.total += bytes;
    const tenant = tenantOf(db);
    const sum = this.of(tenant) + bytes;
    if (sum === 0) this.#byTenant.delete(tenant);
    else this.#byTenant.set(tenant, sum);
  }
}
