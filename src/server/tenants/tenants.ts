import type { Bytes } from "../../base/bytes.ts";
import type { Task } from "../../base/deadlines.ts";
import type { Consistency } from "../../commands/client_view.ts";
import type { RunnableCommand } from "../../commands/command.ts";
import { WRONG_PASSWORD } from "../../commands/connection/hello_auth_select.ts";
import type { CountedEvent } from "../../commands/data_context.ts";
import { readCommand } from "../../commands/define.ts";
import type { NodeView } from "../../commands/local_context.ts";
import { CHANGE_TENANT, noSuchTenant, TENANT_NAME } from "../../commands/tenant_admin/change.ts";
import { settingOf, slowLogLength } from "../../commands/tenant_admin/parameters.ts";
import { limitError, RATE_EXCEEDED, TENANT_REMOVED } from "../../commands/tenants/limits.ts";
import type { TenantsView, TenantUsage } from "../../commands/tenants/view.ts";
import { UNITS_PER_MS } from "../../commands/tenants/work.ts";
import { ErrorReply, OK, type Reply } from "../../resp/reply.ts";
import type { TenantId } from "../../storage/databases.ts";
import type { Tenant, TenantsTable } from "../../storage/metadata/tenants.ts";
import type { TenantObserver } from "../clients/answers.ts";
import { InnerSession, type Submit } from "../clients/inner_session.ts";
import type { Session } from "../clients/session.ts";
import { argumentsBytes } from "../entries/batch.ts";
import type { LoopOptions } from "../options.ts";
import type { Shards } from "../shards/shards.ts";
import { TenantActivity } from "./activity.ts";
import { permissionRefusal } from "./permissions.ts";
import type { TenantShare } from "./share.ts";
import { tenantView, type TenantViewOptions } from "./view.ts";

/** A read without effect: after it, this node knows all earlier changes of tenants. */
const CATCH_UP = readCommand("tenant", 1, () => OK, { isStep: true });

export interface TenantsOptions
  extends TenantViewOptions, Pick<LoopOptions, "metadata" | "clock" | "deadlines" | "limits"> {
  readonly shards: Pick<Shards, "table" | "changeTenant">;
  readonly submit: Submit;
  /** Requests another turn of the loop. */
  readonly schedule: () => void;
}

/** The clients of tenants on this node: their logins, limits and metrics. See README.md. */
export class Tenants implements TenantsView, TenantObserver {
  readonly table: TenantsTable;
  readonly #options: TenantsOptions;
  readonly #activities = new Map<TenantId, TenantActivity>();
  /** The shares with commands in progress, or with waiting sessions. */
  readonly #busy = new Set<TenantShare>();
  /** Requests a turn at the end of a pause. */
  readonly #waking: Task;
  readonly #now = (): number => this.#options.clock.monotonicMs();

  constructor(options: TenantsOptions) {
    const { metadata, connections, deadlines, schedule } = this.#options = options;
    this.table = metadata.tenants;
    connections.access.listeners.add(() => this.#changed());
    this.#waking = deadlines.add(() => {
      if (this.#busy.size > 0) schedule();
      return Infinity;
    });
  }

  #changed(): void {
    const { hubs } = this.#options.connections.channels;
    for (const [id, activity] of this.#activities) {
      const tenant = this.table.withId(id);
      if (tenant !== undefined) activity.tenant = tenant;
      else if (this.#activities.delete(id)) hubs.delete(id);
    }
  }

  /** Undefined for the default tenant, and a removed one. */
  #activityOf(id: TenantId): TenantActivity | undefined {
    let activity = this.#activities.get(id);
    if (activity !== undefined) return activity;
    const tenant = this.table.withId(id);
    if (tenant !== undefined) this.#activities.set(id, activity = new TenantActivity(tenant));
    return activity;
  }

  /** What the local commands of a tenant's session see in place of `node`. */
  viewOf(session: Session, node: NodeView): NodeView {
    const activity = this.#activityOf(session.tenant)!;
    return activity.view ??= tenantView(this.#options, node, activity);
  }

  // --- AUTH and TENANT -------------------------------------------------------------------------

  login(session: Session, user: Bytes, password: Bytes): ReturnType<TenantsView["login"]> {
    const enter = () => this.#enter(session, user, password);
    if (this.#options.connections.access.loginOf(password) !== undefined) return enter();
    // Another node may have just issued the password.
    return this.catchUp().then((error) => error ?? enter());
  }

  #enter(session: Session, user: Bytes, password: Bytes): ErrorReply | undefined {
    const { access } = this.#options.connections;
    const login = access.loginOf(password);
    if (login === undefined || (user !== "default" && user !== login.name)) {
      access.note(session, { reason: "auth", object: "AUTH", username: user });
      return WRONG_PASSWORD;
    }
    if (session.closed) return undefined;
    const activity = this.#activityOf(login.tenant)!;
    const { connections } = activity;
    const refusal = connections.has(session) ? undefined : activity.admitConnection();
    if (refusal !== undefined) {
      session.close();
      return refusal;
    }
    session.enter(login);
    session.authenticated = true;
    session.user = "default";
    connections.add(session);
    session.uncount = () => connections.delete(session);
    return undefined;
  }

  /** Counts an event stream among a tenant's connections, until the result is called. */
  openStream(id: TenantId): (() => void) | ErrorReply {
    const activity = this.#activityOf(id);
    if (activity === undefined) return TENANT_REMOVED;
    const refusal = activity.admitConnection();
    if (refusal !== undefined) return refusal;
    activity.streams++;
    return () => activity.streams--;
  }

  async use(session: Session, name: Bytes): Promise<Reply> {
    const error = await this.catchUp(session.consistency);
    const tenant = this.table.find(name);
    if (error !== undefined || tenant === undefined) return error ?? noSuchTenant(name);
    session.enter({ tenant: tenant.id, name });
    return OK;
  }

  async list(session: Session): Promise<readonly Tenant[] | ErrorReply> {
    return await this.catchUp(session.consistency) ?? [...this.table.all];
  }

  /** Resolves once this node has applied what a read at this level would see, or to the error. */
  async catchUp(consistency: Consistency = "linearizable"): Promise<ErrorReply | undefined> {
    const inner = new InnerSession(this.#options.submit, 0, this.#now());
    inner.consistency = consistency;
    const [reply] = await inner.run([[CATCH_UP, ["dbsize"]]]);
    return reply instanceof ErrorReply ? reply : undefined;
  }

  usage({ id }: Tenant): TenantUsage {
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

  async change(words: readonly Bytes[]): Promise<Reply> {
    const { shards, group: { versions, runStep } } = this.#options;
    if (shards.table.isSharded) return shards.changeTenant(words);
    const argv = [TENANT_NAME, ...words];
    return await versions.refusalInTime(CHANGE_TENANT, argv) ?? runStep(CHANGE_TENANT, argv);
  }

  // --- admission -------------------------------------------------------------------------------

  /** The error for a request of a tenant's session; undefined if it may run or wait. */
  refusal(
    session: Session,
    command: RunnableCommand,
    argv: readonly Bytes[],
  ): ErrorReply | undefined {
    const { connections: { access }, deadlines } = this.#options;
    const login = session.login!;
    const tenant = access.tenantOf(login);
    if (tenant === undefined) return TENANT_REMOVED;
    const refusal = permissionRefusal(login, command, argv);
    // A client whose MULTI or SELECT is refused would run its next commands in the wrong way.
    if (refusal !== undefined || !isRated(session, command)) return refusal;
    // A transaction is refused at its first command or not at all. Later commands pay for it.
    if (session.transaction?.commands.length) return undefined;
    const { rate } = this.#activityOf(tenant.id)!;
    if (!rate.isExceeded(tenant.limits["max-rate"], deadlines.nowMs)) return undefined;
    return limitError(RATE_EXCEEDED, tenant, "max-rate");
  }

  /** Whether such a request must wait for its tenant's share. Its session is then resumed. */
  holdsBack(session: Session, { path, name }: RunnableCommand): boolean {
    if (this.#options.connections.deliveries.holdsBack(session, name)) return true;
    const { share } = this.#activityOf(session.tenant)!;
    const isLocal = name !== "exec" && (path === "local" || session.transaction !== undefined);
    this.#busy.add(share);
    const mustWait = share.holdsBack(session, isLocal, this.#options.deadlines.nowMs);
    if (mustWait && share.pausedUntilMs > this.#options.deadlines.nowMs) this.#options.schedule();
    return mustWait;
  }

  admitted(session: Session, command: RunnableCommand, argv: readonly Bytes[]): void {
    const activity = this.#activityOf(session.tenant);
    if (activity === undefined) return;
    const isIndexed = command.path === "write" && argv.length > 2 &&
      this.#options.metadata.search.of(session.db).some((index) => index.covers(argv[1]));
    activity.share.admitted(session, argumentsBytes(argv), isIndexed);
    if (isRated(session, command)) activity.rate.count();
  }

  /** A turn of the loop ends: each tenant gets its next share. */
  endTurn(): void {
    if (this.#busy.size === 0) return;
    const { deadlines, schedule } = this.#options;
    let dueMs = Infinity;
    for (const share of [...this.#busy]) {
      if (share.endTurn(deadlines.nowMs)) schedule();
      if (share.isIdle) this.#busy.delete(share);
      else if (share.pausedUntilMs > deadlines.nowMs) dueMs = Math.min(dueMs, share.pausedUntilMs);
    }
    if (dueMs !== Infinity) deadlines.move(this.#waking, dueMs);
  }

  // --- what has run ----------------------------------------------------------------------------

  ran(
    session: Session,
    command: RunnableCommand,
    argv: readonly Bytes[],
    durationMs: number,
    reply: Reply,
  ): void {
    const activity = this.#activityOf(session.tenant);
    if (activity === undefined) return;
    const { tenant, share, statistics, slowLog } = activity;
    activity.commands++;
    statistics.ran(command, durationMs, reply);
    share.ran(durationMs);
    share.pauseAfter(durationMs, this.#now);
    const slowUs = Number(settingOf(tenant, "slowlog-log-slower-than"));
    if (slowUs < 0 || durationMs * 1000 < slowUs || command.name === "exec") return;
    const { clock, limits } = this.#options;
    slowLog.keep(session, argv, Math.round(durationMs * 1000), clock.wallMs(), {
      entriesMax: slowLogLength(tenant),
      words: limits.slowLogWords,
    });
  }

  rejected(session: Session, command: RunnableCommand | undefined, reply: ErrorReply): void {
    const activity = this.#activityOf(session.tenant);
    if (activity === undefined) return;
    activity.rejected++;
    activity.statistics.rejected(command, reply);
    if (command === undefined || !reply.text.startsWith("NOPERM")) return;
    const username = activity.tenant.name;
    this.#options.connections.access.note(session, {
      reason: "command",
      object: command.name,
      username,
    });
  }

  /** A tenant's writes in an entry have spent these units, whichever node they came from. */
  worked(id: TenantId, units: number): void {
    this.#activityOf(id)?.share.pauseAfter(units / UNITS_PER_MS, this.#now);
  }

  count(id: TenantId, event: CountedEvent): void {
    const activity = this.#activityOf(id);
    if (activity !== undefined) activity.statistics.events[event]++;
  }
}

const UNRATED = /^(auth|hello|select|multi|discard|watch|unwatch|reset|quit)$/;

/** Whether `max-rate` applies. It never does to an administrator. */
function isRated({ login }: Session, { path, name }: RunnableCommand): boolean {
  return login?.credential !== undefined && (path !== "local" || !UNRATED.test(name));
}
