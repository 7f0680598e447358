import type { Bytes } from "../../../base/bytes.ts";
import type { Consistency } from "../../../commands/client_view.ts";
import { WRONG_PASSWORD } from "../../../commands/connection/hello_auth_select.ts";
import type { CountedEvent } from "../../../commands/data_context.ts";
import { readCommand } from "../../../commands/define.ts";
import {
  CHANGE_TENANT,
  CHANGE_TENANT_NAME,
  noSuchTenant,
} from "../../../commands/tenant_admin/change.ts";
import type { TenantsView, TenantUsage } from "../../../commands/tenants/view.ts";
import { UNITS_PER_MS } from "../../../commands/tenants/work.ts";
import { ErrorReply, OK, type Reply } from "../../../resp/reply.ts";
import type { TenantId } from "../../../storage/databases.ts";
import type { TenantDefinition, TenantsTable } from "../../../storage/metadata/tenants.ts";
import { hashPassword } from "../../../storage/metadata/users.ts";
import type { ClientTenant } from "../../clients/client_tenant.ts";
import type { Rule, Verdict } from "../../admission/rule.ts";
import type { ClientRequest } from "../../clients/request.ts";
import { InnerSession, type Submit } from "../../clients/inner_session.ts";
import type { Session } from "../../clients/session.ts";
import type { Shards } from "../shards/shards.ts";
import { accountOf } from "../monitoring/slow_log.ts";
import { TenantActivity } from "./activity.ts";
import { NamedTenant, type NamedTenantOptions, type TenantLogin } from "./named_tenant.ts";
import type { TenantShare } from "./share.ts";

/** A read without effect: after it, this node knows all earlier changes of tenants. */
const CATCH_UP = readCommand("tenant", 1, () => OK, { isStep: true });

export interface TenantsOptions extends Omit<NamedTenantOptions, "activityOf" | "busy"> {
  readonly shards: Pick<Shards, "table" | "changeTenant">;
  readonly submit: Submit;
  /** Schedules another iteration of the event loop. */
  readonly schedule: () => void;
  readonly rulesChanged: () => void;
}

/** The clients of tenants on this node: their logins, limits and metrics. See README.md. */
export class Tenants implements TenantsView, Rule {
  /** Set when the first client enters a named tenant. */
  isActive = false;
  readonly table: TenantsTable;
  readonly #options: TenantsOptions & NamedTenantOptions;
  readonly #activities = new Map<TenantId, TenantActivity>();
  readonly #now = (): number => this.#options.clock.monotonicMs();

  constructor(options: TenantsOptions) {
    const { metadata, connections } = options;
    this.#options = {
      ...options,
      activityOf: (id) => this.#activityOf(id),
      busy: new Set<TenantShare>(),
    };
    this.table = metadata.tenants;
    connections.access.listeners.add(() => this.#onTenantsChanged());
    const slowLogs = () => Array.from(this.#activities.values(), ({ slowLog }) => slowLog);
    connections.budget.open("slowlog", accountOf(slowLogs));
  }

  /** The tenant of a login, which need not be valid. */
  withLogin(login: TenantLogin): ClientTenant {
    if (!this.isActive) {
      this.isActive = true;
      this.#options.rulesChanged();
    }
    return new NamedTenant(login, this.#options);
  }

  check(request: ClientRequest): Verdict {
    const { tenant } = request.session;
    return tenant instanceof NamedTenant ? tenant.check(request) : "run";
  }

  /** The tenant with this password or token; undefined if this node knows no such password. */
  withPassword(password: Bytes): ClientTenant | undefined {
    const hash = hashPassword(password);
    const found = this.table.withHash(hash);
    const credential = found?.credentials.find((each) => each.hash === hash);
    return found && this.withLogin({ tenant: found.id, name: found.name, credential });
  }

  /** Called at the end of each iteration of the event loop. Renews each tenant's share. */
  endTurn(): void {
    const { busy, deadlines, schedule } = this.#options;
    if (busy.size === 0) return;
    for (const share of [...busy]) {
      if (share.endTurn(deadlines.nowMs)) schedule();
      if (share.isIdle) busy.delete(share);
    }
  }

  #onTenantsChanged(): void {
    const { hubs } = this.#options.connections.channels;
    for (const [id, activity] of this.#activities) {
      const tenant = this.table.withId(id);
      if (tenant !== undefined) activity.tenant = tenant;
      else {
        this.#activities.delete(id);
        hubs.delete(id);
      }
    }
  }

  /** Undefined for the default tenant, and a removed one. */
  #activityOf(id: TenantId): TenantActivity | undefined {
    let activity = this.#activities.get(id);
    if (activity !== undefined) return activity;
    const tenant = this.table.withId(id);
    if (tenant === undefined) return undefined;
    activity = new TenantActivity(tenant, this.#options.connections.waiting);
    this.#activities.set(id, activity);
    return activity;
  }

  // --- AUTH and TENANT -------------------------------------------------------------------------

  login(session: Session, user: Bytes, password: Bytes): ReturnType<TenantsView["login"]> {
    const enter = () => this.#enter(session, user, password);
    if (this.withPassword(password) !== undefined) return enter();
    // Another node may have just issued the password.
    return this.catchUp().then((error) => error ?? enter());
  }

  #enter(session: Session, user: Bytes, password: Bytes): ErrorReply | undefined {
    const { access, logins } = this.#options.connections;
    const tenant = this.withPassword(password);
    if (tenant === undefined || (user !== "default" && user !== tenant.name)) {
      access.logRefusal(session, { reason: "auth", object: "AUTH", username: user });
      return WRONG_PASSWORD;
    }
    if (session.closed) return undefined;
    const activity = this.#activityOf(tenant.id)!;
    const { connections } = activity;
    const refusal = connections.has(session)
      ? undefined
      : activity.admitConnection(session.attempt?.isRestoring && !session.attempt.isRedirected);
    if (refusal !== undefined) {
      session.close();
      return refusal;
    }
    session.enter(tenant);
    logins.add(session, /* hasPassword */ true, () => tenant.isValid);
    session.authenticated = true;
    session.user = "default";
    connections.add(session);
    return undefined;
  }

  async use(session: Session, name: Bytes): Promise<Reply> {
    const error = await this.catchUp(session.consistency);
    const tenant = this.table.find(name);
    if (error !== undefined || tenant === undefined) return error ?? noSuchTenant(name);
    session.enter(this.withLogin({ tenant: tenant.id, name }));
    return OK;
  }

  async list(session: Session): Promise<readonly TenantDefinition[] | ErrorReply> {
    return await this.catchUp(session.consistency) ?? [...this.table.all];
  }

  /** Resolves once this node has applied what a read at this level would see, or to the error. */
  async catchUp(consistency: Consistency = "linearizable"): Promise<ErrorReply | undefined> {
    const inner = new InnerSession(this.#options.submit, /* db */ 0, this.#now());
    inner.consistency = consistency;
    const [reply] = await inner.run([[CATCH_UP, ["dbsize"]]]);
    return reply instanceof ErrorReply ? reply : undefined;
  }

  usage({ id }: TenantDefinition): TenantUsage {
    const { group: { ops, dataLimits }, metadata } = this.#options;
    const activity = this.#activities.get(id);
    return {
      keys: ops.databases(id).reduce((sum, db) => sum + ops.size(db), 0),
      usedBytes: dataLimits.usedBytes({ tenant: id }),
      indexes: metadata.search.countOf(id),
      connections: activity === undefined ? 0 : activity.connections.size + activity.streams,
      commands: activity?.commands ?? 0,
      rejected: activity?.rejected ?? 0,
    };
  }

  change(args: readonly Bytes[]): Promise<Reply> {
    const { shards, group: { runStep } } = this.#options;
    if (shards.table.isSharded) return shards.changeTenant(args);
    return runStep(CHANGE_TENANT, [CHANGE_TENANT_NAME, ...args]);
  }

  // --- what the log has run --------------------------------------------------------------------

  /** A tenant's writes in an entry have spent these units, whichever node they came from. */
  recordWork(id: TenantId, units: number): void {
    this.#activityOf(id)?.share.pauseAfter(units / UNITS_PER_MS, this.#now);
  }

  count(id: TenantId, event: CountedEvent): void {
    const activity = this.#activityOf(id);
    if (activity !== undefined) activity.statistics.events[event]++;
  }
}
