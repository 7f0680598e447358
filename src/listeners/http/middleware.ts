import type { ErrorHandler, MiddlewareHandler } from "hono";
import { splitTarget } from "./arguments.ts";
import { type HttpEnv, orRefuse, Refused, send } from "./context.ts";
import type { CorsPolicy } from "./cors.ts";
import { fromRequest, isStreamed } from "./fetch_adapter.ts";
import type { HttpResponses } from "./response.ts";
import type { Senders } from "./senders.ts";
import { type HttpExecutor, HttpProblem, INTERNAL_ERROR } from "./types.ts";

type Middleware = MiddlewareHandler<HttpEnv>;

/** Gives the routes the request as it was sent. */
export const rawRequest: Middleware = async (c, next) => {
  const incoming = c.env?.incoming ?? await fromRequest(c.req.raw);
  c.set("incoming", incoming);
  c.set("target", orRefuse(splitTarget(incoming.target)));
  await next();
};

/** Gives the response to HEAD the length that it has for GET. */
export const headContentLength: Middleware = async (c, next) => {
  await next();
  if (c.req.method !== "HEAD" || c.res.body === null || isStreamed(c.res)) return;
  const { byteLength } = await c.res.clone().arrayBuffer();
  c.res.headers.set("Content-Length", String(byteLength));
};

/** Lets the pages of allowed origins read each response. */
export function cors(policy: CorsPolicy): Middleware {
  return async (c, next) => {
    await next();
    const headers = policy.headersFor(c.req.raw.headers);
    for (const name in headers) c.res.headers.append(name, headers[name]);
  };
}

/** Answers OPTIONS, which needs no token. */
export function preflight(policy: CorsPolicy, methodsOf: (path: string) => string): Middleware {
  return async (c, next) => {
    if (c.req.method !== "OPTIONS") return await next();
    return c.body(null, 204, policy.preflightHeaders(c.req.raw.headers, methodsOf(c.req.path)));
  };
}

/** Adds this node's position in the log. The replies of commands have their own position. */
export function nodeHeaders(responses: HttpResponses): Middleware {
  return async (c, next) => {
    await next();
    if (c.req.method === "OPTIONS" || c.res.headers.has("balsa-index")) return;
    const headers = responses.nodeHeaders();
    for (const name in headers) c.res.headers.set(name, headers[name]);
  };
}

/** Refuses unknown senders, and waits for the log index that the request asks for. */
export function authenticate(
  senders: Senders,
  executor: Pick<HttpExecutor, "waitForPosition" | "timelines">,
): Middleware {
  return async (c, next) => {
    let sender = orRefuse(await senders.identifyLatest(c.get("incoming"), c.get("target").query));
    const { minIndex } = sender.requestOptions;
    if (minIndex > 0) {
      if (!await executor.waitForPosition(minIndex)) throw new Refused(notReachedProblem(minIndex));
      // Reject a lost position only for Balsa-Min-Index. An SDK sends its sync token with every
      // request, and could not recover from a refusal.
      const index = Number(c.req.header("balsa-min-index") ?? 0);
      if (executor.timelines.indexOf(index) === undefined) throw new Refused(lostProblem(index));
      sender = orRefuse(senders.afterPosition(sender, c.get("incoming")));
    }
    c.set("sender", sender);
    await next();
  };
}

/** Tells a visitor without a token where to sign in. */
export const consoleHint: Middleware = async (c, next) => {
  await next();
  if (!(c.error instanceof Refused) || c.res.status !== 401) return;
  c.res = c.json({ error: `${c.error.refusal.text}. The web console is at /console` }, 401);
};

/** Answers a refusal with its status, and any other error with 500. */
export function errorHandler(responses: HttpResponses): ErrorHandler<HttpEnv> {
  return (error, c) =>
    send(c, responses.refusal(error instanceof Refused ? error.refusal : INTERNAL_ERROR));
}

function lostProblem(index: number): HttpProblem {
  const remedy = "repeat the writes, or use the Balsa-Index of this response";
  return new HttpProblem(410, `ERR index ${index} was lost in a crash or a restore: ${remedy}`);
}

function notReachedProblem(index: number): HttpProblem {
  return new HttpProblem(503, `TRYAGAIN this node has not reached index ${index} in time`);
}
