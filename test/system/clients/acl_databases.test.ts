/** ACL rules for databases. The replies are those of Valkey 9.1. */

import { afterAll, beforeAll, expect, test } from "bun:test";
import { cleanupAll, scratchDirectory, type Server, startBalsa, until } from "../harness.ts";
import { command, SseReader } from "../http_client.ts";
import { type Decoded, RespClient, textOf } from "../resp_client.ts";

afterAll(cleanupAll);

const DENIED = "NOPERM No permissions to access database";
let server: Server;
let admin: RespClient;

beforeAll(async () => {
  server = await startBalsa();
  admin = await RespClient.open(server.port);
});

async function run(client: RespClient, line: string): Promise<Decoded> {
  const reply = await client.command(...line.split(" "));
  return Array.isArray(reply) ? reply.map(textOf) : textOf(reply);
}

async function connect(user: string, rules: string): Promise<RespClient> {
  expect(await run(admin, `ACL SETUSER ${user} reset on >pw ${rules}`)).toBe("OK");
  const client = await RespClient.open(server.port);
  await run(client, `AUTH ${user} pw`);
  return client;
}

async function expectReplies(client: RespClient, rows: [string, Decoded][]): Promise<void> {
  for (const [line, reply] of rows) expect([line, await run(client, line)]).toEqual([line, reply]);
}

test("a user reaches no other database", async () => {
  const client = await connect("two", "~* +@all db=2,1");
  await expectReplies(client, [
    ["PING", "PONG"],
    ["GET k", DENIED],
    ["SCAN 0", DENIED],
    ["WATCH k", DENIED],
    ["COPY k k DB 1", DENIED],
    ["IDEMPOTENT once 1000 SET k v", DENIED],
    ["SELECT 3", DENIED],
    ["SELECT 99", "ERR DB index is out of range"],
    ["SWAPDB 1 2", "OK"],
    ["SELECT 1", "OK"],
    ["SET k v", "OK"],
    ["COPY k k DB 2 REPLACE DB 0", DENIED],
    ["COPY k k DB 2", 1],
    ["MOVE k 0", DENIED],
    ["SWAPDB 1 0", DENIED],
    ["FLUSHALL", DENIED],
    ["MONITOR", DENIED],
    ["PSYNC ? -1", DENIED],
    ["RAFT.BACKUP", DENIED],
    ["FLUSHDB", "OK"],
  ]);
  expect(await run(client, "EVAL redis.call('SELECT',0) 0"))
    .toStartWith("ERR ACL failure in script: No permissions to access database");
  const [entry] = await admin.command("ACL", "LOG", "1") as Decoded[][];
  expect(entry.slice(2, 10))
    .toEqual(["reason", "database", "context", "lua", "object", "0", "username", "two"]);
  expect(entry[13]).toMatch(/ age=\d{1,3} idle=\d{1,3} /);
  expect(await run(admin, "INFO stats")).toInclude("acl_access_denied_db:14\r\n");
  expect(await run(admin, "ACL DRYRUN two SELECT 5"))
    .toBe("User two has no permissions to access database 5");
  client.close();
});

test("a transaction is checked in the databases that it selects, also at EXEC", async () => {
  const client = await connect("mixed", "+multi +exec +select (db=4 ~* +set) (db=5 ~* +get)");
  await expectReplies(client, [
    ["MULTI", "OK"],
    ["SELECT 4", "QUEUED"],
    ["SET k v", "QUEUED"],
    ["SELECT 5", "QUEUED"],
    ["GET k", "QUEUED"],
    ["EXEC", ["OK", "OK", "OK", null]],
    ["MULTI", "OK"],
    ["SELECT 4", "QUEUED"],
    ["SET late v", "QUEUED"],
  ]);
  // SELECT is now refused, so SET would run in database 5.
  await run(admin, "ACL SETUSER mixed db=5");
  const refused = expect.stringMatching(/^NOPERM ACLs rules changed/);
  expect(await run(client, "EXEC")).toEqual([refused, refused]);
  expect(await run(client, "GET late")).toBeNull();
  client.close();
});

test("a blocked client that loses its database gets no element", async () => {
  const client = await connect("waiter", "~* +@all db=0");
  const popped = run(client, "BLPOP jobs 0");
  await until(
    async () => String(await run(admin, "INFO clients")).includes("blocked_clients:1"),
    "the blocked client",
  );
  await run(admin, "ACL SETUSER waiter resetdbs");
  await run(admin, "RPUSH jobs a");
  expect([await popped, await run(admin, "LLEN jobs")]).toEqual([DENIED, 1]);
  client.close();
});

test("the rules are checked, listed, and kept over a restart", async () => {
  const data = scratchDirectory();
  let own = await startBalsa({ data });
  let client = await RespClient.open(own.port);
  const error = (rule: string, text: string): [string, string] => [
    `ACL SETUSER u ${rule}`,
    `ERR Error in ACL SETUSER modifier '${rule}': ${text}`,
  ];
  await expectReplies(client, [
    error("db=", "Syntax error"),
    error("db=1,,2", "Syntax error"),
    error("db=-1", "The provided database ID is out of range"),
    ["ACL SETUSER u db=7 DB=3,1,3 (resetdbs +get) (db=1 alldbs +set)", "OK"],
  ]);
  await own.kill9();
  own = await startBalsa({ data });
  client = await RespClient.open(own.port);
  expect(await run(client, "ACL LIST")).toContain(
    "user u off sanitize-payload resetchannels db=1,3 -@all " +
      "(resetchannels resetdbs -@all +get) (resetchannels -@all +set)",
  );
  expect((await run(client, "ACL GETUSER u") as Decoded[]).slice(-2))
    .toEqual(["databases", "db=1,3"]);
  client.close();
  await own.stop();
});

test("a token uses its user's only database, and its change feed shows no other", async () => {
  // The rules of the recipe in docs/security.md.
  const rules = "db=9 ~* &shop:* +@all -@admin -@dangerous -function -script|flush " +
    "-script|kill -client|tracking -pubsub +info +flushdb";
  (await connect("shop", rules)).close();
  const token = String(await run(admin, "ACL RESTTOKEN shop pw"));
  const shop = { Authorization: `Bearer ${token}` };
  const port = server.httpPort;
  const feed = new SseReader(port, `/changes?since=1&_token=${token}`);
  await run(admin, "SET secret 1");
  expect(await command(port, ["SET", "cart", "1"], shop)).toBe("OK");
  expect(await command(port, ["GET", "cart"], { "Balsa-Database": "9" })).toBe("1");
  for (const db of ["0", "1"]) {
    expect(await command(port, ["GET", "secret"], { ...shop, "Balsa-Database": db }))
      .toBe(`Error: ${DENIED}`);
  }
  await run(admin, "FLUSHALL");
  await command(port, ["SET", "last", "1"], shop);
  const changes = () => feed.events.filter(({ data }) => data.startsWith("{"));
  await until(() => changes().some(({ data }) => data.includes('"last"')), "the changes");
  expect(
    changes().map(({ data }) => JSON.parse(data)).map(({ db, kind, key }) => [db, key ?? kind]),
  )
    .toEqual([[9, "cart"], [9, "flush"], [9, "last"]]);

  await run(admin, "ACL SETUSER shop db=8");
  await until(() => feed.isClosed || feed.events.at(-1)?.type === "end", "the end of the feed");
  await run(admin, "ACL SETUSER shop resetkeys ~some:* +raft.backup");
  for (const path of ["/changes", "/backup"]) {
    expect((await fetch(`http://127.0.0.1:${port}${path}`, { headers: shop })).status).toBe(400);
  }
});
