import { describe, expect, test } from "bun:test";
import { editJson } from "../../../cli/serve/rewrite_file.ts";

function edit(text: string, values: Record<string, unknown>): string {
  return editJson(text, new Map(Object.entries(values)));
}

const COMMENTED = `// Ours.
{
    /* "port": 1 */
    "port": 2, // "port": 3
    "join": ["a:1", "b:2"], # both
    "save": "" // a " quote
}
`;

describe("editJson", () => {
  const CASES: [string, string, Record<string, unknown>, string][] = [
    ["an empty object", "{}", { port: 1, save: "" }, '{\n  "port": 1,\n  "save": ""\n}'],
    ["an object in one line", '{"port": 1}\n', { save: "a" }, '{"port": 1, "save": "a"}\n'],
    ["the value alone", '{ "port" : 1 , "a":2}', { port: 9 }, '{ "port" : 9 , "a":2}'],
    ["a string with quotes", '{"a": "x\\"}\\\\"}', { a: 1 }, '{"a": 1}'],
    ["an escaped name", '{"\\u0061": [1, {"a": 2}]}', { a: 3 }, '{"\\u0061": 3}'],
    ["each of two", '{"a": 1, "a": 2}', { a: 3 }, '{"a": 3, "a": 3}'],
    ["lines of Windows", '{\r\n\t"a": 1\r\n}', { b: 2 }, '{\r\n\t"a": 1,\r\n\t"b": 2\r\n}'],
    ["a last comma", '{\n  "a": 1, // x\n}', { b: 2 }, '{\n  "a": 1, // x\n  "b": 2,\n}'],
    ["nothing", COMMENTED, {}, COMMENTED],
  ];
  for (const [name, text, values, expected] of CASES) {
    test(`changes ${name}`, () => expect(edit(text, values)).toBe(expected));
  }

  test("keeps comments in their positions", () => {
    expect(edit(COMMENTED, { port: 4, maxmemory: 5, timeout: 6 })).toBe(
      COMMENTED.replace('"port": 2', '"port": 4').replace(
        '"save": "" // a " quote\n',
        '"save": "", // a " quote\n    "maxmemory": 5,\n    "timeout": 6\n',
      ),
    );
  });

  test("refuses a value that is not an object", () => {
    for (const text of ["", "[]", "{", '{"a"', '{"a": ', '{"a": {', "{a: 1}", '{"a": 1']) {
      expect(() => edit(text, { a: 1 })).toThrow(/no JSON object|^line 1, column/);
    }
  });
});
