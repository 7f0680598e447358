import { Hono } from "hono";
import { OUTPUT_LIMIT_BYTES } from "../constants.ts";
import { isTemporary, type Separation } from "../server/admission/separation.ts";
import type { HttpCounts } from "../server/metrics/metrics.ts";
import { consoleApiRoutes } from "./console/api.ts";
import { restoreRoutes } from "./console/restore_routes.ts";
import { HostedStreams } from "./event_streams/hosted_streams.ts";
import { LocalSources } from "./event_streams/local_sources.ts";
import { eventRoutes, keepEventSourceRetrying, streamRouteOf } from "./event_streams/routes.ts";
import { splitTarget, withoutTrailingSlash } from "./http/arguments.ts";
import { backupRoutes } from "./http/backup_routes.ts";
import type { ClusterWatch } from "./http/cluster_watch.ts";
import {
  JSON_PATHS,
  jsonCommandRoutes,
  PATH_METHODS,
  pathCommandRoutes,
} from "./http/command_routes.ts";
import { type HttpEnv, isRefusal, orRefuse, Refused, sendJson } from "./http/context.ts";
import { PATH_EXAMPLES } from "./http/examples.ts";
import { fromResponse, targetOf, toRequest } from "./http/fetch_adapter.ts";
import {
  authenticate,
  consoleHint,
  cors,
  errorHandler,
  headContentLength,
  nodeHeaders,
  preflight,
  rawRequest,
} from "./http/middleware.ts";
import type { HttpRequest } from "./http/protocol/request_body.ts";
import type { HttpResponse } from "./http/protocol/response.ts";
import { asksForStale } from "./http/request_options.ts";
import { guardOf, ROUTE_ACCESS } from "./http/route_access.ts";
import { tenantRouteOf, tenantRoutes } from "./http/tenant_routes.ts";
import { type HttpExecutor, HttpProblem, INTERNAL_ERROR, NO_CLUSTER } from "./http/types.ts";
import { type HttpOptions, type HttpParts, httpParts } from "./http_parts.ts";

const ROUTE_METHODS: readonly string[] = [...PATH_METHODS, "PATCH", "DELETE"];
const ONLY_PROBES = new HttpProblem(
  403,
  "ERR this port serves only /health and /ready: use --https-port, or start with --plain-http all",
);

/**
 * The HTTP interface of a node: a Hono application, served by the socket reader. It is compatible
 * with Upstash's REST API. Every response except 2xx has a body `{"error":"…"}`.
 *
 * `answer` runs an ordinary command through `#tryFastPath`. Everything else goes through Hono:
 * other routes, refusals, and commands that wait for a log index.
 */
export class HttpApp {
  readonly hono = new Hono<HttpEnv>({
    getPath: (request, { env } = {}) => routePathOf(env?.incoming?.target ?? targetOf(request)),
  });
  readonly counts: HttpCounts;
  /** The event streams of the clients of other shards' nodes. */
  readonly hosted: HostedStreams;
  readonly #parts: HttpParts;
  readonly #sources: LocalSources;
  /** The methods of each path that has a route of its own, for the header Allow. */
  readonly #methodsByPath = new Map<string, string>();
  /** Called when no request is left. Empty until a stop. */
  readonly #onIdle: (() => void)[] = [];
  /** Whether the node is cut off from its majority or its disk. */
  #isIsolated = false;

  constructor(executor: HttpExecutor, options: HttpOptions) {
    this.#parts = httpParts(executor, options);
    this.counts = this.#parts.counts;
    const { streams, budget: { messages } } = this.#parts;
    const waitingCharsMax = () => options.subscriberBytesMax?.() || OUTPUT_LIMIT_BYTES;
    const sources = this.#sources = new LocalSources({ executor, waitingCharsMax, messages });
    this.hosted = new HostedStreams({ executor, sources, streams, messages });
    this.#addPublicRoutes(options);
    this.hono.use(authenticate(this.#parts.senders, executor));
    this.#addAuthenticatedRoutes(options);
  }

  /** Hono runs handlers in the order in which they are added. These need no token. */
  #addPublicRoutes(options: HttpOptions): void {
    const { hono } = this;
    const { executor, responses } = this.#parts;
    hono.onError(errorHandler(responses));
    if (this.#parts.cors.enabled) hono.use(cors(this.#parts.cors));
    hono.use(headContentLength, rawRequest);
    if (options.console !== undefined) {
      hono.use("/console/*", options.console.files.serve((path) => this.#methodsByPath.has(path)));
    }
    hono.use(nodeHeaders(responses));
    this.#mount(probeRoutes(executor));
    hono.use(preflight(this.#parts.cors, (path) => this.#methodsOf(path)));
    if (options.console !== undefined) hono.get("/", consoleHint);
  }

  #addAuthenticatedRoutes(options: HttpOptions): void {
    const parts = this.#parts;
    const { executor, cluster, budget, requests } = parts;
    this.#mount(monitoringRoutes(executor, cluster));
    this.#mount(backupRoutes(parts));
    this.#mount(restoreRoutes(parts, options.restores));
    this.#mount(tenantRoutes(parts));
    this.#mount(eventRoutes({ ...parts, sources: this.#sources, messages: budget.messages }));
    this.#mount(consoleApiRoutes({ ...parts, services: options.console }));
    this.#mount(jsonCommandRoutes(requests, options.console !== undefined));
    // Any other path is a command.
    this.#mount(pathCommandRoutes(requests));
  }

  /** Answers a request of the socket reader. Neither throws nor rejects. */
  readonly answer = (request: HttpRequest): HttpResponse | Promise<HttpResponse> => {
    let response: HttpResponse | Promise<HttpResponse>;
    try {
      response = this.#tryFastPath(request) ?? this.#throughHono(request);
    } catch {
      response = this.#internalError(request);
    }
    if (!(response instanceof Promise)) return this.#countResponse(response);
    this.counts.inProgress++;
    return response.then(
      (settled) => this.#finish(settled),
      () => this.#finish(this.#internalError(request)),
    );
  };

  /** As `answer`, for a port that serves only the routes that need no token. */
  readonly answerProbe = (request: HttpRequest): HttpResponse | Promise<HttpResponse> =>
    ROUTE_ACCESS[routePathOf(request.target)]?.command === "public"
      ? this.answer(request)
      : this.#countResponse(this.#parts.responses.refusal(ONLY_PROBES));

  /** Ends the event streams that cannot move. Resolves when all earlier requests are answered. */
  stop(): Promise<void> {
    this.#parts.streams.close();
    this.hosted.stop();
    this.#parts.cluster.stop();
    if (this.counts.inProgress === 0) return Promise.resolve();
    return new Promise((resolve) => this.#onIdle.push(resolve));
  }

  /** Ends the streams that the current users, tenants and passwords do not allow. */
  onUsersChanged(): void {
    this.#parts.streams.endRevoked();
  }

  /** Ends the event streams of a node that is isolated or removed, and refuses new ones. */
  onSeparationChanged(separation: Separation | undefined): void {
    this.#isIsolated = isTemporary(separation);
    this.#parts.streams.onSeparationChanged(separation);
  }

  /** Whether to close the connection after this request, so that the client tries another node. */
  readonly shouldCloseAfter = ({ headers }: HttpRequest): boolean =>
    this.#isIsolated && !asksForStale(headers);

  /** Adds routes, and answers other methods for their paths with 405. */
  #mount(routes: Hono<HttpEnv>): void {
    const byPath = Map.groupBy(routes.routes, (route) => route.path);
    for (const path of byPath.keys()) {
      this.hono.use(path, guardOf(path, this.#parts.senders, this.#parts.executor));
    }
    this.hono.route("/", routes);
    for (const [path, pathRoutes] of byPath) {
      const has = (name: string) => pathRoutes.some(({ method }) => method === name);
      const methods = ROUTE_METHODS.filter(has).join(", ").replace("GET", "GET, HEAD");
      const allow = `${methods}, OPTIONS`;
      this.#methodsByPath.set(path, allow);
      const hint = path === "/*" ? `. ${PATH_EXAMPLES}` : "";
      this.hono.all(path, (c) => {
        const text = `ERR method ${c.get("incoming").method} is not allowed here, use ${allow}`;
        throw new Refused(new HttpProblem(405, text + hint, { allow }));
      });
    }
  }

  #methodsOf(path: string): string {
    return this.#methodsByPath.get(path) ?? this.#methodsByPath.get("/*")!;
  }

  async #throughHono(incoming: HttpRequest): Promise<HttpResponse> {
    const response = await fromResponse(await this.hono.fetch(toRequest(incoming), { incoming }));
    const isFeed = routePathOf(incoming.target) === "/changes";
    return isFeed ? keepEventSourceRetrying(incoming, response) : response;
  }

  /**
   * Runs the commands of an ordinary request without a Request and a Response, which cost more than
   * most commands (see http/README.md). Returns undefined for a request that needs the application.
   */
  #tryFastPath(request: HttpRequest): HttpResponse | Promise<HttpResponse> | undefined {
    const target = splitTarget(request.target);
    if (target instanceof HttpProblem) return undefined;
    const path = routePathOf(target.path);
    const isJson = request.method === "POST" && JSON_PATHS.includes(path);
    if (!isJson && !this.#isPathCommand(request.method, path)) return undefined;
    const sender = this.#parts.senders.identify(request, target.query);
    if (isRefusal(sender) || !this.#hasApplied(sender.requestOptions.minIndex)) return undefined;
    const response = isJson
      ? this.#parts.requests.answerJsonCommands(request, path, sender)
      : this.#parts.requests.answerPathCommand(request, target, sender);
    if (!(response instanceof Promise)) return this.#withCors(request, response);
    return this.#parts.cors.enabled
      ? response.then((each) => this.#withCors(request, each))
      : response;
  }

  /** Whether the path itself is a command, such as /get/key. */
  #isPathCommand(method: string, path: string): boolean {
    return PATH_METHODS.includes(method) && !this.#methodsByPath.has(path) &&
      !path.startsWith("/console");
  }

  /** Whether the node has applied the entry that Balsa-Min-Index or the sync token names. */
  #hasApplied(minIndex: number): boolean {
    const { executor } = this.#parts;
    // `indexOf` maps a client's position to a log index. It is undefined if that entry was lost.
    return minIndex <= 0 ||
      (executor.timelines.indexOf(minIndex) ?? Infinity) <= executor.state().index;
  }

  /** Accounts for the response of an asynchronous request. */
  #finish(response: HttpResponse): HttpResponse {
    this.counts.inProgress--;
    while (this.counts.inProgress === 0 && this.#onIdle.length > 0) this.#onIdle.pop()!();
    return this.#countResponse(response);
  }

  #internalError(request: HttpRequest): HttpResponse {
    return this.#withCors(request, this.#parts.responses.refusal(INTERNAL_ERROR));
  }

  #withCors({ headers }: HttpRequest, response: HttpResponse): HttpResponse {
    return this.#parts.cors.enabled
      ? response.with(this.#parts.cors.headersFor(headers))
      : response;
  }

  #countResponse(response: HttpResponse): HttpResponse {
    this.counts.count(response.status);
    if (typeof response.body === "string") this.counts.bytesOut += response.body.length;
    return response;
  }
}

/** The path that chooses the route. It is not decoded, and `..` is not resolved: paths are data. */
function routePathOf(target: string): string {
  const queryAt = target.indexOf("?");
  const path = queryAt < 0 ? target : target.slice(0, queryAt);
  if (path === "*") return "/*";
  return streamRouteOf(path) ?? tenantRouteOf(path) ?? withoutTrailingSlash(path);
}

/** The probes, which need no token. */
function probeRoutes(executor: Pick<HttpExecutor, "readiness">): Hono<HttpEnv> {
  return new Hono<HttpEnv>()
    .get("/health", (c) => c.json({ status: "ok" }))
    .get("/ready", async (c) => {
      const { ready, reason } = await executor.readiness();
      return ready ? c.json({ status: "ready" }) : c.json({ error: `not ready: ${reason}` }, 503);
    });
}

/** The state of the node and its cluster, for those who may run INFO. */
function monitoringRoutes(
  executor: Pick<HttpExecutor, "metrics" | "history" | "state" | "shards">,
  cluster: ClusterWatch,
): Hono<HttpEnv> {
  return new Hono<HttpEnv>()
    .get("/cluster", async (c) => {
      const wait = c.req.query("wait") ?? "0";
      if (!/^\d{1,9}$/.test(wait)) throw new Refused(WRONG_WAIT);
      const status = orRefuse(
        await cluster.status(c.req.query("state"), Number(wait)) ?? NO_CLUSTER,
      );
      return c.json(executor.state().isSharded ? { ...status, isSharded: true } : status);
    })
    .get("/shards", async (c) => c.json(orRefuse(await executor.shards() ?? NO_CLUSTER)))
    .get("/metrics", async (c) => {
      const { text, contentType } = await executor.metrics();
      return c.body(text, 200, { "Content-Type": contentType });
    })
    .get("/history", (c) => {
      const since = c.req.query("since") ?? "0";
      if (!/^\d{1,15}(\.\d{1,9})?$/.test(since)) throw new Refused(WRONG_SINCE);
      return sendJson(c, executor.history(Number(since)));
    });
}

const WRONG_WAIT = new HttpProblem(400, "ERR wait is not a time in milliseconds");
const WRONG_SINCE = new HttpProblem(400, "ERR since is not a time in milliseconds");
