import { expect, test } from "bun:test";
import { PrefixIndex } from "../../src/base/prefix_index.ts";

test("PrefixIndex finds the values of a name's prefixes once, oldest first", () => {
  const index = new PrefixIndex<number>();
  for (const [at, prefix] of ["ab", "", "b", "abc", "ab", "abcd"].entries()) index.add(prefix, at);
  index.add("a", 0);
  index.add("", 1);
  expect(index.find("abc")).toEqual([0, 1, 3, 4]);
  expect(index.find("")).toEqual([1]);
  index.delete("", 1);
  index.delete("ab", 0);
  index.delete("ab", 9);
  expect(index.find("abc")).toEqual([3, 4, 0]);
  expect(index.find("c")).toEqual([]);
});
