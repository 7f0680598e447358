import { Hono } from "hono";
import {
  HTTP_BODY_TIMEOUT_MS,
  HTTP_HEARTBEAT_MS,
  HTTP_STREAMS_MAX,
  OUTPUT_LIMIT_BYTES,
} from "../constants.ts";
import { consoleApiRoutes, type ConsoleServices } from "./console/api.ts";
import type { ConsoleFiles } from "./console/files.ts";
import { restoreRoutes } from "./console/restore_routes.ts";
import type { KeyRestores } from "./console/restore_types.ts";
import { isTemporary, type Separation } from "../server/admission/separation.ts";
import { asksForStale } from "./http/request_options.ts";
import { eventRoutes, streamRouteOf } from "./event_streams/routes.ts";
import { EventStreams } from "./event_streams/streams.ts";
import { splitTarget, withoutTrailingSlash } from "./http/arguments.ts";
import { Authorizer } from "./http/auth.ts";
import { backupRoutes } from "./http/backup_routes.ts";
import { BodyReader } from "./http/body.ts";
import { ClusterWatch } from "./http/cluster_watch.ts";
import {
  CommandRequests,
  JSON_PATHS,
  jsonCommandRoutes,
  PATH_METHODS,
  pathCommandRoutes,
} from "./http/command_routes.ts";
import { HttpCommands } from "./http/commands.ts";
import { type HttpEnv, isRefusal, Refused } from "./http/context.ts";
import { CorsPolicy } from "./http/cors.ts";
import { HttpCounts } from "./http/counts.ts";
import { PATH_EXAMPLES } from "./http/examples.ts";
import { fromResponse, targetOf, toRequest } from "./http/fetch_adapter.ts";
import {
  authenticate,
  cors,
  errors,
  headLength,
  nameConsole,
  nodeHeaders,
  preflight,
  rawRequest,
} from "./http/middleware.ts";
import { monitoringRoutes, probeRoutes } from "./http/monitoring_routes.ts";
import type { HttpRequest } from "./http/protocol/request_body.ts";
import type { HttpResponse } from "./http/protocol/response.ts";
import { HttpResponses } from "./http/response.ts";
import { Senders } from "./http/senders.ts";
import { tenantRouteOf, tenantRoutes } from "./http/tenant_routes.ts";
import { type HttpExecutor, HttpProblem, INTERNAL_ERROR } from "./http/types.ts";
import { OutputScheduler } from "./output_scheduler.ts";
import { guardOf } from "./http/route_access.ts";
import { SYSTEM_CLOCK } from "../base/clock.ts";
import { AMPLE_MEMORY } from "../server/memory/plan.ts";
import { MemoryBudget } from "../server/memory/budget.ts";

const ROUTE_METHODS: readonly string[] = [...PATH_METHODS, "PATCH", "DELETE"];

export interface HttpOptions {
  /** Tokens with full access. Without any, only ACL users can authenticate. */
  readonly tokens: readonly string[];
  /** Tokens with read-only access. */
  readonly readonlyTokens?: readonly string[];
  /** Tokens for /metrics alone. */
  readonly metricsTokens?: readonly string[];
  /** The addresses and networks of proxies whose X-Forwarded-For counts. */
  readonly trustedProxies?: readonly string[];
  /** Longer request bodies are refused with 413 and not kept in memory. */
  readonly bodyBytesMax: number;
  /** The node's; by default, memory is ample. */
  readonly budget?: MemoryBudget;
  /**
   * Origins whose web pages may send requests: "*", or a list separated by commas; none when
   * absent.
   */
  readonly corsOrigin?: string;
  /** Host names that are allowed without a token, in addition to private names; "*": any name. */
  readonly hostNames?: readonly string[];
  /** The base time limit for a request's body. Long bodies get more time. */
  readonly bodyTimeoutMs?: number;
  /** The most event streams at the same time. */
  readonly streamsMax?: number;
  /** The hard limit of `client-output-buffer-limit` for subscribers; 0 or absent: none. */
  readonly subscriberBytesMax?: () => number;
  /** The time without events after which a stream gets a heartbeat. */
  readonly heartbeatMs?: number;
  /**
   * The scheduler for long output, shared with the node's other listeners. When absent, a new one
   * is created.
   */
  readonly scheduler?: OutputScheduler;
  /** Restores of single keys; absent where they cannot run. */
  readonly restores?: KeyRestores;
  /** Serves /console; absent without a console. */
  readonly console?: ConsoleServices & { readonly files: ConsoleFiles };
}

/**
 * The HTTP interface of a node: a Hono application, served by the socket reader. It is compatible
 * with Upstash's REST API. Every response except 2xx has a body `{"error":"…"}`.
 */
export class HttpApp {
  readonly hono = new Hono<HttpEnv>({
    getPath: (request, { env } = {}) => routePathOf(env?.incoming?.target ?? targetOf(request)),
  });
  readonly counts = new HttpCounts();
  readonly #executor: HttpExecutor;
  readonly #responses: HttpResponses;
  readonly #cors: CorsPolicy;
  readonly #senders: Senders;
  readonly #requests: CommandRequests;
  readonly #streams: EventStreams;
  readonly #cluster: ClusterWatch;
  /** The methods of each path that has a route of its own, for the header Allow. */
  readonly #methods = new Map<string, string>();
  /** Called when no request is left. Empty until a stop. */
  readonly #onQuiet: (() => void)[] = [];
  #isIsolated = false;

  constructor(executor: HttpExecutor, options: HttpOptions) {
    const { hono, counts } = this;
    const responses = new HttpResponses(
      executor,
      counts,
      options.scheduler ?? new OutputScheduler(),
    );
    const authorizer = new Authorizer(options, executor.users);
    this.#cors = new CorsPolicy(options.corsOrigin);
    const { hostNames = [], trustedProxies } = options;
    const senders = new Senders({
      executor,
      authorizer,
      cors: this.#cors,
      hostNames,
      trustedProxies,
    });
    const commands = new HttpCommands(senders, responses);
    const { budget = new MemoryBudget(AMPLE_MEMORY, SYSTEM_CLOCK) } = options;
    const bodies = new BodyReader({
      budget,
      bytesMax: options.bodyBytesMax,
      timeoutMs: options.bodyTimeoutMs ?? HTTP_BODY_TIMEOUT_MS,
    }, counts);
    const streams = new EventStreams({
      streamsMax: options.streamsMax ?? HTTP_STREAMS_MAX,
      heartbeatMs: options.heartbeatMs ?? HTTP_HEARTBEAT_MS,
    }, counts);
    const parts = { executor, senders, commands, bodies, streams, responses, counts };
    this.#executor = executor;
    this.#responses = responses;
    this.#senders = senders;
    this.#streams = streams;
    this.#requests = new CommandRequests(parts);
    this.#cluster = new ClusterWatch(executor);

    hono.onError(errors(responses));
    if (this.#cors.enabled) hono.use(cors(this.#cors));
    hono.use(headLength, rawRequest);
    if (options.console !== undefined) {
      hono.use("/console/*", options.console.files.serve((path) => this.#methods.has(path)));
    }
    hono.use(nodeHeaders(responses));
    this.#mount(probeRoutes(executor));
    hono.use(preflight(this.#cors, (path) => this.#methodsOf(path)));
    if (options.console !== undefined) hono.get("/", nameConsole);
    hono.use(authenticate(senders, executor));
    this.#mount(monitoringRoutes(executor, this.#cluster));
    this.#mount(backupRoutes(parts));
    this.#mount(restoreRoutes({ ...parts, restores: options.restores }));
    this.#mount(tenantRoutes(parts));
    const waitingCharsMax = () => options.subscriberBytesMax?.() || OUTPUT_LIMIT_BYTES;
    this.#mount(eventRoutes({ ...parts, waitingCharsMax, messages: budget.messages }));
    this.#mount(consoleApiRoutes({ ...parts, services: options.console }));
    this.#mount(jsonCommandRoutes(this.#requests, options.console !== undefined));
    this.#mount(pathCommandRoutes(this.#requests));
  }

  /** Answers a request of the socket reader. Neither throws nor rejects. */
  readonly answer = (request: HttpRequest): HttpResponse | Promise<HttpResponse> => {
    let response: HttpResponse | Promise<HttpResponse>;
    try {
      response = this.#shortcut(request) ?? this.#throughHono(request);
    } catch {
      response = this.#withCors(request, this.#responses.refusal(INTERNAL_ERROR));
    }
    if (!(response instanceof Promise)) return this.#counted(response);
    this.counts.inProgress++;
    const finish = (settled: HttpResponse) => {
      if (--this.counts.inProgress === 0) {
        while (this.#onQuiet.length > 0) {
          this.#onQuiet.pop()!();
        }
      }
      return this.#counted(settled);
    };
    return response.then(
      finish,
      () => finish(this.#withCors(request, this.#responses.refusal(INTERNAL_ERROR))),
    );
  };

  /** Ends all event streams. Resolves when all earlier requests are answered. */
  stop(): Promise<void> {
    this.#streams.close();
    this.#cluster.stop();
    if (this.counts.inProgress === 0) return Promise.resolve();
    return new Promise((resolve) => this.#onQuiet.push(resolve));
  }

  /** Ends the streams that the current users, tenants and passwords do not allow. */
  usersChanged(): void {
    this.#streams.endRevoked();
  }

  /** Ends the event streams of a node that is isolated or removed, and refuses new ones. */
  separated(separation: Separation | undefined): void {
    this.#isIsolated = isTemporary(separation);
    this.#streams.separated(separation);
  }

  /** Whether a connection closes after this request, so that its client tries another node. */
  readonly dismisses = ({ headers }: HttpRequest): boolean =>
    this.#isIsolated && !asksForStale(headers);

  /** Adds routes, and answers other methods for their paths with 405. */
  #mount(routes: Hono<HttpEnv>): void {
    const byPath = Map.groupBy(routes.routes, (route) => route.path);
    for (const path of byPath.keys()) {
      this.hono.use(path, guardOf(path, this.#senders, this.#executor));
    }
    this.hono.route("/", routes);
    for (const [path, ofPath] of byPath) {
      const has = (name: string) => ofPath.some(({ method }) => method === name);
      const methods = ROUTE_METHODS.filter(has).join(", ").replace("GET", "GET, HEAD");
      const allow = `${methods}, OPTIONS`;
      this.#methods.set(path, allow);
      const hint = path === "/*" ? `. ${PATH_EXAMPLES}` : "";
      this.hono.all(path, (c) => {
        const text = `ERR method ${c.get("incoming").method} is not allowed here, use ${allow}`;
        throw new Refused(new HttpProblem(405, text + hint, { allow }));
      });
    }
  }

  #methodsOf(path: string): string {
    return this.#methods.get(path) ?? this.#methods.get("/*")!;
  }

  async #throughHono(incoming: HttpRequest): Promise<HttpResponse> {
    return await fromResponse(await this.hono.fetch(toRequest(incoming), { incoming }));
  }

  /**
   * Runs the commands of an ordinary request without a Request and a Response, which cost more than
   * most commands (see http/README.md). Returns undefined for a request that needs the application.
   */
  #shortcut(request: HttpRequest): HttpResponse | Promise<HttpResponse> | undefined {
    const target = splitTarget(request.target);
    if (target instanceof HttpProblem) return undefined;
    const path = routePathOf(target.path);
    const isJson = request.method === "POST" && JSON_PATHS.includes(path);
    const hasOtherRoute = this.#methods.has(path) || path.startsWith("/console");
    if (!isJson && (hasOtherRoute || !PATH_METHODS.includes(request.method))) return undefined;
    const sender = this.#senders.identify(request, target.query);
    if (isRefusal(sender)) return undefined;
    const { minIndex } = sender.requestOptions;
    if (minIndex > 0) {
      const index = this.#executor.timelines.indexOf(minIndex) ?? Infinity;
      if (index > this.#executor.state().index) return undefined;
    }
    const response = isJson
      ? this.#requests.inJson(request, path, sender)
      : this.#requests.inPath(request, target, sender);
    if (!(response instanceof Promise)) return this.#withCors(request, response);
    return this.#cors.enabled ? response.then((each) => this.#withCors(request, each)) : response;
  }

  #withCors({ headers }: HttpRequest, response: HttpResponse): HttpResponse {
    return this.#cors.enabled ? response.with(this.#cors.headersFor(headers)) : response;
  }

  #counted(response: HttpResponse): HttpResponse {
    this.counts.count(response.status);
    if (typeof response.body === "string") this.counts.bytesOut += response.body.length;
    return response;
  }
}

/** The path that chooses the route. It is not decoded, and `..` is not resolved: paths are data. */
function routePathOf(target: string): string {
  const mark = target.indexOf("?");
  const path = mark < 0 ? target : target.slice(0, mark);
  if (path === "*") return "/*";
  return streamRouteOf(path) ?? tenantRouteOf(path) ?? withoutTrailingSlash(path);
}
