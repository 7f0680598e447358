import { Hono } from "hono";
import { utf8Decode, utf8Encode } from "../../base/bytes.ts";
import { ErrorReply } from "../../resp/reply.ts";
import type { SharedMessages } from "../../server/memory/shared_messages.ts";
import type { Monitors } from "../../server/features/monitoring/monitors.ts";
import { isKeyspaceChannel } from "../../server/features/pubsub/keyspace_events.ts";
import {
  databaseNumber,
  isInternal,
  type TenantId,
  tenantOf,
} from "../../server/features/tenants/ids.ts";
import { pathArguments, percentDecode } from "../http/arguments.ts";
import { type Access, hasReadOnlyAccess, senderTenant } from "../http/auth.ts";
import { type HttpContext, type HttpEnv, orRefuse, Refused, send } from "../http/context.ts";
import { EVENT_STREAM_TYPE } from "../http/fetch_adapter.ts";
import { noPermission } from "../http/permissions.ts";
import type { HttpRequest } from "../http/protocol/request_body.ts";
import { type BodyStream, HttpResponse } from "../http/protocol/response.ts";
import { asksForStale } from "../http/request_options.ts";
import { ROUTE_ACCESS } from "../http/route_access.ts";
import { UNAUTHORIZED } from "../http/senders.ts";
import {
  type ChangeSource,
  type ConnectedRequest,
  HttpProblem,
  NOT_STARTED,
  type StreamMove,
} from "../http/types.ts";
import type { HttpParts } from "../http_parts.ts";
import { ChangeStream, goneProblem, movedCursor, NO_FEED, parseCursor } from "./change_stream.ts";
import { channelStream } from "./channel_stream.ts";
import { lastEvent, type SourceMaker } from "./event_stream.ts";
import { LineStream, type LineStreamOptions } from "./line_stream.ts";

export interface EventRoutesOptions extends HttpParts {
  /** The most output that may wait for a subscriber or monitor. */
  readonly waitingCharsMax: () => number;
  readonly messages: SharedMessages;
}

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
function streamChanges(c: HttpContext, options: EventRoutesOptions): Response {
  const { executor } = options;
  const { incoming: { headers }, target: { query }, sender } = c.var;
  const { id: tenant, replacedAt } = senderTenant(sender.access);
  const readableBy = (access: Access): "all" | ReadonlySet<number> => {
    if (access === "none" || hasReadOnlyAccess(access)) return new Set();
    return typeof access === "string" ? "all" : executor.users.readableDatabases(access);
  };
  const readable = readableBy(sender.access);
  if (readable !== "all" && readable.size === 0) {
    executor.audit.denied(sender.client, sender.access, ["scan", "0"], 0);
    throw new Refused(noPermission("changes"));
  }
  const sees = (db: number) =>
    tenantOf(db) === tenant && !isInternal(db) &&
    (readable === "all" || readable.has(databaseNumber(db)));
  const appliedIndex = executor.state().index;
  const hasSpace = options.messages.onAllocate;
  const reader = { appliedIndex, replacedAt, sees, hasSpace, move: moveOf(c) };
  const makeSource = orRefuse(changesSource(executor.changes, query, headers, reader));
  return streamResponse(c, options, makeSource, () => {
    const readableNow = readableBy(sender.accessNow());
    return readableNow === "all" ||
      (readable !== "all" && [...readable].every((db) => readableNow.has(db)));
  });
}

function subscribe(c: HttpContext, options: EventRoutesOptions): Response {
  const { executor, senders, waitingCharsMax, messages } = options;
  const { access, accessNow } = c.get("sender");
  const argv = orRefuse(pathArguments(c.get("target").path));
  const isAllowed = () =>
    senders.refusal(accessNow(), argv, ROUTE_ACCESS[c.req.path]) === undefined;
  const tenant = senderTenant(access).id;
  const pubsub = executor.pubsub(tenant);
  const monitors = executor.monitors;
  if (pubsub === undefined || monitors === undefined) throw new Refused(NOT_STARTED);
  const name = argv[0].toLowerCase();
  if (name === "monitor") {
    const makeSource: SourceMaker = (wake, queue) =>
      monitorStream(monitors, tenant, { wake, queue, waitingCharsMax, messages });
    return streamResponse(c, options, makeSource, isAllowed);
  }
  const space = name === "subscribe" ? "channel" : "pattern";
  // Keyspace events name keys. A pattern may match them among other channels, so they are filtered.
  const hides = hasReadOnlyAccess(access) ? isKeyspaceChannel : undefined;
  if (hides !== undefined && argv.slice(1).some(hides)) throw new Refused(NO_KEYSPACE_EVENTS);
  const settings = { waitingCharsMax, messages, hides, move: moveOf(c) };
  const makeSource: SourceMaker = (wake, queue) =>
    channelStream(pubsub, space, argv.slice(1), { ...settings, wake, queue });
  return streamResponse(c, options, makeSource, isAllowed);
}

function moveOf(c: HttpContext): StreamMove | undefined {
  return (c.get("incoming") as ConnectedRequest).move;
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

function streamResponse(
  c: HttpContext,
  options: EventRoutesOptions,
  makeSource: SourceMaker,
  isAllowed: () => boolean,
): Response {
  const body = c.req.method === "HEAD" ? undefined : openStream(c, options, makeSource, isAllowed);
  const response = options.responses.stream(body, EVENT_STREAM_TYPE);
  // Without X-Accel-Buffering, nginx would hold events back until its buffer is full.
  return send(c, response.with({ "X-Accel-Buffering": "no" }));
}

/** Opens a stream, unless its sender has lost the permission. */
function openStream(
  c: HttpContext,
  { streams, messages }: EventRoutesOptions,
  makeSource: SourceMaker,
  isAllowed: () => boolean,
): BodyStream {
  if (!isAllowed()) throw new Refused(UNAUTHORIZED);
  const tenant = senderTenant(c.get("sender").access);
  const hasChosenStale = asksForStale(c.get("incoming").headers);
  return orRefuse(streams.open(makeSource, messages, { tenant, isAllowed, hasChosenStale }));
}

interface ChangesReader {
  readonly appliedIndex: number;
  /** Changes up to this index belong to data of the tenant that has since been replaced. */
  readonly replacedAt: number;
  readonly sees: (db: number) => boolean;
  readonly hasSpace: (bytes: number) => boolean;
  readonly move: StreamMove | undefined;
}

/**
 * Returns a function that creates the stream for `GET /changes?since=INDEX&prefix=…`.
 * `Last-Event-ID`, which browsers send when they reconnect, takes precedence over `since`. Without
 * either, the stream starts with new changes.
 */
function changesSource(
  changes: ChangeSource | undefined,
  query: string,
  headers: HttpRequest["headers"],
  { appliedIndex, replacedAt, sees, hasSpace, move }: ChangesReader,
): SourceMaker | HttpProblem {
  if (changes === undefined) return NOT_STARTED;
  if (changes.isSharded) return NO_FEED;
  const given = parseParameters(query);
  if (given instanceof HttpProblem) return given;
  const from = headers.get("last-event-id") ?? given.get("since");
  const newest = changes.timelines.positionOf(Math.min(appliedIndex, changes.durableIndex()));
  const asked = from === undefined || from === ""
    ? { index: newest, seen: Infinity }
    : parseCursor(from);
  const cursor = move?.cursor === undefined ? asked : movedCursor(move.cursor);
  if (cursor === undefined) {
    return new HttpProblem(400, "ERR since, or Last-Event-ID, must be an index or a former id");
  }
  const gone = goneProblem(changes, cursor, replacedAt);
  if (gone !== undefined) return gone;
  const prefix = given.get("prefix") ?? "";
  return (wake) =>
    new ChangeStream(changes, cursor, { prefix, sees }, {
      onClose: changes.follow(wake),
      hasSpace,
      isMovable: move !== undefined,
    });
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

/** Streams a tenant's commands on this node, in MONITOR's format. The first line is `"OK"`. */
function monitorStream(
  monitors: Monitors,
  tenant: TenantId,
  options: LineStreamOptions,
): LineStream {
  return new LineStream(options, (stream) => {
    stream.sendLine('"OK"');
    return monitors.watch(tenant, (line) => stream.sendLine(line));
  });
}
