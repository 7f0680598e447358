import { expect, test } from "bun:test";
import { Buffer } from "node:buffer";
import * as fc from "fast-check";
import { HeldBody } from "../../src/listeners/http/protocol/request_body.ts";
import { HttpSyntaxError } from "../../src/listeners/http/protocol/request_headers.ts";
import { RequestReader } from "../../src/listeners/http/protocol/request_reader.ts";
import { HttpApp } from "../../src/listeners/http_app.ts";
import { parseCommand, parsePipeline } from "../../src/listeners/http/json.ts";
import { fakeExecutor } from "../listeners/http/fake_app.ts";
import { anyBytes, damaged, holds } from "./fuzz.ts";

const BODY_BYTES_MAX = 5000;
const app = new HttpApp(fakeExecutor({ reason: "" }), {
  tokens: [],
  bodyBytesMax: BODY_BYTES_MAX,
});

const bodies = fc.oneof(
  anyBytes(),
  fc.json().map((text) => Buffer.from(text)),
  damaged(Buffer.from('[["SET","k",1.5,true,null],["GET","\\u0000"]]')),
  fc.nat({ max: 2000 }).map((depth) => Buffer.from("[".repeat(depth) + "]".repeat(depth))),
  fc.nat({ max: 9000 }).map((bytes) => Buffer.alloc(bytes, "[1,")),
);

test("JSON bodies: commands or a problem", async () => {
  await holds(bodies, (body) => {
    parseCommand(body);
    parsePipeline(body);
  });
});

const path = fc.oneof(
  fc.constantFrom("/", "/pipeline", "/multi-exec", "/get/k", "/set/k", "//", "/%", "/%zz", "/%00"),
  fc.webPath(),
  fc.string({ maxLength: 20 }).map((text) => `/${encodeURIComponent(text.toWellFormed())}`),
);
const requests = fc.record({
  method: fc.constantFrom("GET", "POST", "PUT", "HEAD", "OPTIONS", "DELETE"),
  path,
  query: fc.oneof(fc.constant(""), fc.webQueryParameters().map((text) => `?${text}`)),
  body: bodies,
  header: fc.constantFrom("Balsa-Consistency", "Upstash-Encoding", "Idempotency-Key", "Accept"),
  value: fc.string({ unit: fc.constantFrom(..."abz019-,;=*/ "), maxLength: 20 }),
});

test("HTTP requests: an answer of JSON or bytes, never an internal error", async () => {
  await holds(requests, async ({ method, path, query, body, header, value }) => {
    const hasBody = method === "POST" || method === "PUT" || method === "DELETE";
    const response = await app.answer({
      method,
      target: path + query,
      headers: new Headers({ [header]: value }),
      body: new HeldBody(hasBody ? body : Buffer.alloc(0)),
    });
    expect(response.status).toBeLessThan(500);
    const text = response.body;
    if (typeof text !== "string" || text === "") return;
    const isJson = response.headers["Content-Type"].includes("json");
    if (isJson) expect(() => JSON.parse(text)).not.toThrow();
  });
});

/**
 * Returns the requests that a reader finds in bytes that arrive in pieces of this size, and how it
 * ended.
 */
function requestsIn(bytes: Buffer, pieceBytes: number): string[] {
  const seen: string[] = [];
  const reader = new RequestReader(() => {});
  try {
    for (let at = 0; at < bytes.length; at += pieceBytes) {
      reader.push(bytes.subarray(at, at + pieceBytes));
      for (let next = reader.next(); next !== undefined; next = reader.next()) {
        let body = `${next.method} ${next.target} ${next.headers.get("x")} ${next.keepsAlive} `;
        next.body.receive({
          take: (piece) => body += piece.toString("latin1"),
          end: (isComplete) => seen.push(isComplete ? body : "cut off"),
        });
      }
    }
    reader.end();
  } catch (error) {
    if (!(error instanceof HttpSyntaxError)) throw error;
    seen.push("refused");
  }
  return seen;
}

const REQUESTS = Buffer.from(
  "POST /a HTTP/1.1\r\nHost: x\r\nX: 1\r\nContent-Length: 5\r\n\r\nhello" +
    "PUT /b HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\n\r\n" +
    "GET /c HTTP/1.0\r\nConnection: close\r\n\r\n",
);

test("requests are the same however their bytes come", async () => {
  const streams = fc.oneof(anyBytes(), damaged(REQUESTS), fc.constant(REQUESTS));
  await holds(fc.tuple(streams, fc.integer({ min: 1, max: 40 })), ([bytes, pieceBytes]) => {
    expect(requestsIn(bytes, pieceBytes)).toEqual(requestsIn(bytes, Infinity));
  });
});
