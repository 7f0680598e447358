// Counts round trips between regions. The least for a write or a linearizable read is two: from the
// client to the leader, and from there to a majority.

import { afterAll, beforeAll, expect, test } from "bun:test";
import type { Buffer } from "node:buffer";
import { encodeRequest } from "../../src/resp/encoder.ts";
import { DistantCluster, type Route, ROUTES, TRIP_MS } from "./distant_cluster.ts";

const cluster = new DistantCluster();
const SCRIPT = "return(redis.call('incr','n'))";
const EVALSHA = `EVALSHA ${new Bun.CryptoHasher("sha1").update(SCRIPT).digest("hex")} 0`;
const LOGIN = "AUTH default pw";
const READY = `${LOGIN}; SELECT 2`;

/**
 * Returns what sends pipelines one after the other, and resolves to their round trips. Pipelines
 * are separated by `|`, and their commands by `;`.
 */
function open(route: Route): (text: string) => Promise<number> {
  const socket = cluster.connect(route);
  let output = "";
  socket.on("data", (chunk: Buffer) => output += chunk);
  return async (text) => {
    let trips = 0;
    for (const pipeline of text.split("|")) {
      const startMs = cluster.scheduler.nowMs;
      const requests = `${pipeline}; PING the-end`.split(";").map((each) => each.trim().split(" "));
      output = "";
      socket.write(requests.map(encodeRequest).join(""));
      await cluster.until(() => output.endsWith("the-end\r\n"));
      expect(output).not.toMatch(/^-/m);
      trips += Math.round((cluster.scheduler.nowMs - startMs) / TRIP_MS);
    }
    return trips;
  };
}

/** The round trips on each route. `before` is not counted. */
async function tripsOf(text: string, before?: string): Promise<number[]> {
  const trips: number[] = [];
  for (const route of ROUTES) {
    const send = open(route);
    if (before !== undefined) await send(before);
    await cluster.pause(3 * TRIP_MS);
    trips.push(await send(text));
  }
  return trips;
}

beforeAll(async () => {
  await cluster.start();
  await open("leader")(`SELECT 2; SCRIPT LOAD ${SCRIPT}; XADD x * f v; SADD s a; SET k v;
    ACL SETUSER default >pw`);
  // A node runs a new script alone, to learn how long it takes.
  await tripsOf(READY + `; ${EVALSHA}; EVAL_RO return(1) 0`.repeat(3));
});
afterAll(() => cluster.close());

test.each([
  "GET k",
  "MGET k n; HGETALL h",
  "SADD s a",
  "SELECT 3; SELECT 2",
  "XREAD STREAMS x 0",
  "SORT s ALPHA",
  "EVAL_RO return(1) 0",
  "PING",
  "PUBLISH c m",
  "CLIENT SETNAME a",
  "MULTI; GET k; EXEC",
  "MULTI; GET k; INCR n; PUBLISH c m; EXEC",
])("a pipeline that alternates `%s` with a write costs as much as one write", async (other) => {
  for (const pair of [`${other}; INCR n`, `INCR n; ${other}`]) {
    expect(await tripsOf(Array(5).fill(pair).join(";"), READY)).toEqual([2, 2, 2]);
  }
});

test.each([
  ["linearizable", [2, 2, 2]],
  ["lease", [1, 1, 1]],
  ["stale", [1, 0, 1]],
])("a %s read costs %j, and nothing before a write", async (level, trips) => {
  const before = `${READY}; CLIENT CONSISTENCY ${level}`;
  expect(await tripsOf("GET k", before)).toEqual(trips);
  expect(await tripsOf("GET k; INCR n", before)).toEqual([2, 2, 2]);
});

test("a lease read does not wait for the linearizable read of another client", async () => {
  const send = open("follower");
  await send(`${READY}; CLIENT CONSISTENCY lease`);
  cluster.connect("follower").write(`${LOGIN}\r\nSELECT 2\r\nGET k\r\n`);
  expect(await send("GET k")).toBe(1);
});

test("a write joins a read that has begun", async () => {
  for (const route of ROUTES) {
    const socket = cluster.connect(route);
    let output = "";
    socket.on("data", (chunk: Buffer) => output += chunk);
    socket.write(`${LOGIN}\r\nSELECT 2\r\n`);
    await cluster.pause(3 * TRIP_MS);
    socket.write("GET k\r\n");
    await cluster.pause(20);
    socket.write("SET k v\r\n");
    await cluster.pause(2.3 * TRIP_MS);
    expect(output).toBe("+OK\r\n+OK\r\n$1\r\nv\r\n+OK\r\n");
  }
});

test.each([
  ["KEYS k; INCR n", [3, 4, 3]],
  ["CLIENT CONSISTENCY stale; SRANDMEMBER s -300; INCR n", [2, 2, 3]],
  ["LPUSH q a; BRPOP q 1", [3, 4, 3]],
  ["WATCH k; MULTI; INCR n; EXEC", [3, 4, 4]],
])("`%s` runs in two parts", async (text, trips) => {
  expect(await tripsOf(text, READY)).toEqual(trips);
});

// As recorded from the libraries, with shorter arguments, scripts and transactions, and with PING
// for INFO. Each begins on a new connection. A follower asks the leader whether a login is current.
const REDIS_PY = `${LOGIN} | CLIENT SETINFO LIB-NAME a | CLIENT SETINFO LIB-VER 7 | SELECT 2`;
const IOREDIS = `HELLO 3 ${LOGIN}; SELECT 2; CLIENT SETNAME a; CLIENT SETINFO LIB-VER 6;
  CLIENT SETINFO LIB-NAME a | PING`;

test.each([
  ["Sidekiq 6.4 adds a job", [4, 3, 4], `${LOGIN} | SELECT 2 | SADD s a; LPUSH q a`],
  [
    "Sidekiq takes it, and reports",
    [6, 5, 6],
    `${LOGIN} | SELECT 2 | BRPOP q 2 |
    MULTI; SADD s a; EXISTS h; HMSET h f v; EXPIRE h 60; RPOP signals; EXEC`,
  ],
  [
    "Celery 5.6 adds a task",
    [11, 6, 11],
    `${REDIS_PY} | PING | MULTI; LLEN q; LLEN q3; EXEC |
    SADD s a | LPUSH q a`,
  ],
  [
    "Celery runs it",
    [14, 11, 14],
    `${REDIS_PY} | BRPOP q q3 1 | MULTI; ZADD z 1 a; HSET h a v; EXEC |
    GET result | MULTI; SETEX result 60 v; PUBLISH c v; EXEC | MULTI; ZREM z a; HDEL h a; EXEC`,
  ],
  [
    "RQ 2.4 adds a job",
    [9, 5, 9],
    `${REDIS_PY} | MULTI; SADD s a; EXEC | PING |
    MULTI; HSET h f v; RPUSH q a; EXEC`,
  ],
  [
    "RQ runs it",
    [20, 17, 20],
    `${REDIS_PY} | BLMOVE q busy LEFT RIGHT 405 | HGETALL h |
    MULTI; HSET h f v; ZADD z 1 a; EXEC | MULTI; HSET h f v; LREM busy 1 a; EXEC | PERSIST h |
    WATCH w | SMEMBERS w | MULTI; HINCRBY h n 1; XADD x * f v; ZREM z a; EXEC`,
  ],
  ["BullMQ 6.9 adds jobs", [6, 5, 6], `${IOREDIS} | HSET h f v | ${EVALSHA}; ${EVALSHA}`],
  ["BullMQ runs one", [8, 7, 8], `${IOREDIS} | BZPOPMIN marker 5 | ${EVALSHA} | ${EVALSHA}`],
  [
    "@upstash/ratelimit 2.2, with a login for its token",
    [2, 3, 2],
    `${READY}; ${EVALSHA}; ${EVALSHA}; ZINCRBY z 1 b`,
  ],
])("%s: %j", async (_name, trips, text) => {
  await open("leader")(`${READY}; LPUSH q a b c; ZADD marker 0 a 0 b 0 c`);
  expect(await tripsOf(text)).toEqual(trips);
});
