import { afterAll, beforeAll, expect, test } from "bun:test";
import { Prng } from "../../../src/base/prng.ts";
import { cleanupAll, type Server, startBalsa } from "../harness.ts";
import { type Decoded, RespClient, textOf } from "../resp_client.ts";
import { blob } from "./random_queries.ts";

const COUNT = 12_000;
const NUMBERS = Array.from({ length: COUNT }, (_, n) => n);

let server: Server;
let client: RespClient;
const run = async (line: string, ...more: string[]) =>
  textOf(await client.command(...line.split(" "), ...more)) as Decoded[];
const place = (id: number, n: number) => ["HSET", `doc:${id}`, "n", `${n}`, "v", blob([n, 0])];

beforeAll(async () => {
  server = await startBalsa();
  client = await RespClient.open(server.port);
  await run(
    "FT.CREATE idx PREFIX 1 doc: SCHEMA n NUMERIC v VECTOR FLAT 6 TYPE FLOAT32 DIM 2 " +
      "DISTANCE_METRIC L2",
  );
  await client.pipeline(NUMBERS.map((n) => place(n, n)));
}, 300_000);
afterAll(cleanupAll);

/** Runs `check` while another client exchanges the numbers and vectors of documents. */
async function whileExchanging(check: () => Promise<void>): Promise<void> {
  const writer = await RespClient.open(server.port);
  const swap = "local a = redis.call('HGETALL', KEYS[1]) " +
    "redis.call('HSET', KEYS[1], unpack(redis.call('HGETALL', KEYS[2]))) " +
    "redis.call('HSET', KEYS[2], unpack(a))";
  const prng = new Prng(3);
  let [isDone, swaps] = [false, 0];
  const writing = (async () => {
    for (; !isDone; swaps++) {
      const [a, b] = [prng.below(COUNT), prng.below(COUNT)];
      expect(await writer.command("EVAL", swap, "2", `doc:${a}`, `doc:${b}`)).toBeNull();
    }
  })();
  try {
    while (swaps < 300) await check();
  } finally {
    isDone = true;
    await writing;
    writer.close();
  }
}

const rowsOf = (numbers: number[]) => numbers.map((n) => ["n", `${n}`]);

test(
  "thousands of nearest vectors, sorted by a field, are those of one state",
  () =>
    whileExchanging(async () => {
      const options = "SORTBY n DESC RETURN 1 n LIMIT 0 5000 TIMEOUT 100000 PARAMS 2 q".split(" ");
      const reply = await run("FT.SEARCH idx", "*=>[KNN 5000 @v $q]", ...options, blob([0, 0]));
      expect(reply.filter(Array.isArray)).toEqual(rowsOf(NUMBERS.slice(0, 5000).reverse()));
    }),
  300_000,
);

test("a page of a range comes from one state of the data", () =>
  whileExchanging(async () => {
    const reply = await run(
      "FT.SEARCH idx",
      "@n:[1000 9999]",
      ..."RETURN 1 n LIMIT 50 250".split(" "),
    );
    expect(reply[0]).toBe(9000);
    expect(reply.filter(Array.isArray)).toEqual(rowsOf(NUMBERS.slice(1050, 1300)));
  }), 120_000);

test("a long reply is whole in RESP2, RESP3 and HTTP", async () => {
  const words = `FT.AGGREGATE idx * LOAD 1 @n SORTBY 1 @n MAX ${COUNT} TIMEOUT 100000`.split(" ");
  const expected = [COUNT, ...rowsOf(NUMBERS)];
  expect(await run(words.join(" "))).toEqual(expected);
  const request = { method: "POST", body: JSON.stringify(words) };
  const response = await fetch(`http://127.0.0.1:${server.httpPort}`, request);
  expect(await response.json()).toEqual({ result: expected });
  const other = await RespClient.open(server.port);
  await other.command("HELLO", "3");
  const text = JSON.stringify(textOf(await other.command(...words)));
  expect(Array.from(text.matchAll(/"n","(\d+)"/g), ([, n]) => Number(n))).toEqual(NUMBERS);
  expect(textOf(await other.command("PING"))).toBe("PONG");
  other.close();
}, 300_000);

test("a query of many words scores as its words do one by one", async () => {
  await run("FT.CREATE words PREFIX 1 w: SCHEMA a TEXT b TEXT NOSTEM WEIGHT 3");
  await run("HSET w:1 a", "running runs run agreed agree universities", "b", "runs run dying die");
  await run("HSET w:2 a", "others");
  const scoreOf = async (query: string) =>
    Number((await run("FT.SEARCH words", query, "WITHSCORES", "DIALECT", "2"))[2]);
  const absent = NUMBERS.slice(0, 50).map((n) => `x${n}`).join("|");
  for (const word of ["run", "runs", '"runs"', "agreed", "agree", "university", "dying", "ru*"]) {
    const alone = await scoreOf(word);
    expect(alone).toBeGreaterThan(0);
    expect(await scoreOf(`${absent}|${word}`)).toBeCloseTo(alone, 10);
  }
});

test("the work on one key is limited, but not by the number of plain words", async () => {
  await run("FT.CREATE long PREFIX 1 l: SCHEMA a TEXT");
  await run("HSET l:1 a", NUMBERS.map((n) => `w${n}`).join(" "));
  const anyOf = (end: string) => NUMBERS.slice(0, 2000).map((n) => `w${n}${end}`).join("|");
  expect(await run("FT.SEARCH long", anyOf(""), "NOCONTENT")).toEqual([1, "l:1"]);
  expect(await run("FT.SEARCH long", anyOf("*"), "NOCONTENT")).toInclude(
    "comparisons for the key 'l:1'",
  );
}, 300_000);

test("keys that look like parts of a stored document are returned unchanged", async () => {
  await run("FT.CREATE keys PREFIX 1 k: SCHEMA a TAG");
  const keys = ['k:","score":1', "k:\\", 'k:,"score":', "k:\0\xff"];
  for (const key of keys) await run("HSET", key, "a", "x");
  expect((await run("FT.SEARCH keys @a:{x} NOCONTENT")).slice(1).sort()).toEqual(keys.sort());
});

test("VSIM returns COUNT elements while others are removed", async () => {
  const add = (
    n: number,
  ) => ["VADD", "set", "VALUES", "2", "1", `${n / COUNT}`, `e${n}`, "NOQUANT"];
  await client.pipeline(NUMBERS.map(add));
  const writer = await RespClient.open(server.port);
  let removed = 0;
  const removing = (async () => {
    for (; removed < 4000; removed += 50) {
      await writer.pipeline(
        NUMBERS.slice(removed, removed + 50).map((n) => ["VREM", "set", `e${n}`]),
      );
    }
  })();
  while (removed < 4000) {
    expect(new Set(await run("VSIM set VALUES 2 1 0 COUNT 5000")).size).toBe(5000);
  }
  await removing;
  writer.close();
}, 300_000);
