import type { Deadlines } from "../base/deadlines.ts";
import { roleOf } from "../server/cluster/role.ts";
import type { Loop } from "../server/loop.ts";

/**
 * Closes the connections that were given a role which this node no longer has, as Redis Sentinel
 * does when it reconfigures a server. Some clients ask for the role only when they connect.
 */
export function watchRole({ group, connections }: Loop, deadlines: Deadlines): void {
  let checked = { leadership: group.leadership, isIsolated: group.isIsolated };
  deadlines.add(() => {
    const { leadership, isIsolated } = group;
    if (leadership === checked.leadership && isIsolated === checked.isIsolated) return Infinity;
    checked = { leadership, isIsolated };
    const { role } = roleOf(group);
    for (const session of [...connections.sessions.values()]) {
      if ((session.reportedRole ?? role) === role || session.hasChosenStale) continue;
      // A blocked command may never get a reply.
      session.dismiss(session.blocked !== undefined);
    }
    return Infinity;
  });
}
