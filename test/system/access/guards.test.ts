// Each guard on each way in, and on each route.
import { afterAll, beforeAll, expect, test } from "bun:test";
import { ROUTE_ACCESS } from "../../../src/listeners/http/route_access.ts";
import { testWith } from "../../machine.ts";
import { type Server, startBalsa, until } from "../harness.ts";
import { command } from "../http_client.ts";
import { RespClient, textOf } from "../resp_client.ts";
import { Listeners, type WayIn, WAYS_IN } from "../ways_in.ts";

const DISABLED =
  "FLUSHALL,FLUSHDB,MONITOR,SUBSCRIBE,PSUBSCRIBE,CONFIG,RAFT.BACKUP,INFO,SCAN,TENANT,SLOWLOG,TYPE,UNLINK,DBSIZE";
let listeners: Listeners;
/** Has the commands above disabled. */
let strict: Server;
let plain: Server;
let admin: RespClient;
let plainAdmin: RespClient;
const tokens: Record<string, string> = { default: "pw" };
const bearer = (token: string) => ({ Authorization: `Bearer ${token}` });
const run = async (client: RespClient, line: string) =>
  textOf(await client.command(...line.split(" ")));

beforeAll(async () => {
  listeners = await Listeners.make();
  [strict, plain] = await Promise.all([
    startBalsa({
      args: [...listeners.args, "--password", "pw", "--enable-debug-command", "no"],
      env: { REDIS_DISABLE_COMMANDS: DISABLED },
    }),
    startBalsa({
      args: ["--password", "pw", "--readonly-token", "reader", "--metrics-token", "scraper"],
    }),
  ]);
  [admin, plainAdmin] = await Promise.all(
    [listeners.ports.tcp, plain.port].map((port) => RespClient.open(port)),
  );
  for (const client of [admin, plainAdmin]) {
    for (
      const line of [
        "AUTH pw",
        "SET pay:1 paid",
        "FT.CREATE pay PREFIX 1 pay: SCHEMA note TEXT",
        "FT.ALIASADD bills pay",
        "ACL SETUSER app on >pw ~app:* %R~pay:* &app:* db=0 +@all -keys -flushall -flushdb",
        "ACL SETUSER nobody on >pw",
      ]
    ) expect(await run(client, line)).toBe("OK");
  }
  tokens.app = await run(admin, "ACL RESTTOKEN app pw") as string;
});
afterAll(() => Promise.all([listeners.stop(), strict.kill9(), plain.kill9()]));

async function connect(way: WayIn, user: string, password = "pw") {
  const client = await listeners.connect(way, bearer(password === "pw" ? tokens[user] : password));
  if (way.protocol === "resp") await client.command("AUTH", user, password);
  return client;
}

const GUARDS: readonly (readonly [user: string, line: string, direct: RegExp, inScript: RegExp])[] =
  [
    ["default", "FLUSHALL", /unknown command/, /Unknown Redis command/],
    ["default", "SFLUSH 0 16383", /unknown command/, /Unknown Redis command/],
    ["default", "IDEMPOTENT a 1000 FLUSHDB", /unknown command/, /Unknown Redis command/],
    ["default", "DEBUG SLEEP 0", /DEBUG command not allowed/, /not allowed/],
    ["app", "KEYS *", /^NOPERM/, /ACL failure/],
    ["app", "DEL pay:1", /^NOPERM/, /ACL failure/],
    ["app", "PUBLISH pay x", /^NOPERM/, /ACL failure/],
    ["app", "MOVE app:1 1", /^NOPERM/, /ACL failure/],
    ["app", "FT.DROPINDEX pay", /^NOPERM/, /not allowed/],
  ];

for (const way of WAYS_IN) {
  (way.proxy && way.proxy !== "balsa" ? testWith(way.proxy) : test)(
    `each guard holds through ${way.name}`,
    async () => {
      await run(admin, "ACL LOG RESET");
      const stranger = await connect(way, "default", "wrong");
      expect(textOf((await stranger.command("GET", "pay:1"))!)).toMatch(/^(NOAUTH|WRONGPASS)/);
      await stranger.end();
      expect(`${await run(admin, "ACL LOG")}`).toContain(
        ` addr=${way.listener === "unix" ? listeners.path : "127.0.0.1"}:`,
      );
      for (const [user, line, direct, inScript] of GUARDS) {
        const client = await connect(way, user);
        const ask = async (...argv: string[]) => textOf((await client.command(...argv))!);
        expect(await ask(...line.split(" ")), line).toMatch(direct);
        expect(await ask("EVAL", "return redis.call(unpack(ARGV))", "0", ...line.split(" ")), line)
          .toMatch(inScript);
        expect(await ask("GET", "pay:1")).toBe("paid");
        await client.end();
      }
    },
  );
}

/** A valid request for each route: its path, and the body of a POST. */
const REQUESTS: Readonly<Record<string, readonly [path?: string, body?: unknown]>> = {
  "/": ["/", ["FLUSHALL"]],
  "/*": ["/flushall"],
  "/pipeline": ["", [["FLUSHALL"]]],
  "/multi-exec": ["", [["FLUSHALL"]]],
  "/backups/restore/write": ["", {}],
  "/backups/restore/cancel": ["", {}],
  "/tenants/:name/rotate": ["", {}],
  "/tenants/:name/revoke": ["", { passwords: "old" }],
  "/console/api/commands": ["", { commands: [["FLUSHALL"]] }],
  "/console/api/session": ["", { commands: [["FLUSHALL"]] }],
  "/console/api/versions": ["", { kind: "setting", names: ["maxmemory"] }],
  "/console/api/edit": ["", {
    conditions: [],
    writes: [["UNLINK", "pay:1"]],
    before: [],
    after: [],
  }],
  "/console/api/configure": ["", { command: ["CONFIG", "SET", "maxmemory", "1"], version: 0 }],
  "/console/api/nodes": ["", { command: ["SLOWLOG", "GET"] }],
  "/console/api/earlier-values": ["", { client: "", search: "", key: "a", spanMs: 1 }],
};

async function request(port: number, route: string, token: string): Promise<string> {
  const [path, body] = REQUESTS[route] ?? [];
  const response = await fetch(`http://127.0.0.1:${port}${path || route.replace(":", "")}`, {
    headers: bearer(token),
    ...body !== undefined && { method: "POST", body: JSON.stringify(body) },
  });
  if (response.headers.get("content-type") !== "text/event-stream") {
    return `${response.status} ${await response.text()}`;
  }
  await response.body!.cancel();
  return "200 stream";
}

test.each(Object.entries(ROUTE_ACCESS))(
  "each guard holds for %s",
  async (route, { command, forReaders }) => {
    const { http } = listeners.ports;
    if (command === "public") return expect(await request(http, route, "wrong")).toStartWith("200");
    expect(await request(http, route, "wrong")).toStartWith("401");
    expect(await request(http, route, "pw")).toContain("unknown command");
    const nobody = await run(plainAdmin, "ACL RESTTOKEN nobody pw") as string;
    expect(await request(plain.httpPort, route, nobody)).toContain("NOPERM");
    expect(await request(plain.httpPort, route, "reader")).toMatch(
      forReaders ? /^200/ : /NOPERM/,
    );
    expect(await request(plain.httpPort, route, "scraper")).toStartWith(
      route === "/metrics" ? "200" : "403",
    );
  },
);

test("the scripts of the read-only token list no keys", async () => {
  const body = "return redis.call(unpack(ARGV))";
  const sha = await plainAdmin.command("SCRIPT", "LOAD", body);
  await plainAdmin.command(
    "FUNCTION",
    "LOAD",
    `#!lua name=l
    redis.register_function{function_name='f', callback=function(_, ARGV) ${body} end, flags={'no-writes'}}`,
  );
  for (const script of [["EVAL_RO", body, "0"], ["EVALSHA_RO", sha, "0"], ["FCALL_RO", "f", "0"]]) {
    for (const path of ["pipeline", "multi-exec"]) {
      const calls = [["GET", "pay:1"], ["KEYS", "*"], ["SCAN", "0"], ["RANDOMKEY"], [
        "PUBSUB",
        "CHANNELS",
      ]];
      const response = await fetch(`http://127.0.0.1:${plain.httpPort}/${path}`, {
        method: "POST",
        headers: bearer("reader"),
        body: JSON.stringify(calls.map((call) => [...script, ...call])),
      });
      expect(await response.json()).toEqual([
        { result: "paid" },
        ...Array(4).fill({ error: expect.stringContaining("NOPERM") }),
      ]);
    }
  }
});

test("the read-only token finds no keys by an index, a label or a keyspace event", async () => {
  for (
    const line of [
      "FT.SEARCH pay *",
      "FT.AGGREGATE pay * LOAD 1 @__key",
      "FT.HYBRID pay SEARCH * VSIM @v $v",
      "FT.CURSOR READ pay 1",
      "FT.INFO pay",
      "SEARCH.QUERY pay {}",
      "TS.QUERYINDEX a=b",
      "TS.MGET FILTER a=b",
      "TS.MRANGE - + FILTER a=b",
      "TS.MREVRANGE - + FILTER a=b",
      "CLUSTER GETKEYSINSLOT 0 1",
      "DEBUG DIGEST",
    ]
  ) {
    const argv = line.split(" ");
    expect(await command(plain.httpPort, argv, bearer("reader")), line).toContain("NOPERM");
    const script = ["EVAL_RO", "return redis.call(unpack(ARGV))", "0", ...argv];
    expect(await command(plain.httpPort, script, bearer("reader")), line)
      .toMatch(/NOPERM|not allowed/);
  }
  expect(await request(plain.httpPort, "/subscribe/__keyevent@0__:set", "reader"))
    .toContain("NOPERM");
  await run(plainAdmin, "CONFIG SET notify-keyspace-events KEASTIV");
  const stream = await fetch(`http://127.0.0.1:${plain.httpPort}/psubscribe/*`, {
    headers: bearer("reader"),
  });
  let text = "";
  for await (const chunk of stream.body!.pipeThrough(new TextDecoderStream())) {
    if (text === "") {
      await plainAdmin.pipeline([["HSET", "secret", "a", "b"], ["PUBLISH", "news", "1"]]);
    }
    if ((text += chunk).includes("news")) break;
  }
  expect(text).not.toContain("secret");
  await plainAdmin.command("CONFIG", "SET", "notify-keyspace-events", "");
});

test("the manual's token for a public page reads only its keys", async () => {
  await run(plainAdmin, "ACL SETUSER page on >PASSWORD %R~public:* +get +mget +hgetall");
  const token = await run(plainAdmin, "ACL RESTTOKEN page PASSWORD") as string;
  expect(await command(plain.httpPort, ["GET", "public:1"], bearer(token))).toBeNull();
  expect(await command(plain.httpPort, ["GET", "pay:1"], bearer(token))).toContain("NOPERM");
  expect(await request(plain.httpPort, "/changes", token)).toContain("NOPERM");
});

test("a user changes only indexes of its own keys, also when the log is replayed", async () => {
  const app = await RespClient.open(plain.port);
  for (
    const line of [
      "AUTH app pw",
      "FT.CREATE own PREFIX 1 app:a SCHEMA note TEXT",
      "FT.ALTER own SCHEMA ADD more TAG",
      "FT.ALIASADD mine own",
      "FT.CREATE wide PREFIX 2 app: ap SCHEMA note TEXT",
    ]
  ) expect(await run(app, line)).toBe("OK");
  for (
    const line of [
      "FT.ALTER bills SCHEMA ADD more TAG",
      "FT.DROP pay KEEPDOCS",
      "FT._DROPINDEXIFX pay",
      "FT.DROPINDEX wide",
      "FT.ALIASADD other pay",
      "FT.ALIASUPDATE bills own",
      "FT.ALIASUPDATE mine pay",
      "FT.ALIASDEL bills",
      "SEARCH.DROP pay",
      "SEARCH.REINDEX pay",
      "SEARCH.ALIASADD bills none",
      "SEARCH.ALIASDEL bills",
      "IDEMPOTENT a 1000 FT.DROPINDEX pay",
      "SFLUSH 0 16383",
    ]
  ) expect(await run(app, line), line).toStartWith("NOPERM");
  const replies = await app.pipeline([["MULTI"], ["FT.DROPINDEX", "pay"], ["FT.DROPINDEX", "own"], [
    "EXEC",
  ]]);
  expect(replies[3]).toMatchObject([{ text: expect.stringContaining("NOPERM") }, "OK"]);
  expect(await run(plainAdmin, "ACL CAT dangerous")).toEqual(
    expect.arrayContaining(["ft.dropindex", "ft.drop", "ft.tagvals", "search.drop"]),
  );
  await until(() => plain.output().includes("index dropped"), "the audit line");
  await plain.kill9();
  plain = await startBalsa({ data: plain.data });
  expect(await command(plain.httpPort, ["FT._LIST"])).toEqual(["pay", "wide"]);
});
