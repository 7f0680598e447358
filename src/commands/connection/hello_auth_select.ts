import { tenantOf } from "../../storage/databases.ts";
import type { Bytes } from "../../base/bytes.ts";
import { REDIS_VERSION } from "../../constants.ts";
import {
  DB_OUT_OF_RANGE,
  err,
  ErrorReply,
  mapOf,
  OK,
  PONG,
  type Reply,
  Status,
  SYNTAX_ERROR,
  wrongArity,
} from "../../resp/reply.ts";
import { siblingDatabase } from "../../storage/tenant_traits.ts";
import { isTenantPassword } from "../tenants/passwords.ts";
import { clientCommand, INVALID_CLIENT_NAME, isClientAttribute } from "./client.ts";
import type { Command } from "../command.ts";
import { localCommand } from "../define_local.ts";
import { errQuoting, quoted } from "../help.ts";
import type { LocalContext } from "../local_context.ts";
import { OptionParser } from "../option_parser.ts";
import { parseInt32, parseOffset } from "../parse.ts";
import { redactRange } from "../redact.ts";
import { MODULE_LIST } from "../server/module.ts";
import { PROTECTED } from "./protected_mode.ts";

export const WRONG_PASSWORD: ErrorReply = new ErrorReply(
  "WRONGPASS invalid username-password pair or user is disabled.",
);
const NO_PASSWORD_CONFIGURED = err(
  "AUTH <password> called without any password configured for the default user. " +
    "Are you sure your configuration is correct?",
);
const PROTOCOL_NOT_INTEGER = err("Protocol version is not an integer or out of range");
const UNSUPPORTED_PROTOCOL = new ErrorReply("NOPROTO unsupported protocol version");
const HELLO_NEEDS_AUTH = new ErrorReply(
  "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO " +
    "<proto> AUTH <user> <pass> option can be used to authenticate the client and select the RESP " +
    "protocol version at the same time",
);
const RESET_DONE = new Status("RESET");

/** PING [message]. A RESP2 subscriber gets an array, in the form of a message. */
function ping({ client }: LocalContext, argv: readonly Bytes[]): Reply {
  if (argv.length > 2) return wrongArity("ping");
  if (client.type === "pubsub" && client.protocol === 2) return ["pong", argv[1] ?? ""];
  return argv.length === 1 ? PONG : argv[1];
}

/** ECHO message */
function echo(_context: LocalContext, argv: readonly Bytes[]): Reply {
  return argv[1];
}

/** AUTH [username] password */
function auth(context: LocalContext, argv: readonly Bytes[]): Reply | Promise<Reply> {
  if (argv.length > 3) return SYNTAX_ERROR;
  if (argv.length === 3) return authenticate(context, [argv[1], argv[2]], argv[0], () => OK);
  const { client, node: { acl } } = context;
  if (acl.user("default")!.noPass && acl.trusts(client) && !isTenantPassword(argv[1])) {
    return NO_PASSWORD_CONFIGURED;
  }
  return authenticate(context, ["default", argv[1]], argv[0], () => OK);
}

type Login = readonly [user: Bytes, password: Bytes];

/** Returns the error, or else the reply of `proceed`. */
function authenticate(
  { client, node }: LocalContext,
  [user, password]: Login,
  commandName: Bytes,
  proceed: () => Reply,
): Reply | Promise<Reply> {
  const outcome = isTenantPassword(password)
    ? node.tenants.login(client, user, password)
    : node.authenticate(client, user, password, commandName);
  if (outcome instanceof Promise) return outcome.then((error) => error ?? proceed());
  return outcome ?? proceed();
}

/** HELLO [protover [AUTH username password] [SETNAME clientname]] */
function hello(context: LocalContext, argv: readonly Bytes[]): Reply | Promise<Reply> {
  let version: 2 | 3 | undefined;
  if (argv.length > 1) {
    const parsed = parseOffset(argv[1]);
    if (parsed === undefined) return PROTOCOL_NOT_INTEGER;
    if (parsed !== 2 && parsed !== 3) return UNSUPPORTED_PROTOCOL;
    version = parsed;
  }
  const options = parseHelloOptions(argv);
  if (options instanceof ErrorReply) return options;
  const proceed = () => {
    const { client, node } = context;
    if (!client.authenticated) {
      return node.passwordRequired || node.acl.trusts(client) ? HELLO_NEEDS_AUTH : PROTECTED;
    }
    client.name = options.name ?? client.name;
    client.protocol = version ?? client.protocol;
    return greeting(context);
  };
  return options.login ? authenticate(context, options.login, argv[0], proceed) : proceed();
}

function greeting({ client, node }: LocalContext): Reply {
  const mode = node.shards.table.isSpread(tenantOf(client.db)) ? "cluster" : "standalone";
  if (!client.isSentinel) {
    client.reportedRole = (client.isProxied ? node.proxiedRole : node.role).role;
  }
  const zone = node.configGet("availability-zone")[0][1];
  return mapOf({
    server: "redis",
    version: REDIS_VERSION,
    proto: client.protocol,
    id: client.id,
    mode: client.isSentinel ? "sentinel" : mode,
    role: client.reportedRole === "slave" ? "replica" : "master",
    modules: MODULE_LIST,
    availability_zone: zone === "" ? undefined : zone,
  });
}

function parseHelloOptions(argv: readonly Bytes[]): { login?: Login; name?: Bytes } | ErrorReply {
  let login: Login | undefined;
  let name: Bytes | undefined;
  for (const parser = new OptionParser(argv, 2); !parser.isDone;) {
    if (parser.accept("auth", 2)) login = [parser.take(), parser.take()];
    else if (parser.accept("setname", 1)) {
      name = parser.take();
      if (!isClientAttribute(name)) return INVALID_CLIENT_NAME;
    } else return errQuoting(`Syntax error in HELLO option '${quoted(parser.word)}'`);
  }
  return { login, name };
}

/** QUIT: replies OK, then closes the connection. */
function quit({ client }: LocalContext): Reply {
  client.close();
  return OK;
}

/** RESET: returns the connection to its initial state. */
function reset({ client }: LocalContext): Reply {
  client.reset();
  return RESET_DONE;
}

function redactHello(argv: readonly Bytes[]): readonly Bytes[] {
  let shown = argv;
  for (let at = 1; at < argv.length; at++) {
    const option = argv[at].toLowerCase();
    if (option === "auth") {
      shown = redactRange(shown, at + 1, at + 2);
      at += 2;
    } else if (option === "setname") at++;
    // After an unknown option, any argument may be the password.
    else if (at > 1) return redactRange(shown, at);
  }
  return shown;
}

/** SELECT index */
function select({ client, node }: LocalContext, argv: readonly Bytes[]): Reply {
  const index = parseInt32(argv[1]);
  if (index instanceof ErrorReply) return index;
  const db = siblingDatabase(client.db, index, node.databaseCount);
  if (db === undefined) return DB_OUT_OF_RANGE;
  client.db = db;
  return OK;
}

export const connectionCommands: readonly Command[] = [
  localCommand("ping", -1, ping, {
    allowedWhileSubscribed: true,
    readOnlyToken: true,
    ignoresEarlierCommands: true,
  }),
  localCommand("echo", 2, echo, { readOnlyToken: true, ignoresEarlierCommands: true }),
  localCommand("auth", -2, auth, {
    noAuth: true,
    noHttp: true,
    redact: (argv) => redactRange(argv, 1),
  }),
  localCommand("hello", -1, hello, { noAuth: true, noHttp: true, redact: redactHello }),
  localCommand("quit", -1, quit, {
    noAuth: true,
    inMulti: "immediate",
    allowedWhileSubscribed: true,
    noHttp: true,
  }),
  localCommand("reset", 1, reset, {
    noAuth: true,
    inMulti: "immediate",
    allowedWhileSubscribed: true,
    noHttp: true,
  }),
  localCommand("select", 2, select, { noHttp: true, ignoresEarlierCommands: true }),
  clientCommand,
];
