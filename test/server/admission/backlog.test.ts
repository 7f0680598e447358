import { expect, test } from "bun:test";
import { collectGarbage } from "../../../src/runtime/memory.ts";
import { Backlog, BACKLOG_MAX } from "../../../src/server/admission/backlog.ts";
import type { Session } from "../../../src/server/clients/session.ts";

function sessionWith(pendingLog: number) {
  return { pendingLog, pendingReads: 0, deferredReads: [] } as unknown as Session;
}

test("the backlog does not keep ended sessions in memory", async () => {
  const backlog = new Backlog();
  const references = (() => {
    const sessions = Array.from({ length: 100 }, () => sessionWith(16));
    for (const session of sessions) backlog.holdsBack(session);
    for (const session of sessions) backlog.review(Object.assign(session, { pendingLog: 0 }));
    return sessions.splice(0).map((session) => new WeakRef(session));
  })();
  await new Promise((resolve) => setTimeout(resolve));
  collectGarbage();
  // The collector may find a few on the stack.
  expect(references.filter((each) => each.deref() !== undefined).length).toBeLessThan(10);
  expect(backlog.holdsBack(sessionWith(16))).toBe(false);
});

test("the writes of an ended session count until they are committed", () => {
  const backlog = new Backlog();
  const ended = sessionWith(BACKLOG_MAX);
  backlog.holdsBack(ended);
  backlog.review(ended);
  expect(backlog.holdsBack(sessionWith(16))).toBe(true);
});
