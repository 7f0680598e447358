import { expect, test } from "bun:test";
import { appendFileSync } from "node:fs";
import { join } from "node:path";
import { scratchDirectory } from "../system/harness.ts";
import { Journal } from "./journal.ts";

const failure = { name: "a", counts: { pass: 0, skip: 0, fail: 1 }, notes: ["(fail) b"] };

function interrupted() {
  const folder = scratchDirectory();
  const journal = new Journal(folder, "key");
  journal.add(failure);
  return { folder, journal };
}

test("a run continues with its seeds and failures, also after a kill in the middle of a line", () => {
  const { folder, journal } = interrupted();
  appendFileSync(join(folder, "key.jsonl"), '{"name":"b","cou');
  new Journal(folder, "key").add({ name: "c" });
  const { firstSeed, results } = new Journal(folder, "key");
  expect([firstSeed, results]).toEqual([journal.firstSeed, [failure, { name: "c" }]]);
});

test("another run starts from the beginning, and leaves the interrupted one", () => {
  const { folder } = interrupted();
  expect(new Journal(folder, "other").results).toEqual([]);
  expect(new Journal(folder, "key").results).toEqual([failure]);
});

test("a finished or restarted run is not continued", () => {
  const { folder, journal } = interrupted();
  journal.finish();
  expect(new Journal(folder, "key").results).toEqual([]);
  expect(new Journal(interrupted().folder, "key", true).results).toEqual([]);
});
