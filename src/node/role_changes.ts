import { Deadlines } from "../base/deadlines.ts";
import type { Session } from "../server/clients/session.ts";
import { roleOf } from "../server/cluster/role.ts";
import { Loop } from "../server/loop.ts";
import type { TenantId } from "../storage/databases.ts";

/**
 * How long commands in progress may delay closing a connection. The delay is limited because a
 * former leader may never answer them.
 */
const GRACE_MS = 500;

/**
 * Closes the connections that were told a role which this node no longer has, as Redis Sentinel
 * does when it reconfigures a server. Some clients ask for the role only when they connect.
 */
export function watchRole({ group, connections }: Loop, deadlines: Deadlines): void {
  let last = { leadership: group.leadership, isIsolated: group.isIsolated };
  let closingSessions: Session[] = [];
  let forceCloseAtMs = Infinity;
  deadlines.add((nowMs) => {
    if (nowMs >= forceCloseAtMs) {
      for (const session of closingSessions) {
        if (connections.sessions.has(session.id)) session.close(/* now */ true);
      }
      closingSessions = [];
      forceCloseAtMs = Infinity;
    }
    const { leadership, isIsolated } = group;
    if (leadership === last.leadership && isIsolated === last.isIsolated) return forceCloseAtMs;
    last = { leadership, isIsolated };
    const roles = new Map<TenantId, Session["reportedRole"]>();
    for (const session of [...connections.sessions.values()]) {
      const { reportedRole, tenantId } = session;
      if (reportedRole === undefined || session.hasChosenStale || session.isProxied) continue;
      const role = roles.getOrInsertComputed(tenantId, () => roleOf(group, tenantId).role);
      if (role === reportedRole) continue;
      session.reportedRole = undefined;
      session.finish();
      closingSessions.push(session);
      forceCloseAtMs = nowMs + GRACE_MS;
    }
    return forceCloseAtMs;
  });
}
