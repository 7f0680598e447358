import { assert } from "../../base/assert.ts";
import type { Bytes } from "../../base/bytes.ts";
import type { DataCommand } from "../../commands/command.ts";
import { CHANGE_SETTINGS, SETTINGS_NAME } from "../../commands/config/change.ts";
import type { DataContext } from "../../commands/data_context.ts";
import { refusalAtReplica, runCommand } from "../../commands/run.ts";
import { TRANSACTION_REPLIES_BYTES_MAX } from "../../constants.ts";
import { err, ErrorReply, NIL_ARRAY, type Reply, TransactionReply } from "../../resp/reply.ts";
import { encodedBytes } from "../../resp/reply_slices.ts";
import { SINCE } from "../../state_versions.ts";
import { areUnchanged, type WatchedKey } from "../clients/watches.ts";
import type { BatchCommand } from "../entries/batch.ts";
import { resolveWrapped } from "../entries/run_as.ts";

/** Names an EXEC in the log. No client can send a command of this name. */
export const EXEC_NAME = "\0exec";

/**
 * Encodes an EXEC as one command of the log: the watched keys with their versions, and the writes.
 * `EXEC_NAME, path, watched, (db, key, version) …, (db, argc, argument …) …`
 */
export function encodeTransaction(
  path: DataCommand["path"],
  watched: readonly WatchedKey[],
  writes: readonly BatchCommand[],
): Bytes[] {
  const args: Bytes[] = [EXEC_NAME, path, String(watched.length)];
  for (const { db, key, version } of watched) args.push(String(db), key, String(version));
  for (const { db, argv } of writes) {
    args.push(String(db), String(argv.length));
    for (let at = 0; at < argv.length; at++) args.push(argv[at]);
  }
  return args;
}

interface TransactionEntry {
  readonly watched: readonly WatchedKey[];
  readonly writes: readonly BatchCommand[];
}

export function decodeTransaction(args: readonly Bytes[]): TransactionEntry {
  const watched: WatchedKey[] = [];
  let at = 3;
  for (let left = Number(args[2]); left > 0; left--, at += 3) {
    watched.push({ db: Number(args[at]), key: args[at + 1], version: Number(args[at + 2]) });
  }
  const writes: BatchCommand[] = [];
  while (at < args.length) {
    const end = at + 2 + Number(args[at + 1]);
    writes.push({ db: Number(args[at]), argv: args.slice(at + 2, end) });
    at = end;
  }
  return { watched, writes };
}

/**
 * Runs an EXEC of another node's client: only its writes, and only if no watched key has changed.
 * `betweenWrites` is called before the first write and after each write, with the replies so far.
 */
export function runWrites(
  context: DataContext,
  args: readonly Bytes[],
  betweenWrites?: (replies: readonly Reply[]) => void,
): Reply {
  const { watched, writes } = decodeTransaction(args);
  if (!areUnchanged(context, watched)) return NIL_ARRAY;
  const replies = new WrittenReplies();
  betweenWrites?.(replies.all);
  for (const { db, argv } of writes) {
    const command = argv[0] === SETTINGS_NAME ? CHANGE_SETTINGS : resolveWrapped(argv);
    assert(!(command instanceof ErrorReply) && command.path === "write", "a command that writes");
    context.db = db;
    replies.run(context, command, argv);
    betweenWrites?.(replies.all);
  }
  return new TransactionReply(replies.all, replies.all);
}

const EXEC_WRITES: DataCommand = {
  name: "exec",
  arity: -2,
  path: "write",
  refusedOnReplica: false,
  run: runWrites,
};
/** An EXEC that the node itself submits. */
export const EXEC_STEP: DataCommand = { ...EXEC_WRITES, isStep: true };
/** An EXEC without writes. Only its client's node runs it, so this `run` is a placeholder. */
const EXEC_READS: DataCommand = { name: "exec", arity: -2, path: "read", run: () => NIL_ARRAY };

/** Returns the command that runs a logged EXEC with these arguments. */
export function resolveTransaction(args: readonly Bytes[]): DataCommand {
  return args[1] === "read" ? EXEC_READS : EXEC_WRITES;
}

const REPLIES_TOO_LONG = err(
  `not carried out: the replies before it exceed ${TRANSACTION_REPLIES_BYTES_MAX} bytes`,
);

/**
 * The replies to the writes of an EXEC. Every node holds them all in memory at the same time, so
 * once they exceed a size limit, the remaining writes are refused, identically on all nodes.
 */
export class WrittenReplies {
  readonly all: Reply[] = [];
  #bytes = 0;

  run(context: DataContext, command: DataCommand, argv: readonly Bytes[]): Reply {
    const isFull = context.version >= SINCE.workLimits &&
      this.#bytes > TRANSACTION_REPLIES_BYTES_MAX;
    const refusal = isFull ? REPLIES_TOO_LONG : refusalAtReplica(context, command, argv);
    const reply = refusal ?? runCommand(context, command, argv);
    this.#bytes += encodedBytes(reply, /* protocol */ 2);
    this.all.push(reply);
    return reply;
  }
}
