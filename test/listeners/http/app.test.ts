import { describe, expect, test } from "bun:test";
import { Buffer } from "node:buffer";
import { fromResponse, toRequest } from "../../../src/listeners/http/fetch_adapter.ts";
import { HeldBody } from "../../../src/listeners/http/protocol/request_body.ts";
import type { HttpExecutor } from "../../../src/listeners/http/types.ts";
import { HttpApp } from "../../../src/listeners/http_app.ts";
import type { HttpOptions } from "../../../src/listeners/http_parts.ts";
import { BODY_BYTES_MAX, fakeExecutor, TOKEN } from "./fake_app.ts";

const ORIGIN = "https://app.example";
const headers = { Authorization: `Bearer ${TOKEN}` };

function appOf(options: Partial<HttpOptions> = {}, parts: Partial<HttpExecutor> = {}): HttpApp {
  const executor = { ...fakeExecutor({ reason: "" }), ...parts };
  return new HttpApp(executor, { tokens: [TOKEN], bodyBytesMax: BODY_BYTES_MAX, ...options });
}

describe("the Hono application", () => {
  const { hono } = appOf({ corsOrigin: ORIGIN });

  test("runs a command of the path, with the body and the query as arguments", async () => {
    const response = await hono.request("/set/a%2Fb?EX=5", { method: "POST", headers, body: "v" });
    expect(await response.json()).toEqual({ result: ["set", "a/b", "v", "EX", "5"] });
    expect(response.headers.get("balsa-index")).toBe("9");
  });

  test("runs a pipeline", async () => {
    const body = JSON.stringify([["ok"], ["integer"]]);
    const response = await hono.request("/pipeline/", { method: "POST", headers, body });
    expect(await response.json()).toEqual([{ result: "OK" }, { result: 42 }]);
  });

  test("asks for a token, except for the probes and OPTIONS", async () => {
    for (const path of ["/get/k", "/metrics", "/backup", "/changes", "/console/api/edit"]) {
      const response = await hono.request(path);
      expect([path, response.status]).toEqual([path, 401]);
      expect(response.headers.get("www-authenticate")).toBe("Bearer");
    }
    expect(await (await hono.request("/ready")).json()).toEqual({ status: "ready" });
    expect((await hono.request("/metrics", { method: "OPTIONS" })).status).toBe(204);
  });

  test.each([
    ["/metrics", "GET, HEAD, OPTIONS"],
    ["/health", "GET, HEAD, OPTIONS"],
    ["/multi-exec", "POST, OPTIONS"],
    ["/backups/restore", "GET, HEAD, POST, OPTIONS"],
    ["/SUBSCRIBE/news", "GET, HEAD, POST, OPTIONS"],
    ["/console/api/edit", "POST, OPTIONS"],
    ["/get/k", "GET, HEAD, POST, PUT, OPTIONS"],
  ])("names the methods of %s", async (path, allow) => {
    const response = await hono.request(path, { method: "DELETE", headers });
    expect([response.status, response.headers.get("allow")]).toEqual([405, allow]);
  });

  test("answers a defect with 500, which a page of an allowed origin can read", async () => {
    const response = await hono.request("/defect", { headers: { ...headers, Origin: ORIGIN } });
    expect(response.status).toBe(500);
    expect(await response.json()).toEqual({ error: "UNKNOWN internal error" });
    expect(response.headers.get("access-control-allow-origin")).toBe(ORIGIN);
  });

  test("gives HEAD the length of GET", async () => {
    const response = await hono.request("/metrics", { method: "HEAD", headers });
    expect([response.headers.get("content-length"), await response.text()]).toEqual(["5", ""]);
  });

  test("reads a backup only as its client does, and closes it when the client leaves", async () => {
    const calls: string[] = [];
    const copies = {
      open: () => Promise.resolve({ ok: true, id: "copy", index: 12 }),
      read: (_: string, offset: number) => (calls.push(`read ${offset}`), "\xff\x00"),
      close: () => void calls.push("close"),
    } as unknown as HttpExecutor["copies"];
    const response = await appOf({}, { copies }).hono.request("/backup", { headers });
    expect(response.headers.get("content-disposition")).toInclude("balsa-12.backup");
    const reader = response.body!.getReader();
    expect([...(await reader.read()).value!]).toEqual([255, 0]);
    await reader.cancel();
    expect(calls).toEqual(["read 0", "close"]);
  });
});

describe.each([undefined, ORIGIN])(
  "the shortcut for commands, with the origin %s",
  (corsOrigin) => {
    test.each([
      ["GET", "/get/a/../b?x=1", ""],
      ["GET", "/get/*/:key", ""],
      ["GET", "/accents", ""],
      ["GET", "/wrongtype", ""],
      ["GET", "/down", ""],
      ["GET", "/defect", ""],
      ["GET", "/get/%zz", ""],
      ["GET", "/subscribe", ""],
      ["PUT", "/set/k", "\xff"],
      ["POST", "/", '["ok"]'],
      ["POST", "/pipeline", '[["nested"],["select","1"]]'],
      ["POST", "/multi-exec", "["],
    ])("answers %s %s as the application does", async (method, target, body) => {
      const app = appOf({ corsOrigin });
      const incoming = {
        method,
        target,
        headers: new Headers({ ...headers, Origin: ORIGIN }),
        body: new HeldBody(Buffer.from(body, "latin1")),
      };
      const short = await app.answer(incoming);
      const long = await fromResponse(await app.hono.fetch(toRequest(incoming), { incoming }));
      expect([short.status, short.headers, short.body]).toEqual([
        long.status,
        long.headers,
        long.body,
      ]);
    });
  },
);
