import type { Bytes } from "../../../base/bytes.ts";
import type { MessageCursor } from "../../../base/log_place.ts";

/** The shard on which an event stream begins or continues. */
export interface StreamPlace {
  readonly shard: string;
  /** Only for a former home, which has the tenant's changes up to this position. */
  readonly until?: number;
}

/** Where an event stream continues whose tenant has moved. */
export interface Departure extends StreamPlace {
  readonly cursor: MessageCursor;
}

/** What lets a proxy move an event stream to another node. */
export interface MovableBody {
  /** The cursor after the last chunk; undefined if the stream cannot move at that point. */
  cursor(): MessageCursor | undefined;
  /** The last chunk, which the proxy sends if it cannot move the stream. */
  readonly lastChunk: Bytes;
  /** After the end of the body: where the response continues; undefined if it has ended. */
  departure(): Departure | undefined;
}

/** A body that is sent in chunks, as fast as the client reads. */
export interface BodyStream {
  /**
   * Returns the next chunk; undefined at the end. Called when the client has read the previous
   * chunk.
   */
  next(): Bytes | undefined | Promise<Bytes | undefined>;
  /**
   * Whether the stream only ends when the client disconnects. The end of the client's side then
   * counts as disconnecting.
   */
  readonly isEndless?: boolean;
  /** The length of the body, if known. Over HTTP/1.0, nothing else reveals a truncated body. */
  readonly bytes?: number;
  readonly movable?: MovableBody;
  /** The client has disconnected: `next` will not be called again. */
  cancel(): void;
}

/** A response to a request. */
export class HttpResponse {
  readonly status: number;
  /**
   * The lines of the headers, each with CRLF, without Date, Connection and the framing headers,
   * which are added on sending.
   */
  readonly lines: Bytes;
  /** Undefined: no body and no Content-Length. */
  readonly body: Bytes | BodyStream | undefined;

  /** `headers`: by name, or their lines. */
  constructor(
    status: number,
    headers: Readonly<Record<string, Bytes>> | Bytes,
    body: Bytes | BodyStream | undefined,
  ) {
    this.status = status;
    this.lines = typeof headers === "string" ? headers : headerLines(headers);
    this.body = body;
  }

  /** The headers by name. */
  get headers(): Readonly<Record<string, Bytes>> {
    const lines = this.lines.split("\r\n").slice(0, -1);
    return Object.fromEntries(lines.map((line) => line.split(/: (.*)/s, 2)));
  }

  /** Returns a copy with additional headers. */
  with(headers: Readonly<Record<string, Bytes>>): HttpResponse {
    return new HttpResponse(this.status, this.lines + headerLines(headers), this.body);
  }
}

/** Returns the lines of headers, each with CRLF. */
function headerLines(headers: Readonly<Record<string, Bytes>>): Bytes {
  let lines = "";
  for (const name in headers) lines += `${name}: ${headers[name]}\r\n`;
  return lines;
}

/** Encodes the head of a response. `framing`: additional header lines, each with CRLF. */
export function encodeHead({ status, lines }: HttpResponse, framing: Bytes): Bytes {
  if (status === 200) return `HTTP/1.1 200 OK\r\n${lines}${framing}\r\n`;
  return `HTTP/1.1 ${status} ${REASONS[status] ?? "Unknown"}\r\n${lines}${framing}\r\n`;
}

const REASONS: Readonly<Record<number, string>> = {
  201: "Created",
  204: "No Content",
  304: "Not Modified",
  400: "Bad Request",
  401: "Unauthorized",
  403: "Forbidden",
  404: "Not Found",
  405: "Method Not Allowed",
  408: "Request Timeout",
  409: "Conflict",
  410: "Gone",
  413: "Content Too Large",
  429: "Too Many Requests",
  431: "Request Header Fields Too Large",
  500: "Internal Server Error",
  501: "Not Implemented",
  503: "Service Unavailable",
  505: "HTTP Version Not Supported",
};
