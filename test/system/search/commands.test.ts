import { afterAll, beforeAll, beforeEach, expect, test } from "bun:test";
import { cleanupAll, type Server, sleep, startBalsa } from "../harness.ts";
import { type Decoded, RespClient, textOf } from "../resp_client.ts";
import { blob } from "./random_queries.ts";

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
  // One of two documents has the word once, with the weight 5, among 6 words; the mean is 5.
  const [, , score] = await run("FT.SEARCH idx cook WITHSCORES NOCONTENT") as string[];
  expect(Number(score)).toBeCloseTo(Math.log(2) * 5 * 2.2 / (5 + 1.2 * (0.25 + 0.75 * 6 / 5)));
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
  await run("FT.CREATE idx SCHEMA a TAG");
  await client.pipeline(["mine:1", "write:1", "theirs:1"].map((key) => ["HSET", key, "a", key]));
  await run("ACL SETUSER app on >pw ~mine:* %W~write:* +@all");
  const app = await RespClient.open(server.port);
  await app.command("AUTH", "app", "pw");
  expect(await app.command("FT.SEARCH", "idx", "*", "NOCONTENT")).toEqual([1, "mine:1"]);
  expect(await app.command("FT.TAGVALS", "idx", "a")).toEqual(["mine:1"]);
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
  ["FT.SEARCH idx (x", "Syntax error at offset 2"],
  [`FT.SEARCH idx ${"(".repeat(100)}`, "nested more than 64"],
  ["FT.SEARCH idx @a:{$p}", "No such parameter 'p'"],
  ["FT.SEARCH idx x HIGHLIGHT", "HIGHLIGHT is not supported"],
  ["FT.SEARCH idx x SORTBY b", "not loaded nor in schema"],
  ["FT.CREATE new TEMPORARY 5 SCHEMA a TAG", "TEMPORARY is not supported"],
  ["FT.CREATE new SCHEMA a TAG a TEXT", "Duplicate field"],
  ["FT.CREATE new SCHEMA v VECTOR FLAT 6 TYPE INT8 DIM 2 DISTANCE_METRIC L2", "use FLOAT32"],
])("%s is refused", async (line, text) => {
  await run("FT.CREATE idx SCHEMA a TAG t TEXT");
  expect(await run(line)).toInclude(text);
  expect(await run("FT._LIST")).toEqual(["idx"]);
});
