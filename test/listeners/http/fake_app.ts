import process from "node:process";
import { HttpApp } from "../../../src/listeners/http_app.ts";
import type { HttpOptions } from "../../../src/listeners/http_parts.ts";
import { HttpServer } from "../../../src/listeners/http/server.ts";
import type { HttpExecutor } from "../../../src/listeners/http/types.ts";
import * as replies from "../../../src/resp/reply.ts";

export const TOKEN = "s3cret/token";
export const BODY_BYTES_MAX = 100_000;

/** Replies for commands with these names. Other commands return their argument list. */
const REPLIES: Readonly<Record<string, replies.Reply>> = {
  ok: replies.OK,
  pong: replies.PONG,
  nil: null,
  nilarray: replies.NIL_ARRAY,
  integer: 42,
  largest: 2n ** 53n,
  smallest: -(2n ** 63n),
  double: new replies.DoubleReply("1.5"),
  boolean: new replies.BooleanReply(true),
  map: new replies.MapReply([["field", 1], ["list", ["a", null]]]),
  fewer: new replies.SetReply(["x", "y"]),
  pairs: new replies.PairsReply([["m", new replies.DoubleReply("2")], ["n", "3"]]),
  nested: [replies.OK, ["OK", [null, -1], []], replies.err("inside")],
  accents: "h\xc3\xa9\xff",
  wrongtype: replies.WRONG_TYPE,
  down: new replies.ErrorReply("CLUSTERDOWN no leader"),
};

export const HERE = { index: 7, node: 3, role: "follower", clusterId: "0123456789abcdef" };

export function fakeExecutor(ready: { reason: string }): HttpExecutor {
  return {
    execute(commands) {
      if (commands[0]?.[0] === "defect") throw new Error("a defect");
      const answer = (argv: readonly string[]) =>
        Object.hasOwn(REPLIES, argv[0]) ? REPLIES[argv[0]] : argv;
      return Promise.resolve({
        replies: commands.map(answer),
        position: { index: 9, position: commands.length },
      });
    },
    defaultConsistency: () => "linearizable",
    state: () => HERE,
    timelines: { positionOf: (index) => index, indexOf: (position) => position },
    waitForPosition: (index) => Promise.resolve(index <= 100),
    readiness: () => Promise.resolve({ ready: ready.reason === "", reason: ready.reason }),
    cluster: () => undefined,
    history: () => "{}",
    backups: () => undefined,
    metrics: () => Promise.resolve({ text: "up 1\n", contentType: "text/plain" }),
    users: {
      anonymousAccess: () => "all",
      whyProtected: () => undefined,
      disabledCommandError: () => undefined,
      changeOf: () => "none",
      accessOfToken: () => "none",
      refusal: () => undefined,
      readableDatabases: () => new Set(),
    },
    audit: { loginFailed() {}, denied() {}, record() {} },
    tenants: {
      catchUp: () => Promise.resolve(undefined),
      report: () => undefined,
    },
    databaseCount: () => 16,
    unread: undefined,
    monitors: undefined,
    pubsub: () => undefined,
    shards: () => undefined,
    changes: undefined,
    copies: undefined,
  };
}

export function serveFake(
  executor: HttpExecutor,
  options: Partial<HttpOptions> = {},
): Promise<HttpServer> {
  const app = new HttpApp(executor, { tokens: [], bodyBytesMax: BODY_BYTES_MAX, ...options });
  return HttpServer.listen({ host: "127.0.0.1", port: 0, answer: app.answer });
}

if (import.meta.main) {
  const server = await serveFake(fakeExecutor({ reason: "" }), { tokens: [TOKEN, "other"] });
  console.log(server.port);
  process.stdin.resume();
  process.stdin.on("end", () => process.exit(0));
}
