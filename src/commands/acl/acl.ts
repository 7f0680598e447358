import type { Bytes } from "../../base/bytes.ts";
import {
  DoubleReply,
  err,
  ErrorReply,
  MapReply,
  NOT_INTEGER,
  OK,
  type Reply,
  SetReply,
} from "../../resp/reply.ts";
import { STATE_VERSION_NEWEST } from "../../state_versions.ts";
import type { Selector } from "../../storage/metadata/users.ts";
import type { Command, RunnableCommand } from "../command.ts";
import { localContainer, type LocalRun } from "../define_local.ts";
import { errQuoting, helpReply, quoted, quotedStart, unknownSubcommandOrArity } from "../help.ts";
import type { LocalContext } from "../local_context.ts";
import { parseOffset } from "../parse.ts";
import { redactRange } from "../redact.ts";
import { loadCatalog } from "./catalog.ts";
import { aclChangeCommands } from "./change.ts";
import { denialOf } from "./check.ts";
import { describeDatabases } from "./databases.ts";
import { dryRunText } from "./denial.ts";
import {
  describeChannels,
  describeCommands,
  describeKeys,
  describeUser,
  flagsOf,
} from "./describe.ts";
import type { AclLogEntry } from "./log_view.ts";
import { categoriesAt } from "./user.ts";

const CATEGORIES = categoriesAt(STATE_VERSION_NEWEST);
/** The maximum number of bits that ACL GENPASS generates. */
const GENPASS_BITS_MAX = 4096;
const GENPASS_BITS_DEFAULT = 256;
const NO_ACL_FILE = err(
  "This Redis instance is not configured to use an ACL file. You may want to specify users via " +
    "the ACL SETUSER command and then issue a CONFIG REWRITE (assuming you have a Redis " +
    "configuration file set) in order to store users in the Redis configuration.",
);

type Table = ReadonlyMap<string, Command>;
type Resolve = (argv: readonly Bytes[]) => RunnableCommand | ErrorReply;

/** ACL GENPASS [bits] */
function genPass({ node }: LocalContext, argv: readonly Bytes[]): Reply {
  if (argv.length > 3) return unknownSubcommandOrArity("acl", argv[1]);
  const bits = argv.length === 2 ? GENPASS_BITS_DEFAULT : parseOffset(argv[2]);
  if (bits === undefined) return NOT_INTEGER;
  if (bits <= 0 || bits > GENPASS_BITS_MAX) {
    return err(
      "ACL GENPASS argument must be the number of bits for the output password, a positive " +
        `number up to ${GENPASS_BITS_MAX}`,
    );
  }
  return node.acl.randomHex(Math.ceil(bits / 4));
}

/** ACL RESTTOKEN username password, as in Upstash. */
function makeRestToken({ node }: LocalContext, argv: readonly Bytes[]): Reply | Promise<Reply> {
  const [, , user, password] = argv;
  if (node.acl.checkPassword(user, password)) return node.acl.restToken(user, password);
  return errQuoting(`Wrong password or user "${quoted(user)}" does not exist`);
}

const HELP_LINES = [
  "CAT [<category>]",
  "    List all commands that belong to <category>, or all command categories",
  "    when no category is specified.",
  "DELUSER <username> [<username> ...]",
  "    Delete a list of users.",
  "DRYRUN <username> <command> [<arg> ...]",
  "    Returns whether the user can execute the given command without executing the command.",
  "GETUSER <username>",
  "    Get the user's details.",
  "GENPASS [<bits>]",
  "    Generate a secure 256-bit user password. The optional `bits` argument can",
  "    be used to specify a different size.",
  "LIST",
  "    Show users details in config file format.",
  "LOAD",
  "    Reload users from the ACL file.",
  "LOG [<count> | RESET]",
  "    Show the ACL log entries.",
  "RESTTOKEN <username> <password>",
  "    Return a token by which HTTP requests run as this user.",
  "SAVE",
  "    Save the current config to the ACL file.",
  "SETUSER <username> <attribute> [<attribute> ...]",
  "    Create or modify a user with the specified attributes.",
  "USERS",
  "    List all the registered usernames.",
  "WHOAMI",
  "    Return the current connection username.",
];

/** Defines the command ACL. `table` and `resolve` are called only when a subcommand runs. */
export function aclCommand(table: () => Table, resolve: Resolve): Command {
  /** ACL CAT [category] */
  const cat: LocalRun = async (_context, argv) => {
    if (argv.length === 2) return CATEGORIES;
    if (argv.length > 3) return unknownSubcommandOrArity("acl", argv[1]);
    const category = argv[2].toLowerCase();
    if (!CATEGORIES.includes(category)) {
      return errQuoting(`Unknown category '${quotedStart(argv[2])}'`);
    }
    const commands = [...(await loadCatalog(table())).values()];
    return commands.filter(({ categories }) => categories.has(category)).map(({ name }) => name);
  };

  /** ACL LIST */
  const list: LocalRun = ({ node: { acl } }) =>
    acl.names.map((name) => `user ${name} ${describeUser(acl.user(name)!)}`);

  /** ACL GETUSER username */
  const getUser: LocalRun = ({ node }, argv) => {
    const user = node.acl.user(argv[2]);
    if (user === undefined) return null;
    // Add the field `databases` last and only if needed, because Redis has no such field and some
    // clients read the other fields by position.
    const hasDatabases = user.selectors.some(({ databases }) => databases !== undefined);
    const dbField = (selector: Selector): [Reply, Reply][] =>
      hasDatabases ? [["databases", describeDatabases(selector)]] : [];
    const ruleFields = (selector: Selector): [Reply, Reply][] => [
      ["commands", describeCommands(selector)],
      ["keys", describeKeys(selector)],
      ["channels", selector.allChannels ? "&*" : describeChannels(selector)],
    ];
    const [root, ...others] = user.selectors;
    return new MapReply([
      ["flags", new SetReply(flagsOf(user))],
      ["passwords", user.passwords],
      ...ruleFields(root),
      ["selectors", others.map((each) => new MapReply([...ruleFields(each), ...dbField(each)]))],
      ...dbField(root),
    ]);
  };

  /** ACL DRYRUN username command [arg …] */
  const dryRun: LocalRun = async ({ node, client }, argv) => {
    const user = node.acl.user(argv[2]);
    if (user === undefined) return errQuoting(`User '${quoted(argv[2])}' not found`);
    const request = argv.slice(3);
    const command = resolve(request);
    if (command instanceof ErrorReply) {
      const isWrongArity = command.text.startsWith("ERR wrong number");
      return isWrongArity ? command : errQuoting(`Command '${quoted(argv[3])}' not found`);
    }
    const catalog = await loadCatalog(table());
    const denial = denialOf(catalog, user, command, request, client.db, node.databaseCount);
    return denial === undefined ? OK : dryRunText(denial, argv[2]);
  };

  const acl = localContainer("acl", [
    ["cat", -2, cat],
    ["dryrun", -4, dryRun],
    ["genpass", -2, genPass],
    ["getuser", 3, getUser],
    ["help", 2, () => helpReply("ACL", HELP_LINES)],
    ["list", 2, list],
    ["load", 2, ({ node }) => node.acl.file?.load() ?? NO_ACL_FILE],
    ["log", -2, aclLogReply],
    ["resttoken", 4, makeRestToken],
    ["save", 2, ({ node }) => node.acl.file?.save() ?? NO_ACL_FILE],
    ["users", 2, ({ node }) => node.acl.names],
    ["whoami", 2, ({ client }) => client.user],
  ], aclChangeCommands(table));
  return { ...acl, redact };
}

function redact(argv: readonly Bytes[]): readonly Bytes[] {
  const subcommand = argv[1]?.toLowerCase();
  // Drop argv[3], which `prepareSetUser` inserts for the log and the client did not send.
  if (subcommand === "setuser") return redactRange(argv.toSpliced(3, 1), 2);
  return ["getuser", "deluser", "resttoken"].includes(subcommand) ? redactRange(argv, 2) : argv;
}

const LOG_COUNT_DEFAULT = 10;

/** ACL LOG [count | RESET] */
function aclLogReply({ node }: LocalContext, argv: readonly Bytes[]): Reply {
  if (argv.length > 3) return unknownSubcommandOrArity("acl", argv[1]);
  const { log } = node.acl;
  if (argv.length === 3 && argv[2].toLowerCase() === "reset") {
    log.reset();
    return OK;
  }
  const count = argv.length === 2 ? LOG_COUNT_DEFAULT : parseOffset(argv[2]);
  if (count === undefined) return NOT_INTEGER;
  const nowMs = Math.floor(node.nowUs() / 1000);
  return log.entries.slice(0, Math.max(0, count)).map((entry) => entryReply(entry, nowMs));
}

function entryReply(entry: AclLogEntry, nowMs: number): Reply {
  return new MapReply([
    ["count", entry.count],
    ["reason", entry.reason],
    ["context", entry.context],
    ["object", entry.object],
    ["username", entry.username],
    ["age-seconds", new DoubleReply(String((nowMs - entry.atMs) / 1000))],
    ["client-info", entry.clientInfo],
    ["entry-id", entry.id],
    ["timestamp-created", entry.createdAtMs],
    ["timestamp-last-updated", entry.atMs],
  ]);
}
