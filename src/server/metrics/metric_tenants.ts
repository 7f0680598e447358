import type { TenantUsage } from "../../commands/tenants/view.ts";
import type { TenantDefinition } from "../../storage/metadata/tenants.ts";

/** The most tenants that have a label of their own. */
const LABELS_MAX = 100;
/** The label of all other tenants together. It is not a valid name. */
const OTHERS_LABEL = "(other)";
const NO_GAUGES = { keys: 0, usedBytes: 0, maxBytes: 0, connections: 0 };

/** The values of one label. */
export type TenantSeries = Record<keyof typeof NO_GAUGES | "commands" | "rejected", number>;

interface TenantSource {
  readonly table: { readonly all: Iterable<TenantDefinition> };
  usage(tenant: TenantDefinition): TenantUsage;
}

/**
 * The metrics with the label `tenant`. A free label goes to the oldest tenant without one, which
 * keeps the label until the tenant is removed. Counters grow by the difference since the last read,
 * so they do not decrease when a tenant is replaced or leaves OTHERS_LABEL.
 */
export class TenantMetrics {
  #series = new Map<string, TenantSeries>();
  /** Keyed by both id and name, because a tenant's counts restart when the tenant is replaced. */
  #lastUsage = new Map<string, TenantUsage>();

  /** The current values, by label. */
  read(source: TenantSource): ReadonlyMap<string, Readonly<TenantSeries>> {
    const tenants = [...source.table.all].sort((a, b) => a.id - b.id);
    const earlierSeries = this.#series;
    const lastUsage = this.#lastUsage;
    this.#series = new Map();
    this.#lastUsage = new Map();
    let freeLabels = LABELS_MAX - tenants.filter(({ name }) => earlierSeries.has(name)).length;
    for (const tenant of tenants) {
      const hasLabel = earlierSeries.has(tenant.name);
      const label = hasLabel || freeLabels > 0 ? tenant.name : OTHERS_LABEL;
      if (!hasLabel) freeLabels--;
      const series = this.#series.get(label) ??
        { commands: 0, rejected: 0, ...earlierSeries.get(label), ...NO_GAUGES };
      const key = `${tenant.id} ${tenant.name}`;
      const usage = source.usage(tenant);
      const last = lastUsage.get(key);
      series.keys += usage.keys;
      series.usedBytes += usage.usedBytes;
      series.connections += usage.connections;
      if (label !== OTHERS_LABEL) series.maxBytes = tenant.limits.maxmemory;
      series.commands += Math.max(0, usage.commands - (last?.commands ?? 0));
      series.rejected += Math.max(0, usage.rejected - (last?.rejected ?? 0));
      this.#series.set(label, series);
      this.#lastUsage.set(key, usage);
    }
    return this.#series;
  }
}
