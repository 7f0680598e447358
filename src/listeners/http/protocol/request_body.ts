import type { Buffer } from "node:buffer";
import { type Bytes, sliceBytes } from "../../../base/bytes.ts";
import { type BodyLength, HttpSyntaxError, type RequestHeaders } from "./request_headers.ts";

/** A request for the handlers. */
export interface HttpRequest {
  readonly method: Bytes;
  /** Path and query as they were sent, neither decoded nor normalized. */
  readonly target: Bytes;
  readonly headers:
    & Pick<RequestHeaders, "get" | "forEach">
    & Partial<Pick<RequestHeaders, "handlerCache">>;
  readonly body: RequestBody;
}

/** The body of a request. It is skipped if no handler reads it. */
export interface RequestBody {
  readonly length: BodyLength;
  /** The whole body, if it arrived together with the head. */
  readonly whole: Buffer | undefined;
  /** Resolves if the connection closes while the body is not being received. */
  readonly abandoned?: Promise<void>;
  /** Starts passing the body to `receiver`. */
  receive(receiver: BodyReceiver): void;
  /** Stops reading from the socket until the next `receive`. */
  pause?(): void;
}

/** Receives a body in chunks. */
export interface BodyReceiver {
  take(chunk: Buffer): void;
  /** The body is complete, or the client disconnected. */
  end(isComplete: boolean): void;
}

/** A body that arrived together with its head. */
export class HeldBody implements RequestBody {
  readonly length: number;
  readonly whole: Buffer;

  constructor(whole: Buffer) {
    this.length = whole.length;
    this.whole = whole;
  }

  receive(receiver: BodyReceiver): void {
    receiver.take(this.whole);
    receiver.end(/* isComplete */ true);
  }
}

/** A body that has not fully arrived. */
export class IncomingBody implements RequestBody {
  readonly length: BodyLength;
  readonly whole = undefined;
  readonly abandoned: Promise<void>;
  readonly abandon: () => void;
  readonly #onRead: () => void;
  readonly #decoder: ChunkedDecoder | undefined;
  #missingBytes: number;
  #receiver: BodyReceiver | undefined;
  /** Whether a handler reads the body now. */
  isBeingRead = false;

  /** `onRead` is called when a handler starts reading the body. */
  constructor(length: BodyLength, onRead: () => void) {
    this.length = length;
    ({ promise: this.abandoned, resolve: this.abandon } = Promise.withResolvers<void>());
    this.#onRead = onRead;
    this.#decoder = length === "chunked" ? new ChunkedDecoder() : undefined;
    this.#missingBytes = length === "chunked" ? 0 : length;
  }

  get isComplete(): boolean {
    return this.#decoder === undefined ? this.#missingBytes === 0 : this.#decoder.isComplete;
  }

  receive(receiver: BodyReceiver): void {
    this.#receiver = receiver;
    this.isBeingRead = true;
    this.#onRead();
  }

  pause(): void {
    this.isBeingRead = false;
  }

  /**
   * Passes on the part that belongs to this body and returns its length. Throws HttpSyntaxError.
   */
  push(bytes: Buffer): number {
    const receiver = this.#receiver!;
    if (this.#decoder !== undefined) {
      return this.#decoder.push(bytes, (part) => receiver.take(part));
    }
    const chunk = bytes.subarray(0, this.#missingBytes);
    const used = chunk.length;
    this.#missingBytes -= used;
    if (used > 0) receiver.take(chunk);
    return used;
  }

  /** Ends the body: it is complete, or the client disconnected. */
  end(): void {
    this.#receiver?.end(this.isComplete);
  }
}

/** The limit for a chunk's length line with its extensions, and for each trailer line. */
const LINE_BYTES_MAX = 4096;
/** The limit for all trailers together. */
const TRAILER_BYTES_MAX = 16 * 1024;
const LF = 10;

/** Decodes one body in chunked encoding. Source: RFC 9112, 7.1. */
class ChunkedDecoder {
  /** The received part of an incomplete line. */
  #line: Bytes = "";
  /** The missing bytes of the current chunk. */
  #missingBytes = 0;
  #expected: "length" | "data" | "data's end" | "trailer" | "nothing" = "length";
  #trailerBytes = 0;

  get isComplete(): boolean {
    return this.#expected === "nothing";
  }

  /**
   * Passes the decoded data to `take` incrementally. Returns the number of bytes that belong to
   * this body; fewer than given only if the body is complete. Throws HttpSyntaxError.
   */
  push(bytes: Buffer, take: (chunk: Buffer) => void): number {
    let at = 0;
    while (at < bytes.length && this.#expected !== "nothing") {
      if (this.#expected === "data") {
        const chunk = bytes.subarray(at, at + this.#missingBytes);
        this.#missingBytes -= chunk.length;
        at += chunk.length;
        if (this.#missingBytes === 0) this.#expected = "data's end";
        take(chunk);
        continue;
      }
      const end = bytes.indexOf(LF, at);
      const lineEnd = end < 0 ? bytes.length : end + 1;
      this.#line += sliceBytes(bytes, at, lineEnd);
      if (this.#line.length > LINE_BYTES_MAX) throw new HttpSyntaxError("a chunk's head is long");
      at = lineEnd;
      if (end < 0) break;
      if (!this.#line.endsWith("\r\n")) throw new HttpSyntaxError("a chunk without its CRLF");
      const line = this.#line.slice(0, -2);
      this.#line = "";
      this.#endLine(line);
    }
    return at;
  }

  #endLine(line: Bytes): void {
    if (this.#expected === "length") {
      const digits = /^([0-9a-fA-F]{1,12})(?:[ \t]*;.*)?$/.exec(line)?.[1];
      if (digits === undefined) throw new HttpSyntaxError("a chunk without its length");
      this.#missingBytes = parseInt(digits, 16);
      this.#expected = this.#missingBytes === 0 ? "trailer" : "data";
    } else if (this.#expected === "data's end") {
      if (line !== "") throw new HttpSyntaxError("a chunk longer than it says");
      this.#expected = "length";
    } else {
      this.#trailerBytes += line.length;
      if (this.#trailerBytes > TRAILER_BYTES_MAX) throw new HttpSyntaxError("long trailers");
      if (line === "") this.#expected = "nothing";
    }
  }
}
