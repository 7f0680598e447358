import { afterAll, beforeAll, beforeEach, expect, test } from "bun:test";
import { cleanupAll, type Server, startBalsa, until } from "../harness.ts";
import { ask } from "../http_client.ts";
import { RespClient } from "../resp_client.ts";
import { Caller, ended, eventsUntil } from "./http_support.ts";

let server: Server;
let admin: Caller, shop: Caller, blog: Caller;
const everybody = () => Object.entries({ admin, shop, blog });

// The node asks for no token, so a tenant's token that is not recognized would have full access.
beforeAll(async () => {
  server = await startBalsa({ args: ["--databases", "16384"] });
  admin = new Caller(server.httpPort, "any");
});
beforeEach(async () => {
  for (const line of ["FLUSHALL", "TENANT REMOVE shop", "TENANT REMOVE blog"]) {
    await admin.run(line);
  }
  [shop, blog] = [await admin.add("shop"), await admin.add("blog")];
});
afterAll(cleanupAll);

test("Upstash's SDK has the keys and scripts of its token's tenant", async () => {
  for (const [name, caller] of everybody()) {
    const redis = caller.sdk();
    expect(await redis.setnx("who", name)).toBe(1);
    expect(await redis.pipeline().incr("n").get("who").exec()).toEqual([1, name]);
    expect(await redis.multi().incr("n").dbsize().exec()).toEqual([2, 2]);
    expect(await redis.eval<[], string>("return redis.call('get', 'who')", [], [])).toBe(name);
  }
  expect(await blog.sdk().scriptExists(await shop.sdk().scriptLoad("return 1"))).toEqual([0]);
  await blog.sdk().flushall();
  const read = async ({ port, token }: Caller) =>
    (await ask(port, `/get/who?_token=${token}`)).json;
  expect(await Promise.all([admin, shop, blog].map(read)))
    .toEqual([{ result: "admin" }, { result: "shop" }, { result: null }]);
  expect(await shop.with({ Host: "db.example.com" }).run("GET who")).toBe("shop");
});

test("idempotency keys and databases are the tenant's", async () => {
  for (const [name, caller] of everybody()) {
    const once = caller.inDatabase(15).with({ "Idempotency-Key": "same" });
    for (let i = 0; i < 2; i++) expect(await once.run(`APPEND k ${name}`)).toBe(name.length);
    expect([await once.run("GET k"), await caller.run("GET k")]).toEqual([name, null]);
  }
  expect(await shop.inDatabase(16).run("GET k")).toContain("from 0 to 15");
  for (const db of [16384, 65552]) {
    expect(await admin.inDatabase(db).run("GET k")).toContain("from 0 to 16383");
  }
});

test("no command of a pipeline leaves the tenant", async () => {
  await shop.run("SET who shop");
  for (
    const line of [
      "RESET",
      "AUTH default x",
      "HELLO 3 AUTH default x",
      "TENANT USE blog",
      "SELECT 1",
      "QUIT",
    ]
  ) {
    for (const argv of [line.split(" "), `IDEMPOTENT k 1000 ${line}`.split(" ")]) {
      expect((await shop.ask("POST /pipeline", [argv, ["GET", "who"]])).json)
        .toEqual([{ error: expect.any(String) }, { result: "shop" }]);
    }
  }
  expect(await shop.run("TENANT LIST")).toContain("NOPERM");
});

test("an unknown token of a tenant's form never runs as the default user", async () => {
  await admin.run("TENANT REMOVE shop");
  for (const path of ["/get/k", "/get/k?_token=", "/metrics", "/changes", "/tenants"]) {
    expect([path, await shop.status(`GET ${path}`)]).toEqual([path, 401]);
  }
  expect(await admin.status(`GET /get/k?_token=${shop.token}`)).toBe(401);
});

test("a read-only token reads and subscribes, but neither writes nor lists keys", async () => {
  const reader = await admin.rotate("shop", { readonly: true });
  await shop.run("SET k v");
  expect(await reader.sdk().get<string>("k")).toBe("v");
  expect(await reader.sdk().multi().get("k").exec()).toEqual(["v"]);
  for (const line of ["SET k w", "KEYS *", "SCAN 0", "PUBLISH c m", "EVAL return 0", "INFO"]) {
    expect(await reader.run(line)).toContain("NOPERM");
  }
  expect(await reader.status("GET /monitor")).toBe(400);
  await eventsUntil(await reader.stream("/subscribe/news"), "subscribe,news,1");
});

test.each(["/subscribe/news", "/psubscribe/*", "/monitor", "/changes"])(
  "%s streams the events of one tenant",
  async (path) => {
    const readers = await Promise.all(everybody().map(([, caller]) => caller.stream(path)));
    for (const word of ["of", "last"]) {
      for (const [name, caller] of everybody()) {
        await caller.run(`SET ${word}-${name} 1`);
        await caller.run(`PUBLISH news ${word}-${name}`);
      }
    }
    for (const [at, [name]] of everybody().entries()) {
      const text = (await eventsUntil(readers[at], `last-${name}`)).join();
      expect([...new Set(text.match(/of-\w+/g))]).toEqual([`of-${name}`]);
    }
  },
);

test("the change feed has database numbers, also above 15 and for earlier changes", async () => {
  const since = (await admin.ask("GET /ping")).headers.get("balsa-index");
  const databases = [[blog, 4], [shop, 3], [admin, 16383]] as const;
  for (const line of ["SET k v", "FLUSHDB", "SET k v", "SWAPDB N 7", "SET last v"]) {
    for (const [caller, db] of databases) {
      await caller.inDatabase(db).run(line.replace("N", `${db}`));
    }
  }
  for (const [caller, db] of databases) {
    const events = await eventsUntil(await caller.stream(`/changes?since=${since}`), "last");
    const set = { db, kind: "set" };
    expect(events.map((data) => JSON.parse(data)))
      .toMatchObject([set, { db, kind: "flush" }, set, { db, kind: "swap", with: 7 }, set]);
  }
});

test("a reader of the change feed cannot resume from before a replacement", async () => {
  const before = (await shop.ask("GET /set/old/v")).headers.get("balsa-index");
  await admin.run("TENANT REPLACE shop blog");
  const after = (await shop.ask("GET /dbsize")).headers.get("balsa-index");
  await shop.run("SET last v");
  expect(await shop.ask(`GET /changes?since=${before}`))
    .toMatchObject({ status: 410, json: { oldest: Number(after) + 1 } });
  expect(await eventsUntil(await shop.stream(`/changes?since=${after}`), "last")).toHaveLength(1);
});

test("ACL rules for databases above 15 apply to commands and the change feed", async () => {
  await admin.run("ACL SETUSER ann on >secret ~* +@all db=9000");
  const ann = new Caller(admin.port, String(await admin.run("ACL RESTTOKEN ann secret")));
  const [reader, other] = [await ann.stream("/changes"), await ann.stream("/changes")];
  await admin.inDatabase(9001).run("SET hidden v");
  await ann.run("SET last v");
  expect(await eventsUntil(reader, "last")).toEqual([expect.stringContaining('"db":9000')]);
  expect(await ann.inDatabase(9001).run("GET hidden")).toContain("NOPERM");
  await admin.run("ACL SETUSER ann db=9001");
  await ended(other);
});

test.each(["REMOVE shop", "ROTATE shop", "REPLACE shop blog"])(
  "TENANT %s ends streams and pipelines",
  async (change) => {
    const readers = await Promise.all(
      ["/changes", "/subscribe/c", "/monitor"].map((path) => shop.stream(path)),
    );
    // TIME runs when the write before it is committed, and GET holds back the next write.
    const round = [["INCR", "n"], ["TIME"], ["GET", "n"]];
    const commands = Array.from({ length: 13_000 }, () => round).flat();
    const pipeline = shop.ask("POST /pipeline", commands);
    await until(async () => await shop.run("EXISTS n") === 1, "the start of the pipeline");
    await admin.run(`TENANT ${change}`);
    await Promise.all(readers.map(ended));
    const replies = (await pipeline).json as unknown[];
    expect([replies[0], replies.at(-2)]).toEqual([{ result: 1 }, {
      error: expect.stringMatching(/^NOAUTH/),
    }]);
    expect(await admin.run("DBSIZE")).toBe(0);
    expect(await shop.run("DBSIZE")).toEqual(
      change.startsWith("REPLACE") ? 0 : expect.stringContaining("WRONGPASS"),
    );
  },
);

test("event streams and connections share maxclients", async () => {
  await admin.ask("PATCH /tenants/shop", { maxclients: 2 });
  const [first, second] = [await RespClient.open(server.port), await RespClient.open(server.port)];
  await first.command("AUTH", shop.token);
  const reader = await shop.stream("/changes");
  expect(await shop.ask("GET /subscribe/c")).toMatchObject({
    status: 429,
    json: { error: expect.stringContaining("maxclients 2") },
  });
  expect(Bun.inspect(await second.command("AUTH", shop.token))).toContain("maxclients 2");
  expect(await shop.run("PING")).toBe("PONG");
  reader.close();
  const report = async () => (await admin.ask("GET /tenants/shop")).json as { connections: number };
  await until(async () => (await report()).connections === 1, "the end of the stream");
  await eventsUntil(await shop.stream("/subscribe/c"), "subscribe");
  first.close();
  second.close();
});

test("requests above max-rate get 429", async () => {
  await admin.ask("PATCH /tenants/shop", { "max-rate": 1 });
  // A transaction passes as a whole, and the next one pays for it.
  expect(await shop.status("POST /multi-exec", Array(4).fill(["INCR", "n"]))).toBe(200);
  expect(await shop.status("POST /multi-exec", [["INCR", "n"]])).toBe(429);
  const answers = await Promise.all(Array.from({ length: 20 }, () => shop.ask("GET /get/k")));
  const refused = answers.find(({ status }) => status === 429);
  expect(refused?.json).toEqual({ error: expect.stringContaining("max-rate 1") });
  expect(refused?.headers.get("retry-after")).toBe("1");
  expect(await blog.status("GET /get/k")).toBe(200);
});

test("the console's API stays within the tenant and its limits", async () => {
  const call = async (caller: Caller, name: string, body: object) =>
    (await caller.fetch(`POST /console/api/${name}`, body)).text();
  const edit = { conditions: [], writes: [["SET", "k", "v"]], before: [], after: [] };
  expect(await call(shop, "edit", edit)).toContain("+OK");
  for (const [name, caller] of everybody()) {
    const version = await call(caller, "versions", { kind: "key", names: ["k"] });
    expect(version !== "*1\r\n:0\r\n").toBe(name === "shop");
    expect(await call(caller, "commands", { commands: [["DBSIZE"]] })).toBe(
      `[{"result":${Number(name === "shop")}}]`,
    );
  }
  for (const [kind, name] of [["user", "default"], ["setting", "requirepass"]]) {
    expect(await call(shop, "versions", { kind, names: [name] })).toContain("NOPERM");
  }
  expect(JSON.parse(await call(shop, "session", { commands: [] })))
    .toMatchObject({ kind: "tenant", tenant: { name: "shop", keys: 1 }, databaseCount: 16 });
  expect(await call(await admin.rotate("shop", { readonly: true }), "edit", edit)).toContain(
    "NOPERM",
  );
  await admin.run("TENANT SET shop maxmemory 1");
  expect(await call(shop, "edit", edit)).toContain("OOM");
});
