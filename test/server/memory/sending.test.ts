import { expect, test } from "bun:test";
import { steppedClock } from "./stepped_clock.ts";
import { MemoryTimeouts, RequestMemory } from "../../../src/server/admission/request_memory.ts";
import { Rules } from "../../../src/server/admission/rule.ts";
import { InnerSession } from "../../../src/server/clients/inner_session.ts";
import { UnreadReplies } from "../../../src/server/clients/unread_replies.ts";
import { NO_MEMORY_IN_TIME } from "../../../src/server/errors.ts";
import { MemoryBudget } from "../../../src/server/memory/budget.ts";
import { AMPLE_MEMORY } from "../../../src/server/memory/plan.ts";

test("when memory is short, a long reply keeps its reservation while its client reads", () => {
  const { clock, pass } = steppedClock();
  const budget = new MemoryBudget(AMPLE_MEMORY, clock);
  budget.isShort = true;
  const memory = new RequestMemory({
    budget,
    unread: new UnreadReplies(),
    shortReads: { estimateLongReply: () => 5e6 },
    outbox: { bytes: 0 },
    requestTimeoutMs: 5000,
    rulesChanged() {},
  });
  const session = { pendingLog: 0, pendingReads: 0, deferredReads: [], outputBufferBytes: 5e6 };
  Object.assign(session, { attempt: { logsReads: true } });
  expect(memory.check({ session, command: { path: "read" }, bytes: 0 } as never, "log")).toBe(
    "run",
  );
  for (let nowMs = 0; nowMs <= 3000; nowMs += 500) {
    session.outputBufferBytes -= 100_000;
    pass(500);
    memory.tick(nowMs);
    expect(budget.running.bytes).toBe(5e6);
  }
  pass(1000);
  memory.tick(4000);
  expect(budget.running.bytes).toBe(0);
});

test("a timeout rejects the request that waits for memory whenever it returns", () => {
  const timeouts = new MemoryTimeouts();
  const session = new InnerSession(() => true, 0, 0);
  const check = () => timeouts.check({ session } as never);
  session.memoryWait = "waiting";
  timeouts.add(session);
  expect([check(), check()]).toEqual([NO_MEMORY_IN_TIME, NO_MEMORY_IN_TIME]);
});

test("a timeout spares a later request, which waits for another reason", () => {
  const timeouts = new MemoryTimeouts();
  const session = new InnerSession(() => true, 0, 0);
  session.waitingSinceMs = 5;
  timeouts.add(session);
  expect(timeouts.check({ session } as never)).toBe("run");
});

test("a timeout also rejects the step of a local command, and not the next step", () => {
  const timeouts = new MemoryTimeouts();
  const rules = new Rules([timeouts], { resumeAll() {} } as never);
  const request = { session: new InnerSession(() => true, 0, 0) };
  request.session.memoryWait = "waiting";
  timeouts.add(request.session);
  rules.review();
  expect(rules.check(request as never, "log")).toBe(NO_MEMORY_IN_TIME);
  rules.rejected(request as never, NO_MEMORY_IN_TIME);
  expect(rules.check(request as never, "log")).toBe("run");
});
