import { AssertionError } from "../../../base/assert.ts";
import type { Bytes } from "../../../base/bytes.ts";
import type { AclView } from "../../../commands/acl/log_view.ts";
import { defaultUser } from "../../../commands/acl/user.ts";
import type { ClientView } from "../../../commands/client_view.ts";
import type { ConfigStore } from "../../../commands/config/store.ts";
import type { NodeView } from "../../../commands/local_context.ts";
import type { PubSubView } from "../../../commands/pubsub/view.ts";
import {
  maySet,
  settingOf,
  shownValue,
  sourceSettingNamed,
} from "../../../commands/tenant_admin/parameters.ts";
import { DATABASE_COUNT } from "../../../constants.ts";
import { ErrorReply } from "../../../resp/reply.ts";
import { tenantOf } from "../../../storage/databases.ts";
import type { Session } from "../../clients/session.ts";
import { proxiedRoleOf, roleOf } from "../../cluster/role.ts";
import { type TenantActivity, TenantStatistics } from "./activity.ts";
import { formatTenantInfo, type TenantInfoSources } from "./info.ts";

export interface TenantViewOptions extends TenantInfoSources {
  readonly config: Pick<ConfigStore, "check">;
}

/**
 * The node as the local commands of a tenant see it. It names every member of NodeView, so a new
 * one does not compile until it is scoped, shared or refused here. An administrator, after TENANT
 * USE, also has the parameters of the tenant's source.
 */
export function tenantView(
  options: TenantViewOptions,
  node: NodeView,
  activity: TenantActivity,
  isAdministrator: boolean,
): NodeView {
  const { id } = activity.tenant;
  const { group } = options;
  const sourceValue = (name: Bytes) => {
    if (/^(replicaof|slaveof)$/i.test(name)) return group.sources.table.of(id).address;
    const setting = sourceSettingNamed(name);
    return setting && settingOf(activity.tenant, setting);
  };
  const isOwn = (client?: ClientView) => client !== undefined && tenantOf(client.db) === id;
  return {
    // The tenant's own.
    databaseCount: DATABASE_COUNT,
    passwordRequired: true,
    slowLog: activity.slowLog,
    get acl() {
      return aclOf(node);
    },
    get pubsub() {
      return pubsubOf(options, node, activity);
    },
    clients: () => [...node.clients()].filter(isOwn),
    client: (client) => isOwn(node.client(client)) ? node.client(client) : undefined,
    unblockClient: async (client, reply) =>
      isOwn(node.client(client)) && await node.unblockClient(client, reply),
    info: (sections, asker) => {
      const sectionOf = (name: string): Bytes => node.info([name], { ...asker, tenant: id });
      return formatTenantInfo(sections, options, sectionOf, activity);
    },
    configGet: (pattern) =>
      node.configGet(pattern).flatMap(([name, value]) => {
        const shown = shownValue(activity.tenant, name, value) ??
          (isAdministrator ? sourceValue(name) : undefined);
        return shown === undefined ? [] : [[name, shown] as const];
      }),
    configSet: (pairs) => configSet(options, node, activity, { pairs, isAdministrator }),
    configResetStat: () => void (activity.statistics = new TenantStatistics()),
    get role() {
      return roleOf(group, id);
    },
    get proxiedRole() {
      return proxiedRoleOf(group, id);
    },
    follow: (address) => group.sources.follow(id, address),
    pauseClients: (timeoutMs, mode) => node.pauseClients(timeoutMs, mode, id),

    // These find the tenant from the client's database.
    search: node.search,
    sentinel: node.sentinel,
    tracking: node.tracking,
    clientsElsewhere: (asker, argv) => node.clientsElsewhere(asker, argv),
    monitor: (client) => node.monitor(client),
    replicate: (...request) => node.replicate(...request),
    configureReplica: (...request) => node.configureReplica(...request),
    waitForReplicas: (...wait) => node.waitForReplicas(...wait),

    // Shared by all tenants.
    tenants: node.tenants,
    cluster: node.cluster,
    shards: node.shards,
    dumps: node.dumps,
    nowUs: () => node.nowUs(),
    monotonicMs: () => node.monotonicMs(),
    searchResultsMax: () => node.searchResultsMax(),
    authenticate: (...login) => node.authenticate(...login),
    waitForDisks: (...wait) => node.waitForDisks(...wait),

    // The commands that use these are refused.
    get latencyMonitor() {
      return refused();
    },
    get hotKeys() {
      return refused();
    },
    get largeCommands() {
      return refused();
    },
    configRewrite: refused,
    latencies: refused,
    shutdown: refused,
    setActiveExpire: refused,
    reload: refused,
    sleepBlocking: refused,
    migrate: refused,
  };
}

function refused(): never {
  throw new AssertionError("a tenant's command does not administer the node");
}

/** A tenant has one user, which may do everything. */
function aclOf(node: NodeView): AclView {
  return {
    names: ["default"],
    user: (name) => name === "default" ? { ...defaultUser(""), noPass: false } : undefined,
    randomHex: (digits) => node.acl.randomHex(digits),
    nodePassword: "",
    newUserChannels: "resetchannels",
    log: { entries: [], reset: refused },
    checkPassword: refused,
    trusts: () => false,
    restToken: refused,
  };
}

function pubsubOf(
  { connections, group }: TenantViewOptions,
  node: NodeView,
  { tenant }: TenantActivity,
): PubSubView {
  const hub = connections.channels.of(tenant.id);
  return {
    subscription: node.pubsub.subscription,
    publish: (space, channel, payload, by) => {
      group.replicas.publish(tenant.id, space, channel, payload);
      return hub.publish(space, channel, payload, by as Session);
    },
    here: hub.here,
    names: (space) => hub.names(space),
    nameCount: (space) => hub.nameCount(space),
    count: (...name) => hub.count(...name),
  };
}

async function configSet(
  { config }: TenantViewOptions,
  node: NodeView,
  { tenant }: TenantActivity,
  { pairs, isAdministrator }: {
    pairs: readonly (readonly [Bytes, Bytes])[];
    isAdministrator: boolean;
  },
): Promise<ErrorReply | undefined> {
  const changes = config.check(pairs);
  if (changes instanceof ErrorReply) return changes;
  const args: Bytes[] = [];
  for (const { parameter, value } of changes) {
    const { name } = parameter;
    const isOfSource = isAdministrator && sourceSettingNamed(name) !== undefined;
    if (isOfSource || maySet(parameter, value)) args.push(name, value);
    // Applications set parameters at startup, so accept a value that is already in effect.
    else if (value !== shownValue(tenant, name, node.configGet(name)[0][1])) {
      const remedy = isAdministrator
        ? "it applies to all tenants, so set it in the default tenant"
        : "it needs an administrator's password";
      return new ErrorReply(`NOPERM Tenant '${tenant.name}' cannot set '${name}': ${remedy}`);
    }
  }
  if (args.length === 0) return undefined;
  const reply = await node.tenants.change(["set", `#${tenant.id}`, ...args]);
  return reply instanceof ErrorReply ? reply : undefined;
}
