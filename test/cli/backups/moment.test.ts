import { expect, test } from "bun:test";
import { parseMoment } from "../../../src/node/restores/given_moment.ts";

const NOW = Date.UTC(2026, 4, 4, 12);

test("a moment is an index, a date, a Unix time or a time ago", () => {
  const times: [string, number][] = [
    ["2026-05-04T10:00:00Z", Date.UTC(2026, 4, 4, 10)],
    ["2026-05-04 10:00:00.5Z", Date.UTC(2026, 4, 4, 10) + 500],
    ["2026-05-04 10:00 UTC", Date.UTC(2026, 4, 4, 10)],
    ["2026-05-04T10:00:00+02:00", Date.UTC(2026, 4, 4, 8)],
    ["2026-05-04 10:00", new Date(2026, 4, 4, 10).getTime()],
    ["2026-05-04", new Date(2026, 4, 4).getTime()],
    ["@1777888800", 1_777_888_800_000],
    ["2024-02-29 10:00Z", Date.UTC(2024, 1, 29, 10)],
    ["15m", NOW - 900_000],
    ["2h ago", NOW - 7_200_000],
  ];
  for (const [text, timeMs] of times) {
    expect([text, parseMoment(text, NOW)]).toEqual([text, { timeMs }]);
  }
  expect(parseMoment("1234", NOW)).toEqual({ index: 1234 });
  for (
    const text of [
      "",
      "yesterday",
      "2026-02-30",
      "2026-02-29 10:00",
      "2026-04-31T10:00Z",
      "2026-13-04",
      "2026-05-04T25:00",
      "-5",
      "1.5",
      "10:00",
    ]
  ) {
    expect([text, parseMoment(text, NOW)]).toEqual([text, undefined]);
  }
});
