import { expect, test } from "bun:test";
import { jsonProblem, parseJsonText } from "../../src/base/json_text.ts";

function problem(text: string): string {
  try {
    parseJsonText(text);
  } catch (error) {
    return (error as Error).message;
  }
  throw new Error(`Nothing was refused: ${text}`);
}

test("parseJsonText reads what JSON.parse does, and what people write besides", () => {
  const strict = [
    '{"a": [1, -2.5e3, 0, true, false, null], "b": {}, "c": [], "d": "\\u00e9\\n\\\\\\""}',
    '"//"',
    " 12 ",
    '{"__proto__": 1}',
  ];
  for (const text of strict) expect(parseJsonText(text)).toEqual(JSON.parse(text));
  expect(parseJsonText('# one\n{"a": 1, // two\n "b": [2, /* "c": 3, */],\u00a0\n}/**/')).toEqual({
    a: 1,
    b: [2],
  });
});

test("parseJsonText says where it is wrong, and what to change", () => {
  expect(problem('{\r\n  "a": 1\r\n  "b": 2\r\n}')).toBe(
    "line 3, column 3: a comma is missing before this",
  );
  expect(problem("{\n 'a': 1}")).toBe('line 2, column 2: put the name in double quotes ("…")');
  expect(problem('{"a": \u201cb\u201d}')).toBe(
    'line 1, column 7: \u201c is not a valid quote in JSON: write "',
  );
  expect(problem('{"a": yes}')).toContain("neither a number, true nor false: put text in quotes");
  expect(problem('{"a": True}')).toBe("line 1, column 7: write true in lower case");
  expect(problem('{"a" = 1}')).toBe("line 1, column 6: a colon is missing after the name");
  expect(problem('{"a": }')).toBe("line 1, column 7: a value is missing");
  expect(problem('{"a": 007}')).toContain("line 1, column 7: neither a number");
  expect(problem('{"a": "b\n}')).toContain(
    "line 1, column 7: the text that begins here has no clos",
  );
  expect(problem('{"a": "D:\\data"}')).toBe("line 1, column 10: write a backslash as \\\\");
  expect(problem('{"a": "b\tc"}')).toContain("line 1, column 7: the text that begins here holds a");
  expect(problem('\n{"a": [1, 2')).toBe(
    "line 2, column 12: a ] is missing: the [ of line 2, column 7 is not closed",
  );
  expect(problem("{} {}")).toBe("line 1, column 4: there is text after the end of the JSON value");
  expect(problem("[".repeat(100_000))).toContain("nested too deep");
  expect(problem("{\0}")).toMatch(/U\+0000.*save the text as UTF-8$/);
});

test("jsonProblem holds to JSON", () => {
  expect(jsonProblem('["a",]')).toBe(
    "line 1, column 6: there is a comma before the ]: leave it out",
  );
  expect(jsonProblem('["a"] // b')).toBe("line 1, column 7: JSON has no comments: leave it out");
  expect(jsonProblem('["a",\u00a0"b"]')).toContain("line 1, column 6: the character U+00A0");
});

test("whatever JSON.parse takes or refuses, the strict reader does too", () => {
  const whole = '{"a": [1, -2.5e3, true, null], "b": "\\u00e9\\n"}';
  for (let at = 0; at < whole.length; at++) {
    for (const text of [whole.slice(0, at), whole.slice(0, at) + whole.slice(at + 1)]) {
      let isJson = true;
      try {
        JSON.parse(text);
      } catch {
        isJson = false;
      }
      expect([text, jsonProblem(text) === "it is not valid JSON"]).toEqual([text, isJson]);
    }
  }
});
