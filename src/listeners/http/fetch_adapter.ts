// Converts between the messages of the socket reader and those of the Fetch API, for Hono.

import { Buffer } from "node:buffer";
import { type Bytes, fromUint8Array } from "../../base/bytes.ts";
import { HeldBody, type HttpRequest } from "./protocol/request_body.ts";
import { type BodyStream, HttpResponse } from "./protocol/response.ts";

const METHODS: ReadonlySet<string> = new Set([
  "GET",
  "HEAD",
  "POST",
  "PUT",
  "PATCH",
  "DELETE",
  "OPTIONS",
]);
export const EVENT_STREAM_TYPE = "text/event-stream";

/**
 * The sources of the streams that `toResponse` makes. Reading a source directly saves two copies.
 */
const sources = new WeakMap<ReadableStream, BodyStream>();

/** Returns the request for Hono. Its body stays with the socket reader: see `BodyReader`. */
export function toRequest({ method, target, headers }: HttpRequest): Request {
  const fetchHeaders = new Headers();
  headers.forEach((value, name) => fetchHeaders.append(name, value));
  // `Request` would throw for TRACE, and would turn "get" into GET. So every other method becomes
  // PURGE, which has no route either.
  const fetchMethod = METHODS.has(method) ? method : "PURGE";
  const path = target === "*" ? "/*" : target;
  return new Request(`http://localhost${path}`, { method: fetchMethod, headers: fetchHeaders });
}

/** Returns a request that came from no socket, as with `app.request`. */
export async function fromRequest(request: Request): Promise<HttpRequest> {
  const body = new HeldBody(Buffer.from(await request.arrayBuffer()));
  return { method: request.method, target: targetOf(request), headers: request.headers, body };
}

/** The path and query of a request's URL. */
export function targetOf({ url }: Request): Bytes {
  const { pathname, search } = new URL(url);
  return pathname + search;
}

/** Returns the response for Hono. A stream is read only as fast as the client reads. */
export function toResponse({ status, headers, body }: HttpResponse, method: string): Response {
  if (typeof body !== "object") {
    return new Response(body === undefined ? null : bytesOf(body), { status, headers });
  }
  // Hono drops the body of a response to HEAD without cancelling it.
  if (method === "HEAD") body.cancel();
  const stream = new ReadableStream<Uint8Array>({
    async pull(controller) {
      const chunk = await body.next();
      if (chunk === undefined) controller.close();
      else controller.enqueue(bytesOf(chunk));
    },
    cancel: () => body.cancel(),
  }, { highWaterMark: 0 });
  sources.set(stream, body);
  const framing: Record<string, Bytes> = { "Transfer-Encoding": "chunked" };
  if (body.bytes !== undefined) framing["Content-Length"] = String(body.bytes);
  return new Response(stream, { status, headers: { ...headers, ...framing } });
}

/** Whether a body is streamed. Hono's own streaming helpers set the same header. */
export function isStreamed({ headers }: Response): boolean {
  return headers.has("transfer-encoding");
}

/** Returns the response for the socket. */
export async function fromResponse(response: Response): Promise<HttpResponse> {
  const headers: Record<string, Bytes> = {};
  response.headers.forEach((value, name) => {
    if (name !== "transfer-encoding") headers[capitalized(name)] = value;
  });
  const { status, body } = response;
  if (body === null) return new HttpResponse(status, headers, undefined);
  if (!isStreamed(response)) {
    const bytes = new Uint8Array(await response.arrayBuffer());
    return new HttpResponse(status, headers, fromUint8Array(bytes));
  }
  const reader = body.getReader();
  const source = sources.get(body);
  const { "Content-Length": length, ...otherHeaders } = headers;
  const stream: BodyStream = {
    bytes: length === undefined ? undefined : Number(length),
    isEndless: headers["Content-Type"] === EVENT_STREAM_TYPE,
    movable: source?.movable,
    next: source === undefined
      ? () => reader.read().then(({ value }) => value && fromUint8Array(value))
      : async () => await source.next(),
    // Cancelling a stream that has failed rejects with its error, which `next` has reported.
    cancel: () => void reader.cancel().catch(() => {}),
  };
  return new HttpResponse(status, otherHeaders, stream);
}

function bytesOf(bytes: Bytes): Uint8Array<ArrayBuffer> {
  return Buffer.from(bytes, "latin1");
}

/** `Headers` lowercases all names, but scripts look for `Balsa-Index`. */
function capitalized(name: string): string {
  return name.replace(/^www|^et(?=ag)|\b[a-z]/g, (letters) => letters.toUpperCase());
}
