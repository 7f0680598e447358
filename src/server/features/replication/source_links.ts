import { type Bytes, utf8Decode } from "../../../base/bytes.ts";
import { settingOf } from "../../../commands/tenant_admin/parameters.ts";
import type { Reply } from "../../../resp/reply.ts";
import { hostPort } from "../../../runtime/addresses.ts";
import { DEFAULT_TENANT, type TenantId } from "../../../storage/databases.ts";
import type { Sources } from "../../../storage/metadata/source.ts";
import type { RedisOperations } from "../../../storage/redis_operations.ts";
import { traitsOf } from "../../../storage/tenant_traits.ts";
import type { Rule, Verdict } from "../../admission/rule.ts";
import type { RunStep } from "../../clients/inner_session.ts";
import type { ClientRequest } from "../../clients/request.ts";
import type { Metadata } from "../../metadata.ts";
import { SourceLink, type SourceLinkOptions } from "./source_link.ts";
import { stepRunnerOf } from "./tenant_steps.ts";

export interface SourceLinksOptions
  extends Omit<SourceLinkOptions, "table" | "setting" | "tenantName" | "databaseCount"> {
  readonly ops: Pick<RedisOperations, "applied">;
  readonly metadata: Pick<Metadata, "sources" | "tenants" | "settings">;
  readonly runStep: RunStep;
}

/** The state of a tenant's replication from its source. */
export interface SourceStatus {
  /** Undefined for the default tenant. */
  readonly tenant?: string;
  readonly address: string;
  readonly link: string;
  readonly problem: string;
}

/** The links of all tenants to their sources. A tenant has a link only while it needs one. */
export class SourceLinks implements Rule {
  /** The replication state, as of this node's applied index. */
  readonly table: Sources;
  readonly #options: SourceLinksOptions;
  readonly #links = new Map<TenantId, SourceLink>();
  #isLeader = false;
  #isStopped = false;

  constructor(options: SourceLinksOptions) {
    this.#options = options;
    this.table = options.metadata.sources;
  }

  /** Whether this node has a connection to keep, to open or to close. */
  get isInUse(): boolean {
    return this.#links.size > 0 && this.#links.values().some(({ isInUse }) => isInUse);
  }

  get isActive(): boolean {
    return this.table.active.size > 0;
  }

  check(request: ClientRequest): Verdict {
    const { tenantId } = request.session;
    return this.table.isFollowing(tenantId) ? this.#linkOf(tenantId).check(request) : "run";
  }

  /** The sources, for health checks. */
  get statuses(): readonly SourceStatus[] {
    return [...this.table.active].sort((a, b) => a - b).map((id) => {
      const { host, port, link, problem } = this.table.of(id).state;
      const tenant = this.#options.metadata.tenants.withId(id)?.name;
      const address = hostPort(utf8Decode(host), port);
      return { tenant, address, link, problem: utf8Decode(problem) };
    });
  }

  /** For how long a tenant's source has sent nothing; 0 on a node that does not lead. */
  silentSeconds(tenant: TenantId): number {
    return this.#links.get(tenant)?.silentSeconds ?? 0;
  }

  /** REPLICAOF host port, or without an address REPLICAOF NO ONE. */
  follow(tenant: TenantId, address?: readonly [host: Bytes, port: number]): Promise<Reply> {
    const link = this.#linkOf(tenant);
    return address === undefined ? link.leave() : link.follow(...address);
  }

  roleChanged(isLeader: boolean): void {
    this.#isLeader = isLeader;
    for (const link of this.#links.values()) link.roleChanged(isLeader);
  }

  stop(): void {
    this.#isStopped = true;
    for (const link of this.#links.values()) link.stop();
  }

  /** Opens or closes the connections to match the replicated state. `nowMs` is monotonic time. */
  tick(nowMs: number): void {
    const hasFlag = this.#options.sourceSetup?.initial !== undefined;
    if (!hasFlag && !this.isActive && this.#links.size === 0) return;
    if (hasFlag) this.#linkOf(DEFAULT_TENANT);
    for (const tenant of this.table.active) this.#linkOf(tenant);
    for (const [tenant, link] of this.#links) {
      link.tick(nowMs);
      const isNeeded = link.isInUse || this.table.isFollowing(tenant) ||
        (hasFlag && tenant === DEFAULT_TENANT);
      if (!isNeeded) this.#links.delete(tenant);
    }
  }

  #linkOf(tenant: TenantId): SourceLink {
    return this.#links.getOrInsertComputed(tenant, () => {
      const { config, metadata: { tenants, settings }, sourceSetup } = this.#options;
      const isDefault = tenant === DEFAULT_TENANT;
      const link = new SourceLink({
        ...this.#options,
        table: this.table.of(tenant),
        tenantName: tenants.withId(tenant)?.name,
        sourceSetup: isDefault
          ? sourceSetup
          : sourceSetup && { ...sourceSetup, initial: undefined },
        // A named tenant inherits nothing, so no source receives the password of another.
        setting: (name) => isDefault ? config.text(name) : settingOf(tenants.of(tenant), name),
        databaseCount: () => traitsOf(tenant).databaseCount(settings.databaseCount),
        runStep: stepRunnerOf(tenant, this.#options),
      });
      link.roleChanged(this.#isLeader);
      if (this.#isStopped) link.stop();
      return link;
    });
  }
}
