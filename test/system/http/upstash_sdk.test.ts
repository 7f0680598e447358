/** @upstash/redis: values, pipelines, transactions and channels, on each runtime. */

import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { type AddressInfo, connect, createServer } from "node:net";
import { Redis } from "@upstash/redis";
import { testInFirstTurn, TURNS } from "../../machine.ts";
import { type Server, sleep, startBalsa, until } from "../harness.ts";
import { ask, SseReader } from "../http_client.ts";

const TOKEN = "the-token";

for (const { runtime, isMissing, title } of TURNS) {
  describe.skipIf(isMissing)(`@upstash/redis on ${title}`, () => {
    const testOnce = testInFirstTurn(runtime);
    let server: Server;
    let redis: Redis;
    const client = (options = {}) =>
      new Redis({
        url: `http://127.0.0.1:${server.httpPort}`,
        token: TOKEN,
        enableTelemetry: false,
        ...options,
      });
    beforeAll(async () => {
      server = await startBalsa({ runtime, args: ["--token", TOKEN] });
      redis = client();
    }, 300_000);
    afterAll(() => server.stop());

    test("values come back as they were given", async () => {
      const values = ["", "text", "OK", "key1", "ü €\u{1f600}", "1", "true", "null", '{"a":[1]}'];
      for (const responseEncoding of [undefined, false] as const) {
        const raw = client({ responseEncoding, automaticDeserialization: false });
        for (const value of values) {
          expect(await raw.set("value", value)).toBe("OK");
          expect(await raw.get<string>("value")).toBe(value);
          expect(await raw.mget<string[]>("value", "missing", "value")).toEqual(
            [value, null, value] as string[],
          );
        }
      }
      await redis.set("object", { a: [1, { b: null }], c: "ü" });
      expect(await redis.get<object>("object")).toEqual({ a: [1, { b: null }], c: "ü" });
    });

    test("a write whose reply is lost is repeated, unless it has an idempotency key", async () => {
      let mustDrop = false;
      const proxy = createServer((front) => {
        const back = connect(server.httpPort, "127.0.0.1").on("error", () => {});
        front.on("error", () => {}).on("close", () => back.destroy()).pipe(back);
        back.on("data", (chunk) => {
          if (mustDrop) front.destroy();
          else front.write(chunk);
          mustDrop = false;
        });
      });
      // Each case has its own port, as fetch may repeat a request on a connection that it reuses.
      const losing = async (options = {}) => {
        proxy.close();
        await new Promise<void>((resolve) => proxy.listen(0, "127.0.0.1", resolve));
        mustDrop = true;
        return client({
          url: `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`,
          ...options,
        });
      };
      expect(await (await losing()).incr("twice")).toBe(2);
      const key = crypto.randomUUID();
      expect(await (await losing()).exec<number>(["IDEMPOTENT", key, 60_000, "INCR", "once"])).toBe(
        1,
      );
      for (const retry of [false, { retries: 0 }]) {
        await expect((await losing({ retry })).incr("failed")).rejects.toThrow();
      }
      expect(await redis.mget<number[]>("once", "failed")).toEqual([1, 2]);
      proxy.close();
    });

    testOnce("streams and a group of consumers", async () => {
      const id = await redis.xadd("stream", "*", { number: 1, text: "two" });
      expect(await redis.xrange("stream", "-", "+")).toEqual({ [id]: { number: 1, text: "two" } });
      await redis.xgroup("stream", { type: "CREATE", group: "group", id: "0" });
      const read = await redis.xreadgroup("group", "ann", "stream", ">");
      expect(read).toEqual([["stream", [[id, ["number", 1, "text", "two"]]]]]);
      expect(await redis.xpending("stream", "group", "-", "+", 10)).toHaveLength(1);
      expect(await redis.xack("stream", "group", id)).toBe(1);
      expect(await redis.xlen("stream")).toBe(1);
    });

    test("integers of 64 bits keep their digits", async () => {
      const raw = client({ automaticDeserialization: false });
      await raw.set("n", "9223372036854775806");
      expect(String(await raw.incr("n"))).toBe("9223372036854775807");
      expect(await raw.get<string>("n")).toBe("9223372036854775807");
      expect(redis.incr("n")).rejects.toThrow("ERR increment or decrement would overflow");
    });

    testOnce("commands of one event loop iteration are pipelined automatically", async () => {
      const writes = Array.from({ length: 300 }, (_, i) => redis.set(`auto${i}`, i));
      expect(await Promise.all(writes)).toEqual(writes.map(() => "OK"));
      const reads = Array.from({ length: 300 }, (_, i) => redis.get<number>(`auto${i}`));
      expect(await Promise.all(reads)).toEqual(reads.map((_, i) => i));
    });

    test("a pipeline of ten thousand commands", async () => {
      const pipeline = redis.pipeline();
      for (let i = 0; i < 5000; i++) pipeline.incr("many").get("many");
      const replies = await pipeline.exec<number[]>();
      expect(replies.length).toBe(10_000);
      expect(replies.at(-1)).toBe(5000);
    });

    testOnce(
      "a transaction is carried out whole, errors of its commands in their positions",
      async () => {
        await redis.set("text", "x");
        const multi = redis.multi().set("t1", 1).incr("text").incr("t1");
        const results = await multi.exec({ keepErrors: true });
        expect(results.map(({ result, error }) => error ?? result)).toEqual([
          "OK",
          "ERR value is not an integer or out of range",
          2,
        ]);
      },
    );

    testOnce("a transaction with an unknown command is not carried out at all", async () => {
      const send = (body: string, headers: Record<string, string> = {}) =>
        ask(server.httpPort, "/multi-exec", {
          method: "POST",
          body,
          headers: { Authorization: `Bearer ${TOKEN}`, ...headers },
        });
      await redis.set("kept", "old");
      const bodies = [
        '[["SET","kept","new"],["NOPE"]]',
        '[["SET","kept"],["SET","kept","new"]]',
        '[["SET","kept","new"],["BLPOP","a","0"]]',
        '[["SET","kept","new"],["MULTI"]]',
      ];
      for (const body of bodies) {
        const { status, json } = await send(body);
        expect([status, Object.keys(json as object)]).toEqual([400, ["error"]]);
      }
      expect(await redis.get<string>("kept")).toBe("old");
      const once = { "Idempotency-Key": "transaction", "Upstash-Response-Format": "resp2" };
      for (let again = 0; again < 2; again++) {
        const { status, json } = await send('[["INCR","tn"],["GET","tn"]]', once);
        expect([status, json]).toEqual([200, [{ result: 1 }, { result: "1" }]]);
      }
    });

    testOnce("errors have the SDK's type and the server's message", async () => {
      await redis.set("text", "x");
      const single = client({ enableAutoPipelining: false });
      expect(single.incr("text")).rejects.toThrow(
        'ERR value is not an integer or out of range, command was: ["incr","text"]',
      );
      const wrong = client({ token: "wrong", retry: false });
      expect(wrong.get("text")).rejects.toThrow("WRONGPASS invalid or missing auth token");
    });

    testOnce("scan, expiry and read your writes", async () => {
      const names = Array.from({ length: 30 }, (_, i) => `scan:${i}`);
      for (const name of names) await redis.set(name, "x", { ex: 10_000 });
      const found = new Set<string>();
      let cursor = "0";
      do {
        const [next, keys] = await redis.scan(cursor, { match: "scan:*", count: 7 });
        for (const key of keys) found.add(key);
        cursor = next;
      } while (cursor !== "0");
      expect([...found].sort()).toEqual(names.sort());
      expect(await redis.ttl("scan:1")).toBeWithin(9000, 10_001);
    });

    testOnce("replies of the shapes that the SDK expects", async () => {
      await redis.geoadd("geo", { longitude: 13.361389, latitude: 38.115556, member: "Palermo" });
      const from = { type: "FROMMEMBER", member: "Palermo" } as const;
      const within = { type: "BYRADIUS", radius: 1, radiusType: "KM" } as const;
      const all = { withHash: true, withCoord: true, withDist: true };
      await redis.set("typed", 1);
      await redis.hset("fields", { a: "x", b: { v: 1 }, n: 12 });
      await redis.zadd("scores", { score: 1, member: "a" }, { score: 2.5, member: '{"v":1}' });
      const shapes: readonly [got: unknown, want: unknown][] = [
        [await redis.geosearch("geo", from, within, "ASC", all), [{
          member: "Palermo",
          dist: 0,
          hash: "3479099956230698",
          coord: { long: 13.361389338970184, lat: 38.1155563954963 },
        }]],
        [await redis.geopos("geo", "Palermo"), [{
          lng: 13.361389338970184,
          lat: 38.1155563954963,
        }]],
        [await redis.geodist("geo", "Palermo", "Catania"), null],
        [await redis.scan(0, { match: "typed", withType: true, count: 10_000 }), [
          "0",
          [{ key: "typed", type: "string" }],
        ]],
        [await redis.hgetall("fields"), { a: "x", b: { v: 1 }, n: 12 }],
        [await redis.hmget("fields", "a", "q"), { a: "x", q: null }],
        [await redis.hgetex("fields", { ex: 10_000 }, "a", "q"), { a: "x", q: null }],
        [await redis.httl("fields", ["a", "b", "q"]), [expect.closeTo(10_000, -3), -1, -2]],
        [await redis.hsetex("fields", { conditional: "FNX" }, { a: "y" }), 0],
        [await redis.hgetdel("fields", "a"), { a: "x" }],
        [await redis.hgetall("missing"), null],
        [await redis.zrange("scores", 0, -1, { withScores: true }), ["a", 1, { v: 1 }, 2.5]],
        [await redis.zadd("scores", { incr: true }, { score: 1.5, member: "a" }), 2.5],
        [await redis.zmscore("scores", ["a", "q"]), [2.5, null]],
        [await redis.zscan("scores", 0, { match: "a" }), ["0", ["a", 2.5]]],
        [await redis.lmpop(1, ["missing"], "LEFT"), null],
        [await redis.copy("typed", "copied"), "COPIED"],
        [await redis.copy("typed", "copied"), "NOT_COPIED"],
      ];
      for (const [got, want] of shapes) expect(got).toEqual(want);
    });

    test("channels and patterns, and messages of any text", async () => {
      const channel = redis.subscribe<unknown>("chat");
      const pattern = redis.psubscribe<unknown>(["ch*"]);
      const counts: number[] = [];
      const messages: unknown[] = [];
      const byPattern: unknown[] = [];
      channel.on("subscribe", (count) => counts.push(count));
      pattern.on("psubscribe", (count: number) => counts.push(count));
      channel.on("message", ({ message }) => messages.push(message));
      pattern.on("pmessage", ({ message }: { message: unknown }) => byPattern.push(message));
      await until(() => counts.length === 2, "both subscriptions");
      expect(counts).toEqual([1, 1]);
      const sent = ["hello", "a,b,c", { deep: [1, 2] }, 42, "line\nline\r\n", "ü\u{1f600}", ""];
      for (const message of sent) expect(await redis.publish("chat", message)).toBe(2);
      await until(() => messages.length === sent.length, "the messages");
      await until(() => byPattern.length === sent.length, "the messages of the pattern");
      expect(messages).toEqual(sent);
      expect(byPattern).toEqual(sent);
      await channel.unsubscribe();
      await pattern.unsubscribe();
      await until(async () => await redis.publish("chat", "x") === 0, "the end of both");
    });

    test("a subscriber that reads gets all of a burst", async () => {
      const subscriber = redis.subscribe<string>("burst");
      const events: unknown[] = [];
      subscriber.on("subscribe", (count) => events.push(count));
      subscriber.on("message", ({ message }) => events.push(message));
      subscriber.on("error", (error) => events.push(error));
      await until(() => events.length === 1, "the subscription");
      const sent = Array.from({ length: 1000 }, (_, i) => `${i}:`.padEnd(4000, "x"));
      const pipeline = redis.pipeline();
      for (const message of sent) pipeline.publish("burst", message);
      expect(await pipeline.exec()).toEqual(sent.map(() => 1));
      await until(() => events.length > sent.length, "the messages");
      expect(events).toEqual([1, ...sent]);
      await subscriber.unsubscribe();
    });

    test("a subscriber that is dropped gets an error", async () => {
      const limit = ["CONFIG", "SET", "client-output-buffer-limit", "pubsub 1mb 0 0"];
      expect(await redis.exec(limit as [string])).toBe("OK");
      const subscribers = [redis.subscribe("over"), redis.psubscribe("ov*")];
      const errors: unknown[] = [];
      for (const each of subscribers) each.on("error", (error) => errors.push(error));
      await until(async () => await redis.publish("over", "x") === 2, "the subscriptions");
      await redis.eval(
        "for i = 1, 100 do redis.call('PUBLISH', 'over', string.rep('x', 50000)) end",
        [],
        [],
      );
      await until(() => errors.length === 2, "the errors");
      const message = "too slow: unread events were dropped";
      expect(errors).toContainEqual({ channel: "over", message });
      expect(errors).toContainEqual({ channel: "ov*", message });
    });

    test("a stalled subscriber is dropped, and the others get all messages", async () => {
      const limit = ["CONFIG", "SET", "client-output-buffer-limit", "pubsub 1mb 0 0"];
      expect(await redis.exec(limit as [string])).toBe("OK");
      const reader = (path: string) =>
        new SseReader(server.httpPort, path, { Authorization: `Bearer ${TOKEN}` });
      const stopped = reader("/subscribe/flood");
      const good = reader("/subscribe/flood/other");
      await until(() => stopped.events.length === 1 && good.events.length === 2, "the streams");
      expect(good.events.map(({ data }) => data))
        .toEqual(["subscribe,flood,1", "subscribe,other,2"]);
      stopped.stopReading();
      const payload = "x".repeat(20_000);
      let receivers = 2;
      let sent = 0;
      while (receivers === 2 && sent < 3000) {
        receivers = await redis.publish("flood", payload);
        sent++;
      }
      expect(receivers).toBe(1);
      await until(() => good.events.length === 2 + sent, "every message");
      stopped.goOnReading();
      await until(() => stopped.events.at(-1)?.type === "dropped", "the event");
      stopped.close();
      good.close();
      await sleep(10);
    });
  });
}
