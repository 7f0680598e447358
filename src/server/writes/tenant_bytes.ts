import { DEFAULT_TENANT, type TenantId, tenantOf } from "../../storage/databases.ts";

/** The size of some commands, in total and for each tenant. */
export class TenantBytes {
  total = 0;
  #ofDefault = 0;
  readonly #ofOthers = new Map<TenantId, number>();

  of(tenant: TenantId): number {
    return tenant === DEFAULT_TENANT ? this.#ofDefault : this.#ofOthers.get(tenant) ?? 0;
  }

  /** Counts a command in `db`. `bytes` is negative when it leaves. */
  add(db: number, bytes: number): void {
    this.total += bytes;
    const tenant = tenantOf(db);
    const sum = this.of(tenant) + bytes;
    if (tenant === DEFAULT_TENANT) this.#ofDefault = sum;
    else if (sum === 0) this.#ofOthers.delete(tenant);
    else this.#ofOthers.set(tenant, sum);
  }
}
