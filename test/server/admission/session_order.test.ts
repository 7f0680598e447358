import { expect, test } from "bun:test";
import { collectGarbage } from "../../../src/runtime/memory.ts";
import { BACKLOG_MAX, SessionOrder } from "../../../src/server/admission/session_order.ts";
import type { Session } from "../../../src/server/clients/session.ts";

function sessionWith(pendingLog: number) {
  return { pendingLog, pendingReads: 0, deferredReads: [] } as unknown as Session;
}

function check(order: SessionOrder, session: Session) {
  return order.check({ session, command: {} } as never, "log");
}

test("the backlog does not keep ended sessions in memory", async () => {
  const order = new SessionOrder({ mayFollow: () => true });
  const references = (() => {
    const sessions = Array.from({ length: 100 }, () => sessionWith(16));
    for (const session of sessions) check(order, session);
    for (const session of sessions) order.updateBacklog(Object.assign(session, { pendingLog: 0 }));
    return sessions.splice(0).map((session) => new WeakRef(session));
  })();
  await new Promise((resolve) => setTimeout(resolve));
  collectGarbage();
  // The collector may find a few on the stack.
  expect(references.filter((each) => each.deref() !== undefined).length).toBeLessThan(10);
  expect(check(order, sessionWith(16))).toBe("run");
});

test("the writes of an ended session count until they are committed", () => {
  const order = new SessionOrder({ mayFollow: () => true });
  const ended = sessionWith(BACKLOG_MAX);
  check(order, ended);
  order.updateBacklog(ended);
  expect(check(order, sessionWith(16))).toMatchObject({
    reason: expect.stringContaining("all pipelines"),
  });
});
