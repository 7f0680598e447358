import type { AcceptanceOptions } from "./acceptance.ts";
import type { OpenSession } from "./world.ts";

/** A blocked command must be served or time out within this time. */
const BLOCKED_MS_MAX = 60_000;
/** Far more than one request takes, even if it is sent in the smallest chunks between regions. */
const SILENCE_MS_MAX = 300_000;

/**
 * Waits until a healed cluster has answered all requests that `isOwed` an answer. Clients have
 * stopped, so it is enough that the answers keep coming. Returns false after a violation. How soon
 * an answer must come is the subject of test/simulator/deadlines.test.ts.
 */
export async function awaitAnswers(
  { world, within }: Pick<AcceptanceOptions, "world" | "within">,
  isOwed: (session: OpenSession) => boolean,
): Promise<boolean> {
  const { scheduler, oracle, unanswered } = world;
  const owed = () => [...unanswered].filter(isOwed);
  // Stops at the first session, because it is asked after each event, and there may be thousands.
  const isDone = () => !unanswered.values().some(isOwed);
  let answeredMs = scheduler.nowMs;
  while (!isDone()) {
    const oldest = owed().map((session) => ({
      session,
      operation: session.operations[0],
      wasBlocked: session.blocked !== undefined,
    }));
    const endMs = scheduler.nowMs + BLOCKED_MS_MAX;
    if (await within(BLOCKED_MS_MAX, isDone)) break;
    // Time stops at a violation, and at an unexpected loss of writes.
    if (scheduler.nowMs < endMs || oracle.violation !== undefined) return false;
    const left = oldest.filter(({ session, operation }) =>
      isOwed(session) && session.operations[0] === operation
    );
    if (left.length < oldest.length) answeredMs = scheduler.nowMs;
    const blocked = left.find(({ session, wasBlocked }) => wasBlocked && session.blocked);
    if (blocked === undefined && scheduler.nowMs - answeredMs < SILENCE_MS_MAX) continue;
    const { session, operation } = blocked ?? left[0];
    oracle.violateAfterLoss(
      `liveness: ${blocked ? "blocked clients are served" : "every request is answered"}`,
      `client ${session.id} at ${session.node.name}: ${operation.argv.join(" ").slice(0, 200)}`,
    );
    return false;
  }
  return oracle.violation === undefined;
}
