import { Buffer } from "node:buffer";
import { type Bytes, sliceBytes, toBuffer } from "../../../base/bytes.ts";
import { InputChunks } from "../../../base/input_chunks.ts";
import { HTTP_HEAD_BYTES_MAX, HTTP_SKIPPED_BYTES_MAX } from "../../../constants.ts";
import { HeldBody, type HttpRequest, IncomingBody, type RequestBody } from "./request_body.ts";
import { HttpSyntaxError, parseHeaders, type RequestHeaders } from "./request_headers.ts";

const EMPTY_BUFFER = Buffer.alloc(0);
const NO_BODY = new HeldBody(EMPTY_BUFFER);
const HEAD_END = toBuffer("\r\n\r\n");
const CR = 13;
const LF = 10;

/** A request whose head has arrived. */
export type IncomingRequest = RequestHead & HttpRequest;

/**
 * Reads the requests of a connection from its chunks. It buffers one incomplete head, and otherwise
 * only as much as the connection's flow control admits.
 */
export class RequestReader {
  readonly #headParser = new HeadParser();
  readonly #onBodyRead: (awaitsContinue: boolean) => void;
  /** Received bytes that have not been used yet. */
  #input: Buffer = EMPTY_BUFFER;
  /** The body of the last request, while it is incomplete. */
  #body: IncomingBody | undefined;
  /** Whether the client waits for `100 Continue` before it sends that body. */
  #awaitsContinue = false;
  /** Received chunks that follow `#input`, and are not joined to it yet. */
  readonly #laterChunks = new InputChunks();
  #isEnded = false;
  #failure: HttpSyntaxError | undefined;

  /**
   * `onBodyRead` is called when a handler reads a body. `awaitsContinue`: the client waits for
   * `100 Continue`.
   */
  constructor(onBodyRead: (awaitsContinue: boolean) => void) {
    this.#onBodyRead = onBodyRead;
  }

  get heldBytes(): number {
    return this.#input.length + this.#laterChunks.bytes;
  }

  /** Whether a part of the last request's body is not read yet. */
  get isInBody(): boolean {
    return this.#body !== undefined;
  }

  /** Whether the last request has an incomplete body that no handler is reading. */
  get isBodyWaiting(): boolean {
    return this.#body?.isBeingRead === false;
  }

  push(chunk: Buffer): void {
    if (this.#failure !== undefined) return;
    if (!this.#laterChunks.tryQueue(chunk, this.#input.length)) this.#append(chunk);
    this.#feedBody();
  }

  #append(chunk: Buffer): void {
    this.#input = this.#input.length === 0 ? chunk : Buffer.concat([this.#input, chunk]);
  }

  /**
   * Returns the next request; undefined while its head or the previous body is incomplete. Throws
   * HttpSyntaxError, after which nothing more can be read.
   */
  next(): IncomingRequest | undefined {
    if (this.#failure !== undefined) throw this.#failure;
    if (this.#body !== undefined || this.heldBytes === 0) return undefined;
    while (this.#laterChunks.bytes > 0 && this.#input.length < 2 * HTTP_HEAD_BYTES_MAX) {
      this.#append(this.#laterChunks.shift());
    }
    let start = 0;
    // Some clients send an empty line after a body.
    while (this.#input[start] === CR || this.#input[start] === LF) start++;
    const end = this.#input.indexOf(HEAD_END, start);
    if (end < 0 || end - start > HTTP_HEAD_BYTES_MAX) {
      checkUnfinished(this.#input.subarray(start));
      return undefined;
    }
    const head = this.#headParser.parse(sliceBytes(this.#input, start, end + 2));
    const { method, target, headers, isHttp10, keepsAlive } = head;
    const body = this.#takeBody(head, end + HEAD_END.length);
    return { method, target, headers, isHttp10, keepsAlive, body };
  }

  /**
   * Skips the rest of the current body after the response, if it is short and the client sends it
   * without being asked. Returns whether the next request can be read.
   */
  skipBody(): boolean {
    const body = this.#body;
    if (this.#failure !== undefined) return false;
    if (body === undefined) return true;
    if (this.#awaitsContinue || body.length === "chunked" || body.length > HTTP_SKIPPED_BYTES_MAX) {
      return false;
    }
    body.receive({ take() {}, end() {} });
    return true;
  }

  /** Drops all input, and ends the current body. */
  clear(): void {
    this.#input = EMPTY_BUFFER;
    this.#laterChunks.clear();
    if (this.isBodyWaiting) this.#body!.abandon();
    this.end();
  }

  /** The client has ended its side of the connection. */
  end(): void {
    this.#isEnded = true;
    this.#feedBody();
  }

  /** Returns the body, which begins at `start` of the input, and drops what comes before. */
  #takeBody({ headers, isHttp10 }: RequestHead, start: number): RequestBody {
    const length = headers.bodyLength;
    const input = this.#input;
    if (length !== "chunked" && start + length <= input.length) {
      const end = start + length;
      this.#input = end === input.length ? EMPTY_BUFFER : input.subarray(end);
      return length === 0 ? NO_BODY : new HeldBody(input.subarray(start, end));
    }
    this.#input = input.subarray(start);
    this.#awaitsContinue = headers.expectsContinue && !isHttp10 && this.#input.length === 0;
    this.#body = new IncomingBody(length, () => {
      this.#onBodyRead(this.#awaitsContinue);
      this.#awaitsContinue = false;
      this.#feedBody();
    });
    return this.#body;
  }

  /** Passes received data to the current body. */
  #feedBody(): void {
    const body = this.#body;
    if (body === undefined || !body.isBeingRead) return;
    const input = this.#input;
    this.#input = EMPTY_BUFFER;
    try {
      const used = body.push(input);
      // An empty view would keep the whole chunk in memory.
      if (used < input.length) this.#input = input.subarray(used);
    } catch (error) {
      if (!(error instanceof HttpSyntaxError)) throw error;
      this.#failure = error;
    }
    if (this.#failure === undefined && !body.isComplete) {
      if (this.#laterChunks.bytes > 0) {
        this.#append(this.#laterChunks.shift());
        return this.#feedBody();
      }
      if (!this.#isEnded) return;
    }
    this.#body = undefined;
    body.end();
  }
}

/** Rejects an incomplete head that can no longer become valid, so that the client need not wait. */
function checkUnfinished(input: Buffer): void {
  if (input.length > HTTP_HEAD_BYTES_MAX) {
    throw new HttpSyntaxError(`a head of more than ${HTTP_HEAD_BYTES_MAX} bytes`, 431);
  }
  const lineEnd = input.indexOf(LF);
  if (lineEnd >= 0 && input[lineEnd - 1] !== CR) {
    throw new HttpSyntaxError("lines of a head must end in CR and LF");
  }
  if (input.length > 0 && !/[A-Za-z]/.test(String.fromCharCode(input[0]))) {
    throw new HttpSyntaxError("this port speaks HTTP, without TLS");
  }
}

/** The parts of a request before its body. */
interface RequestHead {
  readonly method: Bytes;
  /** Path and query as they were sent, neither decoded nor normalized: "/get/a/../b?x". */
  readonly target: Bytes;
  readonly headers: RequestHeaders;
  /** Whether the client uses HTTP/1.0, which has no chunked encoding. */
  readonly isHttp10: boolean;
  /** Whether the client wants to reuse the connection. */
  readonly keepsAlive: boolean;
}

/**
 * Parses the request heads of a connection. Clients repeat their headers with each request, so the
 * last parsed headers are cached.
 */
class HeadParser {
  #cachedBlock: Bytes = "";
  #cachedHeaders: RequestHeaders = parseHeaders("");

  /** Parses a head, which ends with the CRLF of its last line. Throws HttpSyntaxError. */
  parse(text: Bytes): RequestHead {
    // The first line is `METHOD TARGET HTTP/1.x`.
    const end = text.indexOf("\r\n");
    const methodEnd = text.indexOf(" ");
    const targetEnd = end - VERSION_PREFIX.length - 1;
    const method = text.slice(0, methodEnd);
    const target = text.slice(methodEnd + 1, targetEnd);
    const minorVersion = text.charCodeAt(end - 1);
    const isValid = methodEnd < targetEnd && text.startsWith(VERSION_PREFIX, targetEnd) &&
      minorVersion >= ZERO && minorVersion <= NINE && METHOD.test(method) && TARGET.test(target);
    if (!isValid) throw notHttp(text.slice(0, end));
    const blockAt = end + "\r\n".length;
    if (text.length - blockAt !== this.#cachedBlock.length || !text.endsWith(this.#cachedBlock)) {
      const block = text.slice(blockAt);
      this.#cachedHeaders = parseHeaders(block);
      this.#cachedBlock = block;
    }
    const headers = this.#cachedHeaders;
    const isHttp10 = minorVersion === ZERO;
    if (isHttp10 && headers.bodyLength === "chunked") {
      throw new HttpSyntaxError("a body in chunks with HTTP/1.0");
    }
    const keepsAlive = isHttp10
      ? headers.connection === "keep-alive"
      : headers.connection !== "close";
    return { method, target: originForm(target), headers, isHttp10, keepsAlive };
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
const VERSION_PREFIX = " HTTP/1.";
const METHOD = /^[A-Za-z][A-Za-z-]*$/;
// deno-lint-ignore no-control-regex -- a target has neither control characters nor spaces.
const TARGET = /^[^\x00-\x20\x7f]+$/;
