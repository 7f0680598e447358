/** FT.AGGREGATE has the values of RediSearch 8.8. */

import { expect, test } from "bun:test";
import { utf8Encode } from "../../../src/base/bytes.ts";
import type { Decoded } from "../resp_client.ts";
import { oneNode } from "./one_node.ts";
import { blob } from "./random_queries.ts";

const { run } = oneNode();

/** The total, and the last value of each row; or the error. */
async function column(steps: string, ...more: string[]): Promise<Decoded> {
  const reply = await run(`FT.AGGREGATE idx * ${steps}`, ...more);
  if (!Array.isArray(reply)) return reply;
  return `${reply[0]}: ${reply.slice(1).map((row) => `${(row as Decoded[]).at(-1)}`).join(" ")}`;
}

async function prices(flags = ""): Promise<void> {
  await run(`FT.CREATE idx ON JSON SCHEMA $.price AS price NUMERIC${flags}`);
  for (const price of [95, 1200, 8, 310]) {
    await run(
      `JSON.SET k${price} $`,
      JSON.stringify({ price, sold: price === 8, all: [price, 1] }),
    );
  }
}

test.each([1, 2, 3, 4])("JSON values keep their types in dialect %d", async (dialect) => {
  await prices();
  const ask = (steps: string) => column(`${steps} DIALECT ${dialect}`);
  const shown = (...numbers: number[]) => numbers.map((n) => dialect < 3 ? n : `[${n}]`).join(" ");
  for (const property of ["$.price", "@price", "$.all[*]"]) {
    const load = `LOAD 4 ${property} AS p @__key`;
    expect(await ask(`${load} SORTBY 2 @p DESC`)).toBe("4: k1200 k310 k95 k8");
    expect(await ask(`${load} FILTER @p>100`)).toBe("2: k1200 k310");
    expect(await ask(`${load} APPLY @p*2 AS x`)).toBe("4: 190 2400 16 620");
    expect(await ask(`${load} GROUPBY 0 REDUCE SUM 1 @p`)).toBe("1: 1613");
    expect(await ask(`${load} GROUPBY 0 REDUCE FIRST_VALUE 4 @__key BY @p DESC`)).toBe("1: k1200");
  }
  expect(await ask("SORTBY 1 @price")).toBe(`4: ${shown(8, 95, 310, 1200)}`);
  expect(await ask("LOAD 4 $.sold AS sold @__key FILTER @sold")).toBe("1: k8");
  expect(await ask("LOAD 3 $.sold AS sold GROUPBY 1 @sold REDUCE COUNT 0")).toBe("2: 3 1");
});

test("a SORTABLE field with one value is no array in dialect 3", async () => {
  await prices(" SORTABLE");
  expect(await column("LOAD 1 @price SORTBY 1 @price DIALECT 3")).toBe("4: 8 95 310 1200");
});

test("a number and its text make two groups, and long integers keep their digits", async () => {
  await run("FT.CREATE idx ON JSON SCHEMA $.t TEXT");
  const values = ["1", '"1"', "9007199254740993", "9007199254740992"];
  for (const [at, value] of values.entries()) await run(`JSON.SET k${at} $ {"v":${value}}`);
  expect(await column("LOAD 3 $.v AS v GROUPBY 1 @v SORTBY 1 @v"))
    .toBe("4: 1 1 9007199254740992 9007199254740993");
});

test.each([
  ["TAG SORTABLE", "GROUPBY 1 @b", "2: masse apple"],
  ["TEXT SORTABLE", "SORTBY 1 @b", "3: apple masse masse"],
  ["TEXT SORTABLE", "FILTER @b=='masse'", "2: masse masse"],
  ["TEXT SORTABLE", "GROUPBY 0 REDUCE COUNT_DISTINCT 1 @b", "1: 2"],
  ["TEXT SORTABLE", "SORTBY 1 @b LOAD 1 @b", "3: apple Maße MASSE"],
  ["TEXT SORTABLE", "SORTBY 1 @b LOAD *", "3: apple Maße MASSE"],
  ["TEXT SORTABLE", "LOAD 1 @b GROUPBY 1 @b", "3: Maße MASSE apple"],
  ["TEXT SORTABLE UNF", "GROUPBY 1 @b", "3: Maße MASSE apple"],
  ["TAG CASESENSITIVE SORTABLE", "GROUPBY 1 @b", "3: Maße MASSE apple"],
  ["TEXT", "SORTBY 1 @b", "3: MASSE Maße apple"],
])("%s is folded or not in %s", async (type, steps, expected) => {
  await run(`FT.CREATE idx SCHEMA b ${type}`);
  for (const text of ["Maße", "MASSE", "apple"].map(utf8Encode)) {
    await run(`HSET ${text} b ${text}`);
  }
  expect(await column(steps)).toBe(utf8Encode(expected));
});

test.each([
  ["LIMIT 0 3 SORTBY 2 @n DESC", "12: 12 11 10"],
  ["LIMIT 1 2 LOAD 1 @n SORTBY 2 @n DESC", "12: 11 10"],
  ["LIMIT 0 1 SORTBY 2 @n DESC MAX 2", "12: 12 11"],
  ["SORTBY 2 @n DESC MAX 1 LIMIT 0 2", "12: 12 11"],
  ["SORTBY 2 @n DESC APPLY @n AS x LIMIT 10 5", "12: 2 1"],
  ["SORTBY 1 @n", "12: 1 2 3 4 5 6 7 8 9 10"],
  ["SORTBY 0 LOAD 1 @n", "12: 1 2 3 4 5 6 7 8 9 10 11 12"],
  ["LIMIT 0 2 GROUPBY 0 REDUCE SUM 1 @n SORTBY 0", "1: 3"],
  ["GROUPBY 1 @n LIMIT 0 2 SORTBY 2 @n DESC", "12: 12 11"],
  ["GROUPBY 1 @n FILTER @n>10", "2: 11 12"],
  ["APPLY @n%2 AS odd APPLY @n AS x SORTBY 2 @odd DESC MAX 2", "12: 11 9"],
  ["LIMIT 0 0", "12: "],
  ["FILTER @n>4 LIMIT 0 0", "8: "],
  ["WITHCOUNT FILTER @n>4 LIMIT 1 2", "8: 6 7"],
  ["SORTBY 1 @n SORTBY 1 @n", expect.stringContaining("Multiple SORTBY steps")],
  ["GROUPBY 1 @n REDUCE COUNT 0 AS n", expect.stringContaining("more than once")],
  ["WITHCOUNT WITHCURSOR", expect.stringContaining("does not support")],
])("the steps %s give %s", async (steps, expected) => {
  await run("FT.CREATE idx SCHEMA n NUMERIC SORTABLE");
  for (let n = 1; n <= 12; n++) await run(`HSET k${n} n ${n}`);
  expect(await column(steps)).toEqual(expected);
});

test.each([
  ["GROUPBY 0 REDUCE SUM 1 @none", "1: nan"],
  ["GROUPBY 0 REDUCE AVG 1 @none", "1: nan"],
  ["GROUPBY 0 REDUCE AVG 1 @n", "1: 4"],
  ["APPLY split(@list) AS x GROUPBY 1 @x", "4: 1 2 3 null"],
  ["APPLY split(@list) AS x GROUPBY 0 REDUCE STDDEV 1 @x", "1: 1"],
  ["APPLY split(@list) AS x GROUPBY 0 REDUCE QUANTILE 2 @x 1", "1: 3"],
  ["APPLY split(@list) AS x GROUPBY 0 REDUCE COUNT_DISTINCT 1 @x", "1: 2"],
  ["FILTER exists(@a)&&@a>1 APPLY @a AS x", "1: 2"],
  ["APPLY case(exists(@a),@a+1,0) AS x", "2: 3 0"],
  ["FILTER @a!=5", expect.stringContaining("consider using EXISTS")],
  ["APPLY @a+1 AS x", expect.stringContaining("consider using EXISTS")],
])("with missing and empty values, %s gives %s", async (steps, expected) => {
  await run("FT.CREATE idx SCHEMA t TEXT");
  await run("HSET k1 list 1,2,3 n 4 a 2");
  await run("HSET k2 list", "", "n", "");
  expect(await column(`LOAD 4 @list @n @a @none ${steps}`)).toEqual(expected);
});

test.each([
  ["2 ^ 3 ^ 2", "512"],
  ["!1 == 2", "1"],
  ["0.00001", "1e-05"],
  ["1234567890123.5", "1.23456789012e+12"],
  ["to_str(NULL)", ""],
  ['format("%s", NULL)', "(null)"],
  ['substr("abc", 1, -1)', "b"],
  ["timefmt(-86400)", "1969-12-31T00:00:00Z"],
  ["year(-1)", "null"],
  ['geodistance("29.69465, 34.95126", 29.69, 34.94)', "1322.22"],
  ['geodistance(29.69, 34.94, "29.69465 34.95126")', "1322.22"],
  ['geodistance("nowhere", "1,2")', "nan"],
  ["geodistance(1, 2)", "nan"],
])("the expression %s is %s", async (expression, value) => {
  await run("FT.CREATE idx SCHEMA t TEXT");
  await run("HSET k t x");
  expect(await column("APPLY", expression)).toBe(`1: ${value}`);
});

test.each(['2 + ""', "1 + NULL", '"a" < 1', 'to_number("a")', "strlen(1)", "contains(NULL, 'a')"])(
  "the expression %s is refused",
  async (expression) => {
    await run("FT.CREATE idx SCHEMA t TEXT");
    await run("HSET k t x");
    expect(await column("APPLY", expression)).toMatch(/Could not convert|Invalid type/);
  },
);

test("FT.HYBRID loads before it sorts, and counts the rows that pass a filter", async () => {
  await run("FT.CREATE idx SCHEMA t TEXT v VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2");
  for (const n of [1, 2, 3]) await run(`HSET k${n} t salt n ${n} v`, blob([n]));
  const steps = "COMBINE RRF 0 FILTER @n>1 LIMIT 0 1 SORTBY 2 @n DESC LOAD 1 @n";
  const reply = await run(`FT.HYBRID idx 2 SEARCH salt VSIM @v $q ${steps} PARAMS 2 q`, blob([0]));
  expect((reply as Decoded[]).slice(0, 4)).toEqual(["total_results", 2, "results", [["n", "3"]]]);
});

test("the cursors of a dropped index make way for new ones", async () => {
  for (let round = 0; round < 2; round++) {
    await run("FT.CREATE idx SCHEMA t TEXT");
    await run("HSET k t x");
    for (let cursor = 0; cursor < 128; cursor++) {
      expect(await run("FT.AGGREGATE idx * WITHCURSOR COUNT 1")).toBeArray();
    }
    expect(await run("FT.AGGREGATE idx * WITHCURSOR COUNT 1")).toInclude("at most 128 cursors");
    await run("FT.DROPINDEX idx");
  }
});

test.each(["LOAD 1 @n", "SORTBY 1 @n LOAD 1 @g"])(
  "a cursor with %s survives changes",
  async (steps) => {
    await run("FT.CREATE idx SCHEMA g TAG n NUMERIC");
    for (const n of [1, 2, 3]) await run(`HSET k${n} g x n ${n}`);
    const [, id] = await run(
      `FT.AGGREGATE idx @g:{x} ADDSCORES ${steps} WITHCURSOR COUNT 1`,
    ) as Decoded[];
    await run("SET k2 text");
    await run("HDEL k3 g");
    expect(await run(`FT.CURSOR READ idx ${id} COUNT 9`))
      .toEqual([[1, ["__score", expect.any(String), "n", "3"]], 0]);
  },
);
