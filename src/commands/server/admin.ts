import { clusterModeOf } from "../cluster_mode.ts";
import type { Bytes } from "../../base/bytes.ts";
import { parseInt64 } from "../../base/int64.ts";
import { REDIS_VERSION } from "../../constants.ts";
import {
  err,
  NOT_INTEGER,
  OK,
  type Reply,
  Status,
  SYNTAX_ERROR,
  VerbatimReply,
} from "../../resp/reply.ts";
import type { Command } from "../command.ts";
import { configCommand } from "../config/config.ts";
import { IN_TURN, localCommand } from "../define_local.ts";
import type { LocalContext } from "../local_context.ts";
import { optionName } from "../parse.ts";
import { debugCommand } from "./debug.ts";
import { hotKeysCommand } from "./hot_keys.ts";
import { latencyCommand } from "./latency.ts";
import { memoryCommand } from "./memory.ts";
import { moduleCommand } from "./module.ts";
import { commandLogCommand, slowLogCommand } from "./slowlog.ts";
import { time } from "./time.ts";
import { wait, waitAof } from "./wait.ts";

const NO_FILTERS = err("a file has always all data: FUNCTION DUMP returns functions alone");
const INVALID_PORT = err("Invalid master port");

/** REPLICAOF host port | NO ONE: makes the client's tenant a replica of that server, or ends that. */
function replicaof({ node }: LocalContext, argv: readonly Bytes[]): Reply | Promise<Reply> {
  if (optionName(argv[1]) === "no" && optionName(argv[2]) === "one") return node.follow();
  const port = parseInt64(argv[2]);
  if (port === undefined || port < 0 || port > 65535) return INVALID_PORT;
  return node.follow([argv[1], Number(port)]);
}

/** PSYNC replicationid offset */
function psync({ client, node }: LocalContext, argv: readonly Bytes[]): Reply {
  const offset = parseInt64(argv[2]);
  if (offset === undefined) return NOT_INTEGER;
  node.replicate(client, [argv[1], Number(offset)]);
  return OK;
}

/** SYNC */
function sync({ client, node }: LocalContext): Reply {
  node.replicate(client);
  return OK;
}

/** REPLCONF name value [name value …]: unknown names are accepted, as newer replicas send them. */
function replconf({ client, node }: LocalContext, argv: readonly Bytes[]): Reply {
  if (argv.length % 2 === 0) return SYNTAX_ERROR;
  for (let at = 1; at < argv.length; at += 2) {
    if (optionName(argv[at]) === "rdb-filter-only" && argv[at + 1] !== "") return NO_FILTERS;
  }
  node.configureReplica(client, argv.slice(1));
  return OK;
}

/** The commands of Redis's replication protocol. */
const replicationCommands: readonly Command[] = [
  localCommand("replicaof", 3, replicaof),
  localCommand("slaveof", 3, replicaof),
  localCommand("psync", -3, psync, { inMulti: "refused", noHttp: true }),
  localCommand("sync", 1, sync, { inMulti: "refused", noHttp: true }),
  localCommand("replconf", -1, replconf, { noHttp: true }),
];

const SAVE_IN_PROGRESS = err("Background save already in progress");
const NO_FAILOVER = err("FAILOVER requires connected replicas.");

/** LOLWUT [VERSION version] [arguments]: all versions show the same text. */
function lolwut(_context: LocalContext, argv: readonly Bytes[]): Reply {
  if (argv.length >= 3 && optionName(argv[1]) === "version" && parseInt64(argv[2]) === undefined) {
    return NOT_INTEGER;
  }
  return new VerbatimReply("txt", `Redis ver. ${REDIS_VERSION}\n`);
}

const SHUTDOWN_FLAGS = ["nosave", "save", "now", "force", "abort"];

/** SHUTDOWN [NOSAVE | SAVE] [NOW] [FORCE] [ABORT]: SAVE and NOSAVE concern only the dump. */
function shutdown({ node }: LocalContext, argv: readonly Bytes[]): Reply | Promise<Reply> {
  const flags = new Set(argv.slice(1).map(optionName));
  for (const flag of flags) if (!SHUTDOWN_FLAGS.includes(flag)) return SYNTAX_ERROR;
  if (flags.has("nosave") && flags.has("save")) return SYNTAX_ERROR;
  // Undefined if the request has neither SAVE nor NOSAVE.
  const saves = flags.has("save") || (flags.has("nosave") ? false : undefined);
  if (!flags.has("abort")) return node.shutdown(saves);
  return flags.size > 1 ? SYNTAX_ERROR : err("No shutdown in progress.");
}

/** ROLE */
function role({ client, node }: LocalContext): Reply {
  if (client.isSentinel) return ["sentinel", node.sentinel.names(client)];
  const view = client.isProxied ? node.proxiedRole : node.role;
  client.reportedRole = view.role;
  if (view.role === "slave") {
    return ["slave", view.leaderHost, view.leaderPort, view.state, view.offset];
  }
  const replicas = view.replicas.map(({ host, port, offset }) => [
    host,
    String(port),
    String(offset),
  ]);
  return ["master", view.offset, replicas];
}

/** MONITOR */
function monitor({ client, node }: LocalContext): Reply {
  node.monitor(client);
  return OK;
}

/** LASTSAVE: the time of the latest dump. */
function lastSave({ node }: LocalContext): Reply {
  return Math.floor(node.dumps.savedAtMs / 1000);
}

/** SAVE: unlike in Redis, the node serves other clients meanwhile. */
async function save({ node }: LocalContext): Promise<Reply> {
  if (node.dumps.isSaving) return SAVE_IN_PROGRESS;
  const failure = await node.dumps.save();
  return failure === undefined ? OK : err(`Cannot save the data: ${failure}`);
}

/** BGSAVE [SCHEDULE]: SCHEDULE has no effect, because no other background task can delay a save. */
function bgsave({ node }: LocalContext, argv: readonly Bytes[]): Reply {
  if (argv.length > 2 || (argv.length === 2 && optionName(argv[1]) !== "schedule")) {
    return SYNTAX_ERROR;
  }
  if (node.dumps.isSaving) return SAVE_IN_PROGRESS;
  void node.dumps.save();
  return new Status("Background saving started");
}

/** The commands for the node. */
export const serverCommands: readonly Command[] = [
  localCommand("info", -1, info, IN_TURN),
  localCommand("time", 1, time, { ...IN_TURN, readOnlyToken: true }),
  localCommand("lolwut", -1, lolwut),
  localCommand("shutdown", -1, shutdown, { inMulti: "refused", noHttp: true }),
  localCommand("wait", 3, wait, { blocksClient: true }),
  localCommand("waitaof", 4, waitAof, { blocksClient: true, needsDisks: () => true }),
  localCommand("role", 1, role, IN_TURN),
  localCommand("monitor", 1, monitor, { noHttp: true }),
  localCommand("lastsave", 1, lastSave, IN_TURN),
  localCommand("save", 1, save, { inMulti: "refused" }),
  localCommand("bgsave", -1, bgsave),
  localCommand(
    "bgrewriteaof",
    1,
    () => new Status("Background append only file rewriting started"),
  ),
  ...replicationCommands,
  localCommand("failover", -1, () => NO_FAILOVER),
  configCommand,
  moduleCommand,
  slowLogCommand,
  commandLogCommand,
  hotKeysCommand,
  latencyCommand,
  memoryCommand,
  debugCommand,
];

/** The sections that --sentinel-port shares with the other ports. */
const SENTINEL_SECTIONS = ["server", "clients", "cpu", "stats"];

/** INFO [section …]. Without a section it returns "default". */
export function info(context: LocalContext, argv: readonly Bytes[]): Reply {
  const sections = argv.length === 1
    ? ["default"]
    : [...new Set(argv.slice(1).map((name) => name.toLowerCase()))];
  const { client, node } = context;
  if (client.isSentinel) return new VerbatimReply("txt", sentinelInfo(context, sections));
  const text = node.info(sections, { isProxied: client.isProxied, mode: clusterModeOf(context) });
  if (text.includes("# Replication\r\n")) client.reportedRole = node.role.role;
  return new VerbatimReply("txt", text);
}

function sentinelInfo({ client, node }: LocalContext, sections: readonly string[]): Bytes {
  const isAll = ["default", "all", "everything"].some((name) => sections.includes(name));
  const parts = SENTINEL_SECTIONS.filter((name) => isAll || sections.includes(name))
    .map((name) => node.info([name]).replace(/redis_mode:\w+/, "redis_mode:sentinel"));
  if (isAll || sections.includes("sentinel")) parts.push(node.sentinel.infoSection(client));
  return parts.join("\r\n");
}
