import { expect, test } from "bun:test";
import type { RunnableCommand } from "../../../src/commands/command.ts";
import { resolve } from "../../../src/commands/table.ts";
import { Pacing } from "../../../src/server/admission/pacing.ts";
import { requestOf } from "../../../src/server/clients/request.ts";
import type { Session } from "../../../src/server/clients/session.ts";
import { FakeWaiting } from "../fakes.ts";

const SCRIPT = ["EVAL", "slow", "0"];

function commandOf(argv: string[]): RunnableCommand {
  return resolve(argv) as RunnableCommand;
}

test("a slow script that never ran delays no others while its client goes on", () => {
  const raft = { status: () => ({ leader: 1 }) };
  const pacing = new Pacing({ raft, waiting: new FakeWaiting().queue } as never);
  const [busy, other] = [1, 2].map((id) => (
    { id, idle: true, pendingLog: 0, pendingReads: 0, deferredReads: [] }
  ));
  const check = (session: unknown) =>
    pacing.check(requestOf(session as Session, commandOf(SCRIPT), SCRIPT));
  const ran = (argv: string[], durationMs: number) =>
    pacing.ran(busy as never, commandOf(argv), argv, durationMs);
  ran(SCRIPT, 30);
  expect(check(busy)).toBe("run");
  busy.pendingLog = 100;
  // PING runs ahead of the commands in progress.
  ran(["PING"], 0);
  expect(check(other)).not.toBe("run");
  // The script was rejected, or its transaction aborted.
  ran(["SET", "key", "value"], 0);
  expect(check(other)).toBe("run");
});
