import { afterAll, beforeAll, expect, test } from "bun:test";
import type { TenantCredentials } from "../../../src/listeners/http/tenant_types.ts";
import { TestCluster } from "../cluster/cluster.ts";
import { until } from "../harness.ts";
import { Caller, ended, eventsUntil } from "./http_support.ts";

let cluster: TestCluster;
let admins: Caller[];
let admin: Caller;

beforeAll(async () => {
  const args = ["--http-port", "auto", "--token", "admin", "--readonly-token", "reader"];
  cluster = await TestCluster.start({ args });
  const ports = () =>
    cluster.nodes.map(({ output }) => Number(/HTTP on http:\S+:(\d+)/.exec(output)?.[1]));
  await until(() => ports().every(Boolean), "the HTTP ports");
  admins = ports().map((port) => new Caller(port, "admin"));
  [admin] = admins;
  for (const each of admins) {
    await until(async () => await each.status("GET /ready") === 200, "a node that is ready");
  }
}, 300_000);
afterAll(() => cluster.stop());

async function tenantMetrics(): Promise<Record<string, number>> {
  const text = await (await admin.fetch("GET /metrics")).text();
  const lines = [...text.matchAll(/^balsa_(tenant\w+)(?:\{tenant="(.*)"\})? (.*)$/gm)];
  return Object.fromEntries(
    lines.map(([, name, label = "", value]) => [`${name} ${label}`.trim(), Number(value)]),
  );
}

test("metrics label at most 100 tenants, and their counters never fall", async () => {
  expect(await tenantMetrics()).toEqual({});
  const tenants = [];
  for (let i = 0; i < 104; i++) tenants.push(await admin.add(`t${i}`, { maxmemory: "1mb" }));
  await Promise.all(tenants.flatMap((each) => [each.run("SET k v"), each.run("TENANT LIST")]));
  const before = await tenantMetrics();
  expect(Object.keys(before)).toHaveLength(1 + 6 * 101);
  expect(before["tenant_used_bytes t1"]).toBeGreaterThan(0);
  expect(before).toMatchObject({
    "tenants": 104,
    "tenant_keys t1": 1,
    "tenant_maxmemory_bytes t1": 1024 * 1024,
    "tenant_connections t1": 0,
    "tenant_commands_total t1": 1,
    "tenant_commands_rejected_total t1": 1,
    "tenant_keys (other)": 4,
    "tenant_commands_total (other)": 4,
  });
  await admin.run("TENANT REMOVE t0");
  await admin.run("TENANT REPLACE t1 t103");
  await tenants[1].run("GET k");
  expect(await tenantMetrics()).toMatchObject({
    "tenant_commands_total t1": 2,
    "tenant_keys t100": 1,
    "tenant_keys (other)": 2,
    "tenant_commands_total (other)": 4,
  });
  await Promise.all(tenants.map((_, i) => admin.run(`TENANT REMOVE t${i}`)));
  expect(await tenantMetrics()).toEqual({});
});

test("an administrator adds, lists, changes, rotates, revokes and removes", async () => {
  const { status, json } = await admin.ask("POST /tenants", { name: "shop", maxmemory: "2mb" });
  const { token } = json as TenantCredentials;
  const url = `redis://default:${token}@127.0.0.1:${cluster.nodes[0].port}`;
  expect([status, json]).toEqual([201, { name: "shop", password: token, url, token }]);
  const first = new Caller(admin.port, token);
  await first.run("SET k v");
  expect(await admin.status("PATCH /tenants/shop", { maxclients: 7 })).toBe(200);
  const report = { name: "shop", keys: 1, maxmemory: 2 * 1024 * 1024, maxclients: 7 };
  expect((await admins[1].ask("GET /tenants")).json).toMatchObject([report]);
  expect((await admins[2].ask("GET /tenants/shop")).json).toMatchObject(report);

  const second = await admin.rotate("shop", { keep: true });
  const statuses = () => Promise.all([first, second].map((each) => each.status("GET /get/k")));
  expect(await statuses()).toEqual([200, 200]);
  expect((await admin.ask("POST /tenants/shop/revoke", { passwords: "old" })).json).toEqual({
    name: "shop",
    revoked: 1,
  });
  expect(await statuses()).toEqual([401, 200]);
  await admin.rotate("shop");
  expect(await statuses()).toEqual([401, 401]);
  expect(await admin.status("DELETE /tenants/shop")).toBe(200);
  expect((await admin.ask("GET /tenant/list")).json).toEqual({ result: [] });
});

test("mistakes and missing permissions have their status, and change nothing", async () => {
  const blog = await admin.add("blog");
  const mistakes: [string, unknown, number][] = [
    ["POST /tenants", { name: "blog" }, 409],
    ["POST /tenants", { name: "Zoë" }, 400],
    ["POST /tenants", { name: "new", colour: "red" }, 400],
    ["POST /tenants", undefined, 400],
    ["PATCH /tenants/blog", {}, 400],
    ["PATCH /tenants/blog", { maxmemory: "much" }, 400],
    ["POST /tenants/blog/rotate", { kep: true }, 400],
    ["POST /tenants/blog/rotate", [], 400],
    ["GET /tenants/blog/rotate", undefined, 405],
    ["TRACE /tenants/blog", undefined, 405],
    ["DELETE /tenants", undefined, 405],
    ["DELETE /tenants/nobody", undefined, 404],
  ];
  for (const [line, body, status] of mistakes) {
    expect([line, body, await admin.status(line, body)]).toEqual([line, body, status]);
  }
  await admin.run("ACL SETUSER ann on >secret ~* +tenant|list");
  const ann = new Caller(admin.port, String(await admin.run("ACL RESTTOKEN ann secret")));
  for (const caller of [ann, blog, new Caller(admin.port, "reader")]) {
    expect(await caller.status("GET /tenants")).toBe(caller === ann ? 200 : 403);
    expect(await caller.status("DELETE /tenants/blog")).toBe(403);
  }
  expect(await blog.run("PING")).toBe("PONG");
});

test("a new token and its sync tokens work on every node immediately", async () => {
  for (let i = 0; i < 30; i++) {
    const { token } = await admins[i % 3].add(`app${i}`);
    const [writer, reader] = [1, 2].map((step) => new Caller(admins[(i + step) % 3].port, token));
    const { headers } = await writer.ask(`GET /set/k/${i}`);
    const stale = {
      "Balsa-Consistency": "stale",
      "Upstash-Sync-Token": headers.get("upstash-sync-token")!,
    };
    expect(await reader.with(stale).run("GET k")).toBe(`${i}`);
  }
});

test("messages and a removal reach the streams of other nodes", async () => {
  const news = await admin.add("news");
  const [first, second] = await Promise.all(
    admins.slice(1).map(({ port }) => new Caller(port, news.token).stream("/subscribe/c")),
  );
  await until(() => first.events.length > 0, "the subscription");
  await admin.run("PUBLISH c foreign");
  await news.run("PUBLISH c own");
  expect(await eventsUntil(first, "own")).toEqual(["subscribe,c,1", "message,c,own"]);
  await admin.ask("DELETE /tenants/news");
  await ended(second);
});
