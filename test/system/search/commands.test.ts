import { afterAll, beforeAll, beforeEach, expect, test } from "bun:test";
import { Prng } from "../../../src/base/prng.ts";
import { cleanupAll, type Server, sleep, startBalsa } from "../harness.ts";
import { type Decoded, RespClient, textOf } from "../resp_client.ts";
import { blob, pick } from "./random_queries.ts";

let server: Server;
let client: RespClient;
const run = async (line: string, ...more: string[]) =>
  textOf(await client.command(...line.split(" "), ...more));
const keys = async (query: string, ...options: string[]) => {
  const reply = await run("FT.SEARCH idx", query, "NOCONTENT", ...options);
  return Array.isArray(reply) ? reply.slice(1).join(" ") : reply;
};
const info = async (name: string) => {
  const reply = await run("FT.INFO idx") as Decoded[];
  return reply[reply.indexOf(name) + 1];
};

beforeAll(async () => {
  server = await startBalsa();
  client = await RespClient.open(server.port);
});
beforeEach(() => run("FLUSHALL"));
afterAll(cleanupAll);

test("words are stemmed, scored and matched in phrases", async () => {
  await run("FT.CREATE idx SCHEMA title TEXT WEIGHT 5 body TEXT");
  await run("HSET a title", "Cooking", "body", "The quick brown fox runs in Z\xc3\x9cRICH");
  await run("HSET b title", "Running", "body", "brown and quick, with a fox");
  expect(await keys("run")).toBe("b a");
  expect(await keys("runs", "VERBATIM")).toBe("a");
  expect(await keys("@title:run")).toBe("b");
  expect(await keys("z\xc3\xbcrich")).toBe("a");
  expect(await keys('"quick brown"')).toBe("a");
  expect(await keys("quick fox", "SLOP", "0")).toBe("b");
  expect(await keys("(quick brown)=>{$slop: 0; $inorder: true}")).toBe("a");
  expect(await keys("fox ~cook")).toBe("a b");
  expect(await keys("w'c??k*'")).toBe("a");
  expect(await keys("the")).toBe("");
  expect(await keys("@body:'fox quick'")).toBe("b a");
  expect(await keys("@body:fox cook")).toBe("");
  expect(await keys("@body:fox cook", "DIALECT", "2")).toBe("a");
  expect(await keys('(@body:"quick The fox")')).toBe("Syntax error at offset 14 near The");
  // One of two documents has the word once, with the weight 5. Its length is 10, and the mean 9.
  const [, , score] = await run("FT.SEARCH idx cooking VERBATIM WITHSCORES NOCONTENT") as string[];
  expect(Number(score)).toBeCloseTo(Math.log(2) * 5 * 2.2 / (5 + 1.2 * (0.25 + 0.75 * 10 / 9)));
});

test("JSON paths, geo, missing fields and returned properties", async () => {
  await run(
    "FT.CREATE idx ON JSON SCHEMA $.tags[*] AS tags TAG $.n AS n NUMERIC INDEXMISSING " +
      "$.at AS at GEO $.ok AS ok TAG $.v AS v VECTOR HNSW 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC COSINE",
  );
  const a = '{"tags":["New York","a,b"],"n":[1,9],"at":"13.4,52.5","ok":true,"v":[1,0]}';
  await run("JSON.SET a $", a);
  await run("JSON.SET b $", '{"tags":[],"at":"2.35,48.85","v":[0,2]}');
  await run("JSON.SET c $", '{"n":"text"}');
  expect(await run("FT.SEARCH idx", "@tags:{new york} @tags:{a\\,b} @ok:{true}")).toEqual([1, "a", [
    "$",
    a,
  ]]);
  expect(await keys("@n:[$low +inf]", "PARAMS", "2", "low", "5")).toBe("a");
  expect(await keys("ismissing(@n)")).toBe("b");
  expect(await keys("@at:[2.3 48.8 20 km]")).toBe("b");
  expect(
    await run(
      "FT.SEARCH idx",
      "*=>[KNN 2 @v $q AS d]",
      "PARAMS",
      "2",
      "q",
      blob([0, 1]),
      "RETURN",
      "4",
      "d",
      "$.at",
      "AS",
      "p",
    ),
  )
    .toEqual([2, "b", ["d", "0", "p", "2.35,48.85"], "a", ["d", "1", "p", "13.4,52.5"]]);
  expect(await run("FT.TAGVALS idx tags")).toEqual(["a,b", "new york"]);
  expect([await info("num_docs"), await info("hash_indexing_failures")]).toEqual([2, 1]);
  await run("JSON.NUMINCRBY a $.n[1] -5");
  expect(await keys("@n>=5")).toBe("");
});

test("definitions, aliases and databases", async () => {
  await run("HSET p:1 a x b y");
  await run("MSET p:2 1 q 2");
  expect(await run("FT.CREATE idx PREFIX 1 p: SCHEMA a TAG")).toBe("OK");
  expect(await run("FT.CREATE idx SCHEMA a TAG")).toBe("Index already exists");
  expect(await run("FT.ALTER idx SCHEMA ADD b TAG")).toBe("OK");
  expect(await run("FT.ALIASADD other idx")).toBe("OK");
  expect(await run("FT.SEARCH other @b:{y}")).toEqual([1, "p:1", ["a", "x", "b", "y"]]);
  await run("SELECT 1");
  expect(await run("FT._LIST")).toEqual([]);
  expect(await keys("*")).toBe("idx: no such index");
  await run("SELECT 0");
  expect(await run("DBSIZE")).toBe(3);
  // Some clients read the reply by position.
  const names = await run("FT.INFO idx") as Decoded[];
  expect([8, 40, 46].map((at) => names[at])).toEqual(["num_docs", "indexing", "cursor_stats"]);
  expect(await run("FT.DROPINDEX other DD")).toBe("OK");
  expect(await run("EXISTS p:1 p:2 q")).toBe(2);
  expect(await run("FT.INFO idx")).toBe("Unknown index name");
  expect(await run("FT.ALIASDEL other")).toBe("Alias does not exist");
});

test("expired keys and fields leave the index", async () => {
  await run("FT.CREATE idx SCHEMA a TAG");
  await run("DEBUG SET-ACTIVE-EXPIRE 0");
  await client.pipeline(["k", "f", "stays"].map((key) => ["HSET", key, "a", "x", "b", "1"]));
  await client.pipeline([["PEXPIRE", "k", "20"], ["HPEXPIRE", "f", "20", "FIELDS", "1", "a"]]);
  await sleep(60);
  expect(await keys("@a:{x}")).toBe("stays");
  await run("DEBUG SET-ACTIVE-EXPIRE 1");
});

test("a user gets only the keys that it may read, and cannot delete others", async () => {
  await run("FT.CREATE idx SCHEMA a TAG n NUMERIC");
  await run("HSET theirs:2 n secret");
  await client.pipeline(["mine:1", "write:1", "theirs:1"].map((key) => ["HSET", key, "a", key]));
  await run("ACL SETUSER app on >pw ~mine:* %W~write:* +@all");
  const app = await RespClient.open(server.port);
  await app.command("AUTH", "app", "pw");
  expect(await app.command("FT.SEARCH", "idx", "*", "NOCONTENT")).toEqual([1, "mine:1"]);
  expect(await app.command("FT.TAGVALS", "idx", "a")).toEqual(["mine:1"]);
  expect(String(await run("FT.INFO idx"))).toInclude("theirs:2");
  expect(String(await app.command("FT.INFO", "idx"))).not.toMatch(/theirs|secret/);
  expect(textOf(await app.command("FT.DROPINDEX", "idx", "DD"))).toStartWith("NOPERM");
  app.close();
});

test("a search works over HTTP", async () => {
  await run("FT.CREATE idx SCHEMA a TAG");
  await run("HSET k a x");
  const body = JSON.stringify(["FT.SEARCH", "idx", "@a:{x}"]);
  const response = await fetch(`http://127.0.0.1:${server.httpPort}`, { method: "POST", body });
  expect(await response.json()).toEqual({ result: [1, "k", ["a", "x"]] });
});

test.each([
  ["FT.SEARCH idx @b:{x}", "Unknown field 'b'"],
  ["FT.SEARCH idx @a:x", "is a TAG field"],
  ["FT.SEARCH idx @t:{x}", "is a TEXT field"],
  ["FT.SEARCH idx @t:[1", "is a TEXT field"],
  ["FT.SEARCH idx (x", "Syntax error at offset 2"],
  [`FT.SEARCH idx ${"(".repeat(100)}`, "nested more than 64"],
  ["FT.SEARCH idx @a:{$p}", "No such parameter 'p'"],
  ["FT.SEARCH idx x EXPLAINSCORE", "EXPLAINSCORE is not supported"],
  ["FT.AGGREGATE idx * GROUPBY 0 REDUCE MEDIAN 0", "The reducer MEDIAN is not supported"],
  ["FT.AGGREGATE idx * GROUPBY 0 REDUCE SUM 0", "Missing arguments for the reducer SUM"],
  ["FT.SEARCH idx x SORTBY b", "not loaded nor in schema"],
  ["FT.CREATE new TEMPORARY 5 SCHEMA a TAG", "TEMPORARY is not supported"],
  ["FT.CREATE new SCHEMA a TAG a TEXT", "Duplicate field"],
  ["FT.CREATE new SCHEMA v VECTOR FLAT 6 TYPE INT4 DIM 2 DISTANCE_METRIC L2", "use FLOAT32"],
])("%s is refused", async (line, text) => {
  await run("FT.CREATE idx SCHEMA a TAG t TEXT");
  expect(await run(line)).toInclude(text);
  expect(await run("FT._LIST")).toEqual(["idx"]);
});

test("FT.AGGREGATE groups, computes, filters and sorts", async () => {
  await run("FT.CREATE idx SCHEMA city TAG n NUMERIC");
  await client.pipeline(
    Array.from(
      { length: 3000 },
      (_, n) => ["HSET", `k${n}`, "city", "abc"[n % 3], "n", `${n}`, "x", "1,2"],
    ),
  );
  expect(
    await run(
      "FT.AGGREGATE idx @n:[0,8] GROUPBY 1 @city REDUCE COUNT 0 AS count REDUCE AVG 1 @n AS mean " +
        "REDUCE QUANTILE 2 @n 1 AS top REDUCE FIRST_VALUE 4 @n BY @n ASC AS first " +
        "APPLY upper(@city) AS name FILTER @mean*2>6&&@count==3 SORTBY 2 @top DESC",
    ),
  ).toEqual([
    2,
    ["city", "c", "count", "3", "mean", "5", "top", "8", "first", "2", "name", "C"],
    ["city", "b", "count", "3", "mean", "4", "top", "7", "first", "1", "name", "B"],
  ]);
  expect(
    await run(
      "FT.AGGREGATE idx * LOAD 1 @x APPLY split(@x) AS part GROUPBY 1 @part REDUCE SUM 1 @n",
    ),
  )
    .toEqual(
      ["2", "1", "2"].map((part, at) =>
        at === 0 ? 2 : ["part", part, "__generated_aliassumn", "4498500"]
      ),
    );
  expect(await run("FT.AGGREGATE idx * LOAD 1 @__key SORTBY 4 @city DESC @n ASC LIMIT 1 1"))
    .toEqual([3000, ["__key", "k5", "city", "c", "n", "5"]]);
  expect(await run("FT.AGGREGATE idx * SORTBY 1 @x")).toInclude("not loaded nor in schema");
  expect(await run("FT.AGGREGATE idx * APPLY @city+1 AS sum")).toInclude("to a number");
});

test.each([
  ["1 / 0", "inf"],
  ["1 ^ inf", "1"],
  ['substr("abc", -4, 1)', ""],
  ['timefmt(0, "")', null],
])("the expression %s has the value of RediSearch", async (expression, value) => {
  await run("FT.CREATE idx SCHEMA t TEXT");
  await run("HSET a t", "x=y<z");
  expect(await run("FT.AGGREGATE idx x=y<z APPLY", expression, "AS", "v")).toEqual([1, [
    "v",
    value,
  ]]);
});

test("a cursor returns each row once, and ends with its index", async () => {
  await run("FT.CREATE idx SCHEMA n NUMERIC");
  await client.pipeline(Array.from({ length: 2500 }, (_, n) => ["HSET", `k${n}`, "n", `${-n}`]));
  type Part = [[number, ...string[][]], number];
  const open = () =>
    run("FT.AGGREGATE idx * SORTBY 1 @n MAX 9999 WITHCURSOR COUNT 700") as Promise<Part>;
  const numbers: number[] = [];
  for (
    let [[, ...rows], id] = await open();;
    [[, ...rows], id] = await run(`FT.CURSOR READ idx ${id}`) as Part
  ) {
    numbers.push(...rows.map(([, n]) => Number(n) + 2499));
    if (id === 0) break;
  }
  expect(numbers).toEqual(Array.from({ length: 2500 }, (_, n) => n));
  const [[, deleted], [, dropped]] = [await open(), await open()];
  expect(await run(`FT.CURSOR DEL idx ${deleted}`)).toBe("OK");
  expect(await run(`FT.CURSOR READ idx ${deleted}`)).toInclude("Cursor not found");
  await run("FT.DROPINDEX idx");
  expect(await run(`FT.CURSOR READ idx ${dropped}`)).toInclude("dropped while the cursor was open");
});

test("random queries and expressions get a result or a clear error", async () => {
  await run(
    "FT.CREATE idx SCHEMA t TEXT g TAG n NUMERIC p GEO v VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC IP",
  );
  await run("HSET k t", "red fox", "g", "a", "n", "1", "p", "1,2", "v", blob([1]));
  const parts = (
    "@t: @g:{ @n:[ @p:[ @v:[ @n @t @g ( ) { } [ ] | - ~ * % \" ' \\ , ; => =>{ =>[KNN $q $weight: $slop: " +
    "VECTOR_RANGE @v red fox 1 2 km inf (1 w' ismissing( AS == && + ^ ! \xff \0 \r\n split( format( timefmt("
  ).split(" ");
  const prng = new Prng(1);
  const text = () =>
    Array.from({ length: 1 + prng.below(7) }, () => pick(prng, parts) + pick(prng, ["", " "])).join(
      "",
    );
  const replies = await client.pipeline(
    Array.from({ length: 1500 }, () => [
      ["FT.SEARCH", "idx", text(), "PARAMS", "2", "q", blob([2])],
      ["FT.AGGREGATE", "idx", "*", "APPLY", text(), "AS", "x"],
    ]).flat(),
  );
  expect(replies.filter(Array.isArray).length).toBeGreaterThan(50);
  expect(await run("INFO stats")).toInclude("total_command_defects:0");
});
