import { expect, test } from "bun:test";
import type { Session } from "../../../src/server/clients/session.ts";
import { LongWrites } from "../../../src/server/admission/long_writes.ts";
import { FakeSession } from "../fakes.ts";

const MANY_WORDS = Array.from({ length: 5000 }, String);

/** After `other` wrote `agoMs` before, a command takes `tookMs`. Returns the pause of its client. */
function pauseMs({ tookMs = 40, argv = MANY_WORDS, hasOtherVoters = true, agoMs = 10 }): number {
  let nowMs = 0;
  const resume: Session[] = [];
  const options = { clock: { monotonicMs: () => nowMs }, raft: { hasOtherVoters } };
  const writes = new LongWrites(options, (session) => resume.push(session));
  const [session, other] = [new FakeSession(1), new FakeSession(2)];
  writes.applied(other);
  writes.applied(session);
  writes.tick(nowMs = agoMs);
  writes.applied(session);
  writes.took({ session, argv }, tookMs);
  expect(writes.holdsBack(other, { path: "write" })).toBe(false);
  while (writes.holdsBack(session, { path: "write" })) writes.tick(nowMs += 10);
  expect(resume).toEqual(nowMs > agoMs ? [session] : []);
  return nowMs - agoMs;
}

test("a client pauses twice as long as its long write took, within a limit", () => {
  expect([pauseMs({}), pauseMs({ tookMs: 5000 })]).toEqual([80, 250]);
});

test("nobody pauses for a short command, alone, or in a cluster of one node", () => {
  const cases = [
    { tookMs: 5 },
    { argv: ["SET", "key", "value"] },
    { agoMs: 2000 },
    { hasOtherVoters: false },
  ];
  expect(cases.map(pauseMs)).toEqual([0, 0, 0, 0]);
});
