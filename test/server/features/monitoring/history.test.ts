import { expect, test } from "bun:test";
import { History, METRIC_NAMES } from "../../../../src/server/features/monitoring/history.ts";

const rowsOf = (history: History) => JSON.parse(history.json(0)).nodes;

test("rows of releases with fewer or more metrics are kept", () => {
  const history = new History({ monotonicMs: () => 0 });
  history.addRow(1, [1000, ...METRIC_NAMES.slice(0, -1).map((_, i) => i)]);
  history.addRow(2, [1000, ...METRIC_NAMES.map((_, i) => i), 77]);
  expect(rowsOf(history)).toEqual({
    1: [[1000, ...METRIC_NAMES.slice(0, -1).map((_, i) => i), 0]],
    2: [[1000, ...METRIC_NAMES.map((_, i) => i)]],
  });
});

test("a row with anything but numbers is left out", () => {
  const history = new History({ monotonicMs: () => 0 });
  history.addRow(1, [1000, Infinity]);
  history.addRow(2, [NaN, 7]);
  expect(rowsOf(history)).toEqual({});
});
