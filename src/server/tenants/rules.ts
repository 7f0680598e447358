import type { Bytes } from "../../base/bytes.ts";
import type { RunnableCommand } from "../../commands/command.ts";
import type { NodeView } from "../../commands/local_context.ts";
import { settingOf, slowLogLength } from "../../commands/tenant_admin/parameters.ts";
import { limitError, RATE_EXCEEDED, TENANT_REMOVED } from "../../commands/tenants/limits.ts";
import type { ErrorReply, Reply } from "../../resp/reply.ts";
import type { TenantId } from "../../storage/databases.ts";
import type { AccessControl } from "../clients/access_control.ts";
import type { TenantObserver } from "../clients/answers.ts";
import type { ClientRequest } from "../clients/request.ts";
import type { Session } from "../clients/session.ts";
import type { LoopOptions } from "../options.ts";
import type { TenantActivity } from "./activity.ts";
import { permissionRefusal } from "./permissions.ts";
import type { TenantShare } from "./share.ts";
import { tenantView, type TenantViewOptions } from "./view.ts";

/** How a tenant treats the requests of its clients. */
export interface TenantRules extends TenantObserver {
  /** Returns a request as it may run, true if it was rejected, or false if it must wait. */
  permitted(request: ClientRequest): ClientRequest | boolean;
  /** A permitted request has passed all other checks, and has begun. */
  admitted(request: ClientRequest): void;
  /** What the local commands of a session see of `node`. */
  viewOf(session: Session, node: NodeView): NodeView;
}

/** The default tenant has users in place of limits. It sees the whole node, and its statistics. */
export function defaultTenantRules(access: Pick<AccessControl, "checked">): TenantRules {
  return {
    permitted: (request) => access.checked(request),
    admitted() {},
    ran() {},
    rejected() {},
    viewOf: (_session, node) => node,
  };
}

export interface NamedTenantRulesOptions
  extends TenantViewOptions, Pick<LoopOptions, "metadata" | "clock" | "deadlines" | "limits"> {
  /** Undefined for a removed tenant. */
  readonly activityOf: (id: TenantId) => TenantActivity | undefined;
  /** Requests another turn of the loop. */
  readonly schedule: () => void;
}

/** Each other tenant has permissions, limits, a share of the loop, and its own statistics. */
export class NamedTenantRules implements TenantRules {
  readonly #options: NamedTenantRulesOptions;
  /** The shares with commands in progress, or with waiting sessions. */
  readonly #busy = new Set<TenantShare>();
  readonly #now = (): number => this.#options.clock.monotonicMs();

  constructor(options: NamedTenantRulesOptions) {
    this.#options = options;
  }

  viewOf(session: Session, node: NodeView): NodeView {
    const activity = this.#options.activityOf(session.tenant)!;
    return activity.view ??= tenantView(this.#options, node, activity);
  }

  permitted(request: ClientRequest): ClientRequest | boolean {
    const refusal = this.#refusal(request);
    if (refusal === undefined) return this.#holdsBack(request) ? false : request;
    return this.#options.connections.answers.reject(request.session, request.command, refusal);
  }

  #refusal({ session, command, argv }: ClientRequest): ErrorReply | undefined {
    const { connections: { access }, deadlines } = this.#options;
    const login = session.login!;
    const tenant = access.tenantOf(login);
    if (tenant === undefined) return TENANT_REMOVED;
    const refusal = permissionRefusal(login, command, argv);
    // A client whose MULTI or SELECT is refused would run its next commands in the wrong way.
    if (refusal !== undefined || !isRated(session, command)) return refusal;
    // A transaction is refused at its first command or not at all. Later commands pay for it.
    if (session.transaction?.commands.length) return undefined;
    const { rate } = this.#options.activityOf(tenant.id)!;
    if (!rate.isExceeded(tenant.limits["max-rate"], deadlines.nowMs)) return undefined;
    return limitError(RATE_EXCEEDED, tenant, "max-rate");
  }

  /** Whether a request must wait for its tenant's share. Its session is then resumed. */
  #holdsBack(request: ClientRequest): boolean {
    if (this.#options.connections.deliveries.holdsBack(request)) return true;
    const { session, command: { path, name } } = request;
    const { share } = this.#options.activityOf(session.tenant)!;
    const isLocal = name !== "exec" && (path === "local" || session.transaction !== undefined);
    this.#busy.add(share);
    return share.holdsBack(session, isLocal, this.#options.deadlines.nowMs);
  }

  admitted({ session, command, argv, bytes }: ClientRequest): void {
    const activity = this.#options.activityOf(session.tenant);
    if (activity === undefined) return;
    const isIndexed = command.path === "write" && argv.length > 2 &&
      this.#options.metadata.search.of(session.db).some((index) => index.covers(argv[1]));
    activity.share.admitted(session, bytes, isIndexed);
    if (isRated(session, command)) activity.rate.count();
  }

  /** A turn of the loop ends: each tenant gets its next share. */
  endTurn(): void {
    if (this.#busy.size === 0) return;
    const { deadlines, schedule } = this.#options;
    for (const share of [...this.#busy]) {
      if (share.endTurn(deadlines.nowMs)) schedule();
      if (share.isIdle) this.#busy.delete(share);
    }
  }

  ran(
    session: Session,
    command: RunnableCommand,
    argv: readonly Bytes[],
    durationMs: number,
    reply: Reply,
  ): void {
    const activity = this.#options.activityOf(session.tenant);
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
    const activity = this.#options.activityOf(session.tenant);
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
}

const UNRATED = /^(auth|hello|select|multi|discard|watch|unwatch|reset|quit)$/;

/** Whether `max-rate` applies. It never does to an administrator. */
function isRated({ login }: Session, { path, name }: RunnableCommand): boolean {
  return login?.credential !== undefined && (path !== "local" || !UNRATED.test(name));
}
