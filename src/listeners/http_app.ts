import type { Buffer } from "node:buffer";
import { pushAll } from "../base/arrays.ts";
import { type Bytes, fromUint8Array } from "../base/bytes.ts";
import { ALL_DATABASES } from "../commands/acl/databases.ts";
import { HTTP_BODY_TIMEOUT_MS, HTTP_HEARTBEAT_MS, HTTP_STREAMS_MAX } from "../constants.ts";
import type { HttpRequest } from "./http/protocol/request_body.ts";
import { HttpResponse } from "./http/protocol/response.ts";
import { channelStream } from "./event_streams/channel_stream.ts";
import type { EventSource } from "./event_streams/event_stream.ts";
import { EventStreams } from "./event_streams/streams.ts";
import {
  pathArguments,
  queryArguments,
  queryToken,
  type RequestTarget,
  splitTarget,
  withoutTrailingSlash,
} from "./http/arguments.ts";
import { type Access, Authorizer, defaultDatabase } from "./http/auth.ts";
import { API_PAGES, ConsoleApi, type ConsoleServices } from "./console/api.ts";
import { ClusterPage } from "./console/cluster_page.ts";
import type { KeyRestores } from "./console/restore_types.ts";
import { RESTORE_PAGES, restoreMethods, RestorePage } from "./console/restore_page.ts";
import { backupBody } from "./http/reply_body.ts";
import { BodyReader } from "./http/body.ts";
import { changesSource, NOT_STARTED } from "./event_streams/changes_request.ts";
import { HttpCommands, type Sender } from "./http/commands.ts";
import { noPermission } from "./http/permissions.ts";
import { type ConsoleFiles, isOfConsole } from "./console/files.ts";
import { CorsPolicy } from "./http/cors.ts";
import { emptyBodyProblem, trailingSlashesProblem } from "./http/empty_arguments.ts";
import { HttpCounts } from "./http/counts.ts";
import { HostNames } from "./http/host_names.ts";
import { parseCommand, parsePipeline } from "./http/json.ts";
import { ParsedHeaders } from "./http/request_options.ts";
import { errorJson } from "./http/reply.ts";
import type { CopyFormat } from "../commands/server/cluster_view.ts";
import type { ErrorReply } from "../resp/reply.ts";
import { monitorStream } from "./event_streams/monitor_stream.ts";
import { HttpResponses } from "./http/response.ts";
import { Routes } from "./http/routes.ts";
import { OutputTurns } from "./output_turns.ts";
import { type HttpExecutor, HttpProblem } from "./http/types.ts";

export interface HttpOptions {
  /** Tokens with full access. Without any, only ACL users can authenticate. */
  readonly tokens: readonly string[];
  /** Tokens with read-only access. */
  readonly readonlyTokens?: readonly string[];
  /** Longer request bodies are refused with 413 and not kept in memory. */
  readonly bodyBytesMax: number;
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
  /** The time without events after which a stream gets a heartbeat. */
  readonly heartbeatMs?: number;
  /**
   * The scheduler for long output, shared with the node's other listeners. When absent, a new one
   * is created.
   */
  readonly turns?: OutputTurns;
  /** Restores of single keys; absent where they cannot run. */
  readonly restores?: KeyRestores;
  /** Serves /console; absent without a console. */
  readonly console?: ConsoleServices & { readonly files: ConsoleFiles };
}

/** The HTTP interface of a node. */
export interface HttpApp {
  /** Neither throws nor rejects: an internal error gives status 500. */
  answer(request: HttpRequest): HttpResponse | Promise<HttpResponse>;
  /** Ends all event streams. Resolves when all earlier requests are answered. */
  stop(): Promise<void>;
  /** Ends the streams that the current users' rules and passwords do not allow. */
  usersChanged(): void;
  readonly counts: HttpCounts;
}

/**
 * Creates the HTTP interface. It is compatible with Upstash's REST API: a command as a path (`GET
 * /get/key`) or a JSON array (`POST /`), several commands (`POST /pipeline`), or a transaction
 * (`POST /multi-exec`). It also has `GET /changes`, the probes `GET /health` and `GET /ready`, `GET
 * /metrics`, `GET /cluster` and `GET /backup`. Every response except 2xx has a body
 * `{"error":"…"}`.
 */
export function makeHttpApp(executor: HttpExecutor, options: HttpOptions): HttpApp {
  const listener = new HttpListener(executor, options);
  return {
    answer: (request) => listener.answer(request),
    stop: () => listener.stop(),
    usersChanged: () => listener.streams.endRevoked(),
    counts: listener.counts,
  };
}

/** A request that has passed all general checks. */
interface Asked extends Sender {
  readonly request: HttpRequest;
  readonly target: RequestTarget;
}

class HttpListener {
  readonly counts: HttpCounts;
  readonly streams: EventStreams;
  readonly responses: HttpResponses;
  readonly #executor: HttpExecutor;
  readonly #bodies: BodyReader;
  readonly #commands: HttpCommands;
  readonly #authorizer: Authorizer;
  readonly #cors: CorsPolicy;
  readonly #hostNames: HostNames;
  readonly #routes = new Routes<Asked>()
    .on(POST_PAGES, (asked, page) => this.#jsonForm(asked, page))
    .on(GET_PAGES, (asked, page) => this.#page(asked, page))
    .on(RESTORE_PAGES, (asked, page) => this.#restore(asked, page))
    .on(API_PAGES, (asked, page) => this.#consoleApi(asked, page))
    .on([STREAM], (asked) => this.#subscribe(asked))
    .on([COMMAND], (asked) => this.#pathForm(asked));
  readonly #cluster: ClusterPage;
  readonly #restores: RestorePage;
  readonly #console: ConsoleFiles | undefined;
  readonly #api: ConsoleApi | undefined;
  /** Set during a stop. Called when no request is left. */
  #onQuiet: (() => void) | undefined;

  constructor(executor: HttpExecutor, options: HttpOptions) {
    this.#executor = executor;
    this.counts = new HttpCounts();
    this.responses = new HttpResponses(
      executor,
      this.counts,
      options.turns ?? new OutputTurns(),
    );
    this.#cluster = new ClusterPage(executor, this.responses);
    this.#restores = new RestorePage(options.restores, this.responses);
    this.#commands = new HttpCommands(executor, this.responses);
    this.#bodies = new BodyReader({
      bytesMax: options.bodyBytesMax,
      timeoutMs: options.bodyTimeoutMs ?? HTTP_BODY_TIMEOUT_MS,
    }, this.counts);
    this.streams = new EventStreams({
      streamsMax: options.streamsMax ?? HTTP_STREAMS_MAX,
      heartbeatMs: options.heartbeatMs ?? HTTP_HEARTBEAT_MS,
    }, this.counts);
    this.#console = options.console?.files;
    this.#authorizer = new Authorizer(options, executor.users);
    this.#api = options.console && new ConsoleApi({
      executor,
      commands: this.#commands,
      responses: this.responses,
      authorizer: this.#authorizer,
      services: options.console,
    });
    this.#cors = new CorsPolicy(options.corsOrigin);
    this.#hostNames = new HostNames(this.#cors.allowsAll ? ["*"] : options.hostNames ?? []);
  }

  answer(request: HttpRequest): HttpResponse | Promise<HttpResponse> {
    let response: HttpResponse | Promise<HttpResponse>;
    try {
      response = this.#route(request);
    } catch {
      response = this.#problem(INTERNAL_ERROR);
    }
    if (!(response instanceof Promise)) return this.#finish(request, response);
    this.counts.inProgress++;
    const finish = (settled: HttpResponse) => {
      this.#ended();
      return this.#finish(request, settled);
    };
    return response.then(finish, () => finish(this.#problem(INTERNAL_ERROR)));
  }

  #ended(): void {
    if (--this.counts.inProgress === 0) this.#onQuiet?.();
  }

  stop(): Promise<void> {
    this.streams.close();
    this.#cluster.stop();
    if (this.counts.inProgress === 0) return Promise.resolve();
    return new Promise((resolve) => this.#onQuiet = resolve);
  }

  #finish(request: HttpRequest, response: HttpResponse): HttpResponse {
    this.counts.count(response.status);
    return this.#cors.enabled ? this.#cors.decorate(request, response) : response;
  }

  #problem(problem: HttpProblem): HttpResponse {
    return this.responses.problem(problem);
  }

  #route(request: HttpRequest): HttpResponse | Promise<HttpResponse> {
    const target = splitTarget(request.target);
    if (target instanceof HttpProblem) return this.#problem(target);
    const { method, headers } = request;
    const page = withoutTrailingSlash(target.path);
    if (this.#console !== undefined && isOfConsole(page) && !PAGES.has(page)) {
      return this.#console.answer(request, page);
    }
    if (page === "/health" || page === "/ready") return this.#probe(page, method);
    if (method === "OPTIONS") return this.#cors.preflight(request, methodsOf(page));
    const parsed = this.#parsedHeaders(headers);
    const accessNow = () =>
      this.#authorizer.accessOf(parsed.authorization, queryToken(target.query));
    const access = accessNow();
    if (access === "none") return this.#problem(UNAUTHORIZED);
    if (parsed.foreign !== undefined && this.#authorizer.anonymous() !== "none") {
      return this.#problem(parsed.foreign);
    }
    let { requestOptions } = parsed;
    if (requestOptions instanceof HttpProblem) return this.#problem(requestOptions);
    const db = parsed.namesDatabase ? requestOptions.db : defaultDatabase(access);
    if (db !== requestOptions.db) requestOptions = { ...requestOptions, db };
    const refused = this.#selectRefusal(access, db);
    if (refused !== undefined) return this.responses.reply(refused, "json");
    const route = routeOf(page, target.path);
    const asked = { request, target, requestOptions, access, accessNow };
    if (requestOptions.minIndex === 0) return this.#routes.answer(route, asked);
    return this.#executor.reached(requestOptions.minIndex).then((isReached) =>
      isReached
        ? this.#resume(asked, (current) => this.#routes.answer(route, current))
        : this.#problem(notReached(asked.requestOptions.minIndex))
    );
  }

  /** Continues a request that has waited, with the permissions that it has now. */
  #resume(
    asked: Asked,
    run: (asked: Asked) => HttpResponse | Promise<HttpResponse>,
  ): HttpResponse | Promise<HttpResponse> {
    const access = asked.accessNow();
    if (access === "none") return this.#problem(UNAUTHORIZED);
    const refused = this.#selectRefusal(access, asked.requestOptions.db);
    return refused === undefined
      ? run({ ...asked, access })
      : this.responses.reply(refused, "json");
  }

  /** Choosing a database needs the permission for SELECT. Each command is checked besides. */
  #selectRefusal(access: Access, db: number): ErrorReply | undefined {
    if (db === 0 || db === defaultDatabase(access)) return undefined;
    return this.#refusal(access, ["select", `${db}`]);
  }

  /** Returns what the headers report. A client's next request mostly has the same headers. */
  #parsedHeaders(headers: HttpRequest["headers"]): ParsedHeaders {
    const { clusterId } = this.#executor.state();
    const readLevel = this.#executor.readLevel();
    const known = headers.derived;
    if (
      known instanceof ParsedHeaders && known.clusterId === clusterId &&
      known.readLevel === readLevel
    ) {
      return known;
    }
    const foreign = this.#cors.isForeign(headers)
      ? FOREIGN_ORIGIN
      : this.#hostNames.allows(headers.get("host"))
      ? undefined
      : FOREIGN_HOST;
    return headers.derived = new ParsedHeaders(headers, foreign, clusterId, readLevel);
  }

  #probe(path: string, method: string): HttpResponse | Promise<HttpResponse> {
    if (method !== "GET" && method !== "HEAD") {
      return this.#problem(methodNotAllowed(method, METHODS_OF_GET_PATHS));
    }
    if (path === "/health") return this.responses.text('{"status":"ok"}');
    return this.#executor.readiness().then(({ ready, reason }) =>
      ready
        ? this.responses.text('{"status":"ready"}')
        : this.responses.text(errorJson(`not ready: ${reason}`), 503)
    );
  }

  /** Answers GET /cluster, /metrics, /changes, /backup and /backups. */
  #page(
    asked: Asked,
    page: string,
  ): HttpResponse | Promise<HttpResponse> {
    const { request, target, access, accessNow } = asked;
    const { method } = request;
    if (method !== "GET" && method !== "HEAD") {
      return this.#problem(methodNotAllowed(method, METHODS_OF_GET_PATHS));
    }
    if (page === "/backup") return this.#backup(method, target.query, accessNow);
    if (page === "/backups") return this.#backups(access);
    if (page === "/changes") return this.#changes(asked);
    const refused = this.#refusal(access, ["info"]);
    if (refused !== undefined) return this.responses.reply(refused, "json");
    if (page === "/cluster") return this.#cluster.answer(target.query);
    if (page === "/metrics") {
      return this.#executor.metrics().then(({ text, contentType }) =>
        this.responses.text(text, 200, contentType)
      );
    }
    return this.#history(target.query);
  }

  /** Streams the changes of the databases in which the sender may list and read all keys. */
  #changes({ request, target, access, accessNow }: Asked): HttpResponse {
    const sees = (access: Access, db: number) =>
      typeof access === "string"
        ? access !== "none"
        : this.#executor.users.readsAllKeys(access, db);
    const databases = ALL_DATABASES.filter((db) => sees(access, db));
    if (databases.length === 0) return this.responses.reply(noPermission("changes"), "json");
    const { changes } = this.#executor;
    const { index } = this.#executor.state();
    const make = changesSource(changes, target.query, request.headers, index, databases);
    if (make instanceof HttpProblem) return this.#problem(make);
    return this.#stream(request.method, make, () => {
      const current = accessNow();
      return databases.every((db) => sees(current, db));
    });
  }

  /** Sends a copy of this node's data, with all that was written before the request. */
  async #backup(method: string, query: Bytes, accessNow: () => Access): Promise<HttpResponse> {
    const refused = this.#backupRefusal(accessNow());
    if (refused !== undefined) return this.responses.reply(refused, "json");
    const format = formatOf(query);
    if (format === undefined) return this.#problem(UNKNOWN_FORMAT);
    if (method === "HEAD") {
      return new HttpResponse(200, this.responses.lines(undefined, BACKUP_TYPE), undefined);
    }
    // A node without a leader can still send its data.
    await this.#executor.execute([["EXISTS", ""]]);
    const { copies } = this.#executor;
    if (copies === undefined) return this.#problem(NOT_STARTED);
    const copy = await copies.open(format);
    if (!copy.ok) return this.#problem(new HttpProblem(503, `ERR no backup: ${copy.error}`));
    const body = backupBody(
      copies,
      copy.id,
      (bytes) => this.counts.bytesOut += bytes,
      () => this.#backupRefusal(accessNow()) === undefined,
    );
    const lines = this.responses.lines({ index: copy.index, position: 0 }, BACKUP_TYPE) +
      `Content-Disposition: attachment; filename="balsa-${copy.index}.${format}"\r\n`;
    return new HttpResponse(200, lines, body);
  }

  /** Reports what can be restored from the location of the continuous backup. */
  async #backups(access: Access): Promise<HttpResponse> {
    const refused = this.#backupRefusal(access);
    if (refused !== undefined) return this.responses.reply(refused, "json");
    const found = await this.#executor.backups();
    if (found === undefined) return this.#problem(NO_BACKUPS);
    if ("json" in found) return this.responses.text(found.json);
    return this.#problem(new HttpProblem(503, `ERR the backups cannot be read: ${found.error}`));
  }

  /** Restores keys, for users who may make a backup and write keys. */
  async #restore(
    { request, target, access, accessNow }: Asked,
    page: string,
  ): Promise<HttpResponse> {
    const { method } = request;
    if (!restoreMethods(page).split(", ").includes(method) || method === "OPTIONS") {
      return this.#problem(methodNotAllowed(method, restoreMethods(page)));
    }
    const refused = this.#backupRefusal(access);
    if (refused !== undefined) return this.responses.reply(refused, "json");
    if (method !== "POST") return this.#restores.state();
    const body = await this.#bodies.read(request.body);
    if (body instanceof HttpProblem) return this.#problem(body);
    // A restore continues after the response.
    const restoreAccess = (): Access => {
      const current = accessNow();
      return this.#backupRefusal(current) === undefined ? current : "none";
    };
    if (restoreAccess() === "none") return this.#problem(UNAUTHORIZED);
    return this.#restores.post(page, `${target.query}&${fromUint8Array(body)}`, restoreAccess);
  }

  /** Answers the console's own requests. */
  async #consoleApi(asked: Asked, page: string): Promise<HttpResponse> {
    const api = this.#api;
    if (api === undefined) return this.#problem(NO_CONSOLE);
    const { method, headers } = asked.request;
    if (method !== "POST") return this.#problem(methodNotAllowed(method, METHODS_OF_POST_PATHS));
    const body = await this.#bodies.read(asked.request.body);
    if (body instanceof HttpProblem) return this.#problem(body);
    const authorization = headers.get("authorization");
    return this.#resume(asked, (current) => api.answer(page, body, current, authorization));
  }

  #backupRefusal(access: Access): ErrorReply | undefined {
    return access === "read" ? noPermission("raft.backup") : this.#refusal(access, ["raft.backup"]);
  }

  /** Answers GET /history?since=TIME, with a time in milliseconds as its rows have it. */
  #history(query: Bytes): HttpResponse {
    const since = new URLSearchParams(query).get("since") ?? "0";
    if (!/^\d{1,15}(\.\d{1,9})?$/.test(since)) return this.#problem(WRONG_SINCE);
    return this.responses.text(this.#executor.history(Number(since)));
  }

  /** For commands that do not depend on the selected database. */
  #refusal(access: Access, argv: readonly Bytes[]): ErrorReply | undefined {
    if (access === "none") return noPermission(argv[0]);
    return typeof access === "string" ? undefined : this.#executor.users.refusal(access, argv, 0);
  }

  /**
   * Answers `/subscribe/CHANNEL/…`, `/psubscribe/PATTERN/…` and `/monitor`. The body is ignored:
   * the SDK sends `[]`.
   */
  #subscribe({ request, target: { path }, access, accessNow }: Asked): HttpResponse {
    const { method } = request;
    if (method !== "GET" && method !== "HEAD" && method !== "POST") {
      return this.#problem(methodNotAllowed(method, METHODS_OF_STREAMS));
    }
    const names = pathArguments(path);
    if (names instanceof HttpProblem) return this.#problem(names);
    const refused = this.#refusal(access, names);
    if (refused !== undefined) return this.responses.reply(refused, "json");
    const isAllowed = () => this.#refusal(accessNow(), names) === undefined;
    const word = names[0].toLowerCase();
    const { pubsub, monitors } = this.#executor;
    if (pubsub === undefined || monitors === undefined) return this.#problem(NOT_STARTED);
    if (word !== "monitor") {
      const space = word === "subscribe" ? "channel" : "pattern";
      const make = (wake: () => void) => channelStream(pubsub, space, names.slice(1), wake);
      return this.#stream(method, make, isAllowed);
    }
    if (access === "read") return this.responses.reply(noPermission(word), "json");
    return this.#stream(method, (wake) => monitorStream(monitors, wake), isAllowed);
  }

  #stream(
    method: string,
    make: (wake: () => void) => EventSource,
    isAllowed: () => boolean,
  ): HttpResponse {
    // Without X-Accel-Buffering, nginx would hold events back until its buffer is full.
    const lines = this.responses.lines(undefined, "text/event-stream") +
      "X-Accel-Buffering: no\r\n";
    if (method === "HEAD") return new HttpResponse(200, lines, undefined);
    const body = this.streams.open(make, isAllowed);
    if (body instanceof HttpProblem) return this.#problem(body);
    return new HttpResponse(200, lines, body);
  }

  /** Answers `/command/argument/…`. The body is the next argument, followed by the query. */
  #pathForm(asked: Asked): HttpResponse | Promise<HttpResponse> {
    const { request, target } = asked;
    const method = request.method;
    const sends = method === "POST" || method === "PUT";
    if (!sends && method !== "GET" && method !== "HEAD") {
      return this.#problem(methodNotAllowed(method, METHODS_OF_PATHS));
    }
    const argv = pathArguments(target.path);
    if (argv instanceof HttpProblem) return this.#problem(argv);
    if (argv[0] === "") return this.#problem(NO_COMMAND);
    const options = queryArguments(target.query);
    if (options instanceof HttpProblem) return this.#problem(options);
    const slashes = target.path.endsWith("//") ? trailingSlashesProblem(argv) : undefined;
    if (slashes !== undefined) return this.#problem(slashes);
    if (!sends) {
      pushAll(argv, options);
      return this.#commands.one(argv, asked);
    }
    const run = (body: Buffer | HttpProblem, sender: Sender) => {
      if (body instanceof HttpProblem) return this.#problem(body);
      const problem = body.length === 0 ? emptyBodyProblem(request, argv, options) : undefined;
      if (problem !== undefined) return this.#problem(problem);
      if (body.length > 0) argv.push(fromUint8Array(body));
      pushAll(argv, options);
      return this.#commands.one(argv, sender);
    };
    const body = this.#bodies.read(request.body);
    return body instanceof Promise
      ? body.then((whole) => this.#resume(asked, (current) => run(whole, current)))
      : run(body, asked);
  }

  #jsonForm(asked: Asked, path: string): HttpResponse | Promise<HttpResponse> {
    const { request } = asked;
    const method = request.method;
    if (method !== "POST") {
      const hinted = path === "/" && (method === "GET" || method === "HEAD");
      return this.#problem(hinted ? NO_COMMAND : methodNotAllowed(method, METHODS_OF_POST_PATHS));
    }
    const body = this.#bodies.read(request.body);
    return body instanceof Promise
      ? body.then((whole) => this.#resume(asked, (current) => this.#runJson(current, path, whole)))
      : this.#runJson(asked, path, body);
  }

  #runJson(
    sender: Sender,
    path: string,
    body: Buffer | HttpProblem,
  ): HttpResponse | Promise<HttpResponse> {
    if (body instanceof HttpProblem) return this.#problem(body);
    const parsed: Bytes[] | Bytes[][] | HttpProblem = path === "/"
      ? parseCommand(body)
      : parsePipeline(body);
    if (parsed instanceof HttpProblem) return this.#problem(parsed);
    if (path === "/") return this.#commands.one(parsed as Bytes[], sender);
    return path === "/pipeline"
      ? this.#commands.pipeline(parsed as Bytes[][], sender)
      : this.#commands.transaction(parsed as Bytes[][], sender);
  }
}

function methodsOf(path: string): string {
  if (POST_PAGES.includes(path) || API_PAGES.includes(path)) return METHODS_OF_POST_PATHS;
  if (RESTORE_PAGES.includes(path)) return restoreMethods(path);
  return GET_PAGES.includes(path) ? METHODS_OF_GET_PATHS : METHODS_OF_PATHS;
}

/**
 * Returns the route of a path. `page` is the path without its last slash. Every path that is not a
 * page is a command.
 */
function routeOf(page: string, path: string): string {
  if (PAGES.has(page)) return page;
  return STREAM_PATH.test(path) ? STREAM : COMMAND;
}

function methodNotAllowed(method: string, allow: string): HttpProblem {
  return new HttpProblem(405, `ERR method ${method} is not allowed here, use ${allow}`, { allow });
}

function notReached(index: number): HttpProblem {
  return new HttpProblem(503, `TRYAGAIN this node has not reached index ${index} in time`);
}

const METHODS_OF_PATHS = "GET, HEAD, POST, PUT, OPTIONS";
const METHODS_OF_POST_PATHS = "POST, OPTIONS";
const METHODS_OF_STREAMS = "GET, HEAD, POST, OPTIONS";
const UNKNOWN_FORMAT = new HttpProblem(400, "ERR the format of a backup is backup or rdb");

/** What `?format=` asks for; undefined if there is no such format. */
function formatOf(query: Bytes): CopyFormat | undefined {
  const words = queryArguments(query);
  const at = words instanceof HttpProblem ? -1 : words.indexOf("format");
  const format = words instanceof HttpProblem || at < 0 ? "backup" : words[at + 1];
  return format === "backup" || format === "rdb" ? format : undefined;
}

const BACKUP_TYPE = "application/octet-stream";
const STREAM_PATH = /^\/(?:p?subscribe\/.|monitor\/?$)/i;
const METHODS_OF_GET_PATHS = "GET, HEAD, OPTIONS";
/** Pages that take a JSON body. */
const POST_PAGES: readonly string[] = ["/", "/pipeline", "/multi-exec"];
const GET_PAGES: readonly string[] = [
  "/cluster",
  "/metrics",
  "/changes",
  "/history",
  "/backup",
  "/backups",
];
const PAGES: ReadonlySet<string> = new Set([
  ...POST_PAGES,
  ...GET_PAGES,
  ...RESTORE_PAGES,
  ...API_PAGES,
]);
const STREAM = "/stream";
const COMMAND = "/command";

const UNAUTHORIZED = new HttpProblem(401, "WRONGPASS invalid or missing auth token");
const FOREIGN_HOST = new HttpProblem(
  403,
  "ERR without a token this server is not served under the name in the header Host: " +
    "name it with --http-host-names, use its address, or set --token",
);
const FOREIGN_ORIGIN = new HttpProblem(
  403,
  "ERR this origin may not call a server that asks for no token",
);
const NO_COMMAND = new HttpProblem(
  404,
  "ERR no command: use GET /get/KEY, POST / with a JSON array, or GET /health",
);
const NO_BACKUPS = new HttpProblem(404, "ERR this node keeps no backups: see --backup-to");
const NO_CONSOLE = new HttpProblem(404, "ERR this node has no console: see --console");
const WRONG_SINCE = new HttpProblem(400, "ERR since is not a time in milliseconds");
/** The commands of the request may have run before the error. */
const INTERNAL_ERROR = new HttpProblem(500, "UNKNOWN internal error");
