import { describe, expect, test } from "bun:test";
import { HttpSyntaxError } from "../../../../src/listeners/http/protocol/request_headers.ts";
import {
  type IncomingRequest,
  RequestReader,
} from "../../../../src/listeners/http/protocol/request_reader.ts";

/** A request as its method, target and body, or the status of an error. */
type Seen = readonly [method: string, target: string, body: string] | number;

/** Returns all requests in `text`, which arrives in pieces of this size. Reads their bodies. */
function read(text: string, pieceBytes = Infinity): Seen[] {
  const seen: Seen[] = [];
  const reader = new RequestReader(() => {});
  const take = (request: IncomingRequest) => {
    let body = "";
    request.body.receive({
      take: (piece) => body += piece.toString("latin1"),
      end: (isComplete) =>
        seen.push([request.method, request.target, isComplete ? body : "cut off"]),
    });
  };
  try {
    for (let at = 0; at < text.length; at += pieceBytes) {
      reader.push(Buffer.from(text.slice(at, at + pieceBytes), "latin1"));
      for (let next = reader.next(); next !== undefined; next = reader.next()) take(next);
    }
    reader.end();
  } catch (error) {
    if (!(error instanceof HttpSyntaxError)) throw error;
    seen.push(error.status);
  }
  return seen;
}

const GOOD = "POST /a?b HTTP/1.1\r\nHost: x\r\nContent-Length: 3\r\n\r\nabc" +
  "POST /c HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n2;x=y\r\nde\r\n1\r\nf\r\n0\r\nT: 1\r\n\r\n" +
  "\r\nGET http://h:1?q HTTP/1.0\r\n\r\n" +
  "OPTIONS * HTTP/1.1\r\nX:\t caf\xc3\xa0 \r\n\r\n";

const REFUSED: readonly [text: string, status: number][] = [
  ["garbage\r\n\r\n", 400],
  ["GET / HTTP/1.1\n\n", 400],
  ["\x16\x03\x01\x02", 400],
  ["PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", 505],
  ["GET /a b HTTP/1.1\r\n\r\n", 400],
  ["GET a HTTP/1.1\r\n\r\n", 400],
  [`GET /${"a".repeat(70_000)}`, 431],
  ["GET / HTTP/1.1\r\nHost: a\r\nHost: b\r\n\r\n", 400],
  ["GET / HTTP/1.1\r\nX : a\r\n\r\n", 400],
  ["GET / HTTP/1.1\r\nX: a\r\n b\r\n\r\n", 400],
  ["GET / HTTP/1.1\r\nX: a\nY: b\r\n\r\n", 400],
  ["GET / HTTP/1.1\r\nX: a\rY: b\r\n\r\n", 400],
  ["GET / HTTP/1.1\r\nX: a\0\r\n\r\n", 400],
  ["GET / HTTP/1.1\r\nX\r\nY: a\r\n\r\n", 400],
  ["POST / HTTP/1.1\r\nContent-Length: 3\r\nTransfer-Encoding: chunked\r\n\r\n", 400],
  ["POST / HTTP/1.1\r\nContent-Length: 3\r\nContent-Length: 4\r\n\r\n", 400],
  ["POST / HTTP/1.1\r\nContent-Length: +3\r\n\r\nabc", 400],
  ["POST / HTTP/1.1\r\nTransfer-Encoding: chunked, identity\r\n\r\n", 501],
  ["POST / HTTP/1.0\r\nTransfer-Encoding: chunked\r\n\r\n", 400],
];

describe("RequestReader", () => {
  test("reads requests that arrive in chunks of any size", () => {
    for (const bytes of [1, 2, 3, 7, 50, Infinity]) {
      expect(read(GOOD, bytes)).toEqual([
        ["POST", "/a?b", "abc"],
        ["POST", "/c", "def"],
        ["GET", "/?q", ""],
        ["OPTIONS", "*", ""],
      ]);
    }
  });

  test("refuses invalid and ambiguous requests", () => {
    for (const [text, status] of REFUSED) expect([text, ...read(text)]).toEqual([text, status]);
  });

  test("a malformed or truncated body is never accepted as a shorter body", () => {
    const head = "POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n";
    const bodies = ["x\r\n", "3\r\nabcd\r\n", "3\nabc\r\n0\r\n\r\n", "-1\r\n", "3\r\nabc\r\n0\r\n"];
    for (const body of bodies) expect(read(head + body)[0]).toEqual(["POST", "/", "cut off"]);
    expect(read("POST / HTTP/1.1\r\nContent-Length: 4\r\n\r\nabc")).toEqual([
      ["POST", "/", "cut off"],
    ]);
  });

  test("the values of headers are bytes, without the space around them", () => {
    const reader = new RequestReader(() => {});
    reader.push(
      Buffer.from("GET / HTTP/1.1\r\nX:\t caf\xc3\xa0 \r\nY: 1\r\ny:2\r\n\r\n", "latin1"),
    );
    const { headers, keepsAlive } = reader.next()!;
    expect([headers.get("x"), headers.get("y"), headers.get("z")])
      .toEqual(["caf\xc3\xa0", "1, 2", null]);
    expect(keepsAlive).toBe(true);
  });
});
