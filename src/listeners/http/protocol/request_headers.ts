import type { Bytes } from "../../../base/bytes.ts";

/** The length of a request's body in bytes, or "chunked" for chunked encoding. */
export type BodyLength = number | "chunked";

/** The headers of a request, by lower-case name, and the framing that they define. */
export class RequestHeaders {
  readonly bodyLength: BodyLength;
  /** Whether the client waits for `100 Continue` before it sends the body. */
  readonly expectsContinue: boolean;
  /** The value of the Connection header. */
  readonly connection: "close" | "keep-alive" | undefined;
  /** A handler's cached result for these headers, for the next request that repeats them. */
  handlerCache: unknown;
  readonly #values: ReadonlyMap<Bytes, Bytes>;

  /** Throws HttpSyntaxError if two parsers could disagree about the end of the request. */
  constructor(values: ReadonlyMap<Bytes, Bytes>) {
    this.#values = values;
    this.bodyLength = bodyLengthOf(values);
    this.expectsContinue = values.get("expect")?.toLowerCase() === "100-continue";
    const connection = (values.get("connection") ?? "").toLowerCase().split(/[ \t]*,[ \t]*/);
    this.connection = (["close", "keep-alive"] as const).find((each) => connection.includes(each));
  }

  /**
   * Returns the value of a header; null when it is missing. Values of repeated headers are joined
   * by commas.
   */
  get(name: string): Bytes | null {
    return this.#values.get(name) ?? null;
  }

  forEach(visit: (value: Bytes, name: string) => void): void {
    this.#values.forEach(visit);
  }
}

/**
 * Parses headers: lines that each end in CRLF. Throws HttpSyntaxError.
 *
 * Source: RFC 9110, 5; RFC 9112, 5. Rejects everything that a proxy may have parsed differently.
 */
export function parseHeaders(block: Bytes): RequestHeaders {
  if (FORBIDDEN.test(block)) throw new HttpSyntaxError("a control character in a header");
  const values = new Map<Bytes, Bytes>();
  for (let at = 0; at < block.length;) {
    const end = block.indexOf("\r\n", at);
    const colon = block.indexOf(":", at);
    const name = colon < 0 || colon > end ? "" : block.slice(at, colon).toLowerCase();
    if (!TOKEN.test(name)) {
      throw new HttpSyntaxError(`a malformed header: ${JSON.stringify(block.slice(at, end))}`);
    }
    const value = block.slice(colon + 1, end).replace(SPACE_AROUND, "");
    const earlier = values.get(name);
    if (earlier !== undefined && name === "host") throw new HttpSyntaxError("two headers Host");
    values.set(name, earlier === undefined ? value : `${earlier}, ${value}`);
    at = end + 2;
  }
  return new RequestHeaders(values);
}

/** Source: RFC 9112, 6.3. */
function bodyLengthOf(values: ReadonlyMap<Bytes, Bytes>): BodyLength {
  const declared = values.get("content-length");
  const encoding = values.get("transfer-encoding");
  if (encoding !== undefined) {
    if (declared !== undefined) {
      throw new HttpSyntaxError("both Content-Length and Transfer-Encoding");
    }
    if (encoding.toLowerCase() === "chunked") return "chunked";
    throw new HttpSyntaxError(`Transfer-Encoding ${encoding} is not supported: chunked`, 501);
  }
  if (declared === undefined) return 0;
  if (!/^\d{1,15}$/.test(declared)) throw new HttpSyntaxError(`Content-Length is ${declared}`);
  return Number(declared);
}

// A CR or LF outside a line end, or another character that headers must not contain.
// deno-lint-ignore no-control-regex -- the pattern searches for control characters.
const FORBIDDEN = /\r(?!\n)|(?<!\r)\n|[\x00-\x08\x0b\x0c\x0e-\x1f\x7f]/;
// Not trim(), which also removes 0xA0, the last byte of some UTF-8 characters.
const SPACE_AROUND = /^[ \t]+|[ \t]+$/g;
const TOKEN = /^[!#$%&'*+.^_`|~0-9a-z-]+$/;

/** An invalid HTTP/1.1 request. The connection answers with `status` and closes. */
export class HttpSyntaxError extends Error {
  override name = "HttpSyntaxError";
  readonly status: 400 | 431 | 501 | 505;

  constructor(message: string, status: 400 | 431 | 501 | 505 = 400) {
    super(message);
    this.status = status;
  }
}
