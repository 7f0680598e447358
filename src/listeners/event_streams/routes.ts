import { Hono } from "hono";
import { allDatabases } from "../../commands/acl/databases.ts";
import { DATABASE_COUNT } from "../../constants.ts";
import { pathArguments } from "../http/arguments.ts";
import type { Access } from "../http/auth.ts";
import { type HttpContext, type HttpEnv, orRefuse, Refused, send } from "../http/context.ts";
import { EVENT_STREAM_TYPE } from "../http/fetch_adapter.ts";
import { noPermission } from "../http/permissions.ts";
import type { HttpResponses } from "../http/response.ts";
import type { Senders } from "../http/senders.ts";
import { type HttpExecutor, NOT_STARTED } from "../http/types.ts";
import { changesSource } from "./changes_request.ts";
import { channelStream } from "./channel_stream.ts";
import type { EventSource } from "./event_stream.ts";
import { monitorStream } from "./monitor_stream.ts";
import type { EventStreams } from "./streams.ts";

export interface EventRoutesOptions {
  readonly executor: Pick<HttpExecutor, "users" | "state" | "changes" | "pubsub" | "monitors">;
  readonly senders: Senders;
  readonly responses: HttpResponses;
  readonly streams: EventStreams;
}

const SUBSCRIPTION = "/subscribe/:channels";
const MONITOR = "/monitor";

/**
 * Returns the route for the path of a command that streams; undefined for other paths. Commands
 * have any case, and channels any bytes, so Hono's patterns cannot find them.
 */
export function streamRouteOf(path: string): string | undefined {
  if (/^\/p?subscribe\/./i.test(path)) return SUBSCRIPTION;
  return /^\/monitor\/?$/i.test(path) ? MONITOR : undefined;
}

/** `/changes`, `/subscribe/CHANNEL/…`, `/psubscribe/PATTERN/…` and `/monitor`. */
export function eventRoutes(options: EventRoutesOptions): Hono<HttpEnv> {
  // The body of a POST is ignored: the SDK sends `[]`.
  return new Hono<HttpEnv>()
    .get("/changes", (c) => changes(c, options))
    .on(["GET", "POST"], [SUBSCRIPTION, MONITOR], (c) => subscribe(c, options));
}

/** Streams the changes of the databases in which the sender may list and read all keys. */
function changes(c: HttpContext, options: EventRoutesOptions): Response {
  const { executor } = options;
  const { incoming: { headers }, target: { query }, sender } = c.var;
  const sees = (access: Access, db: number) =>
    typeof access === "string" ? access !== "none" : executor.users.readsAllKeys(access, db);
  const databases = allDatabases(DATABASE_COUNT).filter((db) => sees(sender.access, db));
  if (databases.length === 0) throw new Refused(noPermission("changes"));
  const { index } = executor.state();
  const make = orRefuse(changesSource(executor.changes, query, headers, index, databases));
  return stream(c, options, make, () => {
    const current = sender.accessNow();
    return databases.every((db) => sees(current, db));
  });
}

function subscribe(c: HttpContext, options: EventRoutesOptions): Response {
  const { executor: { pubsub, monitors }, senders } = options;
  const { access, accessNow } = c.get("sender");
  const argv = orRefuse(pathArguments(c.get("target").path));
  orRefuse(senders.refusal(access, argv));
  const isAllowed = () => senders.refusal(accessNow(), argv) === undefined;
  if (pubsub === undefined || monitors === undefined) throw new Refused(NOT_STARTED);
  const name = argv[0].toLowerCase();
  if (name === "monitor") {
    if (access === "read") throw new Refused(noPermission(name));
    return stream(c, options, (wake) => monitorStream(monitors, wake), isAllowed);
  }
  const space = name === "subscribe" ? "channel" : "pattern";
  return stream(c, options, (wake) => channelStream(pubsub, space, argv.slice(1), wake), isAllowed);
}

function stream(
  c: HttpContext,
  { streams, responses }: EventRoutesOptions,
  make: (wake: () => void) => EventSource,
  isAllowed: () => boolean,
): Response {
  const body = c.req.method === "HEAD" ? undefined : orRefuse(streams.open(make, isAllowed));
  // Without X-Accel-Buffering, nginx would hold events back until its buffer is full.
  return send(c, responses.stream(body, EVENT_STREAM_TYPE).with({ "X-Accel-Buffering": "no" }));
}
