import { memoryBytes } from "../../resp/reply_slices.ts";
import { resolve } from "../../commands/table.ts";
import type { DataCommand, RunnableCommand } from "../../commands/command.ts";
import { argumentsBytes, type BatchCommand } from "../entries/batch.ts";
import { damageOf } from "../../storage/errors.ts";
import type { DataContext } from "../../commands/data_context.ts";
import type { Session } from "../clients/session.ts";
import { ErrorReply, type Reply, TransactionReply, unknownOutcome } from "../../resp/reply.ts";
import type { Ticket } from "../entries/ticket.ts";
import type { Bytes } from "../../base/bytes.ts";
import type { QueuedCommand } from "../clients/transaction.ts";
import { pushAll } from "../../base/arrays.ts";
import { runWrites } from "../writes/transaction_entry.ts";

// The commands of a session that do not write. Without a proxy only the client's node runs them.
// In a session every node needs their replies, as a repeated read would see later writes.

/** A ticket is not split into pieces, so the reads of a transaction beyond this size are left out. */
const OTHERS_BYTES_MAX = 256 * 1024;

export const NOT_KEPT: ErrorReply = unknownOutcome(
  "The connection has moved to another node, which does not have the reply: " +
    "the command may have been carried out",
);

/** A command of a transaction. `argv` is empty if only the client's node can run it. */
interface Other extends BatchCommand {
  readonly position: number;
}

/** Whether any node can run a read from its words. Only its own node checks a script's calls. */
export function runsAnywhere(
  session: Session,
  command: RunnableCommand,
  argv: readonly Bytes[],
): boolean {
  if (command.path !== "read" || (command.runsScript && session.restriction)) return false;
  const known = resolve(argv);
  return !(known instanceof ErrorReply) && known.path === "read";
}

/** The `others` of the ticket of an EXEC. */
export function encodeOthers(session: Session, queue: readonly QueuedCommand[]): Bytes[] {
  const words: Bytes[] = [];
  let bytes = 0;
  for (const [position, { command, db, argv }] of queue.entries()) {
    if (command.path === "write") continue;
    const isSent = runsAnywhere(session, command, argv) &&
      (bytes += argumentsBytes(argv)) <= OTHERS_BYTES_MAX;
    words.push(String(position), String(db), String(isSent ? argv.length : 0));
    if (isSent) pushAll(words, argv);
  }
  return words;
}

function decodeOthers(words: readonly Bytes[]): Other[] {
  const others: Other[] = [];
  for (let at = 0; at < words.length;) {
    const [position, db, count] = words.slice(at, at += 3).map(Number);
    others.push({ position, db, argv: words.slice(at, at += count) });
  }
  return others;
}

/** Runs an EXEC with its reads, on a node that does not have its client. */
export function runTransaction(
  context: DataContext,
  words: readonly Bytes[],
  ticket: Ticket,
): Reply {
  const others = decodeOthers(ticket.others);
  const all: Reply[] = [];
  let next = 0;
  let bytesLeft = context.memoryBytes;
  const reply = runWrites(context, words, (written) => {
    if (written.length > 0) all.push(written[written.length - 1]);
    while (others[next]?.position === all.length) {
      all.push(readAside(context, others[next++], bytesLeft));
      bytesLeft -= memoryBytes(all[all.length - 1]);
    }
  });
  return reply instanceof TransactionReply ? new TransactionReply(all, reply.dataReplies) : reply;
}

/** Runs a read whose failure or cost must not change what this node applies. */
export function readAside(
  context: DataContext,
  { db, argv }: BatchCommand,
  bytesMax: number,
): Reply {
  if (argv.length === 0 || bytesMax <= 0) return NOT_KEPT;
  context.db = db;
  try {
    return context.readAside(resolve(argv) as DataCommand, argv, bytesMax);
  } catch (error) {
    if (damageOf(error) !== undefined) throw error;
    return NOT_KEPT;
  }
}

/** The reply of an EXEC as it is kept. A local command runs again at the next node. */
export function keptReplies({ replies }: TransactionReply, ticket: Ticket): Reply {
  // A local command has not ended yet.
  if (replies.length === 0 && ticket.others.length > 0) return NOT_KEPT;
  const kept = replies.slice();
  for (const { position, argv } of decodeOthers(ticket.others)) {
    if (argv.length === 0) kept[position] = NOT_KEPT;
  }
  return kept;
}
