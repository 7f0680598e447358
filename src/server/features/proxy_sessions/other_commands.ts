import { pushAll } from "../../../base/arrays.ts";
import type { Bytes } from "../../../base/bytes.ts";
import { NEW_USER } from "../../../commands/acl/user.ts";
import type { DataCommand, RunnableCommand } from "../../../commands/command.ts";
import type { DataContext } from "../../../commands/data_context.ts";
import { isUseCommand, NO_USE_KNOWN } from "../../../commands/keys/use_elsewhere.ts";
import { resolve } from "../../../commands/table.ts";
import { ErrorReply, type Reply, TransactionReply, unknownOutcome } from "../../../resp/reply.ts";
import { memoryBytes } from "../../../resp/reply_slices.ts";
import { damageOf } from "../../../storage/errors.ts";
import type { QueuedCommand } from "../../clients/transaction.ts";
import { READ_VERSION, VERSION_NAME } from "../../clients/versions.ts";
import { argumentsBytes, type BatchCommand } from "../../entries/batch.ts";
import { asUser } from "../../entries/run_as.ts";
import type { Ticket } from "../../entries/ticket.ts";
import { asReader } from "../../reads/script_reads.ts";
import { runWrites } from "../../writes/transaction_entry.ts";
import { readerIn, type ReaderSettings } from "./ticket_notes.ts";

// Runs the commands of a proxy session that do not write. Without a proxy, only the client's node
// runs such commands. In a proxy session, every node must compute and keep their replies, because a
// read that is repeated after a move would see later writes.

/** A transaction's reads beyond this size are left out, because a ticket cannot be chunked. */
const OTHERS_BYTES_MAX = 256 * 1024;

export const NOT_KEPT: ErrorReply = unknownOutcome(
  "The connection has moved to another node, which does not have the reply: " +
    "the command may have been carried out",
);

/** A command of a transaction. `argv` is empty if only the client's node can run it. */
interface NonWriteCommand extends BatchCommand {
  readonly position: number;
}

function resolveRead(argv: readonly Bytes[]): RunnableCommand | ErrorReply {
  return argv[0] === VERSION_NAME ? READ_VERSION : resolve(argv);
}

/** Whether any node can run a read from its arguments alone. */
export function runsAnywhere(command: RunnableCommand, argv: readonly Bytes[]): boolean {
  // Only the client's node has asked all members for their use of the key.
  if (command.path !== "read" || isUseCommand(command.name, argv)) return false;
  const resolved = resolveRead(argv);
  return !(resolved instanceof ErrorReply) && asReader(resolved, argv).path === "read";
}

/** Whether the ticket of an EXEC omits the arguments of one of its commands that do not write. */
export function omitsOthers({ others }: Ticket): boolean {
  return decodeOthers(others).some(({ argv }) => argv.length === 0);
}

/** The `others` of an EXEC's ticket: `position, db, argc, argument …` for each non-write. */
export function encodeOthers(queue: readonly QueuedCommand[]): Bytes[] {
  const args: Bytes[] = [];
  let bytes = 0;
  for (const [position, { command, db, argv }] of queue.entries()) {
    if (command.path === "write") continue;
    const isPortable = runsAnywhere(command, argv);
    if (isPortable) bytes += argumentsBytes(argv);
    const isSent = isPortable && bytes <= OTHERS_BYTES_MAX;
    args.push(String(position), String(db), String(isSent ? argv.length : 0));
    if (isSent) pushAll(args, argv);
  }
  return args;
}

function decodeOthers(args: readonly Bytes[]): NonWriteCommand[] {
  const others: NonWriteCommand[] = [];
  for (let at = 0; at < args.length;) {
    const [position, db, count] = args.slice(at, at + 3).map(Number);
    at += 3;
    others.push({ position, db, argv: args.slice(at, at + count) });
    at += count;
  }
  return others;
}

/** Runs an EXEC with its reads, on a node other than the client's. */
export function runTransaction(
  context: DataContext,
  args: readonly Bytes[],
  ticket: Ticket,
): Reply {
  const others = decodeOthers(ticket.others);
  const reader = readerIn(ticket);
  const replies: Reply[] = [];
  let next = 0;
  let bytesLeft = context.memoryBytes;
  // Before the first write and after each, run the reads that come next in the transaction.
  const reply = runWrites(context, args, (written) => {
    if (written.length > 0) replies.push(written[written.length - 1]);
    while (others[next]?.position === replies.length) {
      replies.push(runIsolatedRead(context, others[next++], reader, bytesLeft));
      bytesLeft -= memoryBytes(replies[replies.length - 1]);
    }
  });
  if (!(reply instanceof TransactionReply)) return reply;
  return new TransactionReply(replies, reply.dataReplies);
}

/** Runs a read whose failure or cost must not change what this node applies. */
export function runIsolatedRead(
  context: DataContext,
  { db, argv }: BatchCommand,
  { user, deepestFirst = false }: ReaderSettings,
  bytesMax: number,
): Reply {
  if (argv.length === 0 || bytesMax <= 0) return NOT_KEPT;
  let command = resolveRead(argv) as DataCommand;
  if (command.runsScript && user !== undefined) {
    const restriction = context.users?.find(user) ?? NEW_USER;
    [command] = asUser({ user, restriction }, command, argv, () => {});
  }
  context.deepestFirst = deepestFirst;
  context.keyUseElsewhere = NO_USE_KNOWN;
  context.db = db;
  try {
    return context.runIsolatedRead(command, argv, bytesMax);
  } catch (error) {
    if (damageOf(error) !== undefined) throw error;
    return NOT_KEPT;
  }
}

/**
 * The reply of an EXEC in the form that is kept. The replies of commands that only the client's
 * node can run are left out. A local command runs again on the next node.
 */
export function keptReplies({ replies }: TransactionReply, ticket: Ticket): Reply {
  const kept = replies.slice();
  for (const { position, argv } of decodeOthers(ticket.others)) {
    if (argv.length === 0) kept[position] = NOT_KEPT;
  }
  return kept;
}

/** How the next node answers a request whose reply was lost. */
type Repetition =
  /** The reply depends on the data. After a later write, only the original reply is correct. */
  | "kept reply"
  /** The request concerns only the connection or the node. Later writes need not wait for it. */
  | "runs again"
  /** The request runs again, but must not run after later writes, which await its confirmation. */
  | "runs first";

/** Besides searches, the local commands that read or change the replicated state. */
const STATE_COMMANDS = /^(exec|wait|waitaof|migrate|ft\.cursor|acl\|(list|users|getuser|dryrun))$/;
/** The local commands that concern only their own connection. */
const CONNECTION_COMMANDS =
  /^(discard|unwatch|readonly|readwrite|asking|[ps]?(un)?subscribe|command.*|client\|(?!kill|(un)?pause|unblock).*)$/;

/**
 * Classifies a request. `command` is undefined for an unknown command. `isLoggedIn`: whether the
 * client was authenticated before the request.
 */
export function repetitionOf(
  command: RunnableCommand | undefined,
  argv: readonly Bytes[],
  isLoggedIn: boolean,
): Repetition {
  if (command === undefined) return "runs again";
  if (command.path !== "local" || command.inMulti === "one step") return "kept reply";
  const { name, ignoresEarlierCommands, runsInTurn } = command;
  if (ignoresEarlierCommands || runsInTurn) return "runs again";
  // If a repeated second login failed, the writes after it would run again as the former user.
  if (isLogin(command, argv)) return isLoggedIn ? "runs first" : "runs again";
  if (STATE_COMMANDS.test(name)) return "kept reply";
  return name === "hello" || CONNECTION_COMMANDS.test(name) ? "runs again" : "runs first";
}

export function isLogin({ name }: RunnableCommand, argv: readonly Bytes[]): boolean {
  // HELLO protover AUTH user password has five arguments.
  return name === "auth" || (name === "hello" && argv.length > 4);
}
