import { describe, expect, test } from "bun:test";
import { Prng } from "../../../src/base/prng.ts";
import { parsePath } from "../../../src/commands/json/paths/parse.ts";
import { PathError } from "../../../src/commands/json/paths/path.ts";
import { Pattern } from "../../../src/commands/json/paths/pattern.ts";
import { locationOf, select } from "../../../src/commands/json/paths/select.ts";
import { parseJson } from "../../../src/storage/json/parse.ts";
import { writeJson } from "../../../src/storage/json/write.ts";

const STORE = parseJson(
  Buffer.from(JSON.stringify({
    bikes: [
      { id: "b1", price: 1920, specs: { material: "carbon", weight: 13 }, like: "^b" },
      { id: "b2", price: 2072, specs: { material: "aluminium", weight: 7.9 }, like: "2$" },
      { id: "c3", price: 3264, specs: { material: "alloy" }, like: "(" },
    ],
    best: "b2",
    limit: 2000,
    "a b": { "x.y": 1, é: 2 },
    list: [0, 1, 2, 3, 4, [5, null, true]],
  })).toString("latin1"),
);

const SELECTED: readonly (readonly [path: string, values: string])[] = [
  ["$.bikes[*].id", `["b1","b2","c3"]`],
  ["$.bikes.*.id", `["b1","b2","c3"]`],
  ["$..id", `["b1","b2","c3"]`],
  ["$.bikes[-1].id", `["c3"]`],
  ["$.bikes[9].id", "[]"],
  ["$.bikes[2,0].id", `["c3","b1"]`],
  [`$['best', "limit"]`, `["b2",2000]`],
  [`$["a b"]["x.y"]`, "[1]"],
  ["$..é", "[2]"],
  [`$["a b"]["\\u00e9"]`, "[2]"],
  ["$.list[1:3]", "[1,2]"],
  ["$.list[:4:2]", "[0,2]"],
  ["$.list[-2:]", "[4,[5,null,true]]"],
  ["$.list[ 1 : : 3 ]", "[1,4]"],
  ["$.list..[0]", "[0,5]"],
  ["$.[list].x", ""],
  [".list[5][0]", "[5]"],
  ["$..[?(@.price<2000)].id", `["b1"]`],
  ["$.bikes[?(@.price < 2100 && @.specs.weight < 10)].id", `["b2"]`],
  ["$.bikes[?(@.price<2000||@.price>3000)].id", `["b1","c3"]`],
  ["$.bikes[?@.specs.weight].id", `["b1","b2"]`],
  ["$.bikes[?!@.specs.weight].id", `["c3"]`],
  ["$.bikes[?(!(@.id=='b1' || @.id==\"b2\"))].id", `["c3"]`],
  ["$.bikes[?(@.id==$.best)].price", "[2072]"],
  ["$.bikes[?(@.price<$.limit)].price", "[1920]"],
  ['$.bikes[?(@.specs.material =~ "(?i)AL")].id', `["b2","c3"]`],
  ["$.bikes[?(@.id =~ @.like)].id", `["b1","b2"]`],
  ["$.bikes[?(@.specs.weight != 13)].id", `["b2","c3"]`],
  ["$.bikes[?(@.specs.* == 7.9)].id", `["b2"]`],
  ["$.list[?(@>=3)]", "[3,4]"],
  ["$.list[?(@==3.0)]", "[3]"],
  ["$.list[?(@==[5,null,true])]", "[[5,null,true]]"],
  ["$.list[5][?(@==null)]", "[null]"],
  ["$[?(@ == 'b2')]", `["b2"]`],
  ["$.best[?(@==@)]", "[]"],
];

describe("paths", () => {
  test("select values in the document's order", () => {
    const found = SELECTED.map(([path]) => {
      try {
        const bytes = Buffer.from(path).toString("latin1");
        const values = select(STORE, parsePath(bytes)).map(({ value }) => value);
        return [path, Buffer.from(writeJson(values), "latin1").toString()];
      } catch (error) {
        if (error instanceof PathError) return [path, ""];
        throw error;
      }
    });
    expect(found).toEqual(SELECTED.map((row) => [...row]));
  });

  test("refuse an invalid path", () => {
    const wrong = [
      "$.",
      "$..",
      "$.a b",
      "$[",
      "$[]",
      "$[1",
      "$['a]",
      "$[1:2:0]",
      "$[?]",
      "$[?(@.a]",
    ];
    for (
      const path of [...wrong, "", ".a..", "$[?(@.a==)]", "$[?(@.a=1)]", `$[${"?(".repeat(200)}`]
    ) {
      expect(() => parsePath(path)).toThrow(PathError);
    }
  });

  test("are limited when they have more matches than the document has values", () => {
    let value = "1";
    for (let i = 0; i < 100; i++) value = `[${value},1]`;
    const path = parsePath("$" + "..*".repeat(8));
    expect(() => select(parseJson(value), path)).toThrow("matches more than");
  });

  test("the location of a match leads to it", () => {
    const [match] = select(STORE, parsePath("$..material"));
    expect(locationOf(match)).toEqual(["bikes", 0, "specs", "material"]);
  });
});

describe("patterns", () => {
  const RANDOM_PARTS = [
    "a",
    "b",
    ".",
    "[ab]",
    "[^a]",
    "a*",
    "b+",
    "a?",
    "(a|b)",
    "(ab)*",
    "(a|ab)+",
  ];
  const MORE_PARTS = ["^", "$", "\\b", "a{2}", "(ba){1,2}", "[a-b]{0,2}", "(a*)*", "(?:b|)", "\\w"];

  test("match as JavaScript's do", () => {
    const prng = new Prng(7);
    const pick = (items: readonly string[]) => items[prng.below(items.length)];
    const parts = [...RANDOM_PARTS, ...MORE_PARTS];
    for (let round = 0; round < 3000; round++) {
      const source = Array.from({ length: 1 + prng.below(5) }, () => pick(parts)).join("");
      const text = Array.from({ length: prng.below(7) }, () => pick(["a", "b", "c", " "])).join("");
      expect([source, text, Pattern.of(source)?.matches(text)]).toEqual([
        source,
        text,
        new RegExp(source, "u").test(text),
      ]);
    }
  });

  test("take flags, classes and escapes", () => {
    const rows: readonly (readonly [string, string, boolean | undefined])[] = [
      ["(?i)STRASSE", "strasse", true],
      ["(?i:A)b", "aB", false],
      ["a(?i)b", "aB", true],
      ["^b$", "a\nb", false],
      ["(?m)^b$", "a\nb", true],
      ["a.b", "a\nb", false],
      ["(?s)a.b", "a\nb", true],
      ["\\d{3}-\\x41\\u0042", "123-AB", true],
      ["[\\d\\-x]+$", "1-x", true],
      ["[]a]", "]", true],
      ["\\.", "a", false],
      ["😀{2}", "😀😀", true],
      ["(?<year>\\d+)", "1", true],
      ["(", "", undefined],
      ["a{3,2}", "aaa", undefined],
      ["\\q", "q", undefined],
      ["(((a{90}){90}){90})", "a", undefined],
      ["(((){2000}){2000}){2000}", "a", undefined],
    ];
    const found = rows.map(([source, text]) => [source, text, Pattern.of(source)?.matches(text)]);
    expect(found).toEqual(rows.map((row) => [...row]));
  });

  test("do not take exponential time", () => {
    expect(Pattern.of("(a*)*(a|a)*(a+)+$")?.matches("a".repeat(20_000) + "b")).toBe(false);
  });
});
