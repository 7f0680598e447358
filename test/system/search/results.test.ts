import { expect, test } from "bun:test";
import { oneNode } from "./one_node.ts";
import { blob } from "./random_queries.ts";

const node = oneNode();
const { run, matches } = node;

function bytesOf({ buffer }: { buffer: ArrayBufferLike }): string {
  return Buffer.from(buffer).toString("latin1");
}

/** The keys and distances of the nearest vectors. */
async function nearest(vector: string): Promise<string> {
  const query = "*=>[KNN 9 @v $q AS d]";
  const options = ["PARAMS", "2", "q", vector, "RETURN", "1", "d", "DIALECT", "2"];
  return [await run("FT.SEARCH idx", query, ...options)].flat(2).slice(1).join(" ");
}

test.each([
  ["FLOAT64", bytesOf(Float64Array.of(1, 2)), bytesOf(Float64Array.of(3, 2))],
  ["FLOAT16", bytesOf(Uint16Array.of(0x3c00, 0x4000)), bytesOf(Uint16Array.of(0x4200, 0x4000))],
  ["BFLOAT16", bytesOf(Uint16Array.of(0x3f80, 0x4000)), bytesOf(Uint16Array.of(0x4040, 0x4000))],
  ["INT8", bytesOf(Int8Array.of(-1, 2)), bytesOf(Int8Array.of(1, 2))],
  ["UINT8", bytesOf(Uint8Array.of(127, 2)), bytesOf(Uint8Array.of(129, 2))],
])("vectors of %s are searched", async (type, a, b) => {
  await run(`FT.CREATE idx SCHEMA v VECTOR SVS-VAMANA 6 TYPE ${type} DIM 2 DISTANCE_METRIC L2`);
  await run("HSET a v", a);
  await run("HSET b v", b);
  expect(await nearest(b)).toBe("b d 0 a d 4");
});

test.each([1e-30, 0.1, 1e25, 3e38])("a cosine does not depend on the scale %d", async (size) => {
  await run("FT.CREATE idx SCHEMA v VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC COSINE");
  await run("HSET a v", blob([size, size]));
  await run("HSET b v", blob([-size, -size]));
  expect(await nearest(blob([size, size]))).toBe("a d 0 b d 2");
});

test("a JSON null is not returned as the text null", async () => {
  await run("FT.CREATE idx ON JSON SCHEMA $.city AS city TEXT");
  await run("JSON.SET a $", '{"city":null}');
  await run("JSON.SET b $", '{"city":"null"}');
  expect(await run("FT.AGGREGATE idx * GROUPBY 1 @city DIALECT 2"))
    .toEqual([2, ["city", null], ["city", "null"]]);
  expect(await run("FT.SEARCH idx * RETURN 1 city")).toEqual([2, "a", [], "b", ["city", "null"]]);
});

test("a squared distance may exceed the range of FLOAT32", async () => {
  await run("FT.CREATE idx SCHEMA v VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2");
  await run("HSET a v", blob([2 ** 70]));
  await run("HSET b v", blob([0]));
  expect(await nearest(blob([2 ** 70]))).toBe("a d 0 b d 1.39379657491e+42");
});

test("FT.AGGREGATE keeps long integers whole and apart", async () => {
  await run("FT.CREATE idx SCHEMA id NUMERIC");
  const ids = ["1234567890123456768", "1234567890124505344"];
  for (const id of ids) await run(`HSET ${id} id ${id}`);
  expect(await run("FT.AGGREGATE idx * GROUPBY 1 @id SORTBY 1 @id"))
    .toEqual([2, ...ids.map((id) => ["id", id])]);
});

test("a field with NOINDEX matches nothing", async () => {
  await run("FT.CREATE idx SCHEMA t TEXT NOINDEX g TAG NOINDEX n NUMERIC NOINDEX u TEXT");
  await run("HSET a t salt g x n 1 u corn");
  for (const query of ["salt", "@t:salt", "@g:{x}", "@n:[1 1]"]) {
    expect(await matches(query), query).toBe("");
  }
  expect(await matches("*", "FILTER", "n", "0", "2")).toBe("");
  expect(await matches("@t|u:corn")).toBe("a");
});

test.each(["BM25STD", "BM25STD.NORM", "BM25STD.TANH", "BM25", "TFIDF", "TFIDF.DOCNORM"])(
  "%s ranks the form in the query above other forms",
  async (scorer) => {
    await run("FT.CREATE idx SCHEMA t TEXT");
    await run("HSET a t cooked");
    await run("HSET b t cooking");
    const options = `NOCONTENT SCORER ${scorer}`;
    expect(await run(`FT.SEARCH idx cooking ${options}`)).toEqual([2, "b", "a"]);
    expect(await run(`FT.SEARCH idx cooked ${options}`)).toEqual([2, "a", "b"]);
  },
);

test("HIGHLIGHT marks the matches, and SUMMARIZE keeps the words around them", async () => {
  await run("FT.CREATE idx SCHEMA t TEXT");
  await run("HSET a t", "one two Cooking three four");
  expect(await run("FT.SEARCH idx cook HIGHLIGHT TAGS [ ]"))
    .toEqual([1, "a", ["t", "one two [Cooking] three four"]]);
  expect(await run("FT.SEARCH idx cook SUMMARIZE LEN 3"))
    .toEqual([1, "a", ["t", "two Cooking three... "]]);
});

test("FT.HYBRID adds the reciprocal ranks of both searches", async () => {
  await run("FT.CREATE idx SCHEMA t TEXT v VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2");
  await run("HSET a t corn v", blob([0]));
  await run("HSET b t salt v", blob([1]));
  const command = "FT.HYBRID idx SEARCH salt VSIM @v $q COMBINE RRF 2 CONSTANT 0 PARAMS 2 q";
  expect((await run(command, blob([0])) as unknown[])[3])
    .toEqual([["__key", "b", "__score", "1.5"], ["__key", "a", "__score", "1"]]);
  expect((await run(command, blob([0]), "NOSORT") as unknown[])[3]).toHaveLength(2);
});

test("APPLY without AS names its result after the expression", async () => {
  await run("FT.CREATE idx SCHEMA n NUMERIC");
  await run("HSET a n 2");
  expect(await run("FT.AGGREGATE idx * LOAD 1 @n APPLY @n*3")).toEqual([1, [
    "n",
    "2",
    "@n*3",
    "6",
  ]]);
});

test("a transaction may search unless it writes", async () => {
  await run("FT.CREATE idx SCHEMA t TEXT");
  await run("HSET a t salt");
  const search = ["FT.SEARCH", "idx", "salt", "NOCONTENT"];
  const replies = await node.client.pipeline([["MULTI"], search, ["HGET", "a", "t"], ["EXEC"]]);
  expect(replies.at(-1)).toEqual([[1, "a"], "salt"]);
  await node.client.pipeline([["MULTI"], search]);
  expect(await run("DEL a")).toContain("cannot both search and write");
  expect(await run("EXEC")).toContain("EXECABORT");
});

test("FT.DROP deletes the keys unless it has KEEPDOCS", async () => {
  await run("HSET a t salt");
  for (const [command, left] of [["FT.DROP idx KEEPDOCS", 1], ["FT.DROP idx", 0]] as const) {
    await run("FT.CREATE idx SCHEMA t TEXT");
    expect([await run(command), await run("EXISTS a")]).toEqual(["OK", left]);
  }
});

test("TRAINING_THRESHOLD needs COMPRESSION", async () => {
  const create = (count: number) =>
    `FT.CREATE idx SCHEMA v VECTOR SVS-VAMANA ${count} TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2`;
  expect(JSON.stringify(await run(`${create(8)} TRAINING_THRESHOLD 2048`))).toContain(
    "COMPRESSION",
  );
  expect(await run(`${create(10)} TRAINING_THRESHOLD 2048 COMPRESSION LVQ8`)).toBe("OK");
});

test("FLOAT64 vectors are compared in double precision", async () => {
  await run("FT.CREATE idx SCHEMA v VECTOR FLAT 6 TYPE FLOAT64 DIM 1 DISTANCE_METRIC L2");
  const vector = (offset: number) => bytesOf(Float64Array.of(1e9 + 30 + offset));
  for (const offset of [9, 3, 1]) await run(`HSET k${offset} v`, vector(offset));
  expect(await nearest(vector(0))).toBe("k1 d 1 k3 d 9 k9 d 81");
  expect(await matches("*=>[KNN 1 @v $q]", "PARAMS", "2", "q", vector(2.5))).toBe("k3");
  expect(await matches("@v:[VECTOR_RANGE 9 $q]", "PARAMS", "2", "q", vector(0))).toBe("k1 k3");
});

test("a range has a distance only for the vectors within it", async () => {
  await run("FT.CREATE idx SCHEMA t TEXT v VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2");
  await run("HSET a t corn v", blob([1]));
  await run("HSET b t salt v", blob([9]));
  const query = (name: string) => `salt | @v:[VECTOR_RANGE 2 $q]=>{$yield_distance_as: ${name}}`;
  const options = ["PARAMS", "2", "q", blob([0]), "DIALECT", "2"];
  expect(await run("FT.SEARCH idx", query("d"), ...options, "RETURN", "1", "d"))
    .toEqual([2, "b", [], "a", ["d", "1"]]);
  expect(await run("FT.AGGREGATE idx", query("d"), ...options)).toEqual([2, ["d", "1"], []]);
  expect(await run("FT.AGGREGATE idx", `corn | ${query("d")} rice`, ...options))
    .toEqual([2, [], []]);
  expect(await run("FT.SEARCH idx", query("t"), ...options)).toInclude("already exists in schema");
});

test("RETURN has the key's name, and a NUMERIC field as a number", async () => {
  await run("FT.CREATE idx SCHEMA n NUMERIC");
  await run("HSET a n 1.50");
  expect(await run("FT.SEARCH idx * RETURN 2 __key n FORMAT STRING"))
    .toEqual([1, "a", ["__key", "a", "n", "1.5"]]);
  expect(await run("FT.SEARCH idx * SORTBY n")).toEqual([1, "a", ["n", "1.50"]]);
});

test("a summary is on one line", async () => {
  await run("FT.CREATE idx SCHEMA t TEXT");
  await run("HSET a t", "one\n\n  two");
  expect(await run("FT.SEARCH idx two SUMMARIZE")).toEqual([1, "a", ["t", "one two... "]]);
});
