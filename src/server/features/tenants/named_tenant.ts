import type { Bytes } from "../../../base/bytes.ts";
import type { RunnableCommand } from "../../../commands/command.ts";
import type { NodeView } from "../../../commands/local_context.ts";
import { resolve } from "../../../commands/table.ts";
import { settingOf, slowLogLength } from "../../../commands/tenant_admin/parameters.ts";
import { limitError, RATE_EXCEEDED, TENANT_REMOVED } from "../../../commands/tenants/limits.ts";
import { tenantPermission } from "../../../commands/tenants/permissions.ts";
import { BACKGROUND_CHECK_MS } from "../../../constants.ts";
import { ErrorReply, type Reply } from "../../../resp/reply.ts";
import type { TenantId } from "../../../storage/databases.ts";
import type { Credential, TenantDefinition } from "../../../storage/metadata/tenants.ts";
import { type TenantTraits, traitsOf } from "../../../storage/tenant_traits.ts";
import type { Verdict } from "../../admission/rule.ts";
import type { ClientTenant } from "../../clients/client_tenant.ts";
import type { ClientRequest } from "../../clients/request.ts";
import type { Session } from "../../clients/session.ts";
import { Wait } from "../../clients/wait_queue.ts";
import type { LoopOptions } from "../../options.ts";
import type { TenantActivity } from "./activity.ts";
import type { TenantShare } from "./share.ts";
import { tenantView, type TenantViewOptions } from "./view.ts";

const RATE_WAIT = new Wait("a proxy's repeated request exceeds the tenant's max-rate");
/** An ACL user needs these permissions for the parameters of a tenant's source. */
const CONFIG_REQUESTS = [["config", "get", "masterauth"], ["config", "set", "masterauth", ""]];

/** How a client has entered a named tenant. Shards send this to each other. */
export interface TenantLogin {
  readonly tenant: TenantId;
  readonly name: Bytes;
  /** Absent for an administrator, after TENANT USE. */
  readonly credential?: Credential;
}

/** How another shard finds a client's tenant; undefined for the default tenant. */
export function loginOf({ id, name, credential }: ClientTenant): TenantLogin | undefined {
  return name === "" ? undefined : { tenant: id, name, credential };
}

export interface NamedTenantOptions
  extends TenantViewOptions, Pick<LoopOptions, "metadata" | "clock" | "deadlines" | "limits"> {
  /** Undefined for a removed tenant. */
  readonly activityOf: (id: TenantId) => TenantActivity | undefined;
  /** The shares with commands in progress, or with waiting sessions. */
  readonly busy: Set<TenantShare>;
  /** Makes sure that the current iteration of the event loop ends with `Tenants.endTurn`. */
  readonly scheduleOutput: () => void;
}

/** A named tenant has permissions, limits, a share of the loop, and its own statistics. */
export class NamedTenant implements ClientTenant {
  readonly id: TenantId;
  readonly name: Bytes;
  readonly traits: TenantTraits;
  readonly credential: Credential | undefined;
  readonly #options: NamedTenantOptions;
  readonly #now = (): number => this.#options.clock.monotonicMs();

  constructor({ tenant, name, credential }: TenantLogin, options: NamedTenantOptions) {
    this.id = tenant;
    this.name = name;
    this.traits = traitsOf(tenant);
    this.credential = credential;
    this.#options = options;
  }

  /** Undefined if the tenant was removed or replaced, or the password revoked. */
  get #definition(): TenantDefinition | undefined {
    const { tenants } = this.#options.metadata;
    const found = this.credential
      ? tenants.withHash(this.credential.hash)
      : tenants.find(this.name);
    return found?.id === this.id ? found : undefined;
  }

  get isValid(): boolean {
    return this.#definition !== undefined;
  }

  get replacedAt(): number {
    return this.#definition?.replacedAt ?? 0;
  }

  viewOf(node: NodeView, session: Session): NodeView {
    const activity = this.#options.activityOf(this.id)!;
    const isAdministrator = this.credential === undefined &&
      CONFIG_REQUESTS.every((argv) => this.#userRefusal(session, argv) === undefined);
    return activity.views[isAdministrator ? "administrator" : "tenant"] ??= tenantView(
      this.#options,
      node,
      activity,
      isAdministrator,
    );
  }

  openStream(): (() => void) | ErrorReply {
    const activity = this.#options.activityOf(this.id);
    if (activity === undefined) return TENANT_REMOVED;
    const refusal = activity.admitConnection();
    if (refusal !== undefined) return refusal;
    activity.streams++;
    return () => activity.streams--;
  }

  release(session: Session): void {
    this.#options.activityOf(this.id)?.connections.delete(session);
  }

  refusal(command: RunnableCommand, argv: readonly Bytes[]): ErrorReply | undefined {
    return permissionRefusal(this, command, argv);
  }

  /** Checks a request against the tenant's permissions, its rate and its share of the node. */
  check(request: ClientRequest): Verdict {
    const refusal = this.#requestRefusal(request);
    if (refusal === undefined) return this.#delay(request) ?? "run";
    // Delay instead of rejecting a proxy's repeated request, which another node may have admitted.
    const { attempt } = request.session;
    const isRepeated = attempt?.isRestoring || attempt?.isRepeated;
    if (!isRepeated || !refusal.text.startsWith(RATE_EXCEEDED)) return refusal;
    this.#options.clock.after(BACKGROUND_CHECK_MS, () => request.session.resume());
    return RATE_WAIT;
  }

  #requestRefusal({ session, command, argv }: ClientRequest): ErrorReply | undefined {
    const { deadlines } = this.#options;
    const tenant = this.#definition;
    if (tenant === undefined) return TENANT_REMOVED;
    let refusal = this.refusal(command, argv);
    if (this.credential === undefined && tenantPermission(command) === "administrator") {
      refusal ??= this.#userRefusal(session, argv);
    }
    // Commands such as MULTI and SELECT are exempt from `max-rate`, because rejecting one would
    // change the meaning of the client's next commands.
    if (refusal !== undefined || !isRateLimited(this, session, command, argv)) return refusal;
    // Reject a transaction only at its first command. Its other commands still use up tokens, which
    // later requests then lack.
    if (session.transaction?.commands.length) return undefined;
    const { rate } = this.#options.activityOf(tenant.id)!;
    if (!rate.isExceeded(tenant.limits["max-rate"], deadlines.nowMs)) return undefined;
    return limitError(RATE_EXCEEDED, tenant, "max-rate");
  }

  /** TENANT USE must not give an ACL user the administrative commands that its rules deny. */
  #userRefusal({ user }: Session, argv: readonly Bytes[]): ErrorReply | undefined {
    const { access } = this.#options.connections;
    const sender = { user, restriction: access.restrictionOf(user) };
    return access.refusal(sender, resolve(argv) as RunnableCommand, argv, /* db */ 0);
  }

  /** Makes a request wait for its tenant's deliveries or share; undefined if it need not wait. */
  #delay(request: ClientRequest): Wait | undefined {
    const wait = this.#options.connections.deliveries.delay(request);
    if (wait !== undefined) return wait;
    const { session, command: { path, name } } = request;
    const { share } = this.#options.activityOf(this.id)!;
    const isLocal = name !== "exec" && (path === "local" || session.transaction !== undefined);
    this.#options.busy.add(share);
    return share.delay(session, isLocal, this.#options.deadlines.nowMs);
  }

  admitted({ session, command, argv, bytes }: ClientRequest): void {
    const activity = this.#options.activityOf(this.id);
    if (activity === undefined) return;
    // This is only an estimate of the cost, so the first argument is taken for the key.
    const isIndexed = command.path === "write" && argv.length > 2 &&
      this.#options.metadata.search.covering(session.db, argv[1]).length > 0;
    activity.share.recordAdmission(session, bytes, isIndexed);
    // Only the end of a turn renews the share, and a command that begins to wait requests none.
    this.#options.scheduleOutput();
    if (isRateLimited(this, session, command, argv)) activity.rate.takeToken();
  }

  /** Records a completed command in the statistics, the share and the slow log. */
  ran(
    session: Session,
    command: RunnableCommand,
    argv: readonly Bytes[],
    durationMs: number,
    reply: Reply,
  ): void {
    const activity = this.#options.activityOf(this.id);
    if (activity === undefined) return;
    const { tenant, share, statistics, slowLog } = activity;
    activity.commands++;
    statistics.recordCall(command, durationMs, reply);
    share.recordDuration(durationMs);
    share.pauseAfter(durationMs, this.#now);
    const slowUs = Number(settingOf(tenant, "slowlog-log-slower-than"));
    if (slowUs < 0 || durationMs * 1000 < slowUs || command.name === "exec") return;
    const { clock, limits } = this.#options;
    slowLog.keep(session, argv, Math.round(durationMs * 1000), clock.wallMs(), {
      entriesMax: slowLogLength(tenant),
      argvLimits: limits.slowLogArguments,
    });
  }

  rejected(session: Session, command: RunnableCommand | undefined, reply: ErrorReply): void {
    const activity = this.#options.activityOf(this.id);
    if (activity === undefined) return;
    activity.rejected++;
    activity.statistics.recordRejection(command, reply);
    if (command === undefined || !reply.text.startsWith("NOPERM")) return;
    const { access } = this.#options.connections;
    const username = activity.tenant.name;
    access.logRefusal(session, { reason: "command", object: command.name, username });
  }
}

const EXEMPT_FROM_RATE = /^(auth|hello|select|multi|discard|watch|unwatch|reset|quit|replconf)$/;
/** The commands with which a proxy restores the state of a connection. */
const RESTORES_CONNECTION = /^(client\|(?!list|kill).*|[ps]?subscribe|monitor|readonly)$/;

/** Whether `max-rate` applies. It never does to an administrator. */
function isRateLimited(
  { credential }: ClientTenant,
  { attempt }: Session,
  command: RunnableCommand,
  argv: readonly Bytes[],
): boolean {
  const { path, name } = command;
  // A repeated blocking command was already counted when it first blocked.
  if (attempt?.isRepeated && command.path !== "local" && command.waiting?.mayWait(argv)) {
    return false;
  }
  if (attempt?.isRestoring && RESTORES_CONNECTION.test(name)) return false;
  return credential !== undefined && (path !== "local" || !EXEMPT_FROM_RATE.test(name));
}

/** The error if a tenant's client may not run a command. */
function permissionRefusal(
  tenant: ClientTenant,
  command: RunnableCommand,
  argv: readonly Bytes[],
): ErrorReply | undefined {
  const permission = tenantPermission(command) ?? "none";
  if (permission === "none" || (permission === "administrator" && tenant.credential)) {
    return new ErrorReply(
      `NOPERM Tenant '${tenant.name}' has no permissions to run the '${command.name}' command: ` +
        "it needs an administrator's password",
    );
  }
  if (permission === "read") return undefined;
  if (tenant.credential?.isReadOnly && !(command.path === "write" && command.onlyReads?.(argv))) {
    return new ErrorReply(
      `NOPERM A read-only password has no permissions to run the '${command.name}' command`,
    );
  }
  if (command.name !== "idempotent") return undefined;
  const inner = resolve(argv.slice(3));
  // IDEMPOTENT itself rejects an invalid command and a nested IDEMPOTENT.
  if (inner instanceof ErrorReply || inner.name === "idempotent") return undefined;
  return permissionRefusal(tenant, inner, argv.slice(3));
}
