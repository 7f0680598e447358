import type { Bytes } from "../../../base/bytes.ts";
import { parseHeaders, type RequestHeaders } from "./request_headers.ts";
import { HttpSyntaxError } from "./syntax_error.ts";

/** The parts of a request before its body. */
export interface RequestHead {
  readonly method: Bytes;
  /** Path and query as they were sent, neither decoded nor normalized: "/get/a/../b?x". */
  readonly target: Bytes;
  readonly headers: RequestHeaders;
  /** Whether the client uses HTTP/1.0, which has no chunked encoding. */
  readonly isOld: boolean;
  /** Whether the client wants to reuse the connection. */
  readonly keepsAlive: boolean;
}

/**
 * Parses the request heads of a connection. Clients repeat their headers with each request, so the
 * last parsed headers are cached.
 */
export class HeadParser {
  #block: Bytes = "";
  #headers: RequestHeaders = parseHeaders("");

  /** Parses a head, which ends with the CRLF of its last line. Throws HttpSyntaxError. */
  parse(text: Bytes): RequestHead {
    const end = text.indexOf("\r\n");
    const methodEnd = text.indexOf(" ");
    const targetEnd = end - VERSION.length - 1;
    const method = text.slice(0, methodEnd);
    const target = text.slice(methodEnd + 1, targetEnd);
    const version = text.charCodeAt(end - 1);
    const isValid = methodEnd < targetEnd && text.startsWith(VERSION, targetEnd) &&
      version >= ZERO && version <= NINE && METHOD.test(method) && TARGET.test(target);
    if (!isValid) throw notHttp(text.slice(0, end));
    if (text.length - end - 2 !== this.#block.length || !text.endsWith(this.#block)) {
      const block = text.slice(end + 2);
      this.#headers = parseHeaders(block);
      this.#block = block;
    }
    const headers = this.#headers;
    const isOld = version === ZERO;
    if (isOld && headers.bodyLength === "chunked") {
      throw new HttpSyntaxError("a body in chunks with HTTP/1.0");
    }
    const keepsAlive = isOld ? headers.connection === "keep-alive" : headers.connection !== "close";
    return { method, target: originForm(target), headers, isOld, keepsAlive };
  }
}

/** Returns path and query. Proxies may send the whole URL. Source: RFC 9112, 3.2. */
function originForm(target: Bytes): Bytes {
  if (target.charCodeAt(0) === SLASH || target === "*") return target;
  const absolute = /^https?:\/\/[^/?#]*(.*)$/i.exec(target);
  if (absolute === null) {
    throw new HttpSyntaxError(`a request for ${JSON.stringify(target)}: it must start with "/"`);
  }
  return absolute[1].startsWith("/") ? absolute[1] : `/${absolute[1]}`;
}

function notHttp(line: Bytes): HttpSyntaxError {
  if (/ HTTP\/(?!1\.\d$)\d(?:\.\d)?$/.test(line)) {
    return new HttpSyntaxError("this server speaks HTTP/1.1", 505);
  }
  return new HttpSyntaxError("the request's first line is not METHOD /path HTTP/1.1");
}

const SLASH = 47;
const ZERO = 48;
const NINE = 57;
/** What stands between the target and the last digit of the line. */
const VERSION = " HTTP/1.";
const METHOD = /^[A-Za-z][A-Za-z-]*$/;
// deno-lint-ignore no-control-regex -- a target has neither control characters nor spaces.
const TARGET = /^[^\x00-\x20\x7f]+$/;
