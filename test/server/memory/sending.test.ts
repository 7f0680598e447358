import { expect, test } from "bun:test";
import { steppedClock } from "./stepped_clock.ts";
import { RequestMemory } from "../../../src/server/admission/request_memory.ts";
import { UnreadReplies } from "../../../src/server/clients/unread_replies.ts";
import { MemoryBudget } from "../../../src/server/memory/budget.ts";
import { AMPLE_MEMORY } from "../../../src/server/memory/plan.ts";

test("when memory is short, a long reply keeps its reservation while its client reads", () => {
  const { clock, pass } = steppedClock();
  const budget = new MemoryBudget(AMPLE_MEMORY, clock);
  budget.isShort = true;
  const memory = new RequestMemory({
    budget,
    unread: new UnreadReplies(),
    shortReads: { longBytes: () => 5e6 },
    outbox: { bytes: 0 },
    requestTimeoutMs: 5000,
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
