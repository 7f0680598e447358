// HTTP requests of a whole tenant: at its home, at another shard, and behind the proxy.

import { afterAll, beforeAll, expect, test } from "bun:test";
import { Redis, s } from "@upstash/redis";
import { cleanupAll, type Server, until } from "../harness.ts";
import { ask, command, SseReader } from "../http_client.ts";
import { Network, startProxy, StrictClients } from "../proxy/harness.ts";
import { encodeCommand, RespClient } from "../resp_client.ts";
import { issue, login } from "../tenants/logins.ts";
import { bearer, portOf, postTo, WITH_HTTP } from "./http_support.ts";
import { TestShards } from "./sharded.ts";

let all: TestShards;
let proxy: Server;
/** Between the proxy and the first shard. */
let network: Network;
let token: string;
/** The HTTP ports of both shards, and of the proxy. */
let ports: number[];

const run = (port: number, line: string, headers = {}) =>
  command(port, line.split(" "), { ...bearer(token), ...headers });
const moveTo = (shard: number, name = "shop") => all.moveTenant(name, 1 - shard, shard);
const sdkAt = (port: number) =>
  new Redis({ url: `http://127.0.0.1:${port}`, token, enableTelemetry: false, retry: false });
const search = (redis: Redis) =>
  redis.search.index({ name: "sdk" }).query({ filter: { name: { $eq: "kettle" } } });

beforeAll(async () => {
  all = await TestShards.separate(2, { args: WITH_HTTP });
  token = await issue(await RespClient.open(all.node(0).port), "ADD shop");
  await all.join();
  await moveTo(1);
  network = await Network.to(all.node(0).port);
  proxy = await startProxy([network.port], ["--request-timeout=60s"]);
  ports = [...all.nodes.map(portOf), proxy.httpPort];
}, 300_000);
afterAll(cleanupAll);

test("a whole tenant is a whole Redis at every port", async () => {
  const hash = await run(ports[0], "SCRIPT LOAD return(redis.call('MGET','a','b'))");
  await run(ports[0], "FT.CREATE items ON HASH PREFIX 1 item: SCHEMA name TEXT");
  await run(ports[0], "HSET item:1 name kettle");
  const schema = s.object({ name: s.string() });
  await sdkAt(ports[0]).search.createIndex({
    name: "sdk",
    dataType: "hash",
    prefix: "item:",
    schema,
  });
  for (const port of ports) {
    const redis = sdkAt(port);
    expect(await redis.mset({ a: port, b: 1 })).toBe("OK");
    expect(await redis.multi().incr("b").rpush("c", "x").lpop("c").exec()).toEqual([2, 1, "x"]);
    expect(await run(port, `EVALSHA ${hash} 0`)).toEqual([`${port}`, "2"]);
    expect((await redis.scan(0))[1].sort()).toEqual(["a", "b", "item:1"]);
    expect(await run(port, "INFO keyspace")).toContain("db0:keys=3,");
    expect(await run(port, "FT.SEARCH items kettle NOCONTENT")).toEqual([1, "item:1"]);
    expect(await search(redis)).toMatchObject([{ key: "item:1" }]);
    expect(await run(port, "BLPOP c 1")).toContain("not allowed in REST");
    expect(await run(port, "INCR once", { "Idempotency-Key": "once" })).toBe(1);
    expect(await redis.del("once")).toBe(Number(port === ports[0]));
  }
});

test("a new connection of the proxy gets its local commands answered by the home", async () => {
  const subscriber = await login(all.node(1).port, token);
  await subscriber.command("SUBSCRIBE", "c");
  const fresh = await startProxy([all.node(0).port]);
  expect(await run(fresh.httpPort, "PUBSUB NUMSUB c")).toEqual(["c", 1]);
  subscriber.close();
  await fresh.stop();
});

test("a position or a sync token of any port is good for a stale read at any other", async () => {
  for (const from of ports) {
    const { headers } = await ask(from, `/set/a/${from}`, { headers: bearer(token) });
    for (const name of ["Balsa-Min-Index", "Upstash-Sync-Token"]) {
      const position = headers.get(name.replace("Min-", ""))!;
      for (const port of ports) {
        const stale = { [name]: position, "Balsa-Consistency": "stale" };
        expect(await run(port, "GET a", stale)).toBe(`${from}`);
      }
    }
  }
});

test("while the tenant moves, each request runs once, and an idempotency key holds", async () => {
  const clients = new StrictClients(10);
  for (const port of ports) {
    const redis = sdkAt(port);
    const key = `n${port}`;
    let count = 0;
    clients.repeat(async () => {
      expect(await redis.pipeline().ping().incr(key).get(key).incr(key).exec())
        .toEqual(["PONG", ++count, count, ++count]);
      expect(await redis.multi().incr(key).exists("a", "b").exec()).toEqual([++count, 2]);
      count++;
      for (const each of [port, ports[0]]) {
        expect(await run(each, `INCR ${key}`, { "Idempotency-Key": `${key}-${count}` })).toBe(
          count,
        );
      }
      expect(await search(redis)).toMatchObject([{ key: "item:1" }]);
    });
  }
  for (const shard of [0, 1, 0]) {
    await moveTo(shard);
    await clients.goOn();
  }
  clients.stop();
  for (const port of ports) {
    expect(await run(port, "INCR once", { "Idempotency-Key": "once" })).toBe(1);
  }
  expect(await run(ports[0], "EXISTS once")).toBe(0);
});

test("a request whose reply was lost before its tenant moved does not run again", async () => {
  const resp = await login(proxy.port, token);
  const bodies = [
    ["/pipeline", [["PING"], ["INCR", "lost:1"]]],
    ["/multi-exec", [["GET", "none"], ["INCR", "lost:2"]]],
    ["/", ["PUBLISH", "c", "first"]],
  ] as const;
  const requests = [["PING"], ["MULTI"], ["INCR", "lost:3"], ["EXEC"]];
  const subscriber = new SseReader(proxy.httpPort, "/subscribe/c", bearer(token));
  await until(() => subscriber.events.length > 0, "the subscription");
  const witness = await login(all.node(0).port, token);
  await witness.command("SUBSCRIBE", "c");
  const values = () => run(ports[1], "MGET lost:1 lost:2 lost:3");
  // Take the connections to the tenant's home, while replies still arrive.
  await Promise.all(bodies.map(() => run(proxy.httpPort, "GET a")));
  await resp.command("GET", "a");
  network.loseReplies();
  const answers = bodies.map(([path, body]) => postTo(proxy.httpPort, path, body, bearer(token)));
  void resp.send(requests.map(encodeCommand).join(""));
  await until(async () => `${await values()}` === "1,1,1", "the writes");
  expect(await witness.readRaw()).toContain("first");
  network.isDown = true;
  network.break();
  await moveTo(1);
  network.isDown = false;
  expect((await Promise.all(answers)).map(({ json }) => json)).toEqual([
    [{ result: "PONG" }, { result: 1 }],
    [{ result: null }, { result: 1 }],
    { result: 2 },
  ]);
  expect((await Promise.all(requests.map(() => resp.readRaw()))).join(""))
    .toBe("+PONG\r\n+OK\r\n+QUEUED\r\n*1\r\n:1\r\n");
  expect(await values()).toEqual(["1", "1", "1"]);
  await run(ports[1], "PUBLISH c second");
  await until(() => subscriber.events.at(-1)!.data.endsWith("second"), "the next message");
  expect(subscriber.events.map(({ data }) => data))
    .toEqual(["subscribe,c,1", "message,c,first", "message,c,second"]);
});

test("the whole default tenant is served at any port, and administers all shards", async () => {
  await moveTo(1, "default");
  for (const port of ports) {
    const commands = [["TENANT", "ADD", `t${port}`], ["MSET", "a", "1", "b", "2"], ["DBSIZE"]];
    const { json } = await postTo(port, "/pipeline", commands, {});
    expect(json).toEqual([{ result: expect.anything() }, { result: "OK" }, { result: 2 }]);
    expect(await command(port, ["ACL", "SETUSER", `u${port}`])).toBe("OK");
    for (const node of all.nodes) expect(await node.command("ACL", "USERS")).toContain(`u${port}`);
    expect(await command(port, ["INFO", "keyspace"])).toContain("db0:keys=2,");
    expect((await ask(port, "/backup")).status).toBe(409);
  }
});

test("the home checks the user of a relayed stream too", async () => {
  await command(ports[0], ["ACL", "SETUSER", "app", "on", ">pw", "~*", "&*", "+@all"]);
  const headers = bearer(String(await command(ports[0], ["ACL", "RESTTOKEN", "app", "pw"])));
  const paths = ["/changes", "/subscribe/c"];
  const readers = paths.map((path) => new SseReader(ports[0], path, headers));
  await until(() => readers.every(({ status }) => status === 200), "the streams");
  // Over RESP, this reaches only the home.
  await all.node(1).command("ACL", "DELUSER", "app");
  await until(() => readers.every(({ events }) => events.at(-1)?.type === "end"), "their ends");
  for (const path of paths) expect((await ask(ports[0], path, { headers })).status).toBe(401);
});

test("a lost shard does not affect the tenants of another one", async () => {
  await all.node(0).kill9();
  for (const port of ports.slice(1)) expect(await run(port, "INCR alive")).toBeNumber();
});
