import { expect, test } from "bun:test";
import type { HttpExecutor } from "../../../src/listeners/http/types.ts";
import { HttpApp } from "../../../src/listeners/http_app.ts";
import { ErrorReply } from "../../../src/resp/reply.ts";
import { DEFAULT_CLIENT_TENANT } from "../../../src/server/clients/client_tenant.ts";
import { PubSub } from "../../../src/server/features/pubsub/pubsub.ts";
import type { Monitors } from "../../../src/server/features/monitoring/monitors.ts";
import { traitsOf } from "../../../src/storage/tenant_traits.ts";
import { fakeExecutor } from "./fake_app.ts";
import { guardOf, ROUTE_ACCESS } from "../../../src/listeners/http/route_access.ts";

const TOKEN = `balsa_${"a".repeat(40)}`;
const SHOP = {
  tenant: { ...DEFAULT_CLIENT_TENANT, id: 1, name: "shop", traits: traitsOf(1) },
  databases: [0, 1],
};
const headers = { Authorization: `Bearer ${TOKEN}` };

/** A route belongs here only with a test of its isolation in test/system/tenants/http.test.ts. */
const FOR_TENANTS = [
  "/health /ready /* / /pipeline /multi-exec /changes /subscribe/:channels /monitor",
  "/console/api/commands /console/api/versions /console/api/edit /console/api/session",
].join(" ").split(" ");
const FOR_ADMINISTRATORS = [
  "/cluster /shards /metrics /history /backup /backups",
  "/backups/restore /backups/restore/write /backups/restore/cancel",
  "/tenants /tenants/:name /tenants/:name/rotate /tenants/:name/revoke",
  "/console/api/configure /console/api/nodes /console/api/earlier-values",
].join(" ").split(" ");

/** A node without tokens, which learns of the tenant when it catches up. */
function appOf(more: Partial<HttpExecutor> = {}, catchUpError?: ErrorReply): HttpApp {
  const fake = fakeExecutor({ reason: "" });
  let isKnown = false;
  const catchUp = () => {
    isKnown = catchUpError === undefined;
    return Promise.resolve(catchUpError);
  };
  return new HttpApp({
    ...fake,
    users: { ...fake.users, accessOfToken: (token) => isKnown && token === TOKEN ? SHOP : "none" },
    tenants: { ...fake.tenants, catchUp },
    ...more,
  }, { tokens: [], bodyBytesMax: 1000, streamsMax: 4 });
}

test("each route is classified, and refuses tenants unless it is meant for them", async () => {
  const { hono } = appOf();
  expect([...new Set(hono.routes.map(({ path }) => path))].sort())
    .toEqual([...FOR_TENANTS, ...FOR_ADMINISTRATORS].sort());
  for (const route of hono.routes.filter(({ method }) => method !== "ALL")) {
    for (const method of route.method === "GET" ? ["GET", "HEAD"] : [route.method]) {
      for (const end of ["", "/"]) {
        const path = route.path.replace(/:\w+|\*/, "shop") + end;
        const { status } = await hono.request(path, { method, headers });
        expect([method, path, status === 403])
          .toEqual([method, path, FOR_ADMINISTRATORS.includes(route.path)]);
      }
    }
  }
});

test("a node catches up before it refuses a tenant's token, or says that it cannot", async () => {
  expect((await appOf().hono.request("/ok", { headers })).status).toBe(200);
  const cutOff = appOf({}, new ErrorReply("CLUSTERDOWN no leader"));
  expect((await cutOff.hono.request("/ok", { headers })).status).toBe(503);
});

test("a tenant leaves event streams for others", async () => {
  const app = appOf({ pubsub: () => new PubSub(), monitors: {} as Monitors });
  const statuses = [];
  for (const init of [{ headers }, { headers }, { headers }, {}, {}, {}]) {
    statuses.push((await app.hono.request("/subscribe/news", init)).status);
  }
  await app.stop();
  expect(statuses).toEqual([200, 200, 503, 200, 200, 503]);
});

test("each route declares its commands, and no other can be mounted", () => {
  expect(new Set(appOf().hono.routes.map(({ path }) => path))).toEqual(
    new Set(Object.keys(ROUTE_ACCESS)),
  );
  expect(() => guardOf("/new", {} as never, {} as never)).toThrow("Cannot mount /new");
});
