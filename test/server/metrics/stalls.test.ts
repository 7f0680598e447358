import { expect, test } from "bun:test";
import { Stalls, type StallsOptions } from "../../../src/server/metrics/stalls.ts";

type Work = keyof StallsOptions["workedMs"];
const KINDS: Work[] = ["log-io", "command", "flush", "expire-cycle", "eviction-cycle", "requests"];

test.each<
  [
    lateMs: number,
    work: Partial<Record<Work, number>>,
    collects: boolean,
    cause: string | undefined,
  ]
>([
  [4, { flush: 4 }, true, undefined],
  [20, { flush: 15, requests: 2 }, false, "flush"],
  [20, { flush: 15 }, true, "garbage-collection"],
  [20, { "log-io": 18, requests: 19 }, true, "log-io"],
  [20, { command: 18, requests: 19 }, true, "command"],
  [20, { command: 2, requests: 19 }, false, "requests"],
  [20, { "expire-cycle": 12, requests: 19 }, false, "expire-cycle"],
  [20, { requests: 3 }, true, "garbage-collection"],
  [20, { requests: 3 }, false, "other"],
])(
  "a delay of %d ms after %o (collection: %p) has the cause %p",
  (lateMs, work, collects, cause) => {
    const totals = Object.fromEntries(KINDS.map((kind) => [kind, 1000]));
    let collections = 7;
    const seen: unknown[] = [];
    const stalls = new Stalls({
      workedMs: Object.fromEntries(KINDS.map((kind) => [kind, () => totals[kind]])) as never,
      collections: () => collections,
      onStall: (...stall) => seen.push(stall),
    });
    stalls.onTimer(0);
    for (const [kind, ms] of Object.entries(work)) totals[kind] += ms;
    stalls.onTimer(lateMs);
    // The runtime reports a collection after the timer.
    if (collects) collections++;
    stalls.onTimer(0);
    stalls.onTimer(0);
    expect(seen).toEqual(cause === undefined ? [] : [[cause, lateMs]]);
    const counted = [...stalls.totals].filter(([, { count }]) => count > 0);
    expect(counted).toEqual(
      cause === undefined ? [] : [[cause, { count: 1, ms: lateMs }]] as never,
    );
  },
);
