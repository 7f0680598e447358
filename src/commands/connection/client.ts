import type { Bytes } from "../../base/bytes.ts";
import { err, ErrorReply, NOT_INTEGER, OK, type Reply } from "../../resp/reply.ts";
import { SYNTAX_ERROR, unknownOutcome, VerbatimReply } from "../../resp/reply.ts";
import { parseTimeoutMs } from "../waiting.ts";
import { type FilterContext, killClients, parseClientFilter } from "./client_filter.ts";
import { clientInfoLine } from "./client_info.ts";
import { IN_TURN, localContainer, type LocalRun } from "../define_local.ts";
import { errQuoting, helpReply, quoted, unknownSubcommandOrArity } from "../help.ts";
import type { ClientsView, LocalContext, NodeAnswer } from "../local_context.ts";
import { optionName, parseOffset } from "../parse.ts";
import { parseConsistency, parseDurability } from "../levels.ts";
import { trackingSubcommands } from "./tracking.ts";
import type { ClientView } from "../client_view.ts";

export const INVALID_CLIENT_NAME = err(
  "Client names cannot contain spaces, newlines or special characters.",
);

const ATTRIBUTE = /^[!-~]*$/;
const ENDPOINT_TYPE = /^((in|ex)ternal-(ip|fqdn)|none)$/;

/** Whether `text` is valid as a client's name or library: printable ASCII without spaces. */
export function isClientAttribute(text: Bytes): boolean {
  return ATTRIBUTE.test(text);
}

/** CLIENT SETNAME connection-name; an empty name removes it. */
function setName({ client }: LocalContext, argv: readonly Bytes[]): Reply {
  if (!isClientAttribute(argv[2])) return INVALID_CLIENT_NAME;
  client.name = argv[2];
  return OK;
}

/** CLIENT GETNAME */
function getName({ client }: LocalContext): Reply {
  return client.name === "" ? null : client.name;
}

/** CLIENT SETINFO <LIB-NAME libname | LIB-VER libver> (Redis 7.2) */
function setInfo({ client }: LocalContext, argv: readonly Bytes[]): Reply {
  const attribute = optionName(argv[2]);
  if (attribute !== "lib-name" && attribute !== "lib-ver") {
    return errQuoting(`Unrecognized option '${quoted(argv[2])}'`);
  }
  if (!isClientAttribute(argv[3])) {
    return err(`${argv[2]} cannot contain spaces, newlines or special characters.`);
  }
  if (attribute === "lib-name") client.libName = argv[3];
  else client.libVersion = argv[3];
  return OK;
}

/** CLIENT INFO */
function info({ client, node }: LocalContext, argv: readonly Bytes[]): Reply {
  const line = clientInfoLine(client, node.monotonicMs(), { client, argv });
  return new VerbatimReply("txt", line + "\n");
}

/** CLIENT LIST [option value …] */
function list(context: LocalContext, argv: readonly Bytes[]): Reply | Promise<Reply> {
  const clients = selectClients(context, argv);
  if (clients instanceof ErrorReply) return clients;
  const nowMs = context.node.monotonicMs();
  const request = { client: context.client, argv };
  const lines = clients.map((client) => clientInfoLine(client, nowMs, request));
  const replyWith = (answers: readonly NodeAnswer[]) => {
    const others = answers.flatMap(({ node, values = [] }) =>
      values.map((line) => `${line} node=${node}`)
    );
    return new VerbatimReply("txt", lines.concat(others).map((line) => `${line}\n`).join(""));
  };
  // A node that does not answer is left out, so that job queues still find their other workers.
  return context.node.clientsElsewhere(context.client, argv)?.then(replyWith) ?? replyWith([]);
}

/** CLIENT KILL addr:port; CLIENT KILL option value [option value …] */
function kill(context: LocalContext, argv: readonly Bytes[]): Reply | Promise<Reply> {
  const count = killClients(context, argv);
  if (count instanceof ErrorReply) return count;
  const isOldForm = argv.length === 3;
  const replyFor = (total: number) => !isOldForm ? total : total === 0 ? err("No such client") : OK;
  const namesOne = isOldForm || (argv.length === 4 && /^(id|addr)$/.test(optionName(argv[2])));
  if (namesOne && count > 0) return replyFor(count);
  return withOtherNodes(context, argv, (others) => replyFor(count + others), namesOne);
}

/**
 * Runs a subcommand on the other nodes too, if they are one server with this one. `replyFor` gets
 * the number of clients that it has affected there. With `namesOne`, there is at most one.
 */
function withOtherNodes(
  { client, node }: LocalContext,
  argv: readonly Bytes[],
  replyFor: (count: number) => Reply,
  namesOne = false,
): Reply | Promise<Reply> {
  return node.clientsElsewhere(client, argv)?.then((answers) => {
    const count = answers.reduce((sum, { values }) => sum + Number(values?.[0] ?? 0), 0);
    const silent = answers.find(({ values }) => values === undefined);
    if (silent === undefined || (namesOne && count > 0)) return replyFor(count);
    return unknownOutcome(
      `Node ${silent.node} does not answer: the command was carried out on the nodes that do`,
    );
  }) ?? replyFor(0);
}

/**
 * Runs CLIENT LIST, KILL, UNBLOCK, PAUSE or UNPAUSE for a client of another node, which has checked
 * the arguments. Returns the lines of the list, or else the number of affected clients.
 */
export async function answerOtherNode(node: ClientsView, argv: readonly Bytes[]): Promise<Bytes[]> {
  const context = { client: { id: 0 }, node };
  const name = optionName(argv[1]);
  if (name === "list") {
    const clients = selectClients(context, argv);
    const nowMs = node.monotonicMs();
    return clients instanceof ErrorReply ? [] : clients.map((each) => clientInfoLine(each, nowMs));
  }
  let result: Reply = 0;
  if (name === "kill") result = killClients(context, argv);
  else if (name === "unblock") result = await unblockHere(node, argv);
  else if (name === "pause" || name === "unpause") pauseHere(node, argv);
  // The only error is a user that this node does not know yet, and that has no clients here.
  return [String(typeof result === "number" ? result : 0)];
}

function selectClients(context: FilterContext, argv: readonly Bytes[]): ClientView[] | ErrorReply {
  const { node } = context;
  const isById = argv.length > 3 && optionName(argv[2]) === "id";
  const ids = isById ? argv.slice(3).map(parseOffset) : [];
  // Redis lists clients that are selected by ID in the order of the request.
  if (isById && ids.every((id) => id !== undefined)) {
    return ids.flatMap((id) => node.client(id) ?? []);
  }
  const filter = parseClientFilter(context, argv, /* skipsMe */ false);
  if (!(filter instanceof ErrorReply)) return [...node.clients()].filter(filter);
  const isBadId = isById && (filter === SYNTAX_ERROR || ids[0] === undefined);
  return isBadId ? err("Invalid client ID") : filter;
}

/** CLIENT CAPA capability [capability …], of Valkey. Any node serves any key, so none redirects. */
function capa({ client }: LocalContext, argv: readonly Bytes[]): Reply {
  if (argv.slice(2).some((arg) => optionName(arg) === "redirect")) client.acceptsRedirects = true;
  return OK;
}

/** CLIENT NO-EVICT <ON | OFF>, and CLIENT NO-TOUCH <ON | OFF> (Redis 7.2) */
function setSwitch(name: "noEvict" | "noTouch"): LocalRun {
  return ({ client }, argv) => {
    const mode = optionName(argv[2]);
    if (mode !== "on" && mode !== "off") return SYNTAX_ERROR;
    client[name] = mode === "on";
    return OK;
  };
}

/**
 * CLIENT MAINT_NOTIFICATIONS <ON | OFF> [MOVING-ENDPOINT-TYPE type], of Redis Software. The type
 * has no effect, because no client is ever told to move to another address.
 */
function maintNotifications({ client }: LocalContext, argv: readonly Bytes[]): Reply {
  const [mode, option, type] = argv.slice(2, 5).map(optionName);
  const hasValidOptions = argv.length === 3 ||
    (argv.length === 5 && option === "moving-endpoint-type" && ENDPOINT_TYPE.test(type));
  if ((mode !== "on" && mode !== "off") || !hasValidOptions) return SYNTAX_ERROR;
  if (mode === "on" && client.protocol !== 3) {
    return err("maintenance notifications need RESP3: send HELLO 3 first");
  }
  client.wantsNotices = mode === "on";
  return OK;
}

/**
 * CLIENT CONSISTENCY [LINEARIZABLE | LEASE | STALE [age]]: shows or sets the consistency level.
 * `age`, as in "500ms" or "2s", limits how old the data may be.
 */
function consistency({ client }: LocalContext, argv: readonly Bytes[]): Reply {
  if (argv.length === 2) return client.consistency;
  const level = argv.length > 4 ? undefined : parseConsistency(argv.slice(2).join(" "));
  if (level === undefined) return SYNTAX_ERROR;
  client.consistency = level;
  return OK;
}

/** CLIENT DURABILITY [DISK | MEMORY]: shows or sets when the client's writes are acknowledged. */
function durability({ client }: LocalContext, argv: readonly Bytes[]): Reply {
  if (argv.length === 2) return client.durability;
  const level = argv.length > 3 ? undefined : parseDurability(argv[2]);
  if (level === undefined) return SYNTAX_ERROR;
  client.durability = level;
  return OK;
}

/** CLIENT REPLY <ON | OFF | SKIP>. The server drops the replies according to the mode. */
function reply({ client }: LocalContext, argv: readonly Bytes[]): Reply {
  const mode = optionName(argv[2]);
  if (mode !== "on" && mode !== "off" && mode !== "skip") return SYNTAX_ERROR;
  // SKIP must not replace OFF, because replies would resume after the skipped one.
  if (mode !== "skip" || client.replyMode === "on") client.replyMode = mode;
  return OK;
}

/** CLIENT UNBLOCK client-id [TIMEOUT | ERROR] */
function unblock(context: LocalContext, argv: readonly Bytes[]): Reply | Promise<Reply> {
  const result = unblockHere(context.node, argv);
  const isHere = !(result instanceof Promise) || context.node.client(Number(argv[2])) !== undefined;
  return isHere ? result : withOtherNodes(context, argv, (count) => count, /* namesOne */ true);
}

function unblockHere(node: ClientsView, argv: readonly Bytes[]): ErrorReply | Promise<number> {
  const mode = optionName(argv[3] ?? "timeout");
  if (argv.length > 4) return unknownSubcommandOrArity("client", argv[1]);
  if (mode !== "timeout" && mode !== "error") {
    return err("CLIENT UNBLOCK reason should be TIMEOUT or ERROR");
  }
  const id = parseOffset(argv[2]);
  if (id === undefined) return NOT_INTEGER;
  return node.unblockClient(id, mode).then((isUnblocked) => isUnblocked ? 1 : 0);
}

/** CLIENT PAUSE timeout [WRITE | ALL], and CLIENT UNPAUSE */
function pause(context: LocalContext, argv: readonly Bytes[]): Reply | Promise<Reply> {
  return pauseHere(context.node, argv) ?? withOtherNodes(context, argv, () => OK);
}

/** CLIENT UNPAUSE has no arguments, and is a pause of no duration. */
function pauseHere(node: ClientsView, argv: readonly Bytes[]): ErrorReply | undefined {
  const mode = optionName(argv[3] ?? "all");
  if (mode !== "write" && mode !== "all") return err("CLIENT PAUSE mode must be WRITE or ALL");
  const timeoutMs = parseTimeoutMs(argv[2] ?? "0");
  if (timeoutMs instanceof ErrorReply) return timeoutMs;
  node.pauseClients(timeoutMs, mode);
}

const HELP_LINES = [
  "CACHING (YES|NO)",
  "    Enable/disable tracking of the keys for next command in OPTIN/OPTOUT modes.",
  "CAPA <capability> [<capability> ...]",
  "    Declare what the client can handle: REDIRECT.",
  "CONSISTENCY [LINEARIZABLE|LEASE|STALE [<age>]]",
  "    Show or set this connection's consistency level. <age>, such as 500ms, limits staleness.",
  "DURABILITY [DISK|MEMORY]",
  "    Show or set whether writes of this connection wait for the disks of a majority.",
  "GETREDIR",
  "    Return the client ID we are redirecting to when tracking is enabled.",
  "GETNAME",
  "    Return the name of the current connection.",
  "ID",
  "    Return the ID of the current connection.",
  "INFO",
  "    Return information about the current client connection.",
  "KILL <ip:port>",
  "    Kill connection made from <ip:port>.",
  "KILL <option> <value> [<option> <value> [...]]",
  "    Kill connections. Options are:",
  "    * ADDR (<ip:port>|<unixsocket>:0)",
  "      Kill connections made from the specified address",
  "    * LADDR (<ip:port>|<unixsocket>:0)",
  "      Kill connections made to specified local address",
  "    * TYPE (NORMAL|MASTER|REPLICA|PUBSUB)",
  "      Kill connections by type.",
  "    * USER <username>",
  "      Kill connections authenticated by <username>.",
  "    * SKIPME (YES|NO)",
  "      Skip killing current connection (default: yes).",
  "    * ID <client-id> [<client-id> ...], IP <ip>, NAME <name>, LIB-NAME <name>,",
  "      LIB-VER <version>, DB <number>, FLAGS <letters>, CAPA <letters>",
  "      Kill connections with this property.",
  "    * MAXAGE <seconds>, IDLE <seconds>",
  "      Kill connections that are at least so old, or idle for so long.",
  "    NOT- before an option other than SKIPME, MAXAGE and IDLE inverts it.",
  "LIST [<option> <value> [...]]",
  "    Return information about client connections. The options are those of KILL.",
  "MAINT_NOTIFICATIONS (ON|OFF) [MOVING-ENDPOINT-TYPE <type>]",
  "    Control the pushes that announce a failover while this connection waits for a reply.",
  "UNPAUSE",
  "    Stop the current client pause, resuming traffic.",
  "PAUSE <timeout> [WRITE|ALL]",
  "    Suspend all, or just write, clients for <timeout> milliseconds.",
  "REPLY (ON|OFF|SKIP)",
  "    Control the replies sent to the current connection.",
  "SETNAME <name>",
  "    Assign the name <name> to the current connection.",
  "SETINFO <option> <value>",
  "    Set client meta attr. Options are:",
  "    * LIB-NAME: the client lib name.",
  "    * LIB-VER: the client lib version.",
  "UNBLOCK <clientid> [TIMEOUT|ERROR]",
  "    Unblock the specified blocked client.",
  "TRACKING (ON|OFF) [REDIRECT <id>] [BCAST] [PREFIX <prefix> [...]]",
  "         [OPTIN] [OPTOUT] [NOLOOP]",
  "    Control server assisted client side caching.",
  "TRACKINGINFO",
  "    Report tracking status for the current connection.",
  "NO-EVICT (ON|OFF)",
  "    Protect current client connection from eviction.",
  "NO-TOUCH (ON|OFF)",
  "    Will not touch LRU/LFU stats when this mode is on.",
];

/** The command CLIENT. */
export const clientCommand = localContainer("client", [
  ["id", 2, ({ client }) => client.id, IN_TURN],
  ["getname", 2, getName, IN_TURN],
  ["setname", 3, setName, IN_TURN],
  ["setinfo", 4, setInfo, IN_TURN],
  ["capa", -3, capa],
  ["maint_notifications", -3, maintNotifications, { noHttp: true }],
  ["info", 2, info],
  ["list", -2, list],
  ["kill", -3, kill],
  ["no-evict", 3, setSwitch("noEvict")],
  ["no-touch", 3, setSwitch("noTouch")],
  ["consistency", -2, consistency],
  ["durability", -2, durability, {
    needsDisks: (argv) => parseDurability(argv[2] ?? "") === "disk",
  }],
  ["reply", 3, reply, { noHttp: true }],
  ["pause", -3, pause],
  ["unpause", 2, pause],
  ["unblock", -3, unblock],
  ...trackingSubcommands,
  ["help", 2, () => helpReply("CLIENT", HELP_LINES)],
]);
