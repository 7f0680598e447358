import { expect, test } from "bun:test";
import { OptionParser } from "../../src/commands/option_parser.ts";

test("an option is accepted in any case, and up to a zero byte", () => {
  const parser = new OptionParser(["SET", "Nx", "GET\0x"], 1);
  expect(parser.accept("get")).toBe(false);
  expect([parser.accept("nx"), parser.word]).toEqual([true, "GET\0x"]);
  expect([parser.accept("get"), parser.isDone]).toEqual([true, true]);
});

test("an option without its operands is left for the error", () => {
  const parser = new OptionParser(["LIMIT", "0"], 0);
  expect([parser.accept("limit", 2), parser.word, parser.remaining]).toEqual([false, "LIMIT", 2]);
  expect([parser.accept("limit", 1), parser.take()]).toEqual([true, "0"]);
});

test("nothing is taken beyond the end", () => {
  const parser = new OptionParser(["FIELDS", "A", "b"], 0);
  expect([parser.takeName(), parser.takeMany(5)]).toEqual(["fields", ["A", "b"]]);
  expect([parser.take(), parser.name, parser.accept("")]).toEqual(["", "", false]);
  expect([parser.at, parser.remaining]).toEqual([3, 0]);
});
