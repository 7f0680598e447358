import { expect, test } from "bun:test";
import { Backlog } from "../../../../src/server/features/replication/backlog.ts";

/** A backlog with the additions of entries 1, 2 … in stream 1. */
function filled(bytesMax: number, ...texts: readonly string[]): { backlog: Backlog; end: number } {
  const backlog = new Backlog(bytesMax);
  let end = 0;
  for (const [i, text] of texts.entries()) {
    backlog.add({ index: i + 1, run: 1, offset: end, text });
    end += text.length;
  }
  return { backlog, end };
}

test("the backlog returns the stream from any offset", () => {
  const { backlog, end } = filled(100, "abc", "de", "fghi");
  const since = (offset: number) => backlog.since(1, offset, end)?.join("");
  expect([0, 1, 3, 4, 8, 9].map(since)).toEqual([
    "abcdefghi",
    "bcdefghi",
    "defghi",
    "efghi",
    "i",
    "",
  ]);
  expect(since(10)).toBeUndefined();
  expect(backlog.since(2, 0, end)).toBeUndefined();
});

test("the backlog keeps the end of the stream, and all of it during a full sync", () => {
  const { backlog } = filled(5, "abc", "de", "fg");
  expect(backlog.since(1, 0, 7)).toBeUndefined();
  expect(backlog.since(1, 3, 7)).toEqual(["de", "fg"]);
  const release = backlog.hold();
  backlog.add({ index: 4, run: 1, offset: 7, text: "hijk" });
  expect(backlog.since(1, 3, 11)).toEqual(["de", "fg", "hijk"]);
  release();
  expect(backlog.since(1, 3, 11)).toBeUndefined();
});

test("the backlog knows the offset after an entry, unless the entry was dropped", () => {
  const { backlog } = filled(5, "abc", "de", "fg");
  expect([1, 2, 3, 9].map((index) => backlog.offsetAfter(index, 7))).toEqual([3, 5, 7, 7]);
  expect(backlog.offsetAfter(0, 7)).toBeUndefined();
});

test("an entry that is applied again adds nothing; a gap starts over", () => {
  const { backlog } = filled(100, "abc", "de");
  const told: number[] = [];
  backlog.onAdded = ({ offset }) => told.push(offset);
  backlog.add({ index: 2, run: 1, offset: 3, text: "de" });
  expect(backlog.bytes).toBe(5);
  backlog.add({ index: 9, run: 1, offset: 20, text: "z" });
  expect(told).toEqual([20]);
  expect(backlog.since(1, 3, 21)).toBeUndefined();
  expect(backlog.since(1, 20, 21)).toEqual(["z"]);
});
