import { expect, test } from "bun:test";
import type { LookupAddress } from "node:dns";
import { setImmediate } from "node:timers/promises";
import { SYSTEM_CLOCK } from "../../src/base/clock.ts";
import { Lookups } from "../../src/sockets/lookups.ts";

test("the last answer serves only while it is recent and the resolver is slow", async () => {
  const asked: PromiseWithResolvers<LookupAddress[]>[] = [];
  let nowMs = 0;
  const lookups = new Lookups(() => {
    asked.push(Promise.withResolvers());
    return asked.at(-1)!.promise;
  }, { ...SYSTEM_CLOCK, monotonicMs: () => nowMs, after: (_, run) => SYSTEM_CLOCK.after(0, run) });
  const find = () => lookups.addresses("node").then(([{ address }]) => address, () => "unknown");
  /** Returns what two concurrent callers get. */
  const answer = async (pace: "fast" | "slow", address?: string): Promise<string> => {
    const found = Promise.all([find(), find()]);
    if (pace === "slow") await new Promise<void>((resolve) => SYSTEM_CLOCK.after(20, resolve));
    expect(asked).toHaveLength(1);
    if (address === undefined) asked.pop()!.reject(new Error("ENOTFOUND"));
    else asked.pop()!.resolve([{ address, family: 4 }]);
    await setImmediate();
    return [...new Set(await found)].join();
  };
  expect(await answer("slow", "a")).toBe("a");
  expect(await answer("fast", "b")).toBe("b");
  expect(await answer("slow", "c")).toBe("b");
  expect(await answer("slow")).toBe("c");
  expect(await answer("slow", "d")).toBe("d");
  nowMs += 121_000;
  expect(await answer("slow", "e")).toBe("e");
  expect(await answer("fast")).toBe("unknown");
});
