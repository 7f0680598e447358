import { Hono } from "hono";
import { utf8Decode, utf8Encode } from "../../base/bytes.ts";
import { ErrorReply } from "../../resp/reply.ts";
import { isKeyspaceChannel } from "../../server/features/pubsub/keyspace_events.ts";
import { pathArguments, percentDecode } from "../http/arguments.ts";
import { type Access, hasReadOnlyAccess, senderTenant } from "../http/auth.ts";
import { type HttpContext, type HttpEnv, orRefuse, Refused, send } from "../http/context.ts";
import { EVENT_STREAM_TYPE } from "../http/fetch_adapter.ts";
import { noPermission } from "../http/permissions.ts";
import type { HttpRequest } from "../http/protocol/request_body.ts";
import { type Departure, HttpResponse } from "../http/protocol/response.ts";
import { asksForStale } from "../http/request_options.ts";
import { ROUTE_ACCESS } from "../http/route_access.ts";
import { UNAUTHORIZED } from "../http/senders.ts";
import { type ConnectedRequest, HttpProblem } from "../http/types.ts";
import type { HttpParts } from "../http_parts.ts";
import {
  completePosition,
  fromMessageCursor,
  parseCursor,
  toMessageCursor,
} from "./change_stream.ts";
import { lastEvent, type SourceMaker } from "./event_stream.ts";
import { FeedReader } from "./feed_reader.ts";
import type { ChangesSubject, Finding, Found, StreamRequest, Subject } from "./local_sources.ts";
import { findSource, type SourceFinderOptions } from "./source_finder.ts";

export type EventRoutesOptions = HttpParts & SourceFinderOptions;

const NOT_HERE = new HttpProblem(503, "TRYAGAIN The tenant lives on another shard");
const SUBSCRIPTION = "/subscribe/:channels";
const MONITOR = "/monitor";
const NO_KEYSPACE_EVENTS = new ErrorReply(
  "NOPERM A read-only token cannot receive keyspace events",
);

/**
 * Returns the route for the path of a streaming command; undefined for other paths. Hono's patterns
 * cannot match these paths, because commands are case-insensitive and channels may contain any
 * bytes.
 */
export function streamRouteOf(path: string): string | undefined {
  if (/^\/p?subscribe\/./i.test(path)) return SUBSCRIPTION;
  return /^\/monitor\/?$/i.test(path) ? MONITOR : undefined;
}

/** `/changes`, `/subscribe/CHANNEL/…`, `/psubscribe/PATTERN/…` and `/monitor`. */
export function eventRoutes(options: EventRoutesOptions): Hono<HttpEnv> {
  // The body of a POST is ignored: the SDK sends `[]`.
  return new Hono<HttpEnv>()
    .get("/changes", (c) => streamChanges(c, options))
    .on(["GET", "POST"], [SUBSCRIPTION, MONITOR], (c) => subscribe(c, options));
}

/** Streams the changes of the databases in which the sender may list and read all keys. */
async function streamChanges(c: HttpContext, options: EventRoutesOptions): Promise<Response> {
  const { executor } = options;
  const { incoming, target: { query }, sender } = c.var;
  const readableBy = (access: Access): "all" | ReadonlySet<number> => {
    if (access === "none" || hasReadOnlyAccess(access)) return new Set();
    return typeof access === "string" ? "all" : executor.users.readableDatabases(access);
  };
  const readable = readableBy(sender.access);
  if (readable !== "all" && readable.size === 0) {
    executor.audit.denied(sender.client, sender.access, ["scan", "0"], 0);
    throw new Refused(noPermission("changes"));
  }
  const databases = readable === "all" ? readable : [...readable];
  const subject = { ...orRefuse(parseFeedRequest(incoming, query)), databases };
  const request = requestOf(c, subject);
  const first = await findFirst(options, request);
  const cursor = subject.cursor ?? (first as Found).cursor!;
  const findNext = ({ cursor, ...place }: Departure) =>
    findSource(options, { ...request, subject: { ...subject, cursor } }, place);
  const isMovable = request.move !== undefined;
  const make: SourceMaker = (wake, queue) =>
    new FeedReader({ wake, queue, findNext, isMovable }, first, cursor);
  return streamResponse(c, options, { ...first, make, cursor }, () => {
    const readableNow = readableBy(sender.accessNow());
    return readableNow === "all" ||
      (readable !== "all" && [...readable].every((db) => readableNow.has(db)));
  });
}

async function subscribe(c: HttpContext, options: EventRoutesOptions): Promise<Response> {
  const { access, accessNow } = c.get("sender");
  const argv = orRefuse(pathArguments(c.get("target").path));
  const isAllowed = () =>
    options.senders.refusal(accessNow(), argv, ROUTE_ACCESS[c.req.path]) === undefined;
  const name = argv[0].toLowerCase();
  const names = argv.slice(1);
  const hidesKeyspace = hasReadOnlyAccess(access);
  if (hidesKeyspace && names.some(isKeyspaceChannel)) throw new Refused(NO_KEYSPACE_EVENTS);
  const subject: Subject = name === "monitor"
    ? { kind: "monitor" }
    : { kind: name === "subscribe" ? "channel" : "pattern", names, hidesKeyspace };
  // A subscriber that a proxy has moved always finds its source here.
  const found = await findFirst(options, requestOf(c, subject)) as Found;
  return streamResponse(c, options, found, isAllowed);
}

function requestOf(c: HttpContext, subject: Subject): StreamRequest {
  const { headers, move } = c.get("incoming") as ConnectedRequest;
  const { access, client, token } = c.get("sender");
  const tenant = senderTenant(access);
  const user = tenant.traits.hasUsers && token !== "flag" ? client.user : undefined;
  return { subject, tenant, user, hasChosenStale: asksForStale(headers), move };
}

/**
 * Finds the first source of a stream, or has the proxy take a new request to its shard. The result
 * is a shard only for a stream that has begun on another node, and so must leave with its cursor.
 */
async function findFirst(options: EventRoutesOptions, request: StreamRequest): Promise<Finding> {
  const found = orRefuse(await findSource(options, request));
  if ("make" in found || request.move!.cursor !== undefined) return found;
  await request.move!.leaveFor!(found.shard);
  throw new Refused(NOT_HERE);
}

/**
 * Replaces a temporary refusal of `GET /changes` by a stream that ends immediately, if the client is
 * an EventSource. An EventSource reconnects after the end of a stream, but never after an error
 * status (HTML Standard, 9.2.3).
 */
export function keepEventSourceRetrying(
  { method, headers }: HttpRequest,
  response: HttpResponse,
): HttpResponse {
  const { status, body } = response;
  const isTemporary = (status === 429 || status >= 500) && status !== 501;
  const isEventSource = method === "GET" && headers.get("accept")?.includes(EVENT_STREAM_TYPE);
  if (!isTemporary || !isEventSource || typeof body !== "string") return response;
  const reason = utf8Encode(JSON.parse(utf8Decode(body)).error);
  const streamHeaders = { ...response.headers, "Content-Type": EVENT_STREAM_TYPE };
  return new HttpResponse(200, streamHeaders, lastEvent("end", reason));
}

/** Opens a stream, unless its sender has lost the permission. */
function streamResponse(
  c: HttpContext,
  { streams, messages, responses, executor }: EventRoutesOptions,
  { make, cursor, discard }: Found,
  isAllowed: () => boolean,
): Response {
  const tenant = senderTenant(c.get("sender").access);
  const hasChosenStale = asksForStale(c.get("incoming").headers);
  const open = () =>
    isAllowed()
      ? streams.open(make, messages, { tenant, isAllowed, hasChosenStale })
      : UNAUTHORIZED;
  const body = c.req.method === "HEAD" ? undefined : open();
  if (body === undefined || body instanceof HttpProblem) discard?.();
  // The position of this node's log may mean nothing to a reader of the change feed.
  const position = cursor !== undefined && executor.state().hadShards
    ? { index: 0, position: 0, ofTenant: completePosition(fromMessageCursor(cursor)) }
    : undefined;
  const response = responses.stream(body && orRefuse(body), EVENT_STREAM_TYPE, position);
  // Without X-Accel-Buffering, nginx would hold events back until its buffer is full.
  return send(c, response.with({ "X-Accel-Buffering": "no" }));
}

/**
 * Parses `GET /changes?since=INDEX&prefix=…`. `Last-Event-ID`, which browsers send when they
 * reconnect, takes precedence over `since`. Without either, the stream starts with new changes.
 */
function parseFeedRequest(
  { headers, move }: ConnectedRequest,
  query: string,
): Omit<ChangesSubject, "databases"> | HttpProblem {
  const given = parseParameters(query);
  if (given instanceof HttpProblem) return given;
  const subject = { kind: "changes", prefix: given.get("prefix") ?? "" } as const;
  const from = headers.get("last-event-id") ?? given.get("since");
  if (move?.cursor !== undefined || !from) return { ...subject, cursor: move?.cursor };
  const cursor = parseCursor(from);
  return cursor === undefined
    ? new HttpProblem(400, "ERR since, or Last-Event-ID, must be an index or a former id")
    : { ...subject, cursor: toMessageCursor(cursor) };
}

function parseParameters(query: string): Map<string, string> | HttpProblem {
  const given = new Map<string, string>();
  for (const pair of query.split("&")) {
    if (pair === "") continue;
    const [name, ...value] = pair.split("=");
    if (name === "_token") continue;
    if (name !== "since" && name !== "prefix") {
      return new HttpProblem(400, `ERR unknown parameter ${JSON.stringify(name)}: since, prefix`);
    }
    const bytes = percentDecode(value.join("=").replaceAll("+", " "));
    if (bytes === undefined) {
      return new HttpProblem(400, `ERR malformed percent-encoding in ${name}`);
    }
    given.set(name, bytes);
  }
  return given;
}
