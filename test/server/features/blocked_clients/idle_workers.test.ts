import { expect, test } from "bun:test";
import { IdleWorkers } from "../../../../src/server/features/blocked_clients/idle_workers.ts";
import { Touches } from "../../../../src/server/clients/touches.ts";
import { ChangeRecorder } from "../../../../src/storage/metadata/change_recorder.ts";
import { FakeSession, pendingOf } from "../../fakes.ts";

const POP = ["BRPOP", "k", "2"];

/** A worker whose command has just timed out in a shared entry. */
function afterTimeout() {
  const timers = new Map<number, () => void>();
  const after = (delayMs: number, run: () => void) => {
    timers.set(delayMs, run);
    return { cancel() {} };
  };
  const touches = new Touches(new ChangeRecorder());
  const workers = new IdleWorkers({ clock: { after, monotonicMs: () => 0 }, touches });
  const session = new FakeSession();
  const sent: string[] = [];
  const pass = (delayMs: number) => timers.get(delayMs)?.();
  const take = (argv: string[], from = session) =>
    workers.sendOrDefer(
      pendingOf(from, argv),
      ({ isWithdrawn }) => sent.push(isWithdrawn ? "" : argv[0]),
    );
  workers.scheduleTimeout(() => {});
  workers.scheduleTimeout(() => workers.recordTimeout(pendingOf(session, POP), ["k"]));
  pass(100);
  return { workers, session, sent, pass, take };
}

test("a repeated command is sent with the next timeouts, or before another write", () => {
  for (const next of ["timeout", "LPUSH"]) {
    const { workers, sent, pass, take } = afterTimeout();
    take(POP);
    workers.scheduleTimeout(() => sent.push("timeout"));
    expect(sent).toEqual([]);
    if (next === "timeout") pass(100);
    else take(["LPUSH", "k", "job"], new FakeSession());
    expect(sent).toEqual(["BRPOP", next]);
  }
});

test("a command that may find data does not wait", () => {
  const [other, before, after] = [afterTimeout(), afterTimeout(), afterTimeout()];
  other.take(["BRPOP", "other", "2"]);
  before.workers.touched("set", 0, "k");
  before.take(POP);
  after.take(POP);
  after.workers.touched("set", 0, "k");
  after.pass(0);
  for (const { sent } of [other, before, after]) expect(sent).toEqual(["BRPOP"]);
});

test("a client counts as blocked until its entry is applied, and pops nothing if it leaves", async () => {
  const { workers, session, sent, take } = afterTimeout();
  take(POP);
  const ended = session.blocked!.end("gone");
  expect(sent).toEqual([""]);
  expect(session.blocked).toBeDefined();
  workers.onCommandApplied(session);
  expect(session.blocked).toBeUndefined();
  expect(await ended).toBe(false);
});
