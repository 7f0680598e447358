import { Denied } from "../../server/features/access_control/access_control.ts";
import { utf8Decode, utf8Encode } from "../../base/bytes.ts";
import { SYSTEM_CLOCK, within } from "../../base/clock.ts";
import { messageOf } from "../../base/errors.ts";
import { resolve } from "../../commands/table.ts";
import { describeTenant } from "../../commands/tenant_admin/tenant.ts";
import { CAUGHT_UP_MS } from "../../base/failure_detectors.ts";
import { type HttpClient, senderTenant } from "../../listeners/http/auth.ts";
import { BatchSession } from "../../listeners/http/batch_session.ts";
import { reportOf } from "../../listeners/http/tenant_routes.ts";
import type {
  ExecuteOptions,
  HttpAudit,
  HttpExecutor,
  HttpHomes,
  HttpTenants,
  NodeState,
  Outcome,
} from "../../listeners/http/types.ts";
import { ErrorReply } from "../../resp/reply.ts";
import { DEFAULT_CLIENT_TENANT } from "../../server/clients/client_tenant.ts";
import type { Readiness } from "../../server/cluster/readiness.ts";
import { NOT_STARTED } from "../../server/errors.ts";
import type { MetricsPage } from "../../server/metrics/metrics_page.ts";
import { ChangeFeed } from "../../server/features/monitoring/change_feed.ts";
import { tenantPosition } from "../../storage/metadata/stays.ts";
import { BackupOverview } from "../backups/overview.ts";
import type { NodeCore } from "../core.ts";
import type { HttpGatewayOptions } from "./gateway.ts";
import { makeHttpUsers } from "./users.ts";

/** The state that a node reports before its Raft group runs. */
const JOINING: NodeState = { index: 0, node: 0, role: "joining", clusterId: "" };

/**
 * Creates the interface through which the HTTP routes use the node. The HTTP port may open before
 * the node has joined a cluster, so each function must handle a `core` that does not run yet.
 */
export function makeHttpExecutor(
  { core, config, storage: { metadata }, router, history }: HttpGatewayOptions,
  page: MetricsPage,
): HttpExecutor {
  const durableIndex = () => core.group?.durableIndex ?? 0;
  const changes = new ChangeFeed(metadata.changes, metadata.settings, durableIndex);
  const backups = config.backup && core.backups &&
    new BackupOverview(config.backup, core.backups, () => SYSTEM_CLOCK.monotonicMs());
  let homes: HttpHomes | undefined;
  return {
    execute: router.execute,
    state() {
      if (core.group === undefined) return JOINING;
      const { identity, ops, role } = core.group;
      const { nodeId, clusterId } = identity;
      const { isSharded, state: { self } } = ops.shards;
      return {
        index: ops.applied.index,
        node: nodeId,
        role: ROLES[role],
        clusterId,
        isSharded,
        hadShards: self !== "",
      };
    },
    defaultConsistency: () => core.server?.defaultConsistency,
    timelines: changes.timelines,
    waitForPosition: (position) => core.group?.whenReached(position) ?? Promise.resolve(false),
    readiness: () => readiness(core),
    cluster: () => core.clusterView?.status(),
    shards: () => core.shards?.status(),
    metrics: () => page.render(),
    history: (since) => history.json(since),
    backups: () =>
      backups?.json().then(
        (json) => ({ json }),
        (error) => ({ error: messageOf(error) }),
      ),
    users: makeHttpUsers(core, utf8Encode(config.password)),
    audit: makeHttpAudit(core),
    tenants: makeHttpTenants(core),
    databaseCount: () => metadata.settings.databaseCount,
    get unread() {
      return core.server?.answers.unread;
    },
    get reservations() {
      return core.server?.admission.reservations;
    },
    get monitors() {
      return core.connections?.monitors;
    },
    pubsub: (tenant) => core.connections?.channels.of(tenant),
    get copies() {
      return core.clusterView?.copies;
    },
    get changes() {
      return core.server === undefined ? undefined : changes;
    },
    get homes() {
      const { server, shards, tenants } = core;
      if (server === undefined || shards === undefined) return undefined;
      return homes ??= { server, shards, withLogin: (login) => tenants!.withLogin(login) };
    },
  };
}

const NEVER = () => false;

/** Returns a function that runs the commands of one request on this node, in a new session. */
export function executeOn(core: NodeCore): HttpExecutor["execute"] {
  return (commands, options) => {
    const { server, group } = core;
    if (server === undefined || group === undefined) return refuseAll(commands, NOT_STARTED);
    const outcome = new BatchSession(server, commands, {
      id: 0,
      nowMs: server.answers.nowMs,
      client: options?.client,
      remoteAddress: options?.client?.origin.address ?? "",
      localAddress: options?.client?.origin.localAddress ?? "",
      isRemote: options?.client?.origin.isRemote,
      passwordRequired: NEVER,
      defaultConsistency: options?.consistency,
      durability: options?.durability,
      levels: server.levels,
      tenant: options?.tenant,
      user: options?.user,
      userNow: options?.userNow,
      db: options?.db,
      watched: options?.watched,
      readsVersions: options?.readsVersions,
      skipsCommandLogs: options?.skipsCommandLogs,
      takesRedirects: options?.takesRedirects,
      skipsProxySession: options?.skipsProxySession,
      connection: options?.connection,
    }).run();
    if (group.ops.shards.state.self === "") return outcome;
    const { id } = options?.tenant ?? DEFAULT_CLIENT_TENANT;
    return outcome.then(({ replies, position }) => {
      const ofTenant = tenantPosition(core.storage.metadata.settings, id, position.index);
      return { replies, position: { ...position, ofTenant } };
    });
  };
}

function refuseAll(commands: readonly unknown[], error: ErrorReply): Promise<Outcome> {
  const position = { index: 0, position: 0 };
  return Promise.resolve({ replies: commands.map(() => error), position });
}

/**
 * A node is ready if it answers a linearizable read: it knows and reaches the leader, the leader
 * has a majority, and this node has applied what the leader had committed when it was asked.
 */
export async function readiness(core: NodeCore): Promise<Readiness> {
  const { group, cluster } = core;
  if (group === undefined) return { ready: false, reason: "joining a cluster" };
  const { whyStopped } = cluster;
  if (whyStopped !== undefined) return { ready: false, reason: `stopped, because ${whyStopped}` };
  const groupReadiness = group.readiness();
  if (!groupReadiness.ready) return groupReadiness;
  const { whyNotJoined } = cluster;
  if (whyNotJoined !== undefined) return { ready: false, reason: whyNotJoined };
  const { nodeId, leader, members } = cluster.view(group).status();
  const leaderView = members.find(({ id }) => id === leader);
  if (leader !== nodeId && leaderView?.isConnected !== true) {
    return { ready: false, reason: `the leader, node ${leader}, cannot be reached` };
  }
  // Do not read with a command, because commands may be disabled.
  const read = core.connections!.logins.catchUp().then((error) => error ?? "done");
  const reply = await within(SYSTEM_CLOCK, CAUGHT_UP_MS, read, () => undefined);
  if (reply === "done") return { ready: true, reason: "" };
  if (reply instanceof ErrorReply) return { ready: false, reason: utf8Decode(reply.text) };
  const { index } = group.ops.applied;
  return { ready: false, reason: `index ${index} is applied, the leader is ahead or silent` };
}

const ROLES = {
  leader: "leader",
  follower: "follower",
  candidate: "candidate",
  pre_candidate: "candidate",
} as const;

/** Connects HTTP requests to ACL LOG and the audit log. Nothing is recorded until the node runs. */
function makeHttpAudit(core: Pick<NodeCore, "server">): HttpAudit {
  const sessionOf = (client: HttpClient, extraOptions: ExecuteOptions = {}) => {
    const { address: remoteAddress, localAddress } = client.origin;
    const { nowMs } = core.server!.answers;
    const options = { id: 0, nowMs, remoteAddress, localAddress, passwordRequired: NEVER };
    return new BatchSession(core.server!, [], { ...options, ...extraOptions, client });
  };
  return {
    loginFailed(client) {
      const entry = { reason: "auth", object: "AUTH", username: client.user } as const;
      core.server?.access.logRefusal(sessionOf(client), entry);
    },
    denied(client, sender, argv, db) {
      const command = resolve(argv);
      if (core.server === undefined || command instanceof ErrorReply) return;
      const { access } = core.server;
      const tenant = senderTenant(sender);
      const session = sessionOf(client, {
        tenant,
        user: typeof sender === "string" ? undefined : sender.user,
      });
      const refusal = access.refusal(session, command, argv, db);
      const denial = refusal instanceof Denied ? refusal.denial : undefined;
      access.logRefusal(
        session,
        denial ?? { reason: "command", object: command.name, username: tenant.name || client.user },
      );
    },
    record: (event, { user, origin: { address } }, fields) =>
      core.server?.answers.audit?.record(event, { user, address }, fields),
  };
}

/** The tenants for HTTP requests. There are none until the node runs. */
function makeHttpTenants(core: Pick<NodeCore, "tenants" | "shards">): HttpTenants {
  return {
    catchUp: () => core.tenants?.catchUp() ?? Promise.resolve(NOT_STARTED),
    report({ id, isValid }) {
      const { tenants } = core;
      if (tenants === undefined || !isValid) return undefined;
      return reportOf(describeTenant({ tenants, shards: core.shards! }, tenants.table.withId(id)!));
    },
  };
}
