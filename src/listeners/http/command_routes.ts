import { Hono } from "hono";
import type { Buffer } from "node:buffer";
import { pushAll } from "../../base/arrays.ts";
import { type Bytes, freeMemory, fromUint8Array } from "../../base/bytes.ts";
import { resolve } from "../../commands/table.ts";
import { ErrorReply } from "../../resp/reply.ts";
import type { HttpParts } from "../http_parts.ts";
import { pathArguments, queryArguments, type RequestTarget } from "./arguments.ts";
import { senderTenant } from "./auth.ts";
import type { BodyProgress } from "./body.ts";
import { type HttpEnv, isRefusal, Refused, send } from "./context.ts";
import { withPathExamples } from "./examples.ts";
import { parseCommand, parseFirstStrings, parsePipeline } from "./json.ts";
import type { HttpRequest } from "./protocol/request_body.ts";
import type { HttpResponse } from "./protocol/response.ts";
import type { Sender } from "./senders.ts";
import { HttpProblem } from "./types.ts";

/** The paths that take commands as JSON, with POST. */
export const JSON_PATHS: readonly string[] = ["/", "/pipeline", "/multi-exec"];
/** The methods for a command in the path, besides HEAD. */
export const PATH_METHODS: readonly string[] = ["GET", "POST", "PUT"];

type Answer = HttpResponse | Promise<HttpResponse>;

type CommandRequestsOptions = Omit<HttpParts, "requests" | "cluster">;

/** `POST /`, `POST /pipeline` and `POST /multi-exec`. */
export function jsonCommandRoutes(requests: CommandRequests, hasConsole: boolean): Hono<HttpEnv> {
  const rootProblem = hasConsole
    ? new HttpProblem(404, `${NO_COMMAND.text}. The web console is at /console`)
    : NO_COMMAND;
  return new Hono<HttpEnv>()
    .use("/", async (c, next) => {
      if (c.req.method === "GET" || c.req.method === "HEAD") throw new Refused(rootProblem);
      await next();
    })
    .on("POST", [...JSON_PATHS], async (c) => {
      const answer = requests.answerJsonCommands(c.get("incoming"), c.req.path, c.get("sender"));
      return send(c, await answer);
    });
}

/** `/command/argument/…`: every path that has no other route. */
export function pathCommandRoutes(requests: CommandRequests): Hono<HttpEnv> {
  return new Hono<HttpEnv>().on([...PATH_METHODS], "*", async (c) => {
    const answer = requests.answerPathCommand(c.get("incoming"), c.get("target"), c.get("sender"));
    return send(c, await answer);
  });
}

/** Reads the commands of a request, in the forms of Upstash's REST API, and runs them. */
export class CommandRequests {
  readonly #options: CommandRequestsOptions;

  constructor(options: CommandRequestsOptions) {
    this.#options = options;
  }

  /** Answers `/command/argument/…`. The body is the next argument, followed by the query. */
  answerPathCommand(request: HttpRequest, target: RequestTarget, sender: Sender): Answer {
    const { commands, responses } = this.#options;
    const argv = pathArguments(target.path);
    if (argv instanceof HttpProblem) return responses.refusal(argv);
    if (argv[0] === "") return responses.refusal(NO_COMMAND);
    const queryArgs = queryArguments(target.query);
    if (queryArgs instanceof HttpProblem) return responses.refusal(queryArgs);
    const slashesProblem = target.path.endsWith("//") ? trailingSlashesProblem(argv) : undefined;
    if (slashesProblem !== undefined) return responses.refusal(slashesProblem);
    if (request.method !== "POST" && request.method !== "PUT") {
      pushAll(argv, queryArgs);
      return commands.runOne(argv, sender, withPathExamples);
    }
    return this.#withBody(request, sender, argv, (body, currentSender) => {
      const problem = body.length === 0 ? emptyBodyProblem(request, argv, queryArgs) : undefined;
      if (problem !== undefined) return responses.refusal(problem);
      if (body.length > 0) argv.push(fromUint8Array(body));
      freeMemory(body);
      pushAll(argv, queryArgs);
      return commands.runOne(argv, currentSender, withPathExamples);
    });
  }

  /** Answers a request for one of JSON_PATHS. */
  answerJsonCommands(request: HttpRequest, path: string, sender: Sender): Answer {
    const { commands, responses } = this.#options;
    return this.#withBody(request, sender, undefined, (body, currentSender) => {
      if (path === "/") {
        const argv = parseCommand(body);
        if (argv instanceof HttpProblem) return responses.refusal(argv);
        return commands.runOne(argv, currentSender);
      }
      const pipeline = parsePipeline(body);
      if (pipeline instanceof HttpProblem) return responses.refusal(pipeline);
      return path === "/pipeline"
        ? commands.pipeline(pipeline, currentSender)
        : commands.transaction(pipeline, currentSender);
    });
  }

  /**
   * Reads the body, and calls `run` with it. After a wait, the sender's permissions are looked up
   * again, because they may change while a body arrives. `pathArgv` is the command whose next
   * argument the body is; without it, the body has commands in JSON.
   */
  #withBody(
    request: HttpRequest,
    sender: Sender,
    pathArgv: readonly Bytes[] | undefined,
    run: (body: Buffer, sender: Sender) => Answer,
  ): Answer {
    const { executor, bodies, senders, responses } = this.#options;
    const body = bodies.readIfArrived(request.body);
    if (body instanceof HttpProblem) return responses.refusal(body);
    if (body !== undefined) return run(body, sender);
    const { connection, access, client } = sender;
    const declared = request.body.length === "chunked" ? 0 : request.body.length;
    // A large write reserves its keys while it arrives, so that later writes do not overtake it.
    const onProgress: BodyProgress = (received, beforeBytes) => {
      if (connection === undefined || client.hasReadOnlyToken) return;
      executor.reservations?.onPartialRequest({
        connection,
        tenant: senderTenant(access).id,
        bytes: Math.max(declared, received.length),
        beforeBytes,
        afterBytes: received.length,
        commands: () => [pathArgv ?? parseFirstStrings(received)],
        mayRun: (argv) => senders.refusal(access, argv, sender.requestOptions) === undefined,
      });
    };
    return bodies.use(request.body, pathArgv === undefined ? "commands" : "value", (whole) => {
      const currentSender = senders.renew(sender);
      if (isRefusal(currentSender)) return responses.refusal(currentSender);
      return whole instanceof HttpProblem ? responses.refusal(whole) : run(whole, currentSender);
    }, onProgress);
  }
}

const NO_COMMAND = new HttpProblem(
  404,
  "ERR no command: use GET /get/KEY, POST / with a JSON array, or GET /health",
);

/**
 * Returns an error if an argument was probably meant to be in the body, but the body is empty.
 * Without the argument, the command would do something else. `path` and `query` hold the arguments
 * so far. A command that is complete in its path runs, because many clients set a Content-Type even
 * on an empty POST.
 */
function emptyBodyProblem(
  { method, headers, body }: HttpRequest,
  path: readonly Bytes[],
  query: readonly Bytes[],
): HttpProblem | undefined {
  if (isComplete(path)) return undefined;
  const type = headers.get("content-type");
  const announcesBody = method === "PUT" || body.length === "chunked" ||
    type !== null && !type.includes("json");
  const isEmptyArgument = announcesBody && isComplete([...path, "", ...query]);
  // `/set/key?NX` would set the key to the value "NX".
  const wouldQueryReplaceBody = query.length > 0 && isComplete([...path, ...query]);
  return isEmptyArgument || wouldQueryReplaceBody ? EMPTY_BODY : undefined;
}

/**
 * Returns an error if a trailing "//" may mean one or two empty arguments, as in `/lpush/list/x//`.
 * It is unambiguous if the command accepts no second empty argument, as in `/set/key//`.
 */
function trailingSlashesProblem(argv: readonly Bytes[]): HttpProblem | undefined {
  const isPlainSet = argv[0].toLowerCase() === "set" && argv.length === 3;
  return !isPlainSet && isComplete([...argv, ""]) ? TRAILING_SLASHES : undefined;
}

/** Whether the command exists and accepts this number of arguments. */
function isComplete(argv: readonly Bytes[]): boolean {
  return !(resolve(argv) instanceof ErrorReply);
}

const EMPTY_BODY = new HttpProblem(
  400,
  "ERR the body is empty: for an empty argument use POST / with a JSON array, " +
    'such as ["SET","key",""]',
);
const TRAILING_SLASHES = new HttpProblem(
  400,
  'ERR a path that ends in "//" may mean one empty argument or two: use POST / with a JSON array, ' +
    'such as ["LPUSH","list",""]',
);
