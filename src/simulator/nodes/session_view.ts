import { DATABASE_COUNT } from "../../constants.ts";
import type { NodeView } from "../../commands/local_context.ts";
import type { Session } from "../../server/clients/session.ts";
import { proxiedRoleOf } from "../../server/cluster/role.ts";
import type { Loop } from "../../server/loop.ts";
import { DEFAULT_TENANT } from "../../storage/databases.ts";

/** The part of a node's view that clients need to log in, publish and subscribe. */
export function sessionView({ group, connections, tenants }: Loop): Partial<NodeView> {
  return {
    databaseCount: DATABASE_COUNT,
    tenants: tenants as NodeView["tenants"],
    authenticate: (client, ...login) =>
      connections.access.authenticate(client as Session, ...login),
    role: proxiedRoleOf(group, DEFAULT_TENANT),
    proxiedRole: proxiedRoleOf(group, DEFAULT_TENANT),
    shards: { publish() {}, table: group.ops.shards } as Partial<NodeView["shards"]>,
    pubsub: {
      subscription: (client) => connections.subscriptionOf(client as Session),
      publish: (space, channel, payload, client) =>
        connections.channels.of(DEFAULT_TENANT).publish(space, channel, payload, client as Session),
    } as Partial<NodeView["pubsub"]>,
  } as Partial<NodeView>;
}
