import { describe, expect, test } from "bun:test";
import { Buffer } from "node:buffer";
import { JSON_ITEMS_MAX, parseCommand, parsePipeline } from "../../../src/listeners/http/json.ts";
import { HttpProblem } from "../../../src/listeners/http/types.ts";

function problem(result: unknown): string {
  return result instanceof HttpProblem ? result.text : `no problem: ${JSON.stringify(result)}`;
}

describe("parseCommand", () => {
  test("keeps the text of every number, in a command of mixed types too", () => {
    const numbers = [
      "0",
      "-0",
      "1.50",
      "1E+2",
      "9223372036854775808",
      "0.1e-7",
      "100000000000000000000",
    ];
    expect(parseCommand(Buffer.from(`["a",${numbers.join(",")},true,"b"]`))).toEqual([
      "a",
      ...numbers,
      "true",
      "b",
    ]);
  });

  test("finds the numbers of a pipeline among strings with digits and escapes", () => {
    const body = String.raw`[["1\"2",3.0,"\\",-0],[true,1E+400,"-4",false,5e-1]]`;
    expect(parsePipeline(Buffer.from(body))).toEqual([['1"2', "3.0", "\\", "-0"], [
      "true",
      "1E+400",
      "-4",
      "false",
      "5e-1",
    ]]);
  });

  test("takes items up to a limit", () => {
    const most = Buffer.from(`[${Array(JSON_ITEMS_MAX).fill('""').join(",")}]`);
    expect(parseCommand(most)).toHaveLength(JSON_ITEMS_MAX);
    const more = Buffer.from(`[${Array(JSON_ITEMS_MAX + 1).fill("1").join(",")}]`);
    expect(problem(parseCommand(more))).toInclude(`more than ${JSON_ITEMS_MAX} items`);
  });

  test("does not count brackets, commas and escaped quotes inside strings", () => {
    const text = '[{,\\"'.repeat(100_000);
    expect(parseCommand(Buffer.from(JSON.stringify([text])))).toEqual([text]);
  });

  test("reads well-formed UTF-8 only; a lone surrogate becomes U+FFFD", () => {
    expect(parseCommand(Buffer.from('["\u{1f600}"]'))).toEqual(["\xf0\x9f\x98\x80"]);
    expect(parseCommand(Buffer.from('["\\ud83d\\ude00"]'))).toEqual(["\xf0\x9f\x98\x80"]);
    expect(parseCommand(Buffer.from('["\\ud83d"]'))).toEqual(["\xef\xbf\xbd"]);
    expect(problem(parseCommand(Buffer.from('["\xff"]', "latin1")))).toStartWith(
      "ERR failed to parse command: ",
    );
  });

  test("accepts and refuses the same strings as JSON.parse, for any four fragments", () => {
    const pieces = [
      "é",
      "€",
      "😀",
      ...String.raw`a \ " u00e9 \u007f \u0080 \u07FF \u0800 \ud83d \uDE00 \udbff \u12 \ufeff`
        .split(" "),
    ];
    const pairs = pieces.flatMap((first) => pieces.map((second) => first + second));
    const expectedOf = (text: string) => {
      try {
        return Buffer.from(JSON.parse(text)[0]).toString("latin1");
      } catch {
        return undefined;
      }
    };
    const texts = pairs.flatMap((first) => pairs.map((second) => `["${first}${second}"]`));
    const different = texts.filter((text) => {
      const parsed = parseCommand(Buffer.from(text));
      return (parsed instanceof HttpProblem ? undefined : parsed[0]) !== expectedOf(text);
    });
    expect(different).toEqual([]);
  });

  test("reads UTF-16 and byte-order marks; says what to change in other encodings", () => {
    const text = '["SET","caf\u00e9",1.50]';
    const marked = Buffer.from(`\ufeff${text}`, "utf16le");
    const bodies = [
      Buffer.from(`\ufeff${text}`),
      marked,
      Buffer.from(marked).swap16(),
    ];
    for (const body of bodies) expect(parseCommand(body)).toEqual(["SET", "caf\xc3\xa9", "1.50"]);
    expect(problem(parseCommand(Buffer.from(text, "latin1")))).toBe(
      "ERR failed to parse command: line 1, column 12: this is not in UTF-8: save the text as UTF-8",
    );
    expect(problem(parseCommand(marked.subarray(0, -1)))).toInclude("not in UTF-16LE");
  });

  test("says where a body is wrong, unless that would take long", () => {
    const wrong = (items: number) => Buffer.from(`[${Array(items).fill('"a"').join()},]`);
    expect(problem(parseCommand(wrong(1)))).toBe(
      "ERR failed to parse command: line 1, column 6: there is a comma before the ]: leave it out",
    );
    expect(problem(parseCommand(wrong(100_000)))).not.toContain("column");
  });

  test("every truncation of a body is refused", () => {
    const whole = '["SET","k\\u0041",1.5e3,true]';
    for (let length = 0; length < whole.length; length++) {
      const text = problem(parseCommand(Buffer.from(whole.slice(0, length))));
      expect(text).toStartWith("ERR failed to parse command: ");
    }
  });
});

describe("parsePipeline", () => {
  test("ten thousand commands keep their order", () => {
    const rows = Array.from({ length: 10_000 }, (_, index) => ["SET", `key:${index}`, index]);
    const parsed = parsePipeline(Buffer.from(JSON.stringify(rows)));
    expect(parsed).toEqual(rows.map((row) => row.map(String)));
  });

  test("an error says which argument of which command", () => {
    const rows: unknown[] = Array(100).fill(["GET", "k"]);
    rows[57] = ["SET", "k", { a: 1 }];
    expect(problem(parsePipeline(Buffer.from(JSON.stringify(rows))))).toBe(
      'ERR unsupported arg type: "{": json.Delim at [57][2]',
    );
  });
});
