/** SEARCH.* through @upstash/redis, on one node. */

import { afterAll, beforeAll, beforeEach, expect, test } from "bun:test";
import { Redis, s } from "@upstash/redis";
import { Prng } from "../../../src/base/prng.ts";
import { cleanupAll, type Server, startBalsa } from "../harness.ts";
import { RespClient, textOf } from "../resp_client.ts";
import { pick } from "./random_queries.ts";

const TOKEN = "the-token";
const SCHEMA = s.object({
  name: s.string(),
  exact: s.string().noStem().from("name"),
  sku: s.string().noTokenize(),
  brand: s.keyword(),
  path: s.facet(),
  price: s.number(),
  isNew: s.boolean(),
  added: s.date(),
  stock: s.object({ count: s.number("U64") }),
});
const PRODUCTS = {
  a: {
    name: "Wireless Headphones",
    sku: "SKU-1234",
    brand: "Acme",
    path: "/audio/head",
    price: 100,
    isNew: true,
    added: "2025-01-01T12:00:00Z",
    stock: { count: 9 },
  },
  b: {
    name: "Wireless studio headphones—the best",
    sku: "SKU-77",
    brand: ["acme", "Bolt"],
    path: ["/audio/head", "/audio/studio"],
    price: 250.5,
    isNew: false,
    added: "2025-01-04T01:00:00+02:00",
    stock: { count: 99 },
  },
  c: { name: "Running shoes, Größe 42", brand: "Bolt", path: "/audiobooks", price: 60 },
  d: { name: "Cable", price: "unknown", added: "2025-02-30T00:00:00Z", stock: { count: -1 } },
};

let server: Server;
let redis: Redis;
let client: RespClient;
const sdk = (token: string) =>
  new Redis({ url: `http://127.0.0.1:${server.httpPort}`, token, enableTelemetry: false });
const index = () => redis.search.index({ name: "idx" });
const run = async (line: string, ...more: string[]) =>
  textOf(await client.command(...line.split(" "), ...more));
const keys = async (filter: object, options = {}) =>
  (await index().query({ filter, ...options })).map(({ key }) => key.slice(2)).join("");
const aggregate = async (aggregation: object, filter = {}) =>
  (await index().aggregate({ filter, aggregations: { it: aggregation } })).it;

beforeAll(async () => {
  server = await startBalsa({ args: ["--token", TOKEN] });
  redis = sdk(TOKEN);
  client = await RespClient.open(server.port);
  await client.command("AUTH", TOKEN);
});
beforeEach(async () => {
  await redis.flushall();
  await redis.search.createIndex({ name: "idx", dataType: "string", prefix: "p:", schema: SCHEMA });
  for (const [key, product] of Object.entries(PRODUCTS)) await redis.set(`p:${key}`, product);
});
afterAll(cleanupAll);

test.each<[object, string]>([
  [{}, "abcd"],
  [{ name: { $eq: "run" } }, "c"],
  [{ exact: { $eq: "run" } }, ""],
  [{ name: { $eq: "GRÖßE" } }, "c"],
  [{ name: { $eq: "the" } }, "b"],
  [{ name: { $eq: "wireless headphone" } }, "a"],
  [{ name: { $in: ["cable", "shoe"] } }, "cd"],
  [{ name: { $phrase: { value: "wireless headphones", slop: 1 } } }, "ab"],
  [{ name: { $phrase: { value: "headphones wireless", slop: 1 } } }, ""],
  [{ name: { $phrase: { value: "wireless stu", prefix: true } } }, "b"],
  [{ name: { $fuzzy: "cabel" } }, "d"],
  [{ exact: { $fuzzy: { value: "cabel", transpositionCostOne: false } } }, ""],
  [{ exact: { $fuzzy: { value: "kabke", distance: 2 } } }, "d"],
  [{ name: { $fuzzy: "wireles headphon" } }, "ab"],
  [{ name: { $fuzzy: { value: "haedph", prefix: true } } }, "ab"],
  [{ name: { $regex: "Ca.*|sho" } }, "d"],
  [{ name: { $regex: "wx?ire.*" } }, "ab"],
  [{ sku: { $regex: "SKU-[0-9]{4}" } }, "a"],
  [{ sku: { $eq: "sku" } }, ""],
  [{ name: "wirless" }, "ab"],
  [{ name: "runn" }, "c"],
  [{ name: '"wireless headphones"' }, "a"],
  [{ name: "" }, ""],
  [{ brand: "Acme" }, "a"],
  [{ brand: { $gt: "Acme", $lte: "Bolt" } }, "bc"],
  [{ path: "/audio" }, "ab"],
  [{ path: { $in: ["/audio/studio", "/audiobooks"] } }, "bc"],
  [{ price: { $gt: 60, $lte: 250.5 } }, "ab"],
  [{ price: { $lt: 100 } }, "c"],
  [{ price: { $in: [] } }, ""],
  [{ isNew: false }, "b"],
  [{ added: "2025-01-03T23:00:00.000Z" }, "b"],
  [{ added: { $gte: new Date(0) } }, "ab"],
  [{ "stock.count": { $lt: 10 } }, "a"],
  [{ brand: "Bolt", price: 60 }, "c"],
  [{ $or: [{ brand: "Bolt", price: 60 }, { isNew: true }] }, "ac"],
  [{ $should: { price: 60, isNew: true } }, "ac"],
  [{ $must: { brand: "Bolt" }, $should: { isNew: true } }, "bc"],
  [{ $and: [{}], $mustNot: { price: 60, isNew: true } }, "bd"],
  [{ $mustNot: { price: 60 } }, ""],
])("the filter %j matches '%s'", async (filter, expected) => {
  expect([...await keys(filter)].sort().join("")).toBe(expected);
  expect(await index().count({ filter })).toEqual({ count: expected.length });
});

test("matches are ranked by relevance, boosts, a field or a score function", async () => {
  expect(await keys({ name: "studio headphones" })).toBe("ba");
  const boost = ($boost: number) => ({ price: { $gt: 0 }, $should: { isNew: false, $boost } });
  expect([await keys(boost(2)), await keys(boost(-2))]).toEqual(["bac", "acb"]);
  expect(await keys({}, { orderBy: { price: "ASC" } })).toBe("cabd");
  expect(await keys({}, { orderBy: { added: "DESC" }, offset: 1, limit: 1 })).toBe("a");
  const scores = async (options: object) =>
    (await index().query({ filter: { path: { $eq: "/audio", $boost: 3 } }, ...options }))
      .map(({ score }) => score);
  expect(await scores({})).toEqual([3, 3]);
  expect(await scores({ orderBy: { price: "DESC" } })).toEqual([250.5, 100]);
  expect(await scores({ scoreFunc: "price" })).toEqual([751.5, 300]);
  const fields = [{ field: "stock.count", modifier: "log1p", factor: -200 }, "price"];
  expect(await scores({ scoreFunc: { fields, combineMode: "sum", scoreMode: "sum" } }))
    .toEqual([-97, -146.5]);
  const scoreFunc = { field: "price", missing: 70, scoreMode: "replace" };
  expect(await keys({}, { scoreFunc })).toBe("badc");
});

test("results have the document, some fields or none, with highlights", async () => {
  const data = async (options: object) =>
    (await index().query({ filter: { exact: { $eq: "größe" }, name: "run" }, ...options }))
      .map((result) => (result as { data?: unknown }).data);
  expect(await data({})).toEqual([PRODUCTS.c]);
  expect(await data({ select: {} })).toEqual([undefined]);
  expect(await data({ select: { price: true, sku: true } })).toEqual([{ price: 60 }]);
  expect(await data({ highlight: { fields: ["name", "exact"] } }))
    .toEqual([{ ...PRODUCTS.c, name: "<em>Running</em> shoes, <em>Größe</em> 42" }]);
  const highlight = { fields: ["exact"], preTag: "[", postTag: "]" };
  expect(await data({ highlight, select: { name: true } }))
    .toEqual([{ name: "Running shoes, [Größe] 42" }]);
  expect(await index().query({ filter: { price: 100 }, select: { "stock.count": true } }))
    .toEqual([{ key: "p:a", score: 1, data: { stock: { count: 9 } } }]);
});

test("hashes and JSON documents are indexed, also with fields named like options", async () => {
  const schema = s.object({ to: s.string(), from: s.keyword(), fast: s.boolean(), n: s.number() });
  const mail = { to: "Ann Lee", from: "bob", fast: true, n: 1.5 };
  await Promise.all([redis.hset("m:hash", mail), redis.json.set("m:json", "$", mail)]);
  for (const dataType of ["hash", "json"] as const) {
    const name = dataType;
    const mails = await redis.search.createIndex({ name, prefix: "m:", dataType, schema });
    const filter = { to: "ann", from: "bob", fast: true, n: 1.5 };
    expect(await mails.query({ filter, highlight: { fields: ["to"] } }))
      .toMatchObject([{ key: `m:${dataType}`, data: { ...mail, to: "<em>Ann</em> Lee" } }]);
  }
});

test("an index on strings follows each command that changes one", async () => {
  await run("SETRANGE p:a 9 Z");
  expect(await keys({ name: { $eq: "zireless" } })).toBe("a");
  await run("APPEND p:b x");
  await run("SET p:e", '{"price":6');
  await run("SET p:f", JSON.stringify({ name: "x".repeat(2 ** 20) }));
  expect(await keys({})).toBe("acd");
  expect(await run("FT.INFO idx")).toContainEqual(
    expect.arrayContaining(["the string has more than 1048576 bytes"]),
  );
  await run("APPEND p:e 0}");
  await run("RENAME p:c p:g");
  await run("PEXPIREAT p:d 1");
  expect([...await keys({ price: 60 })].sort().join("")).toBe("eg");
  expect(await index().count({ filter: {} })).toEqual({ count: 3 });
});

test("both syntaxes use the same indexes", async () => {
  expect(await run("FT.SEARCH idx", "wireless @price:[200 300]", "NOCONTENT")).toEqual([1, "p:b"]);
  await run("FT.CREATE other SCHEMA tags TAG");
  await run("HSET p:h tags X,y");
  expect(await run("SEARCH.QUERY other", '{"tags":"X"}')).toEqual([["p:h", "1", [[
    "tags",
    "X,y",
  ]]]]);
  await run("JSON.SET p:j $ {}");
  await run("FT.DROPINDEX idx DD");
  expect((await redis.keys("*")).sort()).toEqual(["p:h", "p:j"]);
});

test("metrics", async () => {
  const field = "price";
  expect(await aggregate({ $stats: { field, missing: 9.5 } }))
    .toEqual({ count: 4, min: 9.5, max: 250.5, sum: 420, avg: 105 });
  expect(await aggregate({ $stats: { field } }, { price: 0 }))
    .toEqual({ count: 0, min: null, max: null, sum: 0, avg: null });
  expect(await aggregate({ $count: { field: "brand" } })).toEqual({ value: 4 });
  expect(await aggregate({ $cardinality: { field: "brand" } })).toEqual({ value: 3 });
  expect(await aggregate({ $avg: { field: "isNew" } })).toEqual({ value: 0.5 });
  expect(await aggregate({ $percentiles: { field, percents: [0, 25, 100] } }))
    .toEqual({ values: { "0.0": 60, "25.0": 80, "100.0": 250.5 } });
  const stats = await aggregate({ $extendedStats: { field: "stock.count", sigma: 1 } });
  expect(stats.sumOfSquares).toBe(9882);
  expect(stats.varianceSampling).toBeCloseTo(4050);
  expect(stats.stdDeviationBounds.upper).toBeCloseTo(99);
});

test("buckets", async () => {
  const $aggs = { top: { $max: { field: "price" } } };
  expect(await aggregate({ $terms: { field: "brand", size: 2 }, $aggs })).toEqual({
    buckets: [
      { key: "Bolt", docCount: 2, top: { value: 250.5 } },
      { key: "Acme", docCount: 1, top: { value: 100 } },
    ],
    sumOtherDocCount: 1,
    docCountErrorUpperBound: 0,
  });
  const counts = async (aggregation: object) =>
    (await aggregate(aggregation)).buckets.map((bucket: Record<string, unknown>) =>
      `${bucket.keyAsString ?? bucket.key}=${bucket.docCount}`
    ).join(" ");
  const $terms = { field: "brand", missing: "none", exclude: "B.*", order: { top: "asc" } };
  expect(await counts({ $terms, $aggs })).toBe("Acme=1 acme=1 none=1");
  const ranges = [{ to: 100 }, { from: 100 }, { key: "few", from: 0, to: 1 }];
  expect(await counts({ $range: { field: "price", ranges } })).toBe("*-100=1 100-*=2 few=0");
  const $histogram = { field: "price", interval: 100, offset: 10 };
  expect(await counts({ $histogram })).toBe("10=2 110=0 210=1");
  expect(await counts({ $histogram: { ...$histogram, minDocCount: 2 } })).toBe("10=2");
  const bounds = { hardBounds: { min: -500, max: 99 }, extendedBounds: { min: 0, max: 500 } };
  expect(await counts({ $histogram: { ...$histogram, ...bounds } })).toBe("-90=0 10=1");
  expect(await counts({ $dateHistogram: { field: "added", fixedInterval: "1d" } }))
    .toBe("2025-01-01T00:00:00Z=1 2025-01-02T00:00:00Z=0 2025-01-03T00:00:00Z=1");
  expect(await aggregate({ $facet: { field: "path", path: "/", depth: 2, size: 1 } })).toEqual({
    path: "/",
    sumOtherDocCount: 1,
    children: [{
      path: "/audio",
      docCount: 2,
      sumOtherDocCount: 1,
      children: [{ path: "/audio/head", docCount: 2, sumOtherDocCount: 0 }],
    }],
  });
});

test("indexes are described, listed, rebuilt and dropped", async () => {
  const schema = s.object({ title: s.string().noStem().from("name"), price: s.number() });
  const options = { name: "late", dataType: "string", prefix: "p:", schema } as const;
  const late = await redis.search.createIndex({ ...options, skipInitialScan: true });
  expect(await late.describe()).toEqual({
    name: "late",
    dataType: "string",
    prefixes: ["p:"],
    language: "english",
    schema: {
      title: { type: "TEXT", noStem: true, from: "name" },
      price: { type: "F64", fast: true },
    },
  });
  await redis.search.createIndex({ ...options, existsOk: true });
  await expect(redis.search.createIndex({ ...options, existsOk: true, prefix: "q:" }))
    .rejects.toThrow("already exists with another definition");
  expect(await run("SEARCH.LISTINDEXES MATCH l*")).toEqual([["name", "late", "type", "STRING"]]);
  expect(await late.count({ filter: {} })).toEqual({ count: 0 });
  expect([await run("SEARCH.REINDEX late"), await late.waitIndexing()]).toEqual([1, 1]);
  expect(await late.count({ filter: {} })).toEqual({ count: 4 });
  expect([await late.drop(), await late.drop(), await late.waitIndexing()]).toEqual([1, 0, 0]);
  expect([await late.describe(), await late.query()]).toEqual([null, null]);
  expect(await late.count({ filter: {} })).toEqual({ count: -1 });
});

test("an alias may precede and outlive its index", async () => {
  const { alias } = redis.search;
  const count = () => run("SEARCH.COUNT live {}");
  expect([await index().addAlias({ alias: "live" }), await count()]).toEqual([1, 4]);
  expect([await alias.add({ alias: "live", indexName: "next" }), await count()]).toEqual([2, -1]);
  await run("SEARCH.CREATE next ON STRING PREFIX 1 p:a SCHEMA name TEXT");
  expect([await count(), await run("SEARCH.DROP live")]).toEqual([1, 0]);
  await run("SEARCH.DROP next");
  expect(await alias.list()).toEqual({ live: "next" });
  await run("FT.ALIASADD live idx");
  expect(await run("SEARCH.LISTALIASES")).toEqual([["live", "idx"]]);
  await run("SEARCH.DROP idx");
  expect([await alias.delete({ alias: "live" }), await run("SEARCH.ALIASDEL live")]).toEqual([
    1,
    0,
  ]);
  const added = await client.pipeline(
    Array.from({ length: 257 }, (_, at) => ["SEARCH.ALIASADD", `a${at}`, "none"]),
  );
  expect(added.slice(255).map(textOf)).toEqual([1, expect.stringContaining("At most 256")]);
  await redis.flushdb();
  expect(await alias.list()).toEqual({});
});

test("results and aggregations have only the keys that the user may read", async () => {
  await run("ACL SETUSER app on >pw ~p:a ~p:c -@all +@search -@write");
  const own = sdk(await run("ACL RESTTOKEN app pw") as string).search.index({ name: "idx" });
  expect((await own.query()).map(({ key }) => key)).toEqual(["p:a", "p:c"]);
  expect(await own.count({ filter: { brand: "Bolt" } })).toEqual({ count: 1 });
  expect(await own.aggregate({ aggregations: { it: { $sum: { field: "price" } } } }))
    .toEqual({ it: { value: 160 } });
  await expect(own.drop()).rejects.toThrow("NOPERM");
});

test("a regular expression does not backtrack, and its work on one key is limited", async () => {
  await redis.set("p:e", { sku: "a".repeat(50_000) });
  expect(await keys({ sku: { $regex: "(a*)*b" } })).toBe("");
  await expect(keys({ sku: { $regex: "(a?){500}b" } })).rejects.toThrow("takes too long");
});

const many = (count: number, item: string) => Array(count).fill(item).join();
const sums = Array.from({ length: 65 }, (_, at) => `"${at}":{"$sum":{"field":"price"}}`);

test.each([
  ["already exists", "CREATE idx ON HASH PREFIX 1 a SCHEMA a TEXT"],
  ["ON STREAM is not supported", "CREATE new ON STREAM a SCHEMA a TEXT"],
  ["needs ON, PREFIX", "CREATE new ON HASH PREFIX 1 a SCHEMA"],
  ["needs a type", "CREATE new ON HASH PREFIX 1 a SCHEMA a TAG"],
  ["NOSTEM is not an option", "CREATE new ON HASH PREFIX 1 a SCHEMA a F64 NOSTEM"],
  ["is the name of an index", "ALIASADD idx other"],
  ["must be JSON", "QUERY idx {"],
  ["nested at most 64", `QUERY idx ${'{"$and":'.repeat(65)}{}${"}".repeat(65)}`],
  ["more than 4096 terms", `QUERY idx {"price":{"$in":[${many(4097, "1")}]}}`],
  ["longer than 262144", `QUERY idx {"name":"${"a".repeat(2 ** 18)}"}`],
  ["32 regular expressions", `QUERY idx {"$or":[${many(33, '{"name":{"$regex":"a"}}')}]}`],
  ["Unknown field 'nothing'", 'QUERY idx {"nothing":1}'],
  ["Unknown field operator: $not", 'QUERY idx {"price":{"$not":1}}'],
  ["Unknown operator '$nor'", 'QUERY idx {"$nor":[]}'],
  ["does not apply to the TEXT field", 'QUERY idx {"name":{"$gt":"a"}}'],
  ["unknown property 'slop'", 'QUERY idx {"name":{"$fuzzy":{"value":"a","slop":1}}}'],
  ["is invalid", 'QUERY idx {"name":{"$regex":"a)|(b"}}'],
  ["must be a date", 'QUERY idx {"added":"yesterday"}'],
  ["below 2^53", 'QUERY idx {"stock.count":9007199254740993}'],
  ["from 1 to 1000", "QUERY idx {} LIMIT 0 10"],
  ["ORDERBY takes one field", "QUERY idx {} ORDERBY price ASC added DESC"],
  ["cannot be combined", "QUERY idx {} ORDERBY price SCOREFUNC FIELDVALUE price"],
  ["cannot be combined", "QUERY idx {} NOCONTENT SELECT 1 price"],
  ["missing required 'field'", 'AGGREGATE idx {} {"a":{"$avg":{}}}'],
  ["exactly one of the operators", 'AGGREGATE idx {} {"a":{"$median":{"field":"price"}}}'],
  ["cannot have $aggs", 'AGGREGATE idx {} {"a":{"$avg":{"field":"price"},"$aggs":{}}}'],
  ["65536 buckets", 'AGGREGATE idx {} {"a":{"$histogram":{"field":"price","interval":1e-9}}}'],
  ["64 aggregations", `AGGREGATE idx {} {${sums}}`],
])("bad input is refused with: %s", async (text, line) => {
  expect(await run(`SEARCH.${line}`)).toInclude(text);
  expect(await run("FT._LIST")).toEqual(["idx"]);
});

test("random filters and aggregations get a result or a clear error", async () => {
  const prng = new Prng(1);
  const any = (words: string) => pick(prng, words.split(" "));
  const scalar = () =>
    any(
      '0 1 2 -1 1e308 -1e308 1e-320 18446744073709551615 true null "" "a" "wireless\\u0020hea" ' +
        '"/" "/audio" "2025-01-01" "(a|" ".*" "1d" "\\ud83d\\ude00" "\\r\\n" "asc" [] {} [1,50] ' +
        '[{"to":1}] {"min":-1e308,"max":1e308} {"key":"asc"}',
    );
  const field = () => any("name exact sku brand path price isNew added stock.count __proto__");
  const some = (make: () => string) => Array.from({ length: prng.below(3) }, make);
  const option = (names: string) => `"${any(names)}":${scalar()}`;
  const operand = () =>
    prng.below(4)
      ? scalar()
      : `{${['"value":"a"', ...some(() => option("value slop prefix distance"))]}}`;
  const condition = () =>
    prng.below(3)
      ? `{"${any("$eq $in $gt $lte $smart $phrase $fuzzy $regex $boost")}":${operand()}}`
      : scalar();
  const filter = (): string => {
    const nested = () => prng.below(2) ? filter() : `[${some(filter)}]`;
    return `{${
      some(() =>
        prng.below(3)
          ? `"${field()}":${condition()}`
          : `"${any("$and $or $must $should $mustNot $boost")}":${nested()}`
      )
    }}`;
  };
  const aggregation = (): string => {
    const [operator, ...required] = any(
      "$avg $stats $extendedStats $cardinality $percentiles $terms $range,ranges " +
        "$histogram,interval $dateHistogram,fixedInterval $facet,path",
    ).split(",");
    const optional = "missing size order offset include percents hardBounds extendedBounds keyed";
    const options = [...required, ...prng.below(2) ? [] : [optional]].map(option);
    const inner = prng.below(4) ? "" : `,"$aggs":${aggregation()}`;
    return `{"a":{"${operator}":{${[`"field":"${field()}"`, ...options]}}${inner}}}`;
  };
  const damaged = (text: string) => {
    const at = prng.below(text.length);
    return text.slice(0, at) + String.fromCharCode(prng.below(256)) + text.slice(at + 1);
  };
  for (
    const make of [
      () => ["SEARCH.QUERY", "idx", filter(), "HIGHLIGHT", "FIELDS", "2", "name", "sku"],
      () => ["SEARCH.QUERY", "idx", damaged(filter())],
      () => ["SEARCH.AGGREGATE", "idx", "{}", aggregation()],
    ]
  ) {
    const replies = (await client.pipeline(Array.from({ length: 2000 }, make))).map(textOf);
    const errors = replies.filter((reply) => !Array.isArray(reply));
    expect(errors.length).toBeWithin(1, replies.length);
    expect(errors.filter((error) => !`${error}`.startsWith("ERR "))).toEqual([]);
  }
  expect(await run("INFO stats")).toInclude("total_command_defects:0");
}, 300_000);

test("$rrf merges ranked lists, and $standard sets their weights", async () => {
  const [wireless, bolt] = [{ name: "wireless" }, { brand: "Bolt" }];
  const ranks = async (filter: object) => Array.from(await keys(filter));
  const [first, second] = [await ranks(wireless), await ranks(bolt)];
  const points = (list: string[], key: string) =>
    list.includes(key) ? 1 / (list.indexOf(key) + 11) : 0;
  const retrievers = [wireless, { $standard: { query: bolt, weight: 3 } }];
  const $rrf = { retrievers, rankConstant: 10, window: 5 };
  const matches = await index().query({ filter: { $rrf }, limit: 5 });
  expect(matches.map(({ key }) => key)).toEqual(["p:b", "p:c", "p:a"]);
  for (const { key, score } of matches) {
    expect(score).toBeCloseTo(points(first, key[2]) + 3 * points(second, key[2]), 10);
  }
  expect(matches[0].data).toEqual(PRODUCTS.b);
  expect(await keys({ $rrf }, { limit: 2, offset: 2 })).toBe("a");
  expect(await keys({ $rrf: { ...$rrf, window: 2 } }, { limit: 2, offset: 2 })).toBe("");
  expect(await keys({ $rrf: { retrievers } }, { limit: 1 })).toBe(second[0]);
  expect(await keys({ $standard: { query: wireless } })).toBe(first.join(""));
  expect(await index().count({ filter: { $rrf: { ...$rrf, window: 1 } } })).toEqual({ count: 3 });
  expect(await aggregate({ $sum: { field: "price" } }, { $rrf })).toEqual({ value: 410.5 });
});

test.each([
  ['{"$rrf":{"retrievers":[{}]}}', "2 to 10"],
  ['{"$rrf":{"retrievers":[{},{}]},"brand":"Bolt"}', "only key"],
  ['{"$rrf":{"retrievers":[{},{"$rrf":{}}]}}', "Unknown operator"],
  ['{"$rrf":{"retrievers":[{},{}],"window":5}}', "LIMIT must not be larger"],
  ['{"$rrf":{"retrievers":[{},{}]}} OFFSET 1', "needs a 'window'"],
  ['{"$rrf":{"retrievers":[{},{}]}} ORDERBY price', "ORDERBY cannot"],
  ['{"$standard":{"query":{},"weight":2}}', "only inside $rrf"],
  ['{"$ann":{"field":"name","query":"a"}}', "not supported"],
])("the retriever %s is refused", async (line, error) => {
  expect(await run(`SEARCH.QUERY idx ${line}`)).toContain(error);
});
