import { expect, test } from "bun:test";
import { CatchUpCheck } from "../../src/server/features/proxy_sessions/catch_up_check.ts";

test("a follower serves a proxy only while its reads end in time, and an idle one reads nothing", async () => {
  let [nowMs, index, reads] = [0, 1, 0];
  let answer = (_isDone: boolean) => {};
  const read = () => new Promise<boolean>((resolve) => (reads++, answer = resolve));
  const check = new CatchUpCheck({ monotonicMs: () => nowMs, appliedIndex: () => index, read });
  const after = async (ms: number, isAnswered = false) => {
    nowMs += ms;
    if (isAnswered) await answer(true);
    return check.review({ standing: "serves", isLeader: false } as never).standing;
  };
  expect([await after(0), await after(2000, true), await after(100, true)]).toEqual([
    "waits",
    "waits",
    "serves",
  ]);
  expect([await after(2500), reads]).toEqual(["serves", 2]);
  index++;
  expect([await after(0), await after(2000), await after(1000)]).toEqual([
    "serves",
    "serves",
    "waits",
  ]);
  expect([await after(0, true), await after(100, true)]).toEqual(["waits", "serves"]);
  // It was frozen.
  expect(await after(60_000)).toBe("waits");
});
