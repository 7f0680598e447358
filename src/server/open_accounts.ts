import type { LoopOptions } from "./options.ts";
import type { RaftGroup } from "./group.ts";
import { BACKGROUND_CHECK_MS } from "../constants.ts";
import type { Connections } from "./connections.ts";
import { SESSION_BYTES } from "./sessions/session_commands.ts";

/** Connects the budget with the parts of the loop that hold memory. */
export function openAccounts(
  { budget, ops, metadata, deadlines }: LoopOptions,
  connections: Connections,
  group: RaftGroup,
): void {
  const { tracking, answers, clientMemory } = connections;
  const { scripting, held, sessions } = metadata;
  const { backlog } = group.replicas;
  ops.work.memory.onGrowth = (bytes) => budget.allocates(bytes);
  backlog.heldBytesMax = budget.plan.limits.backlog;
  budget.open("scripts", { bytes: () => scripting.bytes, shrink: () => scripting.dropCompiled() });
  budget.open("tracking", { bytes: () => tracking.bytes, shrink: (to) => tracking.shrink(to) });
  budget.open("writes", { bytes: () => group.writes.waitingBytes });
  budget.open("replies", { bytes: () => answers.unread.bytes });
  budget.open("clients", {
    bytes: () => connections.totals.heldBytes,
    shrink: (to) => clientMemory.shrink(to),
  });
  budget.open("pops", { bytes: () => held.bytes });
  budget.open("sessions", { bytes: () => sessions.replyBytes + sessions.size * SESSION_BYTES });
  budget.open("backlog", { bytes: () => backlog.bytes });
  deadlines.add(() => {
    budget.check();
    return Infinity;
  }, BACKGROUND_CHECK_MS);
}
