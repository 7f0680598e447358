import { type Bytes, utf8Encode } from "../../base/bytes.ts";
import { RATE_EXCEEDED, TENANT_REMOVED } from "../../commands/tenants/limits.ts";
import type { HttpCounts } from "../../server/metrics/metrics.ts";
import { type BodyStream, HttpResponse } from "./protocol/response.ts";
import { encodeReply } from "../../resp/encoder.ts";
import { ErrorReply, type Reply } from "../../resp/reply.ts";
import { errorJson, replyBytes } from "./reply.ts";
import { type ReplyFormat, syncToken } from "./request_options.ts";
import type { HttpExecutor, HttpRefusal, HttpStatus, NodeState, Position } from "./types.ts";
import type { OutputScheduler } from "../output_scheduler.ts";
import { areLong, isLong, replyBody } from "./reply_body.ts";
import { TOKEN_REVOKED } from "./permissions.ts";

const JSON_TYPE = "application/json";
export const BINARY_TYPE = "application/octet-stream";

/**
 * The header lines of a response: its type and this node's position in the log. Caches must not
 * store responses, as the same URL may return another value later.
 */
function replyLines(
  { node, role, clusterId }: NodeState,
  position: Position,
  contentType: string,
): Bytes {
  return `Content-Type: ${contentType}\r\nCache-Control: no-store\r\n` +
    `Upstash-Sync-Token: ${syncToken(clusterId, position)}\r\n` +
    `Balsa-Index: ${
      position.ofTenant ?? position.index
    }\r\nBalsa-Node: ${node}\r\nBalsa-Role: ${role}\r\n`;
}

/** Creates the responses that hold replies of commands, refusals or streams. */
export class HttpResponses {
  readonly #executor: Pick<HttpExecutor, "state" | "timelines" | "unread">;
  readonly #counts: HttpCounts;
  readonly #scheduler: OutputScheduler;
  /** The last lines for JSON: they stay the same until the next write. */
  #cachedLines = { lines: "", index: -1, position: 0, node: 0, role: "", clusterId: "" };

  constructor(
    executor: Pick<HttpExecutor, "state" | "timelines" | "unread">,
    counts: HttpCounts,
    scheduler: OutputScheduler,
  ) {
    this.#executor = executor;
    this.#counts = counts;
    this.#scheduler = scheduler;
  }

  /**
   * Returns the header lines for `position`, or else for the node's last applied entry. A position
   * is an entry's index and a command's number within it. Clients see the index on its timeline.
   */
  #headerLines(position?: Position, contentType = JSON_TYPE): Bytes {
    const state = this.#executor.state();
    const { node, role, clusterId } = state;
    const index = this.#executor.timelines.positionOf(position?.index ?? state.index);
    const commandNumber = position?.position ?? 0;
    const ofTenant = position?.ofTenant ?? index;
    if (ofTenant !== index) {
      return replyLines(state, { index, position: commandNumber, ofTenant }, contentType);
    }
    const cached = this.#cachedLines;
    const isCached = index === cached.index && commandNumber === cached.position &&
      contentType === JSON_TYPE && node === cached.node && role === cached.role &&
      clusterId === cached.clusterId;
    if (isCached) return cached.lines;
    const lines = replyLines(state, { index, position: commandNumber }, contentType);
    if (contentType === JSON_TYPE) {
      this.#cachedLines = { lines, index, position: commandNumber, node, role, clusterId };
    }
    return lines;
  }

  /** The headers with the node's current position. */
  nodeHeaders(): Readonly<Record<string, Bytes>> {
    const { "Content-Type": _, ...headers } =
      new HttpResponse(200, this.#headerLines(), "").headers;
    return headers;
  }

  /** Returns a response that is streamed; without a body for HEAD. */
  stream(body: BodyStream | undefined, contentType: string, position?: Position): HttpResponse {
    return new HttpResponse(200, this.#headerLines(position, contentType), body);
  }

  /** Returns the response to one command: 200 with its result, or the status for its error. */
  reply(reply: Reply, format: ReplyFormat, position?: Position): HttpResponse {
    const status = reply instanceof ErrorReply ? errorStatus(reply) : 200;
    let lines = this.#headerLines(position, format === "resp2" ? BINARY_TYPE : JSON_TYPE);
    if (status !== 200) lines += STATUS_LINES[status] ?? "";
    if (isLong(reply)) {
      const body = this.#streamedBody([reply], format, /* isBatch */ false);
      return new HttpResponse(status, lines, body);
    }
    if (format === "resp2") return new HttpResponse(status, lines, encodeReply(reply, 2));
    return new HttpResponse(status, lines, replyBytes(reply, format === "base64"));
  }

  /** Returns the response to a pipeline: always 200, with a result or error for each command. */
  batch(replies: readonly Reply[], format: ReplyFormat, position?: Position): HttpResponse {
    const lines = this.#headerLines(position, format === "resp2" ? BINARY_TYPE : JSON_TYPE);
    if (areLong(replies)) {
      return new HttpResponse(200, lines, this.#streamedBody(replies, format, /* isBatch */ true));
    }
    let bytes = "";
    if (format === "resp2") {
      for (const reply of replies) bytes += encodeReply(reply, 2);
      return new HttpResponse(200, lines, bytes);
    }
    for (let at = 0; at < replies.length; at++) {
      bytes += (at === 0 ? "[" : ",") + replyBytes(replies[at], format === "base64");
    }
    return new HttpResponse(200, lines, `${bytes}]`);
  }

  /** Returns the response to a request that was refused before any command ran. */
  refusal(refusal: HttpRefusal): HttpResponse {
    if (refusal instanceof ErrorReply) return this.reply(refusal, "json");
    const { status, text, allow, members } = refusal;
    let lines = this.#headerLines();
    if (allow !== undefined) lines += `Allow: ${allow}\r\n`;
    lines += STATUS_LINES[status] ?? "";
    return new HttpResponse(status, lines, utf8Encode(errorJson(text, members)));
  }

  /** Long replies are encoded while the client reads them. */
  #streamedBody(replies: readonly Reply[], format: ReplyFormat, isBatch: boolean): BodyStream {
    const sent = (bytes: number) => {
      this.#counts.bytesOut += bytes;
    };
    const { unread } = this.#executor;
    return replyBody(replies, { format, isBatch, scheduler: this.#scheduler, unread, sent });
  }
}

/**
 * Returns 503 if the same command may succeed later or on another node, 429 above a tenant's
 * `max-rate`, 401 if the tenant or token is gone, and 400 for all other errors.
 */
function errorStatus(reply: ErrorReply): HttpStatus {
  // A refused EXEC gives its cause after EXECABORT.
  const cause = reply.text.replace(/^EXECABORT [^:]*: /, "");
  if (cause.startsWith(RATE_EXCEEDED)) return 429;
  if (cause === TENANT_REMOVED.text || cause === TOKEN_REVOKED.text) return 401;
  const space = reply.text.indexOf(" ");
  return UNAVAILABLE_CODES.has(space < 0 ? reply.text : reply.text.slice(0, space)) ? 503 : 400;
}

const STATUS_LINES: Readonly<Partial<Record<HttpStatus, Bytes>>> = {
  401: "WWW-Authenticate: Bearer\r\n",
  429: "Retry-After: 1\r\n",
};

const UNAVAILABLE_CODES: ReadonlySet<string> = new Set([
  "BUSY",
  "CLUSTERDOWN",
  "STALE",
  "LOADING",
  "MISCONF",
  "SHUTDOWN",
  "TRYAGAIN",
]);
