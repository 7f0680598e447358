import type { Deadlines } from "../base/deadlines.ts";
import { roleOf } from "../server/cluster/role.ts";
import type { Loop } from "../server/loop.ts";

/**
 * Closes the connections that were given a role which this node no longer has, as Redis Sentinel
 * does when it reconfigures a server. Some clients ask for the role only when they connect.
 */
export function watchRole({ group, connections }: Loop, deadlines: Deadlines): void {
  let checkedLeadership = group.leadership;
  deadlines.add(() => {
    if (group.leadership === checkedLeadership) return Infinity;
    checkedLeadership = group.leadership;
    const { role } = roleOf(group);
    for (const session of [...connections.sessions.values()]) {
      if ((session.reportedRole ?? role) !== role && !session.hasChosenStale) session.dismiss();
    }
    return Infinity;
  });
}
