import type { Bytes } from "../../../base/bytes.ts";
import type { ConfigStore } from "../../../commands/config/store.ts";
import type { TenantId } from "../../../storage/databases.ts";
import type { RedisOperations } from "../../../storage/redis_operations.ts";
import type { RunStep } from "../../clients/inner_session.ts";
import type { Session } from "../../clients/session.ts";
import type { Metadata } from "../../metadata.ts";
import { type Announcement, Replicas, type ReplicasOptions, type SyncCounts } from "./replicas.ts";
import { stepRunnerOf } from "./tenant_steps.ts";

export interface TenantReplicasOptions
  extends Pick<ReplicasOptions, "rdb" | "clock" | "logger" | "identity" | "logTimeMs"> {
  readonly config: Pick<ConfigStore, "number" | "follow">;
  readonly ops: Pick<RedisOperations, "applied">;
  readonly metadata: Pick<Metadata, "streams" | "sources" | "settings" | "tenants">;
  readonly runStep: RunStep;
}

/** The Redis replicas of all tenants at this node. Their backlogs share the limits equally. */
export class TenantReplicas {
  /** The limit for the backlogs that full syncs need, together. */
  heldBytesMax = Infinity;
  readonly syncs: SyncCounts = { full: 0, partial: 0, refused: 0 };
  readonly #announcements = new WeakMap<Session, Announcement>();
  readonly #options: TenantReplicasOptions;
  /** The tenants that have a stream or replicas, and those that `of` has named since `tick`. */
  readonly #byTenant = new Map<TenantId, Replicas>();
  #isLeader = false;

  constructor(options: TenantReplicasOptions) {
    this.#options = options;
    options.config.follow("repl-backlog-size", () => this.#shareLimits());
  }

  get isInUse(): boolean {
    return this.#byTenant.size > 0 && this.#byTenant.values().some(({ isInUse }) => isInUse);
  }

  get backlogBytes(): number {
    return this.#byTenant.values().reduce((sum, { backlog }) => sum + backlog.bytes, 0);
  }

  /** The failures that have disconnected replicas, with the names of their tenants. */
  get problems(): readonly { readonly tenant?: Bytes; readonly problem: Bytes }[] {
    return [...this.#byTenant.values()].filter(({ problem }) => problem !== "")
      .map(({ tenantName, problem }) => ({ tenant: tenantName, problem }));
  }

  /** The replicas of a tenant. Do not keep the result, because `tick` drops an unused one. */
  of(tenant: TenantId): Replicas {
    return this.#byTenant.getOrInsertComputed(tenant, () => this.#create(tenant));
  }

  /** Forwards a PUBLISH or SPUBLISH to the replicas of a tenant, if it has a stream. */
  publish(tenant: TenantId, space: "channel" | "shard", channel: Bytes, message: Bytes): void {
    if (!this.#options.metadata.streams.active.has(tenant)) return;
    this.of(tenant).publish(space, channel, message);
  }

  roleChanged(isLeader: boolean): void {
    this.#isLeader = isLeader;
    for (const replicas of this.#byTenant.values()) replicas.roleChanged(isLeader);
  }

  /** Sends pings, and ends the streams without replicas. `nowMs` is monotonic time. */
  tick(nowMs: number): void {
    const { active } = this.#options.metadata.streams;
    if (active.size + this.#byTenant.size === 0) return;
    for (const tenant of active) this.of(tenant);
    for (const [tenant, replicas] of this.#byTenant) {
      replicas.tick(nowMs);
      if (!replicas.isInUse && !active.has(tenant)) this.#byTenant.delete(tenant);
    }
    this.#shareLimits();
  }

  #shareLimits(backlogs = Array.from(this.#byTenant.values(), ({ backlog }) => backlog)): void {
    const { config, metadata: { streams } } = this.#options;
    const bytesMax = config.number("repl-backlog-size") / Math.max(1, streams.active.size);
    const heldCount = backlogs.filter(({ isHeld }) => isHeld).length;
    for (const backlog of backlogs) {
      backlog.heldBytesMax = this.heldBytesMax / Math.max(1, heldCount);
      backlog.bytesMax = Math.floor(bytesMax);
    }
  }

  #create(tenant: TenantId): Replicas {
    const { streams, sources, settings, tenants } = this.#options.metadata;
    const replicas = new Replicas({
      ...this.#options,
      tenant: () => tenants.of(tenant),
      stream: streams.of(tenant),
      source: sources.of(tenant),
      isHome: () => settings.shards.isHomeOf(tenant),
      syncs: this.syncs,
      announcements: this.#announcements,
      runStep: stepRunnerOf(tenant, this.#options),
    });
    replicas.roleChanged(this.#isLeader);
    this.#shareLimits([replicas.backlog]);
    return replicas;
  }
}
