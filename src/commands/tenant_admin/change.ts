import { ALL_WHOLE, blockOf, BLOCKS } from "../../base/placement.ts";
import type { Bytes } from "../../base/bytes.ts";
import { TENANTS_MAX } from "../../constants.ts";
import { err, type ErrorReply, OK, type Reply } from "../../resp/reply.ts";
import { SINCE } from "../../state_versions.ts";
import { TENANT_IDS_MAX, type TenantId, tenantOf } from "../../storage/databases.ts";
import { restartPositions } from "../../storage/metadata/stays.ts";
import type { TenantDefinition } from "../../storage/metadata/tenants.ts";
import type { DataCommand } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { errQuoting, quotedStart } from "../help.ts";
import { since } from "../since.ts";
import { DEFAULT_LIMITS } from "../tenants/limits.ts";
import { resetsLevel } from "./parameters.ts";

/** The name of the log command that changes a tenant. No client can send it. */
export const CHANGE_TENANT_NAME = "\0tenant";
/** The setting that holds the most recently assigned tenant id. */
export const LAST_TENANT_ID_SETTING = "\0last-tenant";
/** The maximum number of passwords that a tenant may have at a time. */
const CREDENTIALS_MAX = 16;

type Step = (context: DataContext, tenant: TenantDefinition, args: readonly Bytes[]) => Reply;

/** The steps that change an existing tenant. */
const STEPS: Readonly<Record<string, Step>> = { set, rotate, revoke, remove, replace };

/** `CHANGE_TENANT_NAME step tenant arg …`. `tenant` is a name, or `#` and an id. */
export const CHANGE_TENANT: DataCommand = since(SINCE.tenants, {
  name: "tenant",
  arity: -3,
  path: "write",
  refusedOnReplica: false,
  isStep: true,
  run(context, [, step, name, ...args]) {
    const { tenants } = context;
    if (step === "add") return add(context, name, args);
    const tenant = name[0] === "#" ? tenants.withId(Number(name.slice(1))) : tenants.find(name);
    return tenant === undefined ? noSuchTenant(name) : STEPS[step](context, tenant, args);
  },
});

export function noSuchTenant(name: Bytes): ErrorReply {
  return errQuoting(`No such tenant '${quotedStart(name)}': balsa tenant list shows all`);
}

/** `add name hash (parameter value) …` */
function add(context: DataContext, name: Bytes, [hash, ...pairs]: readonly Bytes[]): Reply {
  const tenants = context.tenants;
  const settings = context.settings!;
  if (context.isReplica && context.version < SINCE.tenantReplication) {
    return err("A cluster that follows another server has no tenants: run REPLICAOF NO ONE first");
  }
  if (tenants.find(name) !== undefined) {
    return err(`Tenant '${name}' already exists: balsa tenant rotate gives it a new password`);
  }
  if (tenants.size >= TENANTS_MAX) {
    return err(`A cluster has at most ${TENANTS_MAX} tenants: remove one first`);
  }
  const id = nextId(context);
  if (id > TENANT_IDS_MAX) return err(`A cluster can add at most ${TENANT_IDS_MAX} tenants in all`);
  settings.set(LAST_TENANT_ID_SETTING, String(id));
  const credentials = [{ hash, isReadOnly: false }];
  return set(context, { id, name, credentials, limits: DEFAULT_LIMITS, settings: {} }, pairs);
}

/** The next id whose slots are free, so that a new tenant is whole, and moves without others. */
function nextId({ tenants, settings, ops, version }: DataContext): TenantId {
  let id = Number(settings!.find(LAST_TENANT_ID_SETTING) ?? 0) + 1;
  if (id < BLOCKS || version < SINCE.wholeTenants) return id;
  const { placement = ALL_WHOLE } = ops.shards.state.roster;
  const inUse = Array.from(tenants.all, (each) => blockOf(placement, each.id));
  const taken = new Set([0, ...placement.spread, ...inUse]);
  while (taken.size < BLOCKS && taken.has(blockOf(placement, id))) id++;
  return id;
}

/** `set tenant (parameter value) …`, with limits and settings in their canonical forms. */
function set(context: DataContext, tenant: TenantDefinition, pairs: readonly Bytes[]): Reply {
  let { limits, settings } = tenant;
  for (let at = 0; at < pairs.length; at += 2) {
    const name = pairs[at];
    const value = pairs[at + 1];
    if (Object.hasOwn(limits, name)) limits = { ...limits, [name]: Number(value) };
    else if (!resetsLevel(name, value)) settings = { ...settings, [name]: value };
    else settings = Object.fromEntries(Object.entries(settings).filter(([each]) => each !== name));
  }
  return store(context, { ...tenant, limits, settings });
}

/** `rotate tenant hash [readonly] [keep]` */
function rotate(
  context: DataContext,
  tenant: TenantDefinition,
  [hash, ...options]: readonly Bytes[],
): Reply {
  const isReadOnly = options.includes("readonly");
  const keptCredentials = tenant.credentials
    .filter((each) => options.includes("keep") || each.isReadOnly !== isReadOnly);
  if (keptCredentials.length >= CREDENTIALS_MAX) {
    return err(`A tenant has at most ${CREDENTIALS_MAX} passwords: revoke the old ones first`);
  }
  return store(context, { ...tenant, credentials: [...keptCredentials, { hash, isReadOnly }] });
}

/**
 * `revoke tenant old|readonly`. "old" keeps only the newest password and the newest read-only one.
 * Returns the number of revoked passwords.
 */
function revoke(context: DataContext, tenant: TenantDefinition, [which]: readonly Bytes[]): Reply {
  const credentials = tenant.credentials.filter(({ isReadOnly }, at, all) =>
    which === "old"
      ? all.findLastIndex((each) => each.isReadOnly === isReadOnly) === at
      : !isReadOnly
  );
  store(context, { ...tenant, credentials });
  return tenant.credentials.length - credentials.length;
}

/** `remove tenant` */
function remove(context: DataContext, { id, name }: TenantDefinition): Reply {
  deleteData(context, id);
  context.tenants.delete(name);
  return OK;
}

/** `replace tenant source`: the tenant takes the id of the source, and so all its data. */
function replace(context: DataContext, tenant: TenantDefinition, [name]: readonly Bytes[]): Reply {
  const source = context.tenants.find(name);
  if (source === undefined) return noSuchTenant(name);
  if (source === tenant) return err("A tenant cannot replace itself");
  // The tenant would otherwise follow that server with its own, unrelated, `masterauth`.
  if (context.sources!.isFollowing(source.id)) {
    return err(`Tenant '${name}' follows another server: run REPLICAOF NO ONE there first`);
  }
  deleteData(context, tenant.id);
  context.tenants.delete(name);
  restartPositions(context, source.id);
  return store(context, { ...tenant, id: source.id, replacedAt: context.ops.applied.index + 1 });
}

/** Deletes everything that a removed tenant has stored. */
export function deleteData(context: DataContext, id: TenantId): void {
  const { ops, scripting, idempotency, held, sources, streams } = context;
  sources!.delete(id);
  streams!.delete(id);
  ops.deleteTenant(id);
  held?.flush((db) => tenantOf(db) === id);
  scripting!.deleteTenant(id);
  idempotency!.clear(id);
}

function store({ tenants }: DataContext, tenant: TenantDefinition): Reply {
  tenants.set(tenant.name, tenant);
  return OK;
}
