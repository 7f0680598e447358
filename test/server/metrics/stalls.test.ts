import { expect, test } from "bun:test";
import { StallLog } from "../../../src/server/metrics/stall_log.ts";
import { Stalls, type StallsOptions } from "../../../src/server/metrics/stalls.ts";

type Work = keyof StallsOptions["workedMs"];
const KINDS: Work[] = [
  "log-io",
  "disk-read",
  "command",
  "flush",
  "snapshot",
  "expire-cycle",
  "eviction-cycle",
  "requests",
];

test.each<
  [
    lateMs: number,
    work: Partial<Record<Work, number>>,
    collects: boolean,
    cause: string | undefined,
    cpuMs: number,
  ]
>([
  [4, { flush: 4 }, true, undefined, 4],
  [20, { flush: 15, requests: 2 }, false, "flush", 20],
  [20, { flush: 15 }, true, "garbage-collection", 20],
  [20, { "log-io": 18, requests: 19 }, true, "log-io", 20],
  [20, { command: 18, requests: 19 }, true, "command", 20],
  [20, { command: 2, requests: 19 }, false, "requests", 20],
  [20, { "expire-cycle": 12, requests: 19 }, false, "expire-cycle", 20],
  [20, { requests: 3 }, true, "garbage-collection", 20],
  [20, { requests: 3 }, false, "other", 20],
  [20, { requests: 3 }, false, "other", 0],
  [900, { requests: 890 }, true, "garbage-collection", 800],
  [900, { requests: 890 }, true, "paused", 20],
  [900, { command: 890, requests: 890 }, false, "paused", 20],
  [900, { command: 890, requests: 890 }, false, "command", 200],
  [900, { "disk-read": 800, command: 890 }, true, "disk-read", 20],
  [900, { flush: 890 }, true, "flush", 20],
  [900, { snapshot: 900 }, true, "snapshot", 700],
])(
  "a delay of %d ms after %o (collection: %p) has the cause %p, with %d ms of CPU",
  (lateMs, work, collects, cause, cpuMs) => {
    const totals = Object.fromEntries(KINDS.map((kind) => [kind, 1000]));
    let collections = 7;
    let usedMs = 5000;
    const seen: unknown[] = [];
    const stalls = new Stalls({
      workedMs: Object.fromEntries(KINDS.map((kind) => [kind, () => totals[kind]])) as never,
      collections: () => collections,
      cpuMs: () => usedMs,
      onStall: ({ cause, ms }) => seen.push([cause, ms]),
    });
    stalls.onTimer(0);
    for (const [kind, ms] of Object.entries(work)) totals[kind] += ms;
    usedMs += cpuMs;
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

test.each([[30, "requests"], [600, "garbage-collection"]])(
  "a long stall with a collection, and with progress every %d ms, has the cause %p",
  (intervalMs, cause) => {
    let [collections, usedMs] = [0, 0];
    const seen: string[] = [];
    const stalls = new Stalls({
      workedMs: Object.fromEntries(KINDS.map((kind) => [kind, () => 0])) as never,
      collections: () => collections++,
      cpuMs: () => usedMs += 1200,
      onStall: (stall) => seen.push(stall.cause),
    });
    stalls.onTimer(0);
    for (let ms = intervalMs; ms <= 1200; ms += intervalMs) stalls.onProgress(ms);
    // The next stall has no progress.
    for (const lateMs of [1200, 0, 1200, 0]) stalls.onTimer(lateMs);
    expect(seen).toEqual([cause, "garbage-collection"]);
  },
);

test("the log takes ten stalls in a row, and then the longest of every ten seconds", () => {
  let nowMs = 0;
  const lines: unknown[] = [];
  const clock = { monotonicMs: () => nowMs, wallMs: () => nowMs };
  const log = new StallLog({ warn: (_, fields) => lines.push(fields) }, clock);
  for (let at = 0; at < 30; at++) {
    nowMs = 100 * at;
    log.add({ cause: "command", ms: at === 20 ? 900 : 300 });
    log.writeDelayed();
  }
  expect(lines.splice(0)).toEqual(Array(10).fill({ cause: "command", ms: 300 }));
  for (nowMs = 3000; nowMs < 60_000; nowMs += 1000) log.writeDelayed();
  expect(lines.splice(0))
    .toEqual([{ cause: "command", ms: 900, at: "1970-01-01T00:00:02.000Z", omitted: 19 }]);
  for (const endMs = nowMs + 3_600_000; nowMs < endMs; nowMs += 500) {
    log.add({ cause: "paused", ms: 300 });
    log.writeDelayed();
  }
  expect(lines.length).toBeWithin(360, 370);
});
