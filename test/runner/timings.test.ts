import { expect, test } from "bun:test";
import { onReferenceMachine } from "./timings.ts";

const timings = (count, processorSeconds) =>
  new Map(Array.from({ length: count }, (_, at) => [`${at}`, { seconds: 1, processorSeconds }]));

test("a faster machine's times are converted, and a job that has grown stays larger", () => {
  const measured = timings(12, 2).set("0", { processorSeconds: 20 })
    .set("new", { processorSeconds: 5 });
  const converted = onReferenceMachine(measured, timings(12, 8));
  expect(["0", "1", "new"].map((name) => converted.get(name).processorSeconds)).toEqual([
    80,
    8,
    20,
  ]);
});

test("a few jobs do not tell the speed of a machine", () => {
  expect(() => onReferenceMachine(timings(2, 20), timings(12, 8))).toThrow("run npm test first");
});
