import type { Bytes } from "../../base/bytes.ts";
import { ErrorReply, NIL_ARRAY, type Reply } from "../../resp/reply.ts";
import type { ListEnd } from "../../storage/collections/types.ts";
import {
  blockingCommand,
  idleMultiPop,
  idlePop,
  parseMultiPop,
  parseTimeout,
  popFromFirst,
  timeoutAt,
  waitIfMissing,
} from "../waiting.ts";
import { type TryServe, Waiting } from "../waiting_part.ts";
import type { Command } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { KEYS_BEFORE_TIMEOUT, TWO_KEYS } from "../define.ts";
import { notifyPop, popMany } from "./elements.ts";
import { rewriteMultiPop, textsOf } from "../rewrite.ts";
import { putBackKeyed, putBackMultiPop } from "../put_back.ts";
import { moveElement, parseEnd } from "./move.ts";

/** BLPOP|BRPOP key [key ...] timeout */
function pop(end: ListEnd): TryServe {
  return (context, argv) => {
    const timeoutMs = parseTimeout(argv[argv.length - 1]);
    if (timeoutMs instanceof ErrorReply) return timeoutMs;
    const keys = argv.slice(1, -1);
    return popFromFirst(context, keys, "list", (key) => {
      const list = context.edit(key, "list");
      if (list instanceof ErrorReply || list.length === 0) return undefined;
      const value = list.pop(end);
      notifyPop(context, key, end, list);
      return [key, value];
    }) ?? new Waiting(keys, timeoutMs);
  };
}

/** BLMPOP timeout numkeys key [key ...] LEFT|RIGHT [COUNT count] */
function blmpop(context: DataContext, argv: readonly Bytes[]): Reply | Waiting {
  const request = parseMultiPop(argv, 2, parseEnd);
  if (request instanceof ErrorReply) return request;
  const timeoutMs = parseTimeout(argv[1]);
  if (timeoutMs instanceof ErrorReply) return timeoutMs;
  const { keys, end, count } = request;
  return popFromFirst(context, keys, "list", (key) => {
    const list = context.edit(key, "list");
    if (list instanceof ErrorReply || list.length === 0) return undefined;
    return [key, popMany(context, key, list, end, count)];
  }) ?? new Waiting(keys, timeoutMs);
}

/** BLMOVE source destination LEFT|RIGHT LEFT|RIGHT timeout */
function blmove(context: DataContext, argv: readonly Bytes[]): Reply | Waiting {
  const from = parseEnd(argv[3]);
  if (from instanceof ErrorReply) return from;
  const to = parseEnd(argv[4]);
  if (to instanceof ErrorReply) return to;
  return move(context, argv, from, to);
}

/** BRPOPLPUSH source destination timeout */
function brpoplpush(context: DataContext, argv: readonly Bytes[]): Reply | Waiting {
  return move(context, argv, "tail", "head");
}

function move(
  context: DataContext,
  argv: readonly Bytes[],
  from: ListEnd,
  to: ListEnd,
): Reply | Waiting {
  const timeoutMs = parseTimeout(argv[argv.length - 1]);
  if (timeoutMs instanceof ErrorReply) return timeoutMs;
  const record = context.find(argv[1]);
  if (record !== undefined && record.type !== "list" && context.wokenBy !== undefined) {
    return new Waiting([argv[1]], timeoutMs);
  }
  // A target of another type gives an error even when the client was blocked before.
  const moved = moveElement(context, argv[1], argv[2], from, to);
  return moved === null ? new Waiting([argv[1]], timeoutMs) : moved;
}

/** The `idleWait` of BLMOVE and of BRPOPLPUSH, which names no ends. */
function idleMove(context: DataContext, argv: readonly Bytes[]): Waiting | undefined {
  if (argv.slice(3, -1).some((end) => parseEnd(end) instanceof ErrorReply)) return undefined;
  return waitIfMissing(context, [argv[1]], argv[argv.length - 1]);
}

/** The traits of the commands that pop from one of several lists. */
const POPS = {
  keys: KEYS_BEFORE_TIMEOUT,
  type: "list",
  nil: NIL_ARRAY,
  noHttp: true,
  idleWait: idlePop,
} as const;
/** The traits of the commands that move an element. */
const MOVES = {
  keys: TWO_KEYS,
  type: "list",
  nil: null,
  denyOom: true,
  noHttp: true,
  idleWait: idleMove,
  destination: (argv: readonly Bytes[]) => argv[2],
} as const;

/** The commands that block until a list has an element. */
export const listBlockingCommands: readonly Command[] = [
  blockingCommand("blpop", -3, pop("head"), {
    ...POPS,
    rewrite: (_, reply) => [["LPOP", textsOf(reply)[0]]],
    putBack: putBackKeyed("LPUSH"),
  }),
  blockingCommand("brpop", -3, pop("tail"), {
    ...POPS,
    rewrite: (_, reply) => [["RPOP", textsOf(reply)[0]]],
    putBack: putBackKeyed("RPUSH"),
  }),
  blockingCommand("blmove", 6, blmove, {
    ...MOVES,
    rewrite: (argv) => [["LMOVE", ...argv.slice(1, 5)]],
  }),
  blockingCommand("brpoplpush", 4, brpoplpush, {
    ...MOVES,
    rewrite: (argv) => [["RPOPLPUSH", ...argv.slice(1, 3)]],
  }),
  blockingCommand("blmpop", -5, blmpop, {
    changesOnlyKeys: true,
    type: "list",
    nil: NIL_ARRAY,
    timeoutMs: (argv) => timeoutAt(argv, 1),
    idleWait: idleMultiPop(parseEnd),
    rewrite: rewriteMultiPop(2),
    putBack: putBackMultiPop(2),
    noHttp: true,
  }),
];
