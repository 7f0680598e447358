/** The JSON commands by @upstash/redis: what its own tests expect of a server. */

import { afterAll, beforeAll, expect, test } from "bun:test";
import { Redis } from "@upstash/redis";
import { type Server, startBalsa } from "../harness.ts";

let server: Server;
let redis: Redis;
beforeAll(async () => {
  server = await startBalsa();
  const url = `http://127.0.0.1:${server.httpPort}`;
  redis = new Redis({ url, token: "any", enableTelemetry: false });
}, 300_000);
afterAll(() => server.stop());

const LAMP = { name: "Lamp", price: 19.5, parts: { bulb: true, type: "LED" }, colors: ["red"] };

test("documents come back as they were given", async () => {
  expect(await redis.json.set("lamp", "$", LAMP)).toBe("OK");
  expect(await redis.json.get<typeof LAMP>("lamp")).toEqual(LAMP);
  expect(await redis.json.get<unknown>("lamp", "$.parts")).toEqual([LAMP.parts]);
  expect(await redis.json.set("lamp", "$.price", 20)).toBe("OK");
  expect(await redis.json.set("lamp", "$.price", 21, { nx: true })).toBeNull();
  expect(await redis.json.set("lamp", "$.stock", 3)).toBe("OK");
  expect(await redis.json.get<unknown>("lamp", "$.price", "$.stock")).toEqual({
    "$.price": [20],
    "$.stock": [3],
  });
  expect(await redis.json.get<unknown>("none", "$")).toBeNull();
});

test("inner values of a deep path come first", async () => {
  await redis.json.set("deep", "$", { a: 2, b: 3, nested: { a: { b: null, c: 1 } } });
  expect(await redis.json.get<unknown>("deep", "$..b")).toEqual([null, 3]);
  expect(await redis.json.get<unknown>("deep", "$..a", "$..c")).toEqual({
    "$..a": [{ b: null, c: 1 }, 2],
    "$..c": [1],
  });
  expect(await redis.json.mget<unknown[]>(["deep", "none"], "$..b")).toEqual([[null, 3], null]);
  expect(await redis.json.objlen("deep", "$..a")).toEqual([2, null]);
  expect(await redis.json.objkeys("deep", "$..a")).toEqual([["b", "c"], null]);
  expect(await redis.json.type("deep", "$..a")).toEqual(["object", "integer"]);
});

test("writes reply with inner values first too, also in a transaction", async () => {
  const document = { n: 1, a: [1], s: "a", t: true, o: { n: 5, a: [2, 3], s: "bc", t: false } };
  await redis.json.set("order", "$", document);
  expect(await redis.json.numincrby("order", "$..n", 1)).toEqual([6, 2]);
  expect(await redis.json.strappend("order", "$..s", '"x"')).toEqual([3, 2]);
  const batch = redis.multi().json.nummultby("order", "$..n", 2).json.toggle("order", "$..t")
    .json.arrappend("order", "$..a", 7).json.arrinsert("order", "$..a", 0, 0)
    .json.arrpop("order", "$..a", 1).json.arrtrim("order", "$..a", 0, 9);
  expect(await batch.exec()).toEqual([[12, 4], [1, 0], [3, 2], [4, 3], [2, 1], [3, 2]]);
});

test("arrays", async () => {
  await redis.json.set("list", "$", { a: ["x", "y"], n: 1 });
  expect(await redis.json.arrappend("list", "$.a", '"z"')).toEqual([3]);
  expect(await redis.json.arrinsert("list", "$.a", 1, '"v"', '"w"')).toEqual([5]);
  expect(await redis.json.arrindex("list", "$..a", '"w"')).toEqual([2]);
  expect(await redis.json.arrlen("list", "$.*")).toEqual([5, null]);
  expect(await redis.json.arrpop("list", "$.a", 0)).toEqual(["x"]);
  expect(await redis.json.arrtrim("list", "$.a", 1, 2)).toEqual([2]);
  expect(await redis.json.get<unknown>("list", "$.a")).toEqual([["w", "y"]]);
});

test("numbers, strings and booleans", async () => {
  await redis.json.set("many", "$", { a: "foo", n: { a: 2 }, m: { a: 5 }, t: true });
  expect(await redis.json.numincrby("many", "$..a", 2)).toEqual([4, 7, null]);
  expect(await redis.json.nummultby("many", "$.m.a", 2)).toEqual([14]);
  expect(await redis.json.strappend("many", "$..a", '"bar"')).toEqual([null, null, 6]);
  expect((await redis.json.strlen("many", "$.a")) as unknown).toEqual([6]);
  expect(await redis.json.toggle("many", "$.t")).toEqual([0]);
  expect(await redis.json.get<unknown>("many", "$.t")).toEqual([false]);
  expect(await redis.json.clear("many", "$.*")).toBe(2);
  expect(await redis.json.del("many", "$..a")).toBe(1);
  expect(await redis.json.forget("many", "$.t")).toBe(1);
  expect(await redis.json.resp("many", "$.n")).toEqual([["{"]]);
});

test("JSON.MSET and JSON.MERGE", async () => {
  const documents = ["m1", "m2"].map((key) => ({ key, path: "$", value: { f: { a: 1 } } }));
  expect(await redis.json.mset(...documents)).toBe("OK");
  expect(await redis.json.mset({ key: "m1", path: "$..a", value: 3 })).toBe("OK");
  expect(await redis.json.merge("m1", "$", { f: { a: null, b: [1] }, g: 8 })).toBe("OK");
  expect(await redis.json.merge("m2", "$.f", "[10, 12]")).toBe("OK");
  expect(await redis.json.mget<unknown[]>(["m1", "m2"], "$")).toEqual([
    [{ f: { b: [1] }, g: 8 }],
    [{ f: [10, 12] }],
  ]);
});

test("in a pipeline and in a transaction", async () => {
  for (const batch of [redis.pipeline(), redis.multi()]) {
    batch.json.set("batch", "$", { a: { a: 1 } }).json.get("batch", "$..a");
    batch.json.numincrby("batch", "$.a.a", 1).type("batch");
    expect(await batch.exec<unknown[]>()).toEqual(["OK", [1, { a: 1 }], [2], "ReJSON-RL"]);
  }
});

/** Calls of the SDK in order, each with what it resolves to. */
type Step = readonly [call: () => Promise<unknown>, result: unknown];

async function expectSteps(steps: readonly Step[]): Promise<void> {
  for (const [call, result] of steps) {
    const got = await call().catch((error: Error) => error.message.split(", command")[0]);
    expect([String(call), got]).toEqual([String(call), result]);
  }
}

test("documents given as text, keys that are missing, and options", async () => {
  const { json } = redis;
  await expectSteps([
    [() => json.set("text", "$", '{"a": {"b": [1, 2.50]}, "c": null}'), "OK"],
    [() => json.get("text"), { a: { b: [1, 2.5] }, c: null }],
    [() => json.get("text", { indent: "\t", newline: "\n", space: " " }, "$.a.b"), [[1, 2.5]]],
    [() => json.get("text", "$.none"), []],
    [() => json.get("text", ".a.b[1]"), 2.5],
    [() => json.set("text", "$.c", true, { xx: true }), "OK"],
    [() => json.set("text", "$.d", 1, { xx: true }), null],
    [() => json.set("absent", "$", 1, { xx: true }), null],
    [() => json.set("absent", "$", "7", { nx: true }), "OK"],
    [() => json.get("absent", "$"), [7]],
    [() => json.set("text", "$..b", "[]"), "OK"],
    [() => json.get("text", "$"), [{ a: { b: [] }, c: true }]],
    [
      () => json.set("gone", "$.a", 1),
      "Command failed: ERR new objects must be created at the root",
    ],
    [() => json.mget(["gone", "text", "gone"], "$.c"), [null, [true], null]],
    [() => json.del("text", "$.none"), 0],
    [() => json.del("text"), 1],
    [() => json.forget("text"), 0],
    [() => redis.exists("text"), 0],
  ]);
});

test("arrays at several paths, and at the edges", async () => {
  const { json } = redis;
  await expectSteps([
    [() => json.set("arrays", "$", { x: [1, 2, 1, 3], y: { x: ["a"] }, z: { x: 5 } }), "OK"],
    [() => json.arrlen("arrays", "$..x"), [1, null, 4]],
    [() => json.arrlen("arrays"), [null]],
    [() => json.arrappend("arrays", "$..x", 9, { k: [true] }), [3, null, 6]],
    [() => json.arrindex("arrays", "$.x", 1), [0]],
    [() => json.arrindex("arrays", "$.x", 1, 1), [2]],
    [() => json.arrindex("arrays", "$.x", 1, 1, 2), [-1]],
    [() => json.arrindex("arrays", "$..x", 9), [1, null, 4]],
    [() => json.arrinsert("arrays", "$.x", -1, 0), [7]],
    [() => json.arrpop("arrays", "$.x"), [{ k: [true] }]],
    [() => json.arrpop("arrays", "$..x", 0), ["a", null, 1]],
    [() => json.arrtrim("arrays", "$.x", 1, -2), [3]],
    [() => json.get("arrays", "$.x"), [[1, 3, 9]]],
    [() => json.arrtrim("arrays", "$.x", 5, 9), [0]],
    [() => json.arrpop("arrays", "$.x"), [null]],
  ]);
});

test("numbers, text, booleans and objects at several paths", async () => {
  const { json } = redis;
  const value = { n: 1, s: "ab", t: true, o: { n: 2.5, s: "c", t: false, k: {} }, l: { n: "x" } };
  await expectSteps([
    [() => json.set("places", "$", value), "OK"],
    [() => json.numincrby("places", "$..n", 0.5), [3, null, 1.5]],
    [() => json.nummultby("places", "$.o.n", 3), [9]],
    [() => json.strappend("places", "$.s", '"!"'), [3]],
    [() => json.strlen("places", "$..s"), [1, 3]],
    [() => json.toggle("places", "$..t"), [1, 0]],
    [() => json.objlen("places", "$.*"), [null, null, null, 4, 1]],
    [() => json.objkeys("places", "$.o"), [["n", "s", "t", "k"]]],
    [() => json.type("places", "$.*"), ["number", "string", "boolean", "object", "object"]],
    [() => json.resp("places", "$.l"), [["{", "n", "x"]]],
    [() => json.clear("places", "$.o"), 1],
    [() => json.get("places", "$.o"), [{}]],
    [() => json.clear("places", "$.s"), 0],
    [() => json.merge("places", "$", { l: { n: null, m: { p: 1 } }, o: [1], s: null }), "OK"],
    [() => json.get("places"), { n: 1.5, t: false, o: [1], l: { m: { p: 1 } } }],
  ]);
});
